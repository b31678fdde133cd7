/** Checks the rules of `docs/writing-a-client.md` for the three files in `docs/examples` and the TypeScript client. */
// runner: timed-light (checks when leases are renewed and lost)
// runner: online
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { createClient, type Client } from "../../src/client/index.ts";
import { compile } from "../support/bundle.ts";
import type { SpawnOptions } from "../support/managed-process.ts";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { Driver, type Job } from "./driver.ts";
import { output, PROJECTS, TOOLCHAINS } from "./projects.ts";
import { withRelay } from "./relay.ts";

const EXAMPLES = fileURLToPath(new URL("../../docs/examples", import.meta.url));
const LEASE_MS = { short: 3_000, faults: 6_000, long: 60_000 } as const;
const WAIT_MS = 120_000;

const urlOf = (port: number): string => `redis://127.0.0.1:${port}`;

let programs: Promise<Record<string, SpawnOptions>> | undefined;

async function buildDrivers(): Promise<Record<string, SpawnOptions>> {
  const directory = mkdtempSync(join(tmpdir(), "paxlock-drivers-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  const build = async (language: keyof typeof PROJECTS, main: string): Promise<SpawnOptions> => {
    cpSync(new URL(`${language}/${main}`, import.meta.url), join(directory, language, main));
    return PROJECTS[language](join(directory, language), EXAMPLES, main);
  };
  const [python, go, java, bundle] = await Promise.all([
    build("python", "driver.py"),
    build("go", "driver.go"),
    build("java", "Driver.java"),
    compile("test/languages/typescript/driver.ts"),
  ]);
  return { python, go, java, typescript: { command: process.execPath, args: [bundle] } };
}

/** Runs `body` with a driver for each language. `observer` is the test's own client. */
async function withDrivers(
  urls: readonly string[],
  body: (drivers: readonly Driver[], observer: Client) => Promise<unknown>,
): Promise<void> {
  const built = Object.entries(await (programs ??= buildDrivers()));
  const drivers = built.map(([language, command]) => new Driver(language, command));
  const observer = createClient({ addresses: urls });
  try {
    await body(drivers, observer);
  } catch (thrown) {
    for (const { stdout, stderr } of drivers) console.log(stdout, stderr);
    throw thrown;
  } finally {
    await Promise.all([observer.close(), ...drivers.map(async (driver) => driver.kill())]);
  }
}

interface Scene {
  readonly driver: Driver;
  readonly key: string;
  readonly node: Paxlock;
  readonly urls: readonly string[];
  readonly observer: Client;
}

/** Runs a scenario in all languages at once, on one node and with one key per language. */
async function inEachLanguage(play: (scene: Scene) => Promise<void>): Promise<void> {
  await withPaxlock({}, async (node) => {
    const urls = [urlOf(node.port)];
    await withDrivers(urls, async (drivers, observer) =>
      Promise.all(
        drivers.map(async (driver) => play({ driver, key: driver.language, node, urls, observer })),
      ),
    );
  });
}

async function untilQueued(observer: Client, key: string, count: number): Promise<void> {
  await until(
    `${key} has ${count} waiters`,
    async () => (await observer.queue(key, { count: 1_000 })).length === count,
  );
}

/** Checks that the jobs hold their lock one at a time, in this order and with increasing tokens. */
async function takeTurns(jobs: readonly Job[]): Promise<void> {
  let last = 0n;
  for (const [index, job] of jobs.entries()) {
    const token = await job.token();
    assert.ok(token > last, `${job.name}: token ${token} after ${last}`);
    last = token;
    assert.is(await job.check(), "held", job.name);
    for (const later of jobs.slice(index + 1)) assert.equal(later.seen("granted"), [], later.name);
    assert.is(await job.end(), "released", job.name);
    assert.equal(job.seen("notified"), [], job.name);
  }
}

/**
 * Each language holds one lock and waits for all four, at the leader. Holds and queue positions must outlast the fault
 * by a full lease. `fault` receives the nodes in the order in which the clients try them.
 */
async function survives(
  fault: (nodes: readonly Paxlock[], cluster: PaxlockCluster) => unknown,
): Promise<void> {
  await withPaxlockCluster({ args: ["--session-grace", "3s"] }, async (cluster) => {
    const leader = (await cluster.view())?.groups[0]?.leader ?? 0;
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
  "languages/conformance",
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

    test("a break is reported to the holder, at the latest by its release", async () => {
      await inEachLanguage(async ({ driver, key, urls, observer }) => {
        const holder = driver.client(LEASE_MS.short, urls)(key);
        const token = await holder.token();
        const next = driver.client(LEASE_MS.long, urls)(key, WAIT_MS);
        assert.is(await observer.break(key, { token }), 1, key);

        await holder.until("notified");
        assert.equal([await holder.check(), await holder.end()], ["lost", "lost"], key);
        assert.is(await observer.break(key, { token: await next.token() }), 1, key);
        assert.is(await next.end(), "lost", key);
      });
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

    test("a holder that cannot renew stops before the next grant, even if its own grant arrived late", async () => {
      await inEachLanguage(async ({ driver, key, node, observer }) => {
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
      });
    });

    test("an attempt that arrives after the release does not take the lock again", async () => {
      await inEachLanguage(async ({ driver, key, node, urls }) => {
        await withRelay(node.port, async (relay) => {
          relay.withholds = /LOCK\.ACQUIRE/i;
          await takeTurns([driver.client(LEASE_MS.long, [relay.url, ...urls])(key)]);

          const [late] = relay.withheld;
          assert.ok(late, key);
          const reply = await (await node.client()).call(...late);
          assert.ok(reply instanceof RespError && reply.message.startsWith("STALE"), key);
        });
      });
    });

    test("a request that is given up or cancelled is withdrawn", async () => {
      await inEachLanguage(async ({ driver, key, node, urls, observer }) => {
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
      const { python } = await (programs ??= buildDrivers());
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

    test("a URL selects the user and the database, and permanent errors name their cause", async () => {
      await inEachLanguage(async ({ driver, key, node }) => {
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
      });
    });
  },
  { timeoutMs: 600_000, needs: TOOLCHAINS },
);
