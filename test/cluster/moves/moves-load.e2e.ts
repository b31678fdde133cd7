/** Half of all hash slots move to another group and back, on three nodes, while clients of every kind are active. */
// runner: timed (needs both cores)
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import Redlock, { ResourceLockedError } from "redlock5";
import * as assert from "uvu/assert";
import { fillLocks } from "../../../bench/fill.ts";
import { beginMove, followMove, keyIn, move } from "../../support/moves.ts";
import { openGroups, taken, textOf, untilSlots } from "../../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { Crowd, LONG_MS, type Lock } from "./moves-crowd.ts";

const HALF = ["SLOTS", "8192-16383"] as const;

/** The number of idle locks, which make a move take several batches. */
const HELD = 20_000;

/** A leader change can fail a read even without a move, so a busy machine must not trigger an election. */
const STEADY = ["--election-timeout", "2s", "--leader-lease", "2s"];

/** Stops a background client that runs alongside the crowd, and returns the faults that it found. */
type Bystander = () => Promise<readonly string[]>;

/** Runs `step` in a loop. `step` appends any faults to its argument. */
function repeated(step: (faults: string[]) => Promise<void>): Bystander {
  const faults: string[] = [];
  const end = new AbortController();
  const running = (async () => {
    do await step(faults);
    while (!end.signal.aborted);
  })().catch((thrown: unknown) => faults.push(String(thrown)));
  return async () => {
    end.abort();
    await running;
    return faults;
  };
}

/** Checks that versions increase and that each watch returns a newer one, since the lock changes constantly. */
async function watcher(cluster: PaxlockCluster, node: number, { key }: Lock): Promise<Bystander> {
  const client = await cluster.node(node).client();
  let version = 0;
  return repeated(async (faults) => {
    const reply = await client.call("LOCK.WATCH", key, version, "WAIT", LONG_MS);
    const next = Array.isArray(reply) ? Number(reply[0]) : NaN;
    if (next > version) version = next;
    else faults.push(`LOCK.WATCH ${key} ${version}: ${textOf(reply)}`);
  });
}

/** Two `redlock` owners contend for one resource. The only allowed error is that the resource is locked. */
function redlockPair(connections: readonly Redis[], resource: string): Bystander[] {
  let holders = 0;
  return [0, 1].map((index) => {
    const connection = connections[index % connections.length] as Redis;
    const redlock = new Redlock([connection], { retryCount: -1, retryDelay: 200 });
    const refusals: string[] = [];
    redlock.on("error", (error: Error) => {
      if (!(error instanceof ResourceLockedError)) refusals.push(`${resource}: ${error.message}`);
    });
    return repeated(async (faults) => {
      const lock = await redlock.acquire([resource], LONG_MS);
      holders += 1;
      if (holders > 1) faults.push(`${resource} has two holders`);
      await sleep(100);
      const extended = await lock.extend(LONG_MS);
      holders -= 1;
      await extended.release();
      faults.push(...refusals.splice(0));
      await sleep(200);
    });
  });
}

/** Checks that each grant of a lock is published once, in order. Stop it only after the crowd has stopped. */
async function subscriber(cluster: PaxlockCluster, node: number, key: string) {
  const client = await cluster.node(node).client();
  await client.hello3();
  await client.send(encodeCommand(["SUBSCRIBE", `__lock@0__:${key}`]));
  await client.push();
  return async (count: number): Promise<bigint[]> => {
    const tokens: bigint[] = [];
    while (tokens.length < count) {
      const told = JSON.parse(String((await client.push())[2])) as Record<string, string>;
      if (told["event"] === "acquired") tokens.push(BigInt(told["token"] ?? 0));
    }
    return tokens;
  };
}

/** Messages on a channel whose slot moves arrive once each, in order. */
async function messenger(cluster: PaxlockCluster, verb: "" | "S"): Promise<Bystander> {
  const channel = keyIn("news", 8192, 16383);
  const [sender, hearer] = [await cluster.node(1).client(), await cluster.node(3).client()];
  await hearer.hello3();
  await hearer.send(encodeCommand([`${verb}SUBSCRIBE`, channel]));
  await hearer.push();
  let number = 0;
  return repeated(async (faults) => {
    const sent = await sender.call(`${verb}PUBLISH`, channel, (number += 1));
    const heard = sent instanceof RespError ? sent.message : (await hearer.push())[2];
    if (heard !== String(number)) faults.push(`${verb}PUBLISH ${number}: ${String(heard)}`);
    await sleep(10);
  });
}

suite(
  "cluster/moves under load",
  (test) => {
    test("2,000 workers notice nothing while half of all slots move to another group and back", async () => {
      await withPaxlockCluster({ args: STEADY }, async (cluster) => {
        const ports = cluster.ids.map((id) => cluster.clientPort(id));
        const admin = await cluster.node(1).client();
        await openGroups(admin, 2);
        await fillLocks({ port: cluster.clientPort(1), count: HELD, leaseMs: LONG_MS });
        await cluster.until("no group is still to be handed to its preferred node", ({ groups }) =>
          groups.map(({ leader }) => leader).join() === "1,2" ? null : "not yet",
        );
        const session = await cluster.node(2).client();
        const bound = [keyIn("bound", 0, 8191), keyIn("bound", 8192, 16383)];
        for (const key of bound) await taken(session, "LOCK.ACQUIRE", key, "me", 0, "BIND");
        const hearers = await Promise.all(
          [0, 1, 2, 3, 4, 5].map(async (at) => subscriber(cluster, 1 + (at % 3), `crowd:${at}`)),
        );
        const connections = ports.map((port) => new Redis({ port, host: "127.0.0.1" }));
        try {
          const crowd = await Crowd.start({
            ...{ locks: 150, workersPerLock: 12, holdMs: 100 },
            ports: () => ports,
          });
          const bystanders = [
            ...(await Promise.all([
              ...crowd.locks
                .slice(0, 18)
                .map(async (lock, at) => watcher(cluster, 1 + (at % 3), lock)),
              messenger(cluster, ""),
              messenger(cluster, "S"),
            ])),
            ...Array.from({ length: 90 }, (_, at) =>
              redlockPair(connections.slice(at % 2), `resource:${at}`),
            ).flat(),
          ];

          await crowd.turns(2);
          await move(admin, ...HALF, "TO", 1);
          await untilSlots(admin, 8192, 8192);
          await crowd.turns(2);
          await move(admin, ...HALF, "TO", 0);
          await untilSlots(admin, 16384, 0);
          await crowd.turns(2);
          const seen = await Promise.all(bystanders.map(async (end) => end()));
          await crowd.stop();

          assert.equal([...crowd.faults, ...crowd.errors, ...seen.flat()].slice(0, 20), []);
          assert.is(crowd.breaks, 0);
          for (const [at, heard] of hearers.entries()) {
            const tokens = crowd.locks[at]?.tokens ?? [];
            assert.equal((await heard(tokens.length)).map(String), tokens.map(String));
          }
        } finally {
          for (const connection of connections) connection.disconnect();
        }
        assert.is(await admin.call("DBSIZE"), HELD + bound.length);
        session.close();
        await until(
          "bound locks end with their session",
          async () => (await admin.call("EXISTS", ...bound)) === 0,
        );
      });
    });

    test("the leader of either group is killed during a move: no wrong grant, no lost lock, and the move ends", async () => {
      await withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster) => {
        const ports = cluster.ids.map((id) => cluster.clientPort(id));
        const admin = await cluster.node(3).client();
        await fillLocks({ port: cluster.clientPort(1), count: HELD, leaseMs: LONG_MS });
        const crowd = await Crowd.start({
          ...{ locks: 12, workersPerLock: 8, holdMs: 20 },
          // A bound lock is expected to be lost with its node, so bound workers avoid the nodes that are killed.
          ports: (manner) => (manner === "bound" ? ports.slice(2) : ports),
        });

        // Kill the leader of group 1 as the source, then as the target, and finally the leader of the group
        // with the map.
        for (const [to, group] of [
          [0, 1],
          [1, 1],
          [0, 0],
        ] as const) {
          const victim = await until("node 1 or 2 leads", async () => {
            const leader = (await cluster.view())?.groups.at(group)?.leader;
            if (leader === 3) await admin.call("PAXOS.HANDOVER", group, 1);
            return leader === 1 || leader === 2 ? cluster.node(leader) : null;
          });
          const id = await beginMove(admin, ...HALF, "TO", to);
          await followMove(admin, id, ({ arrived }) => arrived > 0);
          await victim.kill();
          assert.is((await followMove(admin, id)).state, "done");
          await Promise.all([victim.restart(), crowd.turns(2)]);
        }
        await crowd.stop();

        assert.equal(crowd.faults.slice(0, 20), []);
        const lasting = crowd.errors.filter(
          (text) => !/^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /.test(text),
        );
        assert.equal(lasting.slice(0, 20), []);
        await untilSlots(admin, 16384, 0);
        assert.is(await taken(admin, "DBSIZE"), HELD);
      });
    });
  },
  { timeoutMs: 180_000 },
);
