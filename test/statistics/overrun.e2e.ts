/** Unchanged libraries overrun one pattern's lease among ten healthy ones, through an agent and as a tenant. */
// runner: release
import { createHash } from "node:crypto";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import Redlock from "redlock5";
import * as assert from "uvu/assert";
import type { PatternStats } from "../../src/admin/lock-stats.ts";
import { launchBrowser, loaded } from "../http/dashboard/stage.ts";
import { javaProgram, output, pythonProgram } from "../sdk/projects.ts";
import { withAgent } from "../support/agent-process.ts";
import { addManualTenant, TENANT_LOGIN } from "../support/manual-tenant.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));

const { LOCK_USER: user, LOCK_PASSWORD: password } = TENANT_LOGIN;

/** Each has ten grants. */
const HEALTHY = [
  ...["order:*", "seat:*", "catalog:*", "price:*"],
  ...["invoice:*", "export:*", "user:*:mail"],
  ...["file:*", "account:*", "basket:*", "job-lock:default:task*"],
];

async function useRedlock(port: number): Promise<void> {
  const redis = new Redis(port);
  try {
    const redlock = new Redlock([redis]);
    for (let id = 0; id < 10; id += 1) {
      const hash = createHash("sha1").update(String(id)).digest("hex");
      await (await redlock.acquire([`file:${hash}`], 20_000)).release();
      await redlock.using([`account:${id}`], 20_000, {}, async () => redis.ping());
      await (await (await redlock.acquire([`basket:${id}`], 20_000)).extend(40_000)).release();
    }
    const lock = await redlock.acquire(["report:3"], 1_000);
    await until("the lease expires", async () => (await redis.exists("report:3")) === 0 || null);
    await lock.release().then(
      () => assert.unreachable("the lease has not expired"),
      () => undefined,
    );
    const keys = ["job-lock:default:task8", "job-lock:default:task9"];
    await until("ShedLock's keys expire", async () => (await redis.exists(keys)) === 0 || null);
  } finally {
    redis.disconnect();
  }
}

async function checkTop(agentPort: number): Promise<void> {
  const top = async (...args: string[]): Promise<string> =>
    (await runPaxlock(["top", "--address", `127.0.0.1:${agentPort}`, ...args])).stdout;
  const lines = (await top("--json")).trim().split("\n");
  const rows = lines.map((line) => JSON.parse(line) as PatternStats);
  const summary = (name: string): unknown => {
    const row = rows.find(({ pattern }) => pattern === name);
    return [name, row?.grants, row?.released, row?.expired, row?.late];
  };
  assert.equal(
    HEALTHY.map(summary),
    HEALTHY.map((name) => [name, 10, 10, 0, 0]),
  );
  assert.equal(summary("report:*"), ["report:*", 3, 0, 3, 3]);
  assert.equal(summary("idempotency:*"), ["idempotency:*", 10, 0, 10, 0]);
  assert.is(rows.length, HEALTHY.length + 2);
  assert.equal((await top()).match(/^! .*/gm), [
    "! report:* of tenant orders: 3 holds expired while the owner was still working. Raise the lease or renew it.",
  ]);
}

/** `SCREENSHOTS` names a directory for pictures of the pages. */
async function checkPage(cluster: PaxlockCluster): Promise<void> {
  const browser = await launchBrowser();
  try {
    const authorization = `Basic ${btoa(`${user}:${password}`)}`;
    const page = await browser.newPage({ extraHTTPHeaders: { authorization } });
    for (const view of ["", "patterns"]) {
      await page.goto(`http://127.0.0.1:${cluster.doorPort(2, "http")}/?${view}#/${view}`);
      const warned = page.locator("tr", { hasText: "lease too short" }).getByRole("link");
      await warned.waitFor();
      assert.equal(await warned.allTextContents(), ["report:*"]);
      await page.locator("footer", { hasText: "No history" }).waitFor();
      await loaded(page);
      assert.is(await page.locator("main").getByText("No history").count(), 0);
      const folder = process.env["SCREENSHOTS"];
      if (folder)
        await page.screenshot({ path: join(folder, `overrun-${view}.png`), fullPage: true });
    }
  } finally {
    await browser.close();
  }
}

/** Evaluates the real rules on the nodes' real metrics, scraped as the user of `paxlock init`. */
async function checkAlert(cluster: PaxlockCluster, scratch: string): Promise<void> {
  const admin = await cluster.node(1).client();
  await admin.call("ACL", "SETUSER", "prometheus", "on", ">x", "+info");
  const series = [];
  for (const id of cluster.ids) {
    const text = await until("the node knows the user", async () => {
      const url = `http://127.0.0.1:${cluster.doorPort(id, "http")}/metrics`;
      const response = await fetch(url, { headers: { authorization: "Bearer prometheus:x" } });
      return response.ok ? response.text() : null;
    });
    for (const [, name, labels, value] of text.matchAll(/^(paxlock_pattern\w+)\{(.*)\} (.*)/gm))
      series.push({ series: `${name}{instance="${id}",${labels}}`, values: `${value}+0x1` });
  }
  const alerts = {
    expr: "count by (alertname, tenant, pattern) (ALERTS)",
    eval_time: "1m",
    exp_samples: [
      { labels: '{alertname="PaxlockLeaseTooShort",tenant="orders",pattern="report:*"}', value: 1 },
    ],
  };
  const tests = [{ interval: "1m", input_series: series, promql_expr_test: [alerts] }];
  const file = join(scratch, "alerts-test.json");
  writeFileSync(file, JSON.stringify({ rule_files: [pathOf("../../docker/alerts.yaml")], tests }));
  await output({ command: findProgram("promtool") ?? "", args: ["test", "rules", file] });
}

suite(
  "statistics/overrun",
  (test) => {
    test("paxlock top, the page and the alert name the overrun pattern, and no other", async () => {
      const options = {
        doors: ["http"],
        args: ["--groups", "3", "--metrics-patterns", "report:*"],
      } as const;
      await withPaxlockCluster(options, async (cluster, scratch) => {
        await addManualTenant(cluster);
        const cwd = join(scratch, "programs");
        cpSync(pathOf("programs"), cwd, { recursive: true });
        const programs = [
          await javaProgram(cwd, pathOf("../libraries/java/pom.xml"), "Jobs.java"),
          await pythonProgram(cwd, pathOf("../agent/drivers/requirements.txt"), "jobs.py"),
        ];
        const nodes = cluster.ids.map((id) => cluster.clientPort(id));
        const passwordFile = join(scratch, "password");
        writeFileSync(passwordFile, password, { mode: 0o600 });
        const args = ["--user", user, "--requirepass-file", passwordFile];
        await withAgent({ nodes, args }, async ({ port }) => {
          for (const program of programs)
            await output({ ...program, args: [...program.args, String(port)] });
          await useRedlock(port);
          await checkTop(port);
          await checkAlert(cluster, scratch);
          await checkPage(cluster);
        });
      });
    });
  },
  { needs: ["java", "javac", "mvn", "python3", "chromium", "promtool"], timeoutMs: 900_000 },
);
