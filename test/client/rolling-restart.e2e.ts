/** Long waits continue on another node when their node stops gracefully. */
// runner: release
// runner: timed-light (requests must finish within their timeout)
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { createClient } from "../../src/client/index.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";

/** The default `requestTimeoutMs`. A wait must be older than this to risk being mistaken for an outage. */
const REQUEST_TIMEOUT_MS = 10_000;

suite(
  "client/rolling restart",
  (test) => {
    test("waits, elections and paxlock exec outlast a rolling restart", async () => {
      await withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster) => {
        const addresses = cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
        await using holder = createClient({ addresses });
        await using client = createClient({ addresses });
        const job = await holder.acquire("job", { ttlMs: 60_000 });
        const leader = await holder.elect("leader", { candidate: "old", ttlMs: 60_000 }).campaign();
        const election = client.elect("leader", { candidate: "new" });
        const observe = async (): Promise<string> => {
          for await (const seen of election.observe()) if (seen?.candidate === "new") break;
          return "observed";
        };
        const observed = observe();
        const results = Promise.allSettled([
          client.withLock("job", { waitMs: Infinity }, async () => Promise.resolve("locked")),
          election.lead(async () => observed),
          runPaxlock(["exec", "--address", addresses.join(), "job", "--", "echo", "ran"], {
            limitMs: 150_000,
          }).then(({ code, stdout, stderr }) => `${code} ${stdout}${stderr}`),
          observed,
        ]);
        while ((await holder.queue("job")).length < 2) await sleep(20);
        await sleep(REQUEST_TIMEOUT_MS);

        for (const id of cluster.ids) {
          await cluster.node(id).restart();
          await cluster.untilWell();
        }
        assert.is(await job.release(), true);
        leader.throwIfLost();
        await leader.resign();

        assert.equal(
          (await results).map((one) => ("value" in one ? one.value : String(one.reason))),
          ["locked", "observed", "0 ran\n", "observed"],
        );
      });
    });
  },
  { timeoutMs: 180_000 },
);
