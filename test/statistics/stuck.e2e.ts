/** A crashed holder, a hung holder and a hot lock with an unchanged library, through agents and as a tenant. */
// runner: release
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import Redlock from "redlock5";
import * as assert from "uvu/assert";
import { launchBrowser, loaded } from "../http/dashboard/stage.ts";
import { withAgent } from "../support/agent-process.ts";
import { TENANT_LOGIN } from "../support/manual-tenant.ts";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { until, untilWith } from "../support/until.ts";

const { LOCK_USER: user, LOCK_PASSWORD: password } = TENANT_LOGIN;

const LEASE_MS = 600_000;
const POLLING = { retryCount: 25, retryDelay: 200, retryJitter: 50 };

/** Starts the incidents, and returns a function that ends their connections. */
async function startIncidents(holdersPort: number, pollersPort: number): Promise<() => void> {
  const clients: Redis[] = [];
  const over = new AbortController();
  const connect = (port: number, connectionName: string): Redlock => {
    const redis = new Redis(port, { connectionName, retryStrategy: () => null });
    clients.push(redis);
    return new Redlock([redis], POLLING);
  };
  const work = async (redlock: Redlock, key: string, ms: number): Promise<void> => {
    const lock = await redlock.acquire([key], LEASE_MS);
    await sleep(ms);
    await lock.release();
  };
  const crashed = connect(holdersPort, "crashed");
  for (let id = 0; id < 20; id += 1)
    await Promise.all(["invoice", "export"].map(async (name) => work(crashed, `${name}:${id}`, 5)));
  const late = await crashed.acquire(["report:7"], 1_500);
  await until("it expires", async () => (await clients[0]?.exists("report:7")) === 0 || null);
  await crashed.release(late, { retryCount: 0 }).catch(() => undefined);
  await crashed.acquire(["invoice:4711"], LEASE_MS);
  clients[0]?.disconnect();
  await connect(holdersPort, "hung").acquire(["export:9"], LEASE_MS);
  await connect(holdersPort, "payer").acquire(["invoice:8:payment"], LEASE_MS);

  const poller = connect(pollersPort, "worker");
  const stop = (): void => {
    over.abort();
    for (const client of clients) client.disconnect();
  };
  const keys = ["invoice:4711", "export:9", ...Array.from({ length: 5 }, () => "stock")];
  for (const key of keys) {
    void (async () => {
      while (!over.signal.aborted) await work(poller, key, 400).catch(() => undefined);
    })();
  }
  return stop;
}

async function warningsInMetrics(cluster: PaxlockCluster): Promise<string[]> {
  const scrapes = cluster.ids.map(async (id) => {
    const url = `http://127.0.0.1:${cluster.doorPort(id, "http")}/metrics`;
    return (await fetch(url, { headers: { authorization: "Bearer prometheus:x" } })).text();
  });
  const lines = (await Promise.all(scrapes)).join("").match(/^paxlock_pattern_(stuck|hot).* 1$/gm);
  return [...new Set(lines)].sort();
}

/** `SCREENSHOTS` names a directory for pictures of the pages. */
async function checkPages(cluster: PaxlockCluster): Promise<void> {
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage();
    const shoot = async (name: string): Promise<void> => {
      const folder = process.env["SCREENSHOTS"];
      await loaded(page);
      if (folder) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
    };
    const link = (name: string) => page.getByRole("link", { name, exact: true }).first();
    await page.goto(`http://127.0.0.1:${cluster.doorPort(2, "http")}/#/patterns`);
    await page
      .locator(".note", { hasText: /invoice:4711.* is stuck.*connection closed/ })
      .waitFor();
    await shoot("stuck-patterns");
    await link("invoice:*").click();
    const held = page.locator("section", { hasText: "Held now" }).getByRole("link");
    await held.first().waitFor();
    assert.equal(await held.allTextContents(), ["invoice:4711"]);
    await shoot("stuck-pattern");
    await page.goBack();
    await link("report:*").click();
    await page.getByText("No held lock of this pattern").waitFor();
    await link("report:7").waitFor();
  } finally {
    await browser.close();
  }
}

async function check(cluster: PaxlockCluster, agentPort: number): Promise<void> {
  const run = async (port: number, ...args: string[]): Promise<string> =>
    (await runPaxlock([...args, "--address", `127.0.0.1:${port}`])).stdout;
  const isWarned = async () => (await warningsInMetrics(cluster)).length === 2 || null;
  await untilWith({ limitMs: 120_000, everyMs: 2_000 })("the metrics warn", isWarned);
  assert.equal(await warningsInMetrics(cluster), [
    'paxlock_pattern_hot{tenant="orders",db="0",pattern="[hidden]"} 1',
    'paxlock_pattern_stuck{tenant="orders",db="0",pattern="[hidden]"} 1',
  ]);
  const top = await run(agentPort, "top");
  assert.match(top, /invoice:4711 .* is stuck.*\n.*\(crashed, user orders-app\).*\n.* closed/);
  assert.match(top, /export:9 .* is stuck.*\n.*\(hung, user orders-app\).*\n {2}Its lease/);
  assert.match(top, /stock .* is hot.*\n.*\(worker, user orders-app\)/);
  assert.match(await run(agentPort, "info", "invoice:4711"), /is stuck[^]* connection closed/);
  await checkPages(cluster);

  const adminPort = cluster.clientPort(1);
  for (const [port, text, key] of [
    [agentPort, top, "invoice:4711"],
    [adminPort, await run(adminPort, "top"), "export:9"],
  ] as const) {
    const command = new RegExp(`paxlock (break .* ${key})`).exec(text)?.[1]?.split(" ") ?? [];
    assert.match(await run(port, ...command, "--yes"), "was taken from its holder");
  }
}

suite(
  "statistics/stuck: on real nodes",
  (test) => {
    test("the metrics warn, and paxlock top, paxlock info and the page name each lock and its holder", async () => {
      await withPaxlockCluster(
        { doors: ["http"], args: ["--groups", "1"] },
        async (cluster, scratch) => {
          const admin = await cluster.node(1).client();
          await taken(admin, "TENANT", "SET", "orders");
          await taken(
            admin,
            "ACL",
            "SETUSER",
            user,
            "on",
            `>${password}`,
            "~*",
            "+@all",
            "tenant=orders",
          );
          await taken(admin, "ACL", "SETUSER", "prometheus", "on", ">x", "+info");
          const passwordFile = join(scratch, "password");
          writeFileSync(passwordFile, password, { mode: 0o600 });
          const args = ["--user", user, "--requirepass-file", passwordFile];
          // Node 1 leads the group.
          await withAgent({ nodes: [cluster.clientPort(2)], args }, async (holders) =>
            withAgent({ nodes: [cluster.clientPort(3)], args }, async (pollers) => {
              const stop = await startIncidents(holders.port, pollers.port);
              await check(cluster, pollers.port).finally(stop);
            }),
          );
        },
      );
    });
  },
  { needs: "chromium", timeoutMs: 200_000 },
);
