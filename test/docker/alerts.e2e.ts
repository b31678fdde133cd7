/** Alert rules against made-up figures, for states that take real nodes minutes to reach. */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const rules = fileURLToPath(new URL("../../docker/alerts.yaml", import.meta.url));

suite(
  "docker/alerts",
  (test) => {
    test("a node that stands still is behind, and one that is scraped earlier than others is not", async () => {
      // 3,000 entries a second, and four seconds between the scrapes.
      const applied = { late: "12000+15000x120", early: "0+15000x120", still: "0+0x120" };
      const story = {
        interval: "5s",
        input_series: Object.entries(applied).map(([instance, values]) => ({
          series: `paxlock_group_applied_entries_total{group="0",instance="${instance}"}`,
          values,
        })),
        promql_expr_test: [
          {
            expr: 'count by (instance) (ALERTS{alertstate="firing"})',
            eval_time: "10m",
            exp_samples: [{ labels: '{instance="still"}', value: 1 }],
          },
        ],
      };
      await withTemporaryDirectory((folder) => {
        const file = join(folder, "test.yaml");
        writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [story] }));
        execFileSync(findProgram("promtool") ?? "", ["test", "rules", file]);
      });
    });

    test("a history sink that fails, lags and loses events raises three alerts, and an old gap raises none", async () => {
      const series = {
        'paxlock_history_sink_up{sink="bad"}': "0+0x20",
        'paxlock_history_lag_seconds{sink="bad"}': "0+30x20",
        'paxlock_history_dropped_events{sink="bad"}': "0+100x20",
        'paxlock_history_sink_up{sink="good"}': "1+0x20",
        'paxlock_history_lag_seconds{sink="good"}': "1+0x20",
        'paxlock_history_dropped_events{sink="good"}': "500+0x20",
      };
      const story = {
        interval: "30s",
        input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
        promql_expr_test: [
          {
            expr: 'count by (sink) (ALERTS{alertstate="firing",sink!=""})',
            eval_time: "10m",
            exp_samples: [{ labels: '{sink="bad"}', value: 3 }],
          },
        ],
      };
      await withTemporaryDirectory((folder) => {
        const file = join(folder, "test.yaml");
        writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [story] }));
        execFileSync(findProgram("promtool") ?? "", ["test", "rules", file]);
      });
    });
  },
  { needs: "promtool", timeoutMs: 60_000 },
);
