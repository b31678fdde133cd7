/**
 * `npm run screenshots` photographs the timeline of a real cluster for the README, and its Overview for the manual.
 * With a directory as its argument, it also saves every view there, at both widths and in both color schemes.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Page } from "playwright-core";
import { INCIDENT_KEY, playIncident } from "./incident.ts";
import { loaded, SCREENS, withStage, type Stage } from "./stage.ts";

const README_IMAGE = fileURLToPath(new URL("../../../docs/images/dashboard.png", import.meta.url));
const OVERVIEW_IMAGE = join(README_IMAGE, "../overview.png");
const [directory] = process.argv.slice(2);

async function populate(stage: Stage): Promise<void> {
  const client = await stage.client("scheduler");
  await client.pipeline(
    Array.from({ length: 700 }, (_, id) => [
      "SET",
      `order:${id}`,
      `job-${id % 17}`,
      "NX",
      "PX",
      900_000 + 997 * id,
    ]),
  );
  for (const owner of ["report-1", "report-2"])
    await client.call("LOCK.ACQUIRE", "catalog", owner, 900_000, "SHARED");
  await client.call("LOCK.ACQUIRE", "catalog", "importer", 60_000, "WAIT", 900_000, "ASYNC");
  for (const [name, held] of [
    ["orders", 20],
    ["search", 42],
    ["mail", 3],
  ] as const) {
    const tenant = await stage.tenant(name, "LOCKS", 200, "WAITERS", 200, "BYTES", 2 ** 20);
    await tenant.pipeline(
      Array.from({ length: held }, (_, id) => ["SET", `${name}:${id}`, "app", "PX", 900_000]),
    );
    if (name !== "mail") continue;
    for (const owner of ["a", "b", "c"])
      await tenant.call("LOCK.ACQUIRE", "mail:0", owner, 60_000, "ASYNC");
    await tenant.pipeline(
      Array.from({ length: 40 }, (_, id) => ["SET", `digest:${id}`, "app", "NX", "PX", 30_000]),
    );
  }
  await client.call("PAXOS.MOVE", "SLOTS", "0-999", "TO", 2);
}

/** Takes and releases locks at a varying rate until `stop` settles. */
async function traffic(stage: Stage, stop: Promise<unknown>): Promise<void> {
  const client = await stage.client("mailer");
  const pair = (key: string): (string | number)[][] => [
    ["SET", key, "mailer", "NX", "PX", 5_000],
    ["DEL", key],
  ];
  for (let round = 0; await Promise.race([stop.then(() => false), sleep(250, true)]); round += 1) {
    const count = Math.round(4 + 3 * Math.sin(round / 15));
    await client.pipeline(
      Array.from({ length: count }, (_, id) => pair(`outbox:${id % 3}`)).flat(),
    );
  }
}

async function saveViews(
  page: Page,
  into: string | undefined,
  views: Readonly<Record<string, string>>,
): Promise<void> {
  if (into === undefined) return;
  for (const [name, fragment] of Object.entries(views)) {
    await page.goto(new URL(fragment, page.url()).href);
    await sleep(name === "cluster" ? 2_500 : 200);
    await loaded(page);
    for (const [screen, size] of Object.entries(SCREENS)) {
      await page.setViewportSize(size);
      for (const colorScheme of ["light", "dark"] as const) {
        await page.emulateMedia({ colorScheme });
        await sleep(200);
        await page.screenshot({
          path: join(into, `${name}-${screen}-${colorScheme}.png`),
          fullPage: true,
        });
      }
    }
  }
}

async function saveDownTo(page: Page, name: string, path: string): Promise<void> {
  const card = await page.getByRole("region", { name }).boundingBox();
  const height = Math.ceil((card?.y ?? 0) + (card?.height ?? 0)) + 14;
  await page.screenshot({ path, clip: { x: 0, y: 0, width: 1_120, height } });
}

await withStage(async (stage) => {
  await populate(stage);
  await stage.page(
    "",
    async (page) => {
      await sleep(2_000);
      const from = Date.now() - 1_000;
      const incident = playIncident(stage, 1_000);
      await traffic(stage, incident);
      const lock = `#/lock?key=${INCIDENT_KEY}&from=${from}`;
      await stage.page(
        lock,
        async (shot) => {
          await shot.locator(".mark.broken").first().waitFor();
          await loaded(shot);
          await shot.locator(".lane .mark.broken").hover();
          await saveDownTo(shot, "Timeline", README_IMAGE);
        },
        { viewport: { width: 1_120, height: 1_000 } },
      );

      const operator = await stage.client("on-call");
      await operator.call("TENANT", "SET", "orders", "LOCKS", 20);
      await operator.call("TENANT", "SET", "search", "LOCKS", 50);
      await traffic(stage, sleep(2_500));
      const views = {
        overview: "#/",
        lock,
        namesake: "#/lock?key=mail:0",
        locks: "#/locks",
        patterns: "#/patterns",
        cluster: "#/cluster",
        agents: "#/agents",
        tenants: "#/tenants",
        tenant: "#/?tenant=search",
      };
      const saved = saveViews(page, directory, views);
      await traffic(stage, saved);
      await operator.call("PAXOS.REPLICAS", 3);
      await stage.cluster.node(3).kill();
      await traffic(stage, sleep(10_000));
      await stage.page(
        "",
        async (shot) => {
          await loaded(shot);
          await saveDownTo(shot, "Cluster activity", OVERVIEW_IMAGE);
        },
        { viewport: { width: 1_120, height: 1_200 } },
      );
      if (directory === undefined) return;

      await stage.authority.age("peer");
      await stage.postgres.crash();
      await traffic(stage, sleep(5_000));
      await saveViews(page, directory, {
        "outage-overview": "#/",
        "outage-lock": lock,
        "outage-cluster": "#/cluster",
      });
      await stage.cluster.node(1).kill();
      await sleep(3_000);
      await saveViews(page, directory, { stale: "#/cluster" });
    },
    { hasFailures: true },
  );
});
