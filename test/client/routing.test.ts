/** The client prefers the configured addresses that host a key, and never depends on them. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { hashSlot } from "../../src/base/slots/hash-slot.ts";
import type { Client } from "../../src/client/client.ts";
import { BOOTTIME } from "../../src/client/clock.ts";
import type { AcquireOptions } from "../../src/client/options.ts";
import { keyIn } from "../support/moves.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import { suite } from "../support/suite.ts";
import { withFakeCluster, type FakeCluster } from "./fake-cluster.ts";

const LOW = keyIn("low", 0, 8191);
const HIGH = keyIn("high", 8192, 16_383);

interface Scene {
  readonly cluster: FakeCluster;
  /** Locks and unlocks a key. Returns the indexes of the nodes that got the requests. */
  readonly nodesFor: (key: string, options?: AcquireOptions) => Promise<number[]>;
  /** Lets time pass, and sends enough requests to trigger a refresh. */
  readonly refresh: (afterMs?: number) => Promise<void>;
}

/**
 * Sets the nodes that LOCK.ROUTES reports for the lower and upper half of the slots. A node's id is its index plus one.
 */
function place(cluster: FakeCluster, low: number[], high: number[], stranger = -1): void {
  const routes = [
    ["hosts", low, "ranges", [[0, 8191]]],
    ["hosts", high, "ranges", [[8192, 16_383]]],
  ];
  cluster.routes = (node) => {
    return ["cluster", node === stranger ? "other" : "fake", "node", node + 1, "routes", routes];
  };
}

async function withScene(listed: number, body: (scene: Scene) => Promise<void>): Promise<void> {
  await withFakeCluster(4, async (cluster) => {
    let aheadMs = 0;
    const clock = { ...BOOTTIME, nowMs: () => BOOTTIME.nowMs() + aheadMs };
    const client = new ReleasingClient(
      { addresses: cluster.addresses.slice(0, listed) },
      { clock },
    );
    const nodesFor: Scene["nodesFor"] = async (key, options) => {
      const start = cluster.seen.length;
      await (await client.acquire(key, options)).release();
      const requests = cluster.seen.slice(start).filter(({ args }) => args[1] === key);
      return [...new Set(requests.map(({ node }) => node))];
    };
    const refresh = async (afterMs = 0): Promise<void> => {
      aheadMs += afterMs;
      await Promise.all(Array.from({ length: 50 }, async () => client.info(LOW)));
      // The refresh is over when the client has stopped sending.
      for (let seen = -1; seen < cluster.seen.length; await sleep(40)) seen = cluster.seen.length;
    };
    try {
      await body({ cluster, nodesFor, refresh });
    } finally {
      await client.close();
    }
  });
}

const WRONG_CLUSTER = "WRONGCLUSTER after a split, cluster old has the default databases";

suite("client/routing", (test) => {
  test("after a split, WRONGCLUSTER is an error only once every address has returned it", async () => {
    const requests: readonly ((client: Client) => Promise<unknown>)[] = [
      async (client) => client.info(LOW),
      async (client) => (await client.acquire(LOW, { waitMs: 1_000 })).release(),
      async (client) => client.watch(LOW).next(),
    ];
    for (const request of requests) {
      await withFakeCluster(3, async (cluster) => {
        const { fate } = cluster;
        cluster.fate = (seen) => {
          const [command = ""] = seen.args;
          if (seen.node < 2 && /^LOCK\.(?!SESSION)/.test(command)) return { error: WRONG_CLUSTER };
          return command === "LOCK.WATCH" ? { error: "ERR reached" } : fate(seen);
        };
        const outcome = async (listed: number): Promise<string> => {
          const client = new ReleasingClient({ addresses: cluster.addresses.slice(0, listed) });
          return request(client)
            .then(() => "reached", String)
            .finally(async () => client.close());
        };

        assert.match(await outcome(3), "reached");
        for (const listed of [1, 2])
          assert.match(await outcome(listed), /^RefusedError.*WRONGCLUSTER/);
      });
    }
  });

  test("requests, waits and bound locks go to a node that hosts the key, and follow a change of routes", async () => {
    await withScene(4, async ({ cluster, nodesFor, refresh }) => {
      place(cluster, [2], [4]);
      assert.equal(await nodesFor(HIGH), [0]);
      await refresh();
      for (const options of [{}, { waitMs: 100 }, { bind: true }]) {
        assert.equal([await nodesFor(LOW, options), await nodesFor(HIGH, options)], [[1], [3]]);
      }
      for (const key of ["ä", "ö", "ü", "锁", "ключ"]) {
        const isLow = hashSlot(Buffer.from(key).toString("latin1")) < 8192;
        assert.equal(await nodesFor(key), [isLow ? 1 : 3], key);
      }

      place(cluster, [2], [3]);
      await refresh(5_000);
      assert.equal(await nodesFor(HIGH), [2]);
    });
  });

  test("a failed host is replaced by another host, and then by any node", async () => {
    await withScene(4, async ({ cluster, nodesFor, refresh }) => {
      place(cluster, [1], [3, 4]);
      await refresh();
      cluster.fate = ({ node }) => (node === 3 ? { error: "CLUSTERDOWN no leader" } : "answered");
      cluster.kill(2);
      assert.equal(await nodesFor(HIGH), [3, 0]);
      await refresh(5_000);
      assert.equal(await nodesFor(HIGH), [0]);

      cluster.fate = () => "answered";
      await refresh(30_000);
      assert.equal(await nodesFor(HIGH), [3]);
    });
  });

  test("neither an unlisted node nor a node of another cluster gets requests", async () => {
    await withScene(3, async ({ cluster, nodesFor, refresh }) => {
      place(cluster, [2], [3, 4], 2);
      await refresh();
      assert.equal([await nodesFor(LOW), await nodesFor(HIGH)], [[1], [0]]);
      assert.not.ok(cluster.seen.some(({ node }) => node === 3));

      place(cluster, [2], [3, 4]);
      await refresh(5_000);
      assert.equal(await nodesFor(HIGH), [2], "a node with another fingerprint is asked again");
    });
  });

  for (const error of [null, "ERR unknown command 'LOCK.ROUTES'", "NOPERM no permissions"]) {
    test(`only the first node is used after ${error ?? "an empty list of routes"}`, async () => {
      await withScene(4, async ({ cluster, refresh }) => {
        cluster.fate = ({ args }) =>
          error !== null && args[0] === "LOCK.ROUTES" ? { error } : "answered";
        await refresh();
        await refresh(30_000);
        assert.is(cluster.sent("LOCK.ROUTES").length, 1);
        assert.is(cluster.connections, 1);
      });
    });
  }
});
