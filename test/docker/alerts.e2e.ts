/** Tests the alert rules with synthetic metrics, for states that take real nodes minutes to reach. */
// runner: release
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const rules = fileURLToPath(new URL("../../docker/alerts.yaml", import.meta.url));

const DAY = 86_400;

async function check(story: object): Promise<void> {
  await withTemporaryDirectory((folder) => {
    const file = join(folder, "test.yaml");
    writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [story] }));
    execFileSync(findProgram("promtool") ?? "", ["test", "rules", file]);
  });
}

/**
 * Each case is a Prometheus job with one sample a minute for 20 minutes, and the alerts that it must have raised by
 * then. An alert that is pending counts too.
 */
async function checkCases(
  cases: Readonly<Record<string, readonly [Readonly<Record<string, string>>, ...string[]]>>,
): Promise<void> {
  const jobs = Object.entries(cases);
  await check({
    interval: "1m",
    input_series: jobs.flatMap(([job, [series]]) =>
      Object.entries(series).map(([name, values]) => ({
        series: `paxlock_${name.replace(/\{|$/, `{job="${job}",`)}${name.includes("{") ? "" : "}"}`,
        values: /^\d+$/.test(values) ? `${values}+0x20` : values,
      })),
    ),
    promql_expr_test: [
      {
        expr: "group by (job, alertname) (ALERTS)",
        eval_time: "20m",
        exp_samples: jobs.flatMap(([job, [, ...alerts]]) =>
          alerts.map((name) => ({ labels: `{job="${job}",alertname="Paxlock${name}"}`, value: 1 })),
        ),
      },
    ],
  });
}

suite(
  "docker/alerts",
  (test) => {
    test("a stalled node raises an alert, and one that is merely scraped earlier does not", async () => {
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
      await check(story);
    });

    test("each cluster is judged alone, and its alerts name its job", async () => {
      const troubled = { history_lag_seconds: "200", tenant_used: "9", tenant_limit: "10" };
      await checkCases({
        old: [{ 'group_applied_entries_total{group="0"}': "500000+60x20" }],
        young: [{ 'group_applied_entries_total{group="0"}': "100+60x20" }],
        first: [troubled, "HistoryLag", "TenantNearLimit"],
        second: [troubled, "HistoryLag", "TenantNearLimit"],
      });
      assert.not.match(readFileSync(rules, "utf8"), /\b(?:by|on) \((?!job, namespace\b)/);
    });

    test("a short lease raises one alert that names its pattern, whichever nodes report it", async () => {
      const series = (instance: number, pattern: string, values: string): object => ({
        series: `paxlock_pattern_lease_too_short{job="a",instance="${instance}",tenant="shop",db="0",pattern="${pattern}"}`,
        values,
      });
      await check({
        interval: "1m",
        input_series: [
          series(1, "report:*", "_x4 1"),
          series(2, "report:*", "0+0x3 1"),
          series(1, "order:*", "0+0x4"),
        ],
        alert_rule_test: [
          {
            alertname: "PaxlockLeaseTooShort",
            eval_time: "4m",
            exp_alerts: [
              {
                exp_labels: {
                  job: "a",
                  tenant: "shop",
                  db: "0",
                  pattern: "report:*",
                  severity: "warning",
                },
                exp_annotations: {
                  summary:
                    "The lease of report:* in tenant shop is too short for its work, which may run twice",
                  action:
                    "Run paxlock top --hour. Raise the lease above the longest hold, or renew it while the work runs.",
                },
              },
            ],
          },
        ],
      });
    });

    test("long waits, timeouts and deadlocks raise alerts, and short waits and an old deadlock do not", async () => {
      const well = {
        pattern_wait_p99_seconds: "5",
        pattern_timed_out_ratio: "0.01+0x20",
        deadlocks_total: "0 1+0x19",
      };
      await checkCases({
        well: [well],
        slow: [{ ...well, pattern_wait_p99_seconds: "45" }, "LongWaits"],
        failing: [{ ...well, pattern_timed_out_ratio: "0.2+0x20" }, "WaitsTimeOut"],
        deadlocked: [{ ...well, deadlocks_total: "0+0x17 1+0x2" }, "Deadlocks"],
      });
    });

    test("a spike of requests raises an alert, unless it is small, brief or as high as yesterday", async () => {
      // Each series ends after 24 hours, with a sample every two minutes.
      const rates = {
        spike: "50+0x710 900+0x9",
        steady: "900+0x720",
        small: "1+0x710 60+0x9",
        brief: "50+0x719 900",
        daily: "900+0x20 50+0x689 900+0x9",
        new: "_x711 900+0x9",
      };
      await check({
        interval: "2m",
        input_series: Object.entries(rates).map(([tenant, values]) => ({
          series: `paxlock_tenant_used{resource="rate",tenant="${tenant}"}`,
          values,
        })),
        promql_expr_test: [
          {
            expr: 'count by (alertname, tenant) (ALERTS{alertstate="firing"})',
            eval_time: "24h",
            exp_samples: [
              { labels: '{alertname="PaxlockTenantRequestSpike",tenant="spike"}', value: 1 },
            ],
          },
        ],
      });
    });

    test("a dead node raises an alert in any job, and another dead service does not", async () => {
      await check({
        interval: "1m",
        input_series: [
          { series: 'up{job="paxlock-b",instance="never-up"}', values: "0+0x20" },
          { series: 'up{job="locks",instance="died"}', values: "1 0+0x19" },
          { series: 'paxlock_info{job="locks",instance="died"}', values: "1 stale" },
          { series: 'up{job="shop",instance="web"}', values: "1 0+0x19" },
        ],
        promql_expr_test: [
          {
            expr: 'group by (instance) (ALERTS{alertname="PaxlockNodeDown"})',
            eval_time: "20m",
            exp_samples: ["never-up", "died"].map((name) => ({
              labels: `{instance="${name}"}`,
              value: 1,
            })),
          },
        ],
      });
    });

    test("a cluster whose nodes are all dead or gone raises a critical alert in its namespace", async () => {
      const clusters = {
        gone: ["1 stale", "1 stale"],
        dead: ["1 0+0x19", "1 0+0x19"],
        degraded: ["1 0+0x19", "1+0x20"],
        moved: ["1 stale", "_ 1+0x19"],
      };
      await check({
        interval: "1m",
        input_series: Object.entries(clusters).flatMap(([namespace, nodes]) =>
          nodes.map((values, node) => ({
            series: `up{job="paxlock",namespace="${namespace}",instance="${node}"}`,
            values,
          })),
        ),
        promql_expr_test: [
          {
            expr: 'count by (namespace) (ALERTS{severity="critical",alertstate="firing"})',
            eval_time: "20m",
            exp_samples: ["gone", "dead"].map((name) => ({
              labels: `{namespace="${name}"}`,
              value: 1,
            })),
          },
        ],
      });
    });

    test("a slow disk raises an alert at any write rate, and one slow fsync of an idle node does not", async () => {
      const disk = (commits: string, seconds: string): Record<string, string> => ({
        disk_commits_total: commits,
        disk_commit_seconds_total: seconds,
      });
      await checkCases({
        fast: [disk("0+60000x20", "0+30x20")],
        busy: [disk("0+900x20", "0+54x20"), "SlowDisk"],
        "leases-only": [disk("0+12x20", "0+0.72x20"), "SlowDisk"],
        stalling: [disk("0+1x20", "0+30x20"), "SlowDisk"],
        idle: [disk("2+0x17 3+0x2", "0+0x17 0.3+0x2")],
      });
    });

    test("agents without a login or a second node raise alerts, and so does a nearly full node", async () => {
      const well = {
        agents_login_failing: "0",
        agents_with_one_node: "0",
        connections: "40",
        connections_max: "60",
      };
      await checkCases({
        well: [well],
        password: [{ ...well, agents_login_failing: "1" }, "AgentCannotLogIn"],
        firewall: [{ ...well, agents_with_one_node: "2" }, "AgentHasOneNode"],
        full: [{ ...well, connections: "55" }, "ConnectionsNearLimit"],
      });
    });

    test("a damaged file raises an alert, even if it was repaired between two scrapes", async () => {
      await checkCases({
        intact: [{ disk_damaged: "0", disk_damaged_files_total: "0" }],
        damaged: [{ disk_damaged: "1", disk_damaged_files_total: "1" }, "DiskDamaged"],
        repaired: [{ disk_damaged: "0", disk_damaged_files_total: "0 1+0x19" }, "DiskDamaged"],
      });
    });

    test("a degraded node and frequent elections raise alerts, and a rolling restart does not", async () => {
      await checkCases({
        restarted: [{ degraded: "0", group_ballots_total: "1+0x15 2 3 3 3 3" }],
        slow: [{ degraded: "1" }, "NodeDegraded"],
        flapping: [{ repeated_outages: "3" }, "NodeUnstable"],
        unstable: [{ group_ballots_total: "1+1x20" }, "FrequentElections"],
      });
    });

    test("a mismatch between replicas or a quarantine raises one alert", async () => {
      await checkCases({
        equal: [{ group_mismatches: "0", group_quarantined: "0" }],
        differs: [{ group_mismatches: "1", group_quarantined: "0" }, "ReplicasDiverged"],
        quarantined: [{ group_mismatches: "2", group_quarantined: "1" }, "ReplicasDiverged"],
      });
    });

    test("lost links, rejected peers and nodes that disagree raise one alert each", async () => {
      await checkCases({
        healthy: [
          {
            'peer_connected{peer="2"}': "1",
            'peer_rejected{peer="2"}': "0",
            'info{instance="1",cluster="a"}': "1",
            'info{instance="2",cluster="a"}': "1",
            'members_checksum{instance="1"}': "7",
            'members_checksum{instance="2"}': "7",
            upgrade_held: "0",
          },
        ],
        down: [{ 'peer_connected{peer="2"}': "0", 'peer_rejected{peer="2"}': "0" }, "PeerLinkDown"],
        rejected: [
          { 'peer_connected{peer="2"}': "0", 'peer_rejected{peer="2",reason="tls"}': "1" },
          "PeerRejected",
        ],
        ids: [{ 'info{cluster="a"}': "1", 'info{cluster="b"}': "1" }, "ClusterIdsDiffer"],
        members: [
          { 'members_checksum{instance="1"}': "7", 'members_checksum{instance="2"}': "8" },
          "MembersDiffer",
        ],
        held: [{ upgrade_held: "1" }, "UpgradeUnconfirmed"],
      });
    });

    test("a certificate raises an alert near its end, whatever its lifetime, until it is renewed", async () => {
      const certificate = (leftDays: number, days: number): Record<string, string> => ({
        certificate_expiry_timestamp_seconds: String(Math.round(1_200 + leftDays * DAY)),
        certificate_lifetime_seconds: String(days * DAY),
      });
      const renewed = { certificate_expiry_timestamp_seconds: `${DAY}+0x18 ${365 * DAY}+0x1` };
      await checkCases({
        long: [certificate(15, 365)],
        "long-ending": [certificate(13, 365), "CertificateExpiring"],
        short: [certificate(0.3, 1)],
        "short-ending": [certificate(0.2, 1), "CertificateExpiring"],
        expired: [certificate(-0.01, 1), "CertificateExpiring", "CertificateExpired"],
        renewed: [{ ...certificate(1, 365), ...renewed }],
      });
    });

    test("a restore raises an alert until its write freeze ends", async () => {
      await checkCases({
        loading: [{ restore_incomplete: "1" }, "RestoreIncomplete"],
        held: [{ write_hold_remaining_seconds: "3600-60x20" }, "WriteHold"],
        done: [{ restore_incomplete: "1 0+0x19", write_hold_remaining_seconds: "0 60 0+0x18" }],
      });
    });

    test("three hours without a backup raise an alert, also if there has never been one", async () => {
      const takenAt = {
        never: "0+0x60",
        old: "3600+0x60",
        recent: "9000+0x60",
        new: "_x30 0+0x30",
        repaired: "0+0x50 15000+0x9",
      };
      const alert = (job: string, summary: string): object => ({
        exp_labels: { job, severity: "warning" },
        exp_annotations: { summary, action: "Check the job that runs paxlock backup." },
      });
      await check({
        interval: "5m",
        input_series: Object.entries(takenAt).map(([job, values]) => ({
          series: `paxlock_last_backup_timestamp_seconds{job="${job}"}`,
          values,
        })),
        alert_rule_test: [
          {
            alertname: "PaxlockBackupTooOld",
            eval_time: "5h",
            exp_alerts: [
              alert("never", "The cluster has never had a backup"),
              alert("old", "The last backup is 4h 0m 0s old"),
            ],
          },
        ],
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
      await check(story);
    });
  },
  { needs: "promtool", timeoutMs: 60_000 },
);
