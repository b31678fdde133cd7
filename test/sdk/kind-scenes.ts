/** The scenes of the conformance test in which the languages share one lock of each kind. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { Client } from "../../src/client/index.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import type { Test } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import type { Driver, DriverClient, Job } from "./driver.ts";
import { overlapping } from "./overlap.ts";
import { withRelay } from "./relay.ts";
import { LEASE_MS, takeTurns, untilQueued, urlOf, WAIT_MS, withDrivers } from "./stage.ts";

const until = untilWith({ limitMs: 30_000, everyMs: 25 });

interface Company {
  readonly drivers: readonly Driver[];
  /** One for each driver. */
  readonly clients: readonly DriverClient[];
  readonly observer: Client;
  readonly port: number;
}

async function releaseAll(jobs: readonly Job[]): Promise<void> {
  for (const job of jobs) assert.is(await job.end(), "released", job.name);
}

export function kindScenes(test: Test): void {
  const scene = overlapping<Company>(test, async (use) =>
    withPaxlock({ args: ["--groups", "2"] }, async ({ port }) =>
      withDrivers([urlOf(port)], async (drivers, observer) => {
        const clients = drivers.map((driver) => driver.client(LEASE_MS.long, [urlOf(port)]));
        await Promise.all(clients.map(async (acquire) => takeTurns([acquire("first", WAIT_MS)])));
        await use({ drivers, clients, observer, port });
      }),
    ),
  );

  scene(
    "readers in all languages share a lock, and exclude a writer",
    async ({ clients, observer }) => {
      const readers = clients.map((acquire) => acquire("report", 0, { shared: true }));
      await Promise.all(readers.map(async (job) => job.token()));
      assert.is((await observer.info("report"))?.holders.length, clients.length);

      for (const acquire of clients)
        assert.is(await acquire("report").until("ended"), "not-acquired");
      await releaseAll(readers);
      assert.is(await observer.info("report"), null);
    },
  );

  scene(
    "a semaphore counts the permits of all languages, and rejects another limit",
    async ({ clients, observer }) => {
      const limit = 2 * clients.length + 1;
      const holders = clients.map((acquire) => acquire("printers", 0, { permits: 2, limit }));
      await Promise.all(holders.map(async (job) => job.token()));

      for (const acquire of clients) {
        assert.is(
          await acquire("printers", 0, { permits: 2, limit }).until("ended"),
          "not-acquired",
        );
        await takeTurns([acquire("printers", 0, { permits: 1, limit })]);
        const other = acquire("printers", WAIT_MS, { permits: 1, limit: 99 });
        assert.match(await other.until("ended"), "LIMITDIFFERS", other.name);
      }
      await releaseAll(holders);
      assert.is(await observer.info("printers"), null);
    },
  );

  scene(
    "several keys are acquired all or none, each with its own token",
    async ({ clients, observer }) => {
      const keys = ["c", "a", "d", "b"];
      for (const acquire of clients) {
        const rival = await observer.acquire("d");
        assert.is(await acquire(keys).until("ended"), "not-acquired");
        const job = acquire([...keys, "a"], WAIT_MS);
        await untilQueued(observer, "d", 1);
        assert.equal((await observer.info("c"))?.holders, [], job.name);
        await rival.release();

        const tokens = await job.tokens();
        const holders = await Promise.all(
          keys.map(async (key) => (await observer.info(key))?.holders[0]),
        );
        assert.equal(
          tokens,
          holders.map((holder) => holder?.token),
          job.name,
        );
        await releaseAll([job]);
        for (const key of keys) assert.is(await observer.info(key), null, job.name);
      }
    },
  );

  scene(
    "the loss of any one of several keys is a loss, and the release frees the others",
    async ({ drivers, observer, port }) =>
      Promise.all(
        drivers.map(async (driver) => {
          const [first, second] = [`${driver.language}-kept`, `${driver.language}-broken`];
          for (const ttlMs of [LEASE_MS.faults, LEASE_MS.long]) {
            const job = driver.client(ttlMs, [urlOf(port)])([first, second], WAIT_MS);
            await job.token();
            await observer.break(second);
            // With the long lease, the release is the first to notice.
            if (ttlMs === LEASE_MS.faults) await job.until("notified");
            assert.is(await job.end(), "lost", job.name);
            await until(`${first} is free`, async () => (await observer.info(first)) === null);
          }
        }),
      ),
  );

  scene(
    "a request that loses one key before its first renewal does not wait with the other",
    async ({ drivers, observer, port }) =>
      Promise.all(
        drivers.map(async (driver) =>
          withRelay(port, async (relay) => {
            const [first, second] = [`${driver.language}-left`, `${driver.language}-right`];
            const holder = await observer.acquire(second);
            const job = driver.client(LEASE_MS.manual, [relay.url])([first, second], WAIT_MS);
            await untilQueued(observer, second, 1);
            const rival = observer.acquire(second, { waitMs: WAIT_MS });
            // After a recent repeat of the request, no renewal would be due.
            relay.withholds = /LOCK\.(ACQUIRE|RENEW)/i;
            await sleep(LEASE_MS.manual / 3);
            await holder.release();
            await observer.break(second);
            const next = await rival;
            relay.withholds = null;

            await untilQueued(observer, second, 1);
            assert.equal((await observer.info(first))?.holders, [], job.name);
            await next.release();
            await takeTurns([job]);
          }),
        ),
      ),
  );

  scene("higher priorities go first, whatever their language", async ({ clients, observer }) => {
    assert.is(await clients[0]?.enablePriorities("urgent").until("ended"), "done");
    const first = await observer.acquire("urgent");
    const jobs: Job[] = [];
    for (const [index, acquire] of clients.entries()) {
      jobs.unshift(acquire("urgent", WAIT_MS, { priority: 2 * index + 1 }));
      await untilQueued(observer, "urgent", jobs.length);
    }
    await first.release();
    await takeTurns(jobs);
  });

  scene(
    "observers in all languages see the same leaders, and each once",
    async ({ drivers, clients, observer }) => {
      const watchers = clients.map((client) => client.observe("primary"));
      const expected: string[] = [];
      const allSee = async (leader: string): Promise<void> => {
        const index = expected.push(leader) - 1;
        for (const job of watchers) assert.is(await job.until("leader", index), leader, job.name);
      };
      await allSee("none");
      const candidates: { job: Job; candidate: string; data: string }[] = [];
      for (const [index, campaign] of clients.entries()) {
        // The name ends like the suffix that a client adds.
        const terms = {
          candidate: `${drivers[index]?.language}:é'"${":".padEnd(33, "0")}`,
          data: `ü-${index}`,
        };
        const job = campaign("primary", Infinity, terms);
        await (index === 0 ? job.token() : untilQueued(observer, "primary", index));
        candidates.push({ job, ...terms });
      }
      for (const [index, { job, candidate, data }] of candidates.entries()) {
        await allSee(`${candidate} ${await job.token()} ${data}`);
        // The observers' requests time out at least once.
        if (index === 0) await sleep(5_000);
        await releaseAll([job]);
      }
      await allSee("none");

      for (const [index, job] of watchers.entries()) {
        // Only `close` ends an observer in another Python thread.
        if (drivers[index]?.language !== "python") assert.is(await job.end("cancel"), "cancelled");
        assert.equal(job.seen("leader"), expected, job.name);
      }
    },
  );
}
