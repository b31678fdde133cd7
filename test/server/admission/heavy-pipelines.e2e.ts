/**
 * A property test: nodes with a small heap answer any pipeline of heavy commands at their limits, completely and in
 * order, without a leader change. `PROPERTY_SEED` selects the node, the connections and the behaviour of the clients.
 */
// runner: release
// runner: timed (needs two cores, and asserts that no election happens)
// runner: same-node (heap use depends on the Node version)
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import RedisParser from "redis-parser";
import * as assert from "uvu/assert";
import {
  ENTRY_OPERATIONS_MAX,
  HEAVY_WINDOW_MAX,
  VALUE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";

type Command = readonly (string | number)[];

interface Load {
  readonly commands: readonly Command[];
  /** Enough to exceed the heap or the election timeout if the rounds ran at once. */
  readonly rounds: number;
  /** The expected error. */
  readonly error?: RegExp;
}

const GIVEN_SEED = process.env["PROPERTY_SEED"] ?? "1";
const SEED = GIVEN_SEED === "random" ? String(Date.now()) : GIVEN_SEED;
/** Multiplies the rounds, up to a full log entry. */
const SCALE = Number(process.env["HEAVY_SCALE"] ?? 1);
const OPTIONS = { env: { NODE_OPTIONS: "--max-old-space-size=128" } };

const MEMBERS = Array.from({ length: 9_000 }, (_, at) => `m${at}`);
const RETURN_VALUE = "return redis.call('GET', KEYS[1])";
const RUNAWAY = "while true do end";
/** Creates a new value of the largest size. */
const FILL = ["SETRANGE", "scratch", VALUE_BYTES_MAX - 1, "x"];

const RUNAWAY_LOAD: Load = { commands: [["EVAL", RUNAWAY, 0]], rounds: 60, error: /steps/ };
const RUNAWAY_READS: Load = { ...RUNAWAY_LOAD, commands: [["EVAL_RO", RUNAWAY, 0]] };
const VALUE_LOAD: Load = { commands: [["EVAL", RETURN_VALUE, 1, "value"]], rounds: 200 };

const LOADS: readonly Load[] = [
  VALUE_LOAD,
  RUNAWAY_LOAD,
  RUNAWAY_READS,
  { commands: [["EVAL_RO", RETURN_VALUE, 1, "value"]], rounds: 200 },
  {
    commands: [
      [
        "EVAL",
        "local t, v = {}, redis.call('GET', KEYS[1]) for i = 1, 15 do t[i] = v end return t",
        1,
        "value",
      ],
    ],
    rounds: 12,
  },
  { commands: [["GET", "value"]], rounds: 200 },
  { commands: [["MGET", ...Array<string>(8).fill("value")]], rounds: 25 },
  { commands: [FILL, ["SET", "scratch", "", "GET"]], rounds: 200 },
  { commands: [FILL, ["GETDEL", "scratch"]], rounds: 200 },
  { commands: [FILL, ["GETEX", "scratch", "PERSIST"], ["GET", "scratch"]], rounds: 100 },
  { commands: [FILL, ["GETRANGE", "scratch", 0, 99]], rounds: 400 },
  { commands: [["MULTI"], FILL, ["GET", "scratch"], ["EXEC"]], rounds: 200 },
  { commands: [["LMOVE", "element", "element", "LEFT", "RIGHT"]], rounds: 200 },
  {
    commands: [
      ["COPY", "list", "popped", "REPLACE"],
      ["LPOP", "popped", MEMBERS.length],
    ],
    rounds: 100,
  },
  {
    commands: [
      ["COPY", "hash", "copy", "REPLACE"],
      ["HGETALL", "copy"],
    ],
    rounds: 100,
  },
  {
    commands: [
      ["SUNIONSTORE", "union", "set", "set"],
      ["SPOP", "union", MEMBERS.length],
    ],
    rounds: 35,
  },
  {
    commands: [
      ["ZUNIONSTORE", "sum", 2, "sorted", "set"],
      ["ZPOPMIN", "sum", MEMBERS.length],
    ],
    rounds: 20,
  },
  { commands: [["SRANDMEMBER", "set", -100_000]], rounds: 20 },
];

async function fill(cluster: PaxlockCluster): Promise<void> {
  const client = await cluster.node(1).client();
  const replies = await client.pipeline([
    ["SET", "value", "x".repeat(VALUE_BYTES_MAX)],
    ["RPUSH", "element", "x".repeat(VALUE_BYTES_MAX / 2 - 200)],
    ["RPUSH", "list", ...MEMBERS],
    ["SADD", "set", ...MEMBERS],
    ["HSET", "hash", ...MEMBERS.flatMap((member) => [member, "v"])],
    ["ZADD", "sorted", ...MEMBERS.flatMap((member, at) => [at, member])],
  ]);
  assert.equal(
    replies.filter((reply) => reply instanceof RespError),
    [],
  );
}

let counters = 0;

/**
 * Sends one pipeline, and discards the replies after checking them. Each round ends with an INCR, which shows a
 * lost, repeated or reordered write. A warm client first opens its window with cheap commands.
 */
async function run(
  port: number,
  load: Load,
  client: { readonly isWarm: boolean; readonly readsAfterMs: number },
): Promise<void> {
  counters += 1;
  const round = [...load.commands, ["INCR", `counter:${counters}`]];
  const cheap = client.isWarm ? HEAVY_WINDOW_MAX : 0;
  const socket = connect(port, "127.0.0.1");
  socket.write(encodeCommand(["EVAL", "return 1", 0]).repeat(cheap));
  socket.write(round.map(encodeCommand).join("").repeat(load.rounds));
  let received = -cheap;
  const check = (reply: unknown): void => {
    received += 1;
    if (received > 0 && received % round.length === 0)
      assert.is(reply, received / round.length, String(reply));
    else if (reply instanceof Error) assert.ok(load.error?.test(reply.message), reply.message);
  };
  const parser = new RedisParser({ returnReply: check, returnError: check, returnBuffers: true });
  await sleep(client.readsAfterMs);
  for await (const chunk of socket) {
    parser.execute(chunk as Buffer);
    if (received === round.length * load.rounds) return;
  }
  throw new Error(`the connection closed after ${received} replies`);
}

async function ballots(cluster: PaxlockCluster): Promise<unknown[]> {
  await cluster.untilWell();
  return Promise.all(cluster.ids.map(async (id) => (await cluster.status(id))?.groups[0]?.ballot));
}

/**
 * The default election timeout of 600 ms suits a processor that ends an endless script within 100 ms. A slower one gets
 * the same ratio, as "Known limits" advises.
 */
async function electionTimeoutMs(): Promise<number> {
  return withPaxlockCluster({ nodes: 1 }, async (cluster) => {
    const client = await cluster.node(1).client();
    let fastestMs = Infinity;
    for (let round = 0; round < 5; round += 1) {
      const startMs = performance.now();
      const reply = await client.call("EVAL_RO", RUNAWAY, 0);
      assert.ok(reply instanceof RespError && reply.message.includes("steps"));
      fastestMs = Math.min(fastestMs, performance.now() - startMs);
    }
    return 6 * Math.ceil(Math.max(100, fastestMs));
  });
}

suite(
  "server/heavy-pipelines",
  (test) => {
    test(`every pipeline gets its replies, no node dies and no leader changes (seed ${SEED})`, async () => {
      const random = new Prng(SEED);
      const args = ["--election-timeout", `${await electionTimeoutMs()}ms`];
      await withPaxlockCluster({ ...OPTIONS, args }, async (cluster) => {
        await fill(cluster);
        const before = await ballots(cluster);
        // Only the leader runs these reads, and the open window lets all of them in, so any seed detects a missing slice.
        const warm = { isWarm: true, readsAfterMs: 0 };
        await run(cluster.clientPort(2), { ...RUNAWAY_READS, rounds: 24 }, warm);
        assert.equal(await ballots(cluster), before);
        for (const load of random.shuffle(LOADS)) {
          const node = random.pick([1, 2]);
          const connections = random.pick([1, 1, 4, Math.min(40, load.rounds)]);
          const client = { isWarm: random.chance(1, 2), readsAfterMs: random.pick([0, 0, 500]) };
          const rounds = Math.ceil(
            Math.min(SCALE * load.rounds, ENTRY_OPERATIONS_MAX) / connections,
          );
          const name = JSON.stringify({ commands: load.commands, node, connections, ...client });
          const runs = Array.from({ length: connections }, async () =>
            run(cluster.clientPort(node), { ...load, rounds }, client),
          );
          await Promise.all(runs).catch((cause: unknown) => {
            throw new Error(`${name}: ${String(cause)}`);
          });
          assert.equal(await ballots(cluster), before, name);
        }
      });
    });

    test("one script that publishes to thousands of slow patterns causes no election", async () => {
      await withPaxlockCluster(OPTIONS, async (cluster) => {
        const before = await ballots(cluster);
        const patterns = [...Array.from({ length: 4_000 }, (_, n) => `*[b]${n}`), "*"];
        const subscribers = await Promise.all(
          cluster.ids.map(async (id) => cluster.node(id).client()),
        );
        for (const subscriber of subscribers)
          await subscriber.pipeline(patterns.map((pattern) => ["PSUBSCRIBE", pattern]));
        const script = "for n = 1, 256 do redis.call('publish', ARGV[1], n) end";
        const channel = "a".repeat(100);
        assert.is(await (await cluster.node(1).client()).call("EVAL", script, 0, channel), null);
        for (const subscriber of subscribers) {
          for (let n = 1; n <= 256; n += 1)
            assert.equal(await subscriber.reply(), ["pmessage", "*", channel, String(n)]);
        }
        assert.equal(await ballots(cluster), before);
      });
    });

    test("nodes replay such a log at startup, and catch up with it", async () => {
      await withPaxlockCluster(OPTIONS, async (cluster) => {
        await fill(cluster);
        await cluster.node(3).kill();
        const client = { isWarm: true, readsAfterMs: 0 };
        // Only the heap matters here, so a few aborted scripts are enough.
        const aborted = { ...RUNAWAY_LOAD, rounds: 4 };
        for (const load of [VALUE_LOAD, aborted]) await run(cluster.clientPort(1), load, client);

        for (const id of [1, 2]) await cluster.node(id).kill();
        await Promise.all(cluster.ids.map(async (id) => cluster.node(id).restart()));

        await cluster.untilWell();
        const reader = await cluster.node(3).client();
        assert.is(await reader.call("GET", `counter:${counters}`), String(aborted.rounds));
      });
    });
  },
  { timeoutMs: 300_000 * SCALE },
);
