/** Calculations, parsing and charts of the peer comparison. */
// runner: slow
import { spawnSync } from "node:child_process";
import fc from "fast-check";
import * as assert from "uvu/assert";
import { chartSvg, peersChart, type Chart } from "../../bench/peers/chart.ts";
import { predecessor } from "../../bench/peers/clients/zookeeper.ts";
import { failoverRow } from "../../bench/peers/failover.ts";
import { LatencyRecorder } from "../../bench/peers/latency.ts";
import type { StepResult } from "../../bench/peers/order.ts";
import {
  Findings,
  peerRow,
  type FailoverRow,
  type PeerRow,
  type PeersReport,
} from "../../bench/peers/results.ts";
import { runSteps } from "../../bench/peers/run-client.ts";
import type { Service } from "../../bench/peers/servers/contract.ts";
import { zookeeperMode } from "../../bench/peers/servers/zookeeper.ts";
import { missingSentences, serviceTitle, untilQuiet } from "../../bench/peers/services.ts";
import { SYSTEMS, type System } from "../../bench/peers/systems.ts";
import { peersText, spread, workloadTable } from "../../bench/peers/tables.ts";
import { targetRows } from "../../bench/peers/targets.ts";
import { untilSteady } from "../../bench/peers/warm-up.ts";
import { keysOf } from "../../bench/peers/workloads.ts";
import { ratioOf, summarize } from "../../bench/statistics.ts";
import { suite } from "../support/suite.ts";

const NO_GROWTH = { locks: null, groups: null };
const MOMENT = { warmUpMs: 1, measureMs: 1 };
const PAIRS = { kind: "pairs", workers: 1, ...MOMENT } as const;

function system(id: string): System {
  const found = SYSTEMS.find((each) => each.id === id);
  if (found === undefined) throw new Error(`no system ${id}`);
  return found;
}

function stepResult(changes: Partial<StepResult> = {}): StepResult {
  const latency = { count: 100, p50Ms: 1, p99Ms: 2, p999Ms: 3, maxMs: 4 };
  return {
    pairs: 1_000,
    seconds: 2,
    acquire: latency,
    release: latency,
    clientSeconds: 0.5,
    serverSeconds: 1.5,
    deviceBytes: 4_096_000,
    serverResidentBytes: 2 * 1024 * 1024,
    fewestTurns: 3,
    mostTurns: 5,
    heldAtEnd: 7,
    missed: 0,
    wasRising: false,
    ...changes,
  };
}

function report(changes: Partial<PeersReport> = {}): PeersReport {
  return {
    services: ["three Paxlock 0.1.0"],
    missing: [],
    idleShare: 0.1,
    device: null,
    workloads: [],
    fresh: [],
    failover: [],
    frozenFailover: [],
    growth: [],
    million: null,
    targets: [],
    failures: [],
    seconds: 12,
    ...changes,
  };
}

function service(name: string, missing: readonly string[]): Service {
  return {
    id: "etcd",
    name,
    missing: () => missing,
    title: () => name,
    start: () => Promise.reject(new Error("not to be started")),
  };
}

suite("benchmark of peers", (test) => {
  test("a warm-up ends after two windows without higher throughput, or after the maximum number of windows", async () => {
    const warmUp = async (...rates: number[]) => {
      let windows = 0;
      const isSteady = await untilSteady(6, () => Promise.resolve(rates[windows++] ?? 0));
      return [isSteady, windows];
    };
    assert.equal(await warmUp(100, 101, 99), [true, 3]);
    assert.equal(await warmUp(100, 90, 200, 204, 190), [true, 5]);
    assert.equal(await warmUp(1, 2, 3, 4, 5, 6, 7), [false, 6]);
    assert.equal(await warmUp(), [false, 6]);
  });

  test("latencies of any magnitude are recorded with three significant digits", () => {
    fc.assert(
      fc.property(fc.double({ min: 0.01, max: 10_000, noNaN: true }), (ms) => {
        const recorder = new LatencyRecorder();
        recorder.record(ms);
        const { p50Ms, maxMs, count } = recorder.result();
        assert.is(count, 1);
        for (const read of [p50Ms, maxMs]) {
          assert.ok(Math.abs(read - ms) <= ms / 1000 + 0.001, `${ms} was read as ${read}`);
        }
      }),
    );
  });

  test("high quantiles show slow requests, and are NaN without samples", () => {
    const recorder = new LatencyRecorder();
    for (let count = 0; count < 985; count += 1) recorder.record(1);
    for (let count = 0; count < 13; count += 1) recorder.record(50);
    for (let count = 0; count < 2; count += 1) recorder.record(900);
    const { p50Ms, p99Ms, p999Ms } = recorder.result();
    assert.equal([p50Ms, p99Ms, p999Ms].map(Math.round), [1, 50, 900]);
    assert.ok(Number.isNaN(new LatencyRecorder().result().p99Ms));
  });

  test("a row has the cost per lock/unlock pair, and medians over the rounds", () => {
    const row = peerRow(system("etcd-lock"), [
      stepResult(),
      stepResult({ pairs: 4_000, fewestTurns: 1, missed: 100 }),
      stepResult({ pairs: 2_000, mostTurns: 9 }),
    ]);
    assert.equal(row.pairsPerSecond.values, [500, 2_000, 1_000]);
    assert.is(row.pairsPerSecond.median, 1_000);
    assert.equal(row.serverSeconds.values, [1.5, 0.375, 0.75]);
    assert.equal(row.deviceBytesPerPair?.values, [4_096, 1_024, 2_048]);
    assert.is(row.serverMegabytes.median, 2);
    assert.equal([row.fewestTurns, row.mostTurns], [1, 9]);
    assert.equal(row.missedShare.values, [0, 0.5, 0]);
  });

  test("device writes are shown as unknown, not zero, if a round lacks them", () => {
    const known = peerRow(system("etcd-lock"), [stepResult({ deviceBytes: 0 })]);
    const partly = peerRow(system("zookeeper"), [stepResult(), stepResult({ deviceBytes: null })]);
    assert.is(known.deviceBytesPerPair?.median, 0);
    assert.is(partly.deviceBytesPerPair, null);
    const text = workloadTable("pairs", [known, partly]);
    assert.match(text, /etcd.*\| +0 bytes \|/);
    assert.match(text, /ZooKeeper.*\| +not known \|/);
  });

  test("a report names the measured device, or explains why there is none", () => {
    const device = "/sys/dev/block/8:1/stat";
    assert.match(peersText(report({ device })), `all sectors written by the device that holds`);
    assert.match(peersText(report({ device })), device);
    assert.match(peersText(report()), /Device wrote\/pair is not known: .*--dir/);
  });

  test("a ratio is computed per round, and is null if one side was not measured", () => {
    const rows = [
      peerRow(system("paxlock-set"), [stepResult({ pairs: 800 }), stepResult({ pairs: 400 })]),
      peerRow(system("zookeeper"), [stepResult({ pairs: 100 }), stepResult({ pairs: 50 })]),
    ];
    const found = new Findings([{ id: "pairs-100", title: "", kind: "pairs", rows }]);
    const ratio = (theirs: string) =>
      found.ratio("pairs-100", ["paxlock-set", theirs], ({ pairsPerSecond }) => pairsPerSecond);
    assert.equal(ratio("zookeeper")?.values, [8, 8]);
    assert.is(ratio("etcd-lock"), null);
    assert.equal(ratioOf(summarize([6]), summarize([1, 2, 3]))?.values, [3]);
  });

  test("every target is shown, but is not marked as met or missed in a short run or without a measurement", () => {
    const rows = [
      peerRow(system("paxlock-set"), [stepResult({ pairs: 800 })]),
      peerRow(system("zookeeper"), [stepResult({ pairs: 100 })]),
    ];
    const workloads = [{ id: "pairs-100", title: "", kind: "pairs", rows }] as const;
    const given = { workloads, failover: [], growth: NO_GROWTH };
    const judged = targetRows({ ...given, judged: true });
    const name = "pairs/s, 100 workers: paxlock-set / zookeeper";
    assert.is(judged.find((row) => row.name === name)?.reached, true);
    assert.is(judged.filter(({ reached }) => reached !== null).length, 1);
    assert.ok(judged.filter(({ value }) => value === null).length > 15);
    const short = targetRows({ ...given, judged: false });
    assert.ok(short.every(({ reached }) => reached === null));
    assert.is(short.length, judged.length);
  });

  test("the results for failover and many connections are compared with those of other systems", () => {
    const held = (id: string, p99Ms: number, missed: readonly number[]): PeerRow => {
      const acquire = { ...stepResult().acquire, p99Ms };
      return peerRow(
        system(id),
        missed.map((each) => stepResult({ acquire, missed: each })),
      );
    };
    const gap = (id: string, gapMs: number): FailoverRow =>
      failoverRow({ system: id, title: id, gapsMs: [[1, gapMs]], failed: 0 });
    const rows = targetRows({
      workloads: [
        {
          id: "held",
          title: "",
          kind: "held",
          rows: [held("paxlock-set", 20, [0, 25, 0]), held("redis-fsync", 4, [0, 0, 0])],
        },
      ],
      failover: [gap("paxlock", 80), gap("etcd", 400)],
      growth: NO_GROWTH,
      judged: true,
    });
    assert.equal(
      rows.flatMap(({ name, value, reached }) =>
        value === null ? [] : [[name, value.median, reached]],
      ),
      [
        ["failover, longest gap", 80, true],
        ["failover, longest gap: paxlock / etcd", 0.2, false],
        ["many connections, missed in the worst round: paxlock-set", 20, false],
        ["many connections, p99: paxlock-set / redis-fsync", 5, true],
        ["many connections, memory of three nodes: paxlock-set", 2, true],
      ],
    );
  });

  test("a service that has ended, or cannot say its version, does not end the run", async () => {
    const { pid } = spawnSync("true");
    const ended = { ports: [], pids: () => [pid], stop: () => Promise.resolve() };
    assert.is(await untilQuiet([ended]), 0);
    const mute = {
      ...service("etcd", []),
      title: () => {
        throw new Error("no library");
      },
    };
    assert.is(serviceTitle(mute), "etcd of unknown version");
  });

  test("a failed client's own error is reported, not its command line", async () => {
    const order = { targets: [[1]], firstTarget: 0, serverPids: [], device: null, name: "x" };
    const failed = await runSteps({ ...order, client: "redis-script", steps: [PAIRS] }).catch(
      (thrown: unknown) => thrown,
    );
    assert.instance(failed, Error);
    assert.match((failed as Error).message.split("\n")[0] ?? "", "ECONNREFUSED");
  });

  test("every system that a target names is measured", () => {
    const names = targetRows({
      workloads: [],
      failover: [],
      growth: NO_GROWTH,
      judged: true,
    }).flatMap(({ name }) => /^pairs\/s, \d+ workers: (\S+) \/ (\S+)$/.exec(name)?.slice(1) ?? []);
    assert.ok(names.length > 0);
    for (const name of names) assert.is(system(name).id, name);
  });

  test("the outage of a failover trial is the longest gap of any worker", () => {
    const row = failoverRow({
      system: "etcd",
      title: "etcd",
      gapsMs: [
        [10, 1_200, 15],
        [20, 30, 900],
      ],
      failed: 4,
    });
    assert.equal(row.worstMs.values, [1_200, 900]);
    assert.is(row.p99Ms, 1_200);
    assert.is(row.failedAttempts, 4);
  });

  test("a ZooKeeper waiter watches its immediate predecessor", () => {
    const children = ["holder-0000000009", "holder-0000000002", "holder-0000000005"];
    assert.is(predecessor(children, "holder-0000000009"), "holder-0000000005");
    assert.is(predecessor(children, "holder-0000000002"), null);
    assert.is(predecessor([], "holder-0000000002"), null);
  });

  test("ZooKeeper's mode is parsed from its reply, and is null while it is not serving", () => {
    assert.is(zookeeperMode("Zookeeper version: 3.8.0\nMode: leader\nNode count: 5\n"), "leader");
    assert.is(zookeeperMode("This ZooKeeper instance is not currently serving requests\n"), null);
  });

  test("each missing service is listed once, followed by one command that installs them all", () => {
    assert.equal(missingSentences([service("etcd", []), service("paxlock", [])]), []);
    const sentences = missingSentences([
      service("redis-server", ["redis-server"]),
      service("redis-server", ["redis-server"]),
      service("zookeeper", ["zookeeper", "default-jre-headless"]),
    ]);
    assert.equal(sentences, [
      "redis-server is not installed (apt-get install redis-server)",
      "zookeeper is not installed (apt-get install zookeeper default-jre-headless)",
      "to have them all: apt-get update && RUNLEVEL=1 apt-get install -y redis-server zookeeper default-jre-headless",
    ]);
  });

  test("workers use distinct keys, and a single worker uses many to reach every group", () => {
    const one = keysOf({ kind: "pairs", workers: 1, ...MOMENT }, "a");
    const many = keysOf({ kind: "pairs", workers: 500, ...MOMENT }, "a");
    assert.is(new Set(one).size, 64);
    assert.is(new Set(many).size, 500);
  });

  test("the held-locks workload has enough keys that each acquisition finds a free one", () => {
    const step = {
      kind: "held",
      connections: 5,
      everyMs: 1_000,
      holdMs: 2_000,
      ...MOMENT,
    } as const;
    assert.is(new Set(keysOf(step, "a")).size, 15);
  });

  test("a table has footnotes on durability, and the range of grants per worker", () => {
    const rows = ["paxlock-set", "redlock-five", "redis-fsync", "redis-memory"].map((id) =>
      peerRow(system(id), [stepResult()]),
    );
    const text = workloadTable("contended", rows);
    assert.match(text, /Paxlock, SET NX PX +\|/);
    assert.match(text, "redlock, 5 Redis, no fsync ²");
    assert.match(text, /1 Redis, fsync always ¹ +\|/);
    assert.match(text, "1 Redis, no persistence ¹ ²");
    assert.match(text, /\| +3–5 \|/);
    assert.is(spread(summarize([2, 1, 3]), "per second"), "2/s (1–3)");
    assert.is(spread(summarize([2]), "per second"), "2/s");
  });

  test("the report lists missing services and failed workloads", () => {
    const text = peersText(
      report({
        missing: ["etcd is not installed (apt-get install etcd-server)"],
        failures: [{ system: "zookeeper", workload: "held", message: "refused\nat line 1" }],
      }),
    );
    assert.match(text, "- etcd is not installed (apt-get install etcd-server)");
    assert.match(text, "- zookeeper, held: refused");
    assert.not.match(text, "at line 1");
  });
});

suite("chart", (test) => {
  const chart: Chart = {
    title: 'A & B < "C"',
    panels: [
      {
        title: "rates",
        bars: [
          { label: "one", value: 50, text: "50/s", style: "ours" },
          { label: "two", value: 100, text: "100/s", style: "peer" },
          { label: "none", value: 0, text: "0/s", style: "weaker" },
        ],
      },
    ],
    notes: ["a note"],
  };

  test("bar lengths are proportional to their values, and a zero bar stays visible", () => {
    const widths = [...chartSvg(chart).matchAll(/<rect [^>]*width="([\d.]+)"/g)].map(([, width]) =>
      Number(width),
    );
    assert.is(widths.length, 3);
    assert.is(widths[1], 2 * (widths[0] ?? NaN));
    assert.is(widths[2], 1);
  });

  test("each bar has a label and a value, and the chart supports dark mode", () => {
    const svg = chartSvg(chart);
    for (const text of [">one<", ">50/s<", ">two<", ">rates<", ">a note<"]) assert.match(svg, text);
    assert.match(svg, "prefers-color-scheme: dark");
  });

  test("text is escaped, and every element is closed", () => {
    fc.assert(
      fc.property(fc.string(), (title) => {
        const svg = chartSvg({ ...chart, title });
        const inner = /<title>([^]*?)<\/title>/.exec(svg)?.[1] ?? "";
        assert.not.match(inner, /[<>"]|&(?!(amp|lt|gt|quot);)/);
        const opened = svg.match(/<(svg|title|style|text)[ >]/g) ?? [];
        const closed = svg.match(/<\/(svg|title|style|text)>/g) ?? [];
        assert.is(opened.length, closed.length);
      }),
    );
  });

  test("a NaN value is rejected", () => {
    const bars = [{ label: "broken", value: NaN, text: "?", style: "peer" }] as const;
    assert.throws(() => chartSvg({ ...chart, panels: [{ title: "", bars }] }), /broken/);
  });

  test("the chart shows throughput and failover time, and highlights Paxlock", () => {
    const rows = [
      peerRow(system("paxlock-set"), [stepResult()]),
      peerRow(system("redis-memory"), [stepResult()]),
      peerRow(system("etcd-lock"), [stepResult()]),
    ];
    const { panels } = peersChart(
      report({
        workloads: [
          { id: "pairs-1", title: "1 worker", kind: "pairs", rows },
          { id: "pairs-100", title: "100 workers", kind: "pairs", rows },
        ],
        failover: [
          failoverRow({ system: "paxlock", title: "Paxlock", gapsMs: [[700]], failed: 0 }),
        ],
      }),
      "a machine",
    );
    assert.equal(
      panels.map(({ title }) => title),
      [
        "Lock/unlock pairs per second, 100 workers",
        "Longest time without a lock after kill -9 of the leader, median",
      ],
    );
    assert.equal(
      panels[0]?.bars.map(({ style }) => style),
      ["ours", "weaker", "peer"],
    );
    assert.is(panels[1]?.bars[0]?.text, "700 ms");
  });
});
