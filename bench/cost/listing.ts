/** Compares the server's CPU time for listing locks: LOCK.LIST on Paxlock, and SCAN, GET and PTTL on Redis. */
import { RespClient } from "../../test/support/resp-client.ts";
import { fillLocks, uniqueOwner } from "../fill.ts";
import { LockServer, paxlockSystem, redisSystem } from "../lock-server.ts";
import { mainThreadMicros } from "../machine.ts";
import { reached, type LoadRow, type Target, type Unit } from "../report.ts";
import { ratios, summarize, type Summary } from "../statistics.ts";
import type { CostRun } from "./cost.ts";

const LOCKS = { full: 50_000, short: 1_000 };
const PAGE = 250;
const TARGET: Target = { relation: "at most", bound: 2 };

/** Returns the next cursor, and the number of locks on the page. */
type ReadPage = (client: RespClient, cursor: string) => Promise<[string, number]>;

const readPaxlock: ReadPage = async (client, cursor) => {
  const reply = await client.call("LOCK.LIST", "CURSOR", cursor, "COUNT", PAGE);
  const [next, locks] = reply as [string, unknown[]];
  return [next, locks.length];
};

const readRedis: ReadPage = async (client, cursor) => {
  const [next, keys] = (await client.call("SCAN", cursor, "COUNT", PAGE)) as [string, string[]];
  await client.pipeline(keys.flatMap((key) => ["GET", "PTTL"].map((name) => [name, key])));
  return [next, keys.length];
};

export async function measureListing(run: CostRun): Promise<LoadRow[]> {
  const count = run.short ? LOCKS.short : LOCKS.full;
  const paxlock = await LockServer.start(paxlockSystem(), run.directory);
  const redis = await LockServer.start(redisSystem(), run.directory);
  try {
    for (const { port } of [paxlock, redis])
      await fillLocks({ port, count, leaseMs: 3_600_000, owner: uniqueOwner });
    const ours: number[] = [];
    const theirs: number[] = [];
    // Round 0 is the warm-up.
    for (let round = 0; round <= run.rounds; round += 1) {
      const micros = [
        await listAll(paxlock, readPaxlock),
        await listAll(redis, readRedis),
      ] as const;
      if (round === 0) continue;
      ours.push(micros[0]);
      theirs.push(micros[1]);
    }
    const rowOf = (name: string, unit: Unit, value: Summary, target: Target | null): LoadRow => {
      const isReached = reached(value.median, target, !run.short);
      return {
        name,
        unit,
        value,
        target,
        reached: isReached,
        serverMicros: null,
        clientMicros: null,
      };
    };
    return [
      rowOf("Paxlock, LOCK.LIST", "µs", summarize(ours), null),
      rowOf("Redis, SCAN, GET and PTTL", "µs", summarize(theirs), null),
      rowOf("Paxlock relative to Redis", "times", ratios(ours, theirs), TARGET),
    ];
  } finally {
    for (const server of [paxlock, redis]) await server.stop("SIGKILL");
  }
}

/** Returns the CPU time of the server's main thread per lock, in µs. */
async function listAll({ port, pid }: LockServer, readPage: ReadPage): Promise<number> {
  const client = await RespClient.connect({ port });
  try {
    const before = mainThreadMicros(pid);
    let [cursor, locks] = ["0", 0];
    do {
      const [next, count] = await readPage(client, cursor);
      [cursor, locks] = [next, locks + count];
    } while (cursor !== "0");
    return (mainThreadMicros(pid) - before) / locks;
  } finally {
    client.close();
  }
}
