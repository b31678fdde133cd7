/**
 * Clients send a request to a frozen node, time out, disconnect and continue on another node. The stale
 * requests must not affect their locks when the frozen node resumes.
 */
// runner: timed-light (delays requests relative to timeouts)
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { encodeCommand, RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

const HOUR = "3600000";

/** How long a client waits for a frozen node. */
const PATIENCE_MS = 500;

/** Longer than a session outlives its connection. */
const SESSIONS_END_MS = 2_000;

const TAKE = ["LOCK.ACQUIRE", "#", "me", HOUR] as const;

/** Pairs of requests: the first goes to the frozen node, the second to another node. `#` stands for the key. */
const CHANGED_MINDS: readonly (readonly [late: readonly string[], live: readonly string[]])[] = [
  [[...TAKE, "SHARED"], TAKE],
  [TAKE, [...TAKE, "SHARED"]],
  [[...TAKE, "BIND"], TAKE],
  [[...TAKE, "REENTRANT"], TAKE],
  [["LOCK.ACQUIRE", "#", "me", "2000"], TAKE],
  [["LOCK.ACQUIRE", "#", "me", "2000", "ASYNC"], TAKE],
  [["LOCK.ACQUIREALL", "2", "#", "#-too", "me", "2000"], TAKE],
  [["LOCK.RELEASE", "#", "me"], TAKE],
  [
    ["DEL", "#"],
    ["SET", "#", "me", "NX", "PX", HOUR],
  ],
];

async function client(cluster: PaxlockCluster, id: number): Promise<RespClient> {
  return RespClient.connect({ port: cluster.clientPort(id), timeoutMs: 30_000 });
}

function of(key: string, words: readonly string[]): readonly string[] {
  return words.map((word) => word.replace("#", key));
}

/** Returns the state of a lock without its time-dependent fields. */
async function look(any: RespClient, key: string): Promise<string> {
  const info = JSON.stringify([
    await any.call("LOCK.INFO", key),
    await any.call("LOCK.QUEUE", key),
  ]);
  const isLong = Number(await any.call("PTTL", key)) > Number(HOUR) / 2;
  return `${isLong ? "long" : "short"} ${info.replaceAll(/"[a-z-]+-ms",\d+,?/g, "")}`;
}

/** Freezes a node while `body` runs, then waits until the node has processed its buffered requests. */
async function frozen(
  cluster: PaxlockCluster,
  id: number,
  body: () => Promise<void>,
): Promise<void> {
  cluster.node(id).signal("SIGSTOP");
  try {
    await body();
  } finally {
    cluster.node(id).signal("SIGCONT");
  }
  const after = await client(cluster, id);
  assert.is(await after.call("SET", "awake", "1"), "OK");
  after.close();
  await sleep(SESSIONS_END_MS);
}

suite(
  "cluster/late-requests",
  (test) => {
    test("requests that clients abandoned on a frozen node have no effect when it resumes", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const live = await client(cluster, 3);
        const connected = await Promise.all(CHANGED_MINDS.map(async () => client(cluster, 2)));
        await Promise.all(connected.map(async (one) => one.call("PING")));
        const before = new Map<string, string>();

        await frozen(cluster, 2, async () => {
          // The kernel accepts these connections although the node is frozen.
          const calling = await Promise.all(CHANGED_MINDS.map(async () => client(cluster, 2)));
          const asking = [...connected, ...calling];
          const minds = [...CHANGED_MINDS, ...CHANGED_MINDS];
          for (const [at, [late]] of minds.entries()) {
            await asking[at]?.send(encodeCommand(of(`k${at}`, late)));
          }
          await sleep(PATIENCE_MS);
          for (const one of asking) one.close();
          for (const [at, [, words]] of minds.entries()) {
            const key = `k${at}`;
            assert.ok(await live.call(...of(key, words)), key);
            before.set(`${key} ${words.join(" ")}`, await look(live, key));
          }
        });

        const after = new Map<string, string>();
        for (const name of before.keys()) {
          after.set(name, await look(live, name.slice(0, name.indexOf(" "))));
        }
        assert.equal([...after], [...before]);
      });
    });

    test("a wait that was abandoned on a frozen node does not replace the owner's active wait", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const holder = await client(cluster, 1);
        await holder.call(...of("k", ["LOCK.ACQUIRE", "#", "holder", HOUR]));
        const live = await client(cluster, 3);
        let before = "";

        await frozen(cluster, 2, async () => {
          const gone = await client(cluster, 2);
          await gone.send(encodeCommand(of("k", [...TAKE, "SHARED", "WAIT", HOUR])));
          await sleep(PATIENCE_MS);
          gone.close();
          await live.send(encodeCommand(of("k", [...TAKE, "WAIT", HOUR])));
          while (!/"waiters",1,.*"me"/.test(before)) before = await look(holder, "k");
        });

        assert.is(await look(holder, "k"), before);
      });
    });

    for (const [title, args, isReplaced] of [
      [
        "what was given up while nobody led changes nothing when somebody does",
        // The clients must give up before the election ends, or else the new leader rightly runs their requests.
        ["--election-timeout", "2s", "--request-timeout", "15s"],
        true,
      ],
      [
        "what was given up on a frozen leader changes nothing when that one leads on",
        ["--election-timeout", "5s"],
        false,
      ],
    ] as const) {
      test(title, async () => {
        await withPaxlockCluster({ args }, async (cluster) => {
          const leader = await cluster.leader();
          const [one = 0, other = 0] = cluster.ids.filter((id) => id !== leader);
          const minds = [...CHANGED_MINDS, ...CHANGED_MINDS];
          // Clients switch nodes in both directions, so it does not matter which node is heard first or leads next.
          const nodesOf = (at: number): { left: number; taken: number } =>
            at < CHANGED_MINDS.length ? { left: one, taken: other } : { left: other, taken: one };
          let all: Promise<unknown> = Promise.resolve();

          await frozen(cluster, leader, async () => {
            await Promise.all(
              minds.map(async ([late], at) => {
                const gone = await client(cluster, nodesOf(at).left);
                await gone.send(encodeCommand(of(`k${at}`, late)));
                await sleep(PATIENCE_MS);
                gone.close();
              }),
            );
            all = Promise.all(
              minds.map(async ([, live], at) => {
                const goesOn = await client(cluster, nodesOf(at).taken);
                assert.ok(await goesOn.call(...of(`k${at}`, live)), live.join(" "));
              }),
            );
            await (isReplaced ? all : sleep(2 * PATIENCE_MS));
          });
          await all;

          const any = await client(cluster, one);
          for (const [at, [late, live]] of minds.entries()) {
            const mode = live.includes("SHARED") ? "shared" : "exclusive";
            const isAsAsked = new RegExp(`^long .*"${mode}".*"holds",1,`);
            assert.match(await look(any, `k${at}`), isAsAsked, `${at}: ${late.join(" ")}`);
          }
        });
      });
    }

    test("clients that are still there when their node wakes up are served in order", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const patient = await client(cluster, 2);
        const answers: Promise<unknown>[] = [];

        await frozen(cluster, 2, async () => {
          for (let count = 0; count < 20; count += 1) answers.push(patient.call("INCR", "n"));
          await sleep(PATIENCE_MS);
        });

        assert.equal(
          await Promise.all(answers),
          answers.map((_, at) => at + 1),
        );
      });
    });

    test("a single node executes the request of a client that has half-closed, as Redis does", async () => {
      await withPaxlock({}, async (paxlock) => {
        const [hasty, other] = [await paxlock.client(), await paxlock.client()];
        paxlock.signal("SIGSTOP");
        await hasty.send(encodeCommand(["SET", "k", "v"]));
        hasty.endWriting();
        await sleep(PATIENCE_MS);
        paxlock.signal("SIGCONT");

        await hasty.untilClosed();

        assert.is(hasty.takeRaw(), "+OK\r\n");
        assert.is(await other.call("GET", "k"), "v");
      });
    });
  },
  { timeoutMs: 120_000 },
);
