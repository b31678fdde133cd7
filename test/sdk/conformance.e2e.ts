/** Checks the rules of `docs/writing-a-client.md` for the clients in `src/sdk` and the TypeScript client. */
// runner: timed-light (checks when leases are renewed and lost)
// runner: online
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { connectionScenes } from "./connection-scenes.ts";
import type { Job } from "./driver.ts";
import { output, TOOLCHAINS } from "./projects.ts";
import { withRelay } from "./relay.ts";
import {
  inEachLanguage,
  LEASE_MS,
  programsOf,
  sharedStage,
  takeTurns,
  untilQueued,
  urlOf,
  WAIT_MS,
  withDrivers,
} from "./stage.ts";

/**
 * Each language holds one lock and waits for all of them, at the leader. Holds and queue positions must outlast the fault
 * by a full lease. `fault` receives the nodes in the order in which the clients try them.
 */
async function survives(
  fault: (nodes: readonly Paxlock[], cluster: PaxlockCluster) => unknown,
): Promise<void> {
  await withPaxlockCluster({ args: ["--session-grace", "3s"] }, async (cluster) => {
    const leader = await cluster.leader();
    const ids = [leader, ...cluster.ids.filter((id) => id !== leader)];
    const nodes = ids.map((id) => cluster.node(id));
    const urls = nodes.map(({ port }) => urlOf(port));
    await withDrivers(urls.toReversed(), async (drivers, observer) => {
      const clients = drivers.map((driver) => driver.client(LEASE_MS.faults, urls));
      const ownersOf = async (key: string) => (await observer.queue(key)).map(({ owner }) => owner);
      const queues = await Promise.all(
        clients.map(async (acquire, index) => {
          const key = `lock-${index}`;
          const jobs = [acquire(key)];
          await jobs[0]?.token();
          for (const wait of clients) {
            jobs.push(wait(key, WAIT_MS));
            await untilQueued(observer, key, jobs.length - 1);
          }
          // A ticket needs no connection, so it overtakes any waiter that loses its position.
          const connection = await cluster.node(leader).client();
          await taken(connection, "LOCK.ACQUIRE", key, "last", WAIT_MS, "ASYNC", "CLAIM", WAIT_MS);
          return { key, jobs, order: await ownersOf(key) };
        }),
      );

      await fault(nodes, cluster);
      await sleep(LEASE_MS.faults);

      for (const { key, order } of queues) assert.equal(await ownersOf(key), order, key);
      await Promise.all(queues.map(async ({ jobs }) => takeTurns(jobs)));
      for (const { key } of queues) {
        assert.is((await observer.info(key))?.holders[0]?.owner, "last");
        assert.equal(await observer.queue(key), []);
      }
    });
  });
}

suite(
  "sdk/conformance",
  (test) => {
    test("contending clients are served in order, after a wait that is longer than the lease", async () => {
      await withPaxlock({}, async ({ port }) => {
        await withDrivers([urlOf(port)], async (drivers, observer) => {
          const clients = drivers.map((driver) => driver.client(LEASE_MS.short, [urlOf(port)]));
          const first = await observer.acquire("lock");
          const jobs: Job[] = [];
          for (const acquire of [...clients, ...clients.toReversed(), ...clients]) {
            jobs.push(acquire("lock", WAIT_MS));
            await untilQueued(observer, "lock", jobs.length);
          }
          const impatient = clients.flatMap((take) => [take("lock"), take("lock", LEASE_MS.short)]);
          for (const job of impatient)
            assert.is(await job.until("ended"), "not-acquired", job.name);
          await first.release();

          await takeTurns(jobs);
          assert.is(await observer.info("lock"), null);
        });
      });
    });

    test("holders and waiters survive a leader kill", async () => {
      await survives(async ([leader]) => leader?.kill());
    });

    test("holders and waiters survive a rolling restart", async () => {
      await survives(async (nodes, cluster) => {
        for (const node of nodes) {
          await node.restart();
          await cluster.untilWell();
        }
      });
    });

    test("holders and waiters leave a frozen node", async () => {
      await survives(([leader]) => leader?.signal("SIGSTOP"));
    });

    test("the first check after a pause longer than the lease fails", async () => {
      await inEachLanguage(async ({ driver, key, urls, observer }) => {
        const holder = driver.client(LEASE_MS.short, urls)(key);
        const token = await holder.token();
        driver.signal("SIGSTOP");
        const next = await observer.acquire(key, { waitMs: WAIT_MS });
        const checked = holder.check();
        driver.signal("SIGCONT");

        assert.is(await checked, "lost", key);
        await holder.until("notified");
        assert.is(await holder.end(), "lost", key);
        assert.ok(next.token > token && (await observer.check(key, next.token)), key);
      });
    });

    test("waiters do not exhaust the connection pool, and leave the queue when their process dies", async () => {
      await inEachLanguage(async ({ driver, key, urls, observer }) => {
        const acquire = driver.client(LEASE_MS.long, urls);
        await acquire(key).token();
        for (let count = 1; count <= 40; count += 1) {
          acquire(key, WAIT_MS);
          if (count % 5 === 0) await untilQueued(observer, key, count);
        }
        await takeTurns([acquire(`${key}-other`)]);

        await driver.kill();
        await untilQueued(observer, key, 0);
      });
    });

    test("a list of URLs cannot make a failover switch to another database or tenant", async () => {
      await withPaxlock({}, async ({ port }) => {
        const url = urlOf(port);
        for (const other of [`${url}/3`, `${url}?db=3`, url.replace("//", "//orders:x@")]) {
          await withDrivers([url], async (drivers) => {
            // The TypeScript client uses one login for all of its addresses.
            for (const driver of drivers.filter(({ language }) => language !== "typescript")) {
              driver.client(LEASE_MS.long, [other, url]);
              await until(`${driver.language} rejects ${other}`, async () =>
                Promise.resolve(/same user and database|ignores \?db=/.exec(driver.stderr)),
              );
            }
          });
        }
      });
    });

    test("a forked Python process does not release its parent's lock when it exits", async () => {
      const { python } = await programsOf("libraries");
      assert.ok(python);
      await withPaxlock({}, async ({ port }) => {
        const program = `
import os, sys, paxlock, redis
with paxlock.Paxlock([sys.argv[1]], ttl=60).lock("k"):
    if os.fork() == 0:
        sys.exit()
    os.wait()
    print(redis.from_url(sys.argv[1]).exists("k"))`;

        assert.is(await output({ ...python, args: ["-c", program, urlOf(port)] }), "1\n");
      });
    });

    test("asyncio tasks do not starve each other, and a cancelled task leaves no lock behind", async () => {
      const { python } = await programsOf("libraries");
      assert.ok(python);
      await withPaxlock({}, async ({ port }) => {
        assert.is(await output({ ...python, args: ["cancellations.py", urlOf(port)] }), "done\n");
      });
    });

    test("a Redlock port grants locks only to clients that have no other address", async () => {
      const [port, down] = [await freePort(), await freePort()];
      await withPaxlock({ args: ["--redlock-port", String(port)] }, async (node) => {
        const [main, redlock] = [urlOf(node.port), urlOf(port)];
        await withDrivers([main], async (drivers) => {
          for (const driver of drivers) {
            const key = driver.language;
            const first = driver.client(LEASE_MS.long, [redlock, main])(key);
            const afterFailover = driver.client(LEASE_MS.long, [urlOf(down), redlock])(
              key,
              WAIT_MS,
            );
            for (const job of [first, afterFailover])
              assert.match(await job.until("ended"), "cannot use a Redlock port", job.name);
            await takeTurns([driver.client(LEASE_MS.long, [redlock])(key)]);
            await takeTurns([driver.client(LEASE_MS.long, [urlOf(down), main])(key)]);
          }
        });
      });
    });

    const scene = sharedStage(test, "libraries");

    scene(
      "a request that is given up or cancelled is withdrawn",
      async ({ driver, key, node, urls, observer }) => {
        await observer.acquire(key);
        await withRelay(node.port, async (relay) => {
          relay.withholds = /LOCK\.ACQUIRE/i;
          const job = driver.client(LEASE_MS.faults, [relay.url])(key);
          assert.is(await job.until("ended"), "unavailable", key);
          await until(`${key} withdraws`, async () =>
            Promise.resolve(relay.forwarded.includes("WITHDRAW") || null),
          );
          const reply = await (await node.client()).call(...(relay.withheld.at(-1) ?? []));
          assert.ok(reply instanceof RespError && reply.message.startsWith("STALE"), key);
        });
        // One Python thread cannot cancel another.
        if (driver.language === "python") return;
        const waiter = driver.client(LEASE_MS.long, urls)(key, WAIT_MS);
        await untilQueued(observer, key, 1);
        assert.is(await waiter.end("cancel"), "cancelled", key);
        await untilQueued(observer, key, 0);
      },
    );

    scene(
      "a holder that cannot renew stops before the next grant, even if its own grant arrived late",
      async ({ driver, key, node, observer }) => {
        await withRelay(node.port, async (relay) => {
          const acquire = driver.client(LEASE_MS.faults, [relay.url]);
          await takeTurns([acquire(key)]);
          relay.withholds = /LOCK\.RENEW|SUBSCRIBE/i;
          relay.replyDelayMs = 400;
          const holder = acquire(key);
          await holder.token();
          relay.replyDelayMs = 0;
          const unchecked = acquire(`${key}-unchecked`);
          await observer.acquire(key, { waitMs: WAIT_MS });

          assert.is(await holder.check(), "lost", key);
          await unchecked.until("notified");
        });
      },
    );

    scene(
      "a lock is not handed to the program if the reply to its first renewal has outlasted the lease",
      async ({ driver, key, node, observer }) => {
        await withRelay(node.port, async (relay) => {
          const first = await observer.acquire(key);
          const job = driver.client(LEASE_MS.short, [relay.url])(key, WAIT_MS);
          await untilQueued(observer, key, 1);
          await sleep(LEASE_MS.short / 3);
          const resume = relay.stallAfter(/LOCK\.RENEW/i);
          await first.release();
          const rival = await observer.acquire(key, { waitMs: WAIT_MS });
          resume();

          await until(
            `${key} reacts`,
            async () =>
              job.seen("granted").length +
                job.seen("ended").length +
                (await observer.queue(key)).length >
              0,
          );
          assert.equal(job.seen("granted"), [], key);
          await rival.release();
        });
      },
    );

    scene(
      "an attempt that arrives after the release does not take the lock again",
      async ({ driver, key, node, urls }) => {
        await withRelay(node.port, async (relay) => {
          relay.withholds = /LOCK\.ACQUIRE/i;
          await takeTurns([driver.client(LEASE_MS.long, [relay.url, ...urls])(key)]);

          const [late] = relay.withheld;
          assert.ok(late, key);
          const reply = await (await node.client()).call(...late);
          assert.ok(reply instanceof RespError && reply.message.startsWith("STALE"), key);
        });
      },
    );

    scene(
      "the release also frees a grant that a late attempt has received after a break",
      async ({ driver, key, node, observer }) => {
        await withRelay(node.port, async (slow) => {
          await withRelay(node.port, async (late) => {
            const resume = slow.stallAfter(/LOCK\.ACQUIRE/i);
            late.withholds = /LOCK\.ACQUIRE/i;
            const holder = driver.client(LEASE_MS.long, [slow.url, late.url])(key);
            const attempt = await until(`${key} tries again`, async () =>
              Promise.resolve(late.withheld[0] ?? null),
            );
            resume();
            assert.is(await observer.break(key, { token: await holder.token() }), 1, key);
            const reply = await (await node.client()).call(...attempt);
            // Only the TypeScript client learns of the break at once, and may have withdrawn already.
            assert.ok(driver.language === "typescript" || Array.isArray(reply), key);

            await holder.end();

            await until(
              `${key} is free`,
              async () => (await observer.info(key))?.holders.length === 0,
              LEASE_MS.long / 2,
            );
          });
        });
      },
    );

    scene(
      "a break is reported to the holder, at the latest by its release",
      async ({ driver, key, urls, observer }) => {
        const holder = driver.client(LEASE_MS.short, urls)(key);
        const token = await holder.token();
        const next = driver.client(LEASE_MS.long, urls)(key, WAIT_MS);
        assert.is(await observer.break(key, { token }), 1, key);

        await holder.until("notified");
        assert.equal([await holder.check(), await holder.end()], ["lost", "lost"], key);
        assert.is(await observer.break(key, { token: await next.token() }), 1, key);
        assert.is(await next.end(), "lost", key);
      },
    );

    scene(
      "a URL selects the user and the database, and permanent errors name their cause",
      async ({ driver, key, node }) => {
        const admin = await node.client();
        await taken(admin, "ACL", "SETUSER", key, "on", ">p@ss", `~${key}`, "+@all");
        await taken(admin, "SELECT", 3);
        const login = (password: string) =>
          driver.client(LEASE_MS.long, [`redis://${key}:${password}@127.0.0.1:${node.port}/3`]);

        const token = await login("p%40ss")(key).token();
        assert.is(await admin.call("LOCK.TOKEN", key), String(token));
        assert.match(
          await login("wrong")(key, WAIT_MS).until("ended"),
          "invalid username-password",
        );
        assert.match(await login("p%40ss")("other", WAIT_MS).until("ended"), /no permissions/i);
      },
    );

    connectionScenes(test, "libraries");
  },
  { timeoutMs: 600_000, needs: TOOLCHAINS },
);
