/** Client-side caching in a cluster: a key read through one node is invalidated by writes through any node. */
// runner: release
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

/** The key is read through another node before this lease ends. */
const LEASE_MS = 1_500;

/** What rueidislock sends to take a lock, and to extend it. */
const ACQUIRE =
  'local r = redis.call("SET",KEYS[1],ARGV[1],"NX","PXAT",ARGV[2]);redis.call("GET",KEYS[1]);return r';
const EXTEND =
  'if redis.call("GET",KEYS[1]) == ARGV[1] then local r = redis.call("PEXPIREAT",KEYS[1],ARGV[2]);redis.call("GET",KEYS[1]);return r end;return 0';

async function withClients(body: (clients: readonly RespClient[]) => Promise<void>): Promise<void> {
  await withPaxlockCluster({}, async (cluster) => {
    const clients = await Promise.all(
      cluster.ids.map((id) => RespClient.connect({ port: cluster.clientPort(id) })),
    );
    try {
      for (const client of clients) await client.hello3();
      await body(clients);
    } finally {
      for (const client of clients) client.close();
    }
  });
}

/** Puts the tracking client on each node in turn, to cover both the leader and the followers. */
function* turns(
  clients: readonly RespClient[],
): Iterable<{ readonly tracker: RespClient; readonly others: readonly RespClient[] }> {
  for (const tracker of clients) {
    yield { tracker, others: clients.filter((client) => client !== tracker) };
  }
}

/** Starts tracking once the node has applied all earlier writes to `k`, which could otherwise cause invalidations. */
async function track(tracker: RespClient, other: RespClient | undefined): Promise<void> {
  assert.equal(await tracker.call("CLIENT", "TRACKING", "ON"), "OK");
  for (let attempt = 0; ; attempt += 1) {
    const mark = `{k}-${attempt}`;
    await tracker.call("GET", mark);
    await other?.call("INCR", mark);
    let keys: unknown;
    do [, keys] = await tracker.push();
    while (Array.isArray(keys) && keys[0] !== mark);
    if (keys !== null) return;
    // After a flush, the node may or may not invalidate this marker key.
  }
}

suite(
  "server/tracking on a cluster",
  (test) => {
    test("a write, delete or expiry invalidates the key for readers on other nodes", async () => {
      await withClients(async (clients) => {
        for (const { tracker, others } of turns(clients)) {
          await track(tracker, others[0]);
          for (const other of others) {
            for (const change of [
              ["SET", "k", "v"],
              ["DEL", "k"],
              ["SET", "k", "w", "PX", LEASE_MS],
            ]) {
              await tracker.call("GET", "k");
              await other.call(...change);
              assert.equal(await tracker.push(), ["invalidate", ["k"]], change.join(" "));
            }
            assert.is(await tracker.call("GET", "k"), "w");
            // The key expires without being accessed.
            assert.equal(await tracker.push(), ["invalidate", ["k"]]);
            assert.is(await tracker.call("GET", "k"), null);
            await other.call("RPUSH", "k", "x");
            assert.equal(await tracker.push(), ["invalidate", ["k"]]);
            await other.call("FLUSHDB");
            assert.equal(await tracker.push(), ["invalidate", null]);
          }
          await tracker.call("CLIENT", "TRACKING", "OFF");
        }
      });
    });

    test("a lock that scripts acquire and extend is invalidated as rueidislock expects", async () => {
      await withClients(async (clients) => {
        for (const { tracker, others } of turns(clients)) {
          for (const options of [["OPTOUT"], ["OPTOUT", "NOLOOP"]]) {
            await tracker.call("CLIENT", "TRACKING", "ON", ...options);
            const taken = await tracker.call("EVAL", ACQUIRE, 1, "lock", "me", Date.now() + 60_000);
            assert.is(taken, "OK");
            assert.is(await tracker.call("EVAL", EXTEND, 1, "lock", "me", Date.now() + 90_000), 1);
            if (options.length === 1) assert.equal(await tracker.push(), ["invalidate", ["lock"]]);

            await others[0]?.call("DEL", "lock");

            assert.equal(await tracker.push(), ["invalidate", ["lock"]]);
            await tracker.call("CLIENT", "TRACKING", "OFF");
          }
        }
      });
    });

    test("no client keeps a value that has changed, however reads and writes race", async () => {
      await withClients(async (clients) => {
        for (const { tracker, others } of turns(clients)) {
          await tracker.call("CLIENT", "TRACKING", "ON");
          const [writer] = others;
          for (let round = 0; round < 200; round += 1) {
            const key = `race-${round % 7}`;
            const write = writer?.call("SET", key, round);
            const value = await tracker.call("GET", key);
            await write;
            // A read that returned the old value must be followed by an invalidation.
            if (value !== String(round)) assert.equal(await tracker.push(), ["invalidate", [key]]);
            await tracker.call("CLIENT", "TRACKING", "OFF");
            // Discard any surplus invalidations.
            while (tracker.pendingPushes > 0) await tracker.push();
            await tracker.call("CLIENT", "TRACKING", "ON");
          }
          await tracker.call("CLIENT", "TRACKING", "OFF");
        }
      });
    });
  },
  { timeoutMs: 120_000 },
);
