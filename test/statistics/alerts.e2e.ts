/** Evaluates the real alert rules on the real metrics of applications that run in virtual time. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import type { Access } from "../../src/commands/access/access.ts";
import { patternMetrics } from "../../src/http/pattern-metrics.ts";
import { fakeServer } from "../commands/fakes.ts";
import { output } from "../sdk/projects.ts";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import type { Traffic } from "./traffic.ts";
import { healthy, INCIDENTS, MINUTE_MS, warmedUp } from "./traffic.ts";

const RULES = fileURLToPath(new URL("../../docker/alerts.yaml", import.meta.url));

const SCRAPE_MS = 30_000;

/** Like the generated user `prometheus`, it may read no key. */
const SCRAPER = { denial: () => ({ reason: "key" }) } as unknown as Access;

/** Checks that exactly these alerts have fired at any time in the next `minutes`. */
async function expectAlerts(traffic: Traffic, minutes: number, alerts: readonly string[]) {
  const server = fakeServer();
  const lockStatistics = { ...server.lockStatistics, collector: traffic.rig.collector };
  const series = new Map<string, string[]>();
  const length = 1 + (minutes * MINUTE_MS) / SCRAPE_MS;
  for (let scrape = 0; scrape < length; scrape += 1) {
    const text = await patternMetrics({ ...server, lockStatistics }, SCRAPER, []);
    assert.not.match(text, /pattern="(?!\[hidden\])/);
    for (const [, name = "", value = ""] of text.matchAll(/^(paxlock_.*\}) (.*)/gm)) {
      const values = series.get(name) ?? Array.from({ length }, () => "stale");
      series.set(name, values.with(scrape, value));
    }
    traffic.pass(SCRAPE_MS);
  }
  assert.ok(series.size > 0);
  const story = {
    interval: "30s",
    input_series: [...series].map(([name, values]) => ({ series: name, values: values.join(" ") })),
    promql_expr_test: [
      {
        expr: `count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[${minutes + 1}m]))`,
        eval_time: `${minutes}m`,
        exp_samples: alerts.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
      },
    ],
  };
  await withTemporaryDirectory(async (folder) => {
    const file = join(folder, "test.json");
    writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests: [story] }));
    await output({ command: findProgram("promtool") ?? "", args: ["test", "rules", file] });
  });
}

suite(
  "statistics/alerts",
  (test) => {
    for (const [name, start] of Object.entries(INCIDENTS)) {
      test(`a ${name} lock fires one alert within a minute, and no other later`, async () => {
        for (const minutes of [1, 15]) {
          const traffic = warmedUp();
          start(traffic);
          const alert = name === "hot" ? "PaxlockLockHot" : "PaxlockLockStuck";
          await expectAlerts(traffic, minutes, [alert]);
        }
      });
    }

    test("an hour of elections, caches and idempotency keys fires no alert", async () => {
      const traffic = healthy();
      await expectAlerts(traffic, 60, []);

      const contended = traffic.locks.map(({ key }) => key);
      for (const key of ["scheduler", "steady-leader", "payment:1", "digest-sent", "reindex"])
        assert.ok(contended.includes(key), `${key} is contended`);
    });
  },
  { needs: "promtool", timeoutMs: 120_000 },
);
