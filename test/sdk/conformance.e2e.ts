/** Checks the rules of `docs/writing-a-client.md` for the clients in `src/sdk` and the TypeScript client. */
// runner: timed (five clients load both cores, and must still renew short leases)
// runner: online
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { taken } from "../support/moves.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { connectionScenes } from "./connection-scenes.ts";
import { CONTRACT } from "./contract-scenes.ts";
import type { Job } from "./driver.ts";
import { failoverScenes } from "./failover-scenes.ts";
import { kindScenes } from "./kind-scenes.ts";
import { scenesOfEachKind, withEachKind, type KindScene } from "./kinds.ts";
import { output, TOOLCHAINS } from "./projects.ts";
import { withRelay } from "./relay.ts";
import {
  inEachLanguage,
  LEASE_MS,
  programsOf,
  sharedStage,
  takeTurns,
  untilLogged,
  untilQueued,
  urlOf,
  WAIT_MS,
  withDrivers,
} from "./stage.ts";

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

    kindScenes(test);
    failoverScenes(test);

    test("the first check after a pause longer than the lease fails", async () => {
      await inEachLanguage(async (scene) => {
        const { driver, urls, observer } = scene;
        const holds = await Promise.all(
          scenesOfEachKind(scene).map(async ({ key, client, rival }) => {
            const holder = client(LEASE_MS.short, urls)(key);
            return { key, rival, holder, token: await holder.token() };
          }),
        );
        driver.signal("SIGSTOP");
        const rivals = await Promise.all(
          holds.map(async ({ rival }) => rival({ waitMs: WAIT_MS })),
        );
        const checks = Promise.all(holds.map(async ({ holder }) => holder.check()));
        driver.signal("SIGCONT");

        const checked = await checks;
        for (const [index, { key, holder, token }] of holds.entries()) {
          assert.is(checked[index], "lost", key);
          await holder.until("notified");
          assert.is(await holder.end(), "lost", key);
          const next = rivals[index]?.token ?? 0n;
          assert.ok(next > token && (await observer.check(key, next)), key);
        }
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
import os, sys, unittest, paxlock, redis
with paxlock.Paxlock([sys.argv[1]], ttl=60).lock("k") as lock:
    if os.fork() == 0:
        with unittest.TestCase().assertRaisesRegex(RuntimeError, "forked"):
            lock.proclaim("child")
        sys.exit()
    assert os.wait()[1] == 0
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
            // go-redis prints failed dials past `slog` unless the client prevents it.
            assert.not.match(driver.stderr, /^redis: /m, key);
          }
        });
      });
    });

    test("Java's locks follow the contracts of Lock and ReadWriteLock", async () => {
      const { java } = await programsOf("libraries");
      assert.ok(java);
      await withPaxlock({}, async ({ port }) => {
        const args = [...java.args.slice(0, -1), "Contracts.java", String(port)];
        assert.is(await output({ ...java, args }), "done\n");
      });
    });

    test("Python's lock objects protect the work or raise an error, and need no threads", async () => {
      const { python } = await programsOf("libraries");
      assert.ok(python);
      await withPaxlock({}, async ({ port }) => {
        assert.is(await output({ ...python, args: ["lock-objects.py", urlOf(port)] }), "done\n");
      });
    });

    const contractScene = sharedStage(test, "libraries");
    for (const { title, play } of Object.values(CONTRACT)) contractScene(title, play);

    const scene = sharedStage(test, "libraries");
    const sceneOfEachKind = (title: string, play: (scene: KindScene) => Promise<unknown>): void =>
      scene(title, withEachKind(play));

    sceneOfEachKind(
      "a request that is given up or cancelled is withdrawn",
      async ({ client, rival, key, node, urls, observer }) => {
        await rival();
        await withRelay(node.port, async (relay) => {
          relay.withholds = /LOCK\.ACQUIRE/i;
          const job = client(LEASE_MS.faults, [relay.url])(key);
          assert.is(await job.until("ended"), "unavailable", key);
          await until(`${key} withdraws`, async () =>
            Promise.resolve(relay.forwarded.includes("WITHDRAW") || null),
          );
          const reply = await (await node.client()).call(...(relay.withheld.at(-1) ?? []));
          assert.ok(reply instanceof RespError && reply.message.startsWith("STALE"), key);
        });
        const waiter = client(LEASE_MS.long, urls)(key, WAIT_MS);
        await untilQueued(observer, key, 1);
        assert.is(await waiter.end("cancel"), "cancelled", key);
        await untilQueued(observer, key, 0);
      },
    );

    sceneOfEachKind(
      "a holder that cannot renew stops before the next grant, even if its own grant arrived late",
      async ({ client, rival, key, node }) => {
        await withRelay(node.port, async (relay) => {
          const acquire = client(LEASE_MS.manual, [relay.url]);
          await takeTurns([acquire(key)]);
          relay.withholds = /LOCK\.RENEW|SUBSCRIBE/i;
          relay.replyDelayMs = 400;
          const holder = acquire(key);
          await holder.token();
          relay.replyDelayMs = 0;
          const unchecked = acquire(`${key}-unchecked`);
          await rival({ waitMs: WAIT_MS });

          assert.is(await holder.check(), "lost", key);
          await unchecked.until("notified");
        });
      },
    );

    sceneOfEachKind(
      "a lock is not handed to the program if the reply to its first renewal has outlasted the lease",
      async ({ client, rival, key, node, observer }) => {
        await withRelay(node.port, async (relay) => {
          const first = await rival();
          const job = client(LEASE_MS.short, [relay.url])(key, WAIT_MS);
          await untilQueued(observer, key, 1);
          // A slow check of the queue makes a client repeat its request. After a recent repeat, no renewal is due.
          relay.withholds = /LOCK\.ACQUIRE/i;
          await sleep(LEASE_MS.short / 3);
          const resume = relay.stallAfter(/LOCK\.RENEW/i);
          await first.release();
          const next = await rival({ waitMs: WAIT_MS });
          relay.withholds = null;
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
          await next.release();
        });
      },
    );

    sceneOfEachKind(
      "an attempt that arrives after the release does not take the lock again",
      async ({ client, key, node, urls }) => {
        await withRelay(node.port, async (relay) => {
          relay.withholds = /LOCK\.ACQUIRE/i;
          await takeTurns([client(LEASE_MS.long, [relay.url, ...urls])(key)]);

          const late = await until(`${key} sends its attempt`, () => relay.withheld[0] ?? null);
          const reply = await (await node.client()).call(...late);
          assert.ok(reply instanceof RespError && reply.message.startsWith("STALE"), key);
        });
      },
    );

    sceneOfEachKind(
      "the release also frees a grant that a late attempt has received after a break",
      async ({ driver, client, key, node, observer }) => {
        await withRelay(node.port, async (slow) => {
          await withRelay(node.port, async (late) => {
            const resume = slow.stallAfter(/LOCK\.ACQUIRE/i);
            late.withholds = /LOCK\.ACQUIRE/i;
            const holder = client(LEASE_MS.long, [slow.url, late.url])(key);
            const attempt = await until(`${key} tries again`, async () =>
              Promise.resolve(late.withheld[0] ?? null),
            );
            await until(`${key} is granted`, async () => observer.info(key));
            // On a busy machine, a third attempt would make the second one stale.
            slow.withholds = /LOCK\.ACQUIRE/i;
            resume();
            assert.is(await observer.break(key, { token: await holder.token() }), 1, key);
            const reply = await (await node.client()).call(...attempt);
            // The TypeScript client withdraws as soon as it learns of the break.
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

    sceneOfEachKind(
      "a break is logged and reported to the holder, at the latest by its release",
      async ({ driver, client, key, urls, observer }) => {
        const holder = client(LEASE_MS.short, urls)(key);
        const token = await holder.token();
        assert.is(await observer.break(key, { token }), 1, key);
        const next = client(LEASE_MS.long, urls)(key, WAIT_MS);

        await holder.until("notified");
        assert.equal([await holder.check(), await holder.end()], ["lost", "lost"], key);
        assert.is(await observer.break(key, { token: await next.token() }), 1, key);
        assert.is(await next.end(), "lost", key);
        await untilLogged(driver, `lost the lock.*${key}`, 2);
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
  { timeoutMs: 600_000, needs: [...TOOLCHAINS, "openssl"] },
);
