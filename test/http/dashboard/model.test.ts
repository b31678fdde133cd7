/** The dashboard's decisions that need no browser: what the timeline draws, and what counts as a problem. */
import * as assert from "uvu/assert";
import { viewCluster } from "../../../src/commands/paxos/cluster-view.ts";
import { readStatus, statusReply, type NodeStatus } from "../../../src/admin/status.ts";
import { present } from "../../../src/base/assert.ts";
import type { HistoryAnswer, StoredEvent, StoredHold } from "../../../src/base/history-query.ts";
import {
  clusterProblems,
  gapProblems,
  nodeProblems,
  ranked,
  isOpen,
  tenantProblems,
} from "../../../src/http/dashboard/model/problems.ts";
import { storable, withRecent } from "../../../src/http/dashboard/model/recurring.ts";
import { ticksOf, timelineOf } from "../../../src/http/dashboard/model/timeline.ts";
import { mayHaveTakenEffect } from "../../../src/http/dashboard/model/outcome.ts";
import { suite } from "../../support/suite.ts";

const PERIOD = { fromMs: 100, toMs: 200 };
const LOCK = { tenant: "", db: 0, key: "job", owner: "a", mode: "exclusive", client: null };
const GAP = { code: "gap", message: "", fromMs: 120, toMs: 130 } as const;

function hold(fields: Partial<StoredHold>): StoredHold {
  return { ...LOCK, token: "1", acquiredMs: 110, endedMs: null, status: "held", ...fields };
}

function event(fields: Partial<StoredEvent>): StoredEvent {
  const none = { token: null, leaseMs: null, waitedMs: null, actor: null, request: "", detail: "" };
  return {
    ...LOCK,
    ...none,
    kind: "granted",
    timeMs: 150,
    stream: 0,
    sequence: 1,
    version: 1,
    ...fields,
  };
}

function answer(fields: Partial<HistoryAnswer>): HistoryAnswer {
  return {
    ...PERIOD,
    cluster: "c",
    events: [],
    holds: [],
    waiters: [],
    cursor: null,
    warnings: [],
    ...fields,
  };
}

function drawn(fields: Partial<HistoryAnswer>): string[] {
  const { items } = timelineOf(answer(fields), [], PERIOD);
  return items.map(({ bar, fromMs, toMs, mark }) => `${bar} ${fromMs}-${toMs} ${mark}`);
}

suite("http/dashboard model", (test) => {
  test("a hold with an unknown start or end is uncertain, and never overlaps the next exclusive hold", () => {
    const holds = [
      hold({ acquiredMs: null, endedMs: 105, status: "released" }),
      hold({ token: "2", status: "unknown" }),
      hold({ token: "3", owner: "b", acquiredMs: 160 }),
    ];
    assert.equal(drawn({ holds }), [
      "uncertain 100-105 null",
      "uncertain 110-160 null",
      "hold 160-200 null",
    ]);
  });

  test("a hold ends with the first later hold that excludes it, in its own database", () => {
    assert.equal(drawn({ holds: [hold({}), hold({ db: 234, owner: "b", acquiredMs: 160 })] }), [
      "hold 110-200 null",
      "hold 160-200 null",
    ]);
    const holds = [
      hold({ mode: "shared", status: "unknown" }),
      hold({ mode: "shared", owner: "b", acquiredMs: 120, endedMs: 130, status: "released" }),
      hold({ owner: "c", acquiredMs: 160 }),
    ];
    assert.is(drawn({ holds })[0], "uncertain 110-160 null");
  });

  test("a wait whose outcome may have been lost is drawn only up to the gap", () => {
    const events = [
      event({ kind: "queued", request: "before", timeMs: 110 }),
      event({ kind: "queued", request: "after", timeMs: 140 }),
    ];
    assert.equal(drawn({ events, warnings: [GAP] }), ["wait 110-120 null", "wait 140-200 null"]);
  });

  test("a break may have taken effect unless the node has rejected it", () => {
    const failures = [
      [0, ""],
      [502, ""],
      [503, "CLOSED"],
      [504, "UNKNOWN"],
      [503, "TRYAGAIN"],
      [403, "NOPERM"],
    ] as const;
    assert.equal(
      failures.map(([status, code]) => mayHaveTakenEffect({ status, code })),
      [true, true, true, true, false, false],
    );
  });

  test("an expiry after the period is not marked at its edge", () => {
    assert.equal(drawn({ holds: [hold({ endedMs: 300, status: "expired" })] }), [
      "hold 110-300 null",
    ]);
  });

  test("a wait that began before the period is drawn from the event that ends it", () => {
    const events = [event({ kind: "timed-out", request: "r", waitedMs: 90 })];
    assert.equal(drawn({ events }), ["wait 60-150 denied"]);
  });

  test("gaps and events that were not loaded are shaded", () => {
    const { blanks } = timelineOf(
      answer({ warnings: [GAP], events: [event({})], cursor: "more" }),
      [],
      PERIOD,
    );
    assert.equal(blanks, [
      { label: "Events lost", fromMs: 120, toMs: 130 },
      { label: "Not fully loaded", fromMs: 100, toMs: 150 },
    ]);
  });

  test("in the timeline, many owners share one lane per client, and many clients share a last lane", () => {
    const lanes = (clients: number): string[] => {
      const holds = Array.from({ length: 60 }, (_, id) =>
        hold({
          owner: `uuid-${id}`,
          client: { name: `pod-${id % clients}`, address: "", user: "" },
        }),
      );
      return timelineOf(answer({ holds }), [], PERIOD).lanes.map(
        ({ title, items }) => `${title}: ${items.length}`,
      );
    };
    assert.equal(lanes(2), ["pod-0: 30", "pod-1: 30"]);
    assert.equal(lanes(20).slice(10), ["pod-10: 3", "9 others: 27"]);
  });

  test("the axis has a few ticks for a period of any length", () => {
    for (let lengthMs = 10; lengthMs < 1e12; lengthMs *= 3) {
      const { length } = ticksOf({ fromMs: 1e12, toMs: 1e12 + lengthMs }, 9);
      assert.ok(length >= 2 && length <= 9, `${length} ticks in ${lengthMs} ms`);
    }
  });

  test("a write freeze after a restore is critical, and a sink that fails on another node is reported", () => {
    const status = (node: number, more: Partial<NodeStatus>): NodeStatus => {
      const nodes = [1, 2].map((id) => ({
        node: id,
        address: "",
        connected: true,
        voter: true,
        featureLevel: 8,
      }));
      const clients = { host: "", ports: new Map() };
      const plain = {
        cluster: "c",
        version: "1",
        uptimeMs: 0,
        diskFailure: "",
        rescuesDefaultUser: false,
        options: [],
      };
      return present(
        readStatus(statusReply({ ...plain, node, nodes, groups: [], clients, ...more })),
        "it is a status",
      );
    };
    const view = viewCluster(status(1, { lastBackupMs: 5 }), [
      status(2, {
        lastBackupMs: 7,
        recovery: { state: "held", holdMs: 9_000 },
        sinkErrors: [{ sink: "pg", error: "full" }],
      }),
    ]);
    assert.is(view.lastBackupMs, 7);
    assert.equal(
      clusterProblems(view).map(({ severity, text }) => `${severity}: ${text}`),
      [
        "critical: Recovered keys are unavailable for up to 9 s more, until all earlier leases have ended",
        "warning: History sink pg is failing on node 2: full",
      ],
    );
  });

  test("a gap with an unknown start is not dated to 1970", () => {
    const [problem] = gapProblems(answer({ warnings: [GAP, { ...GAP, fromMs: null }] }));
    assert.match(problem?.text ?? "", "events before ");
  });

  test("problems are sorted by severity, and usage without a limit is not a problem", () => {
    const load = { workMs: 0, queued: 0, waitedMs: 0 };
    const usage = { name: "t", rate: 1e6, locks: 85, waiters: 10, bytes: 80, ...load };
    const limits = { name: "t", rate: 0, locks: 100, waiters: 10, bytes: 100, lease: 0 };
    const sink = { name: "pg", pending: 5, lagMs: 180_000, dropped: 7, exported: 0, error: "" };
    const history = { isOn: true, problem: "", bytes: 0, sinks: [sink] };
    const problems = ranked([
      ...nodeProblems({ node: 1, stateBytes: 900, stateBytesMax: 1_000, history }),
      ...tenantProblems({ usage, limits }),
      ...gapProblems(answer({ warnings: [GAP] })),
    ]);
    assert.equal(
      problems.map(({ severity, text }) => `${severity}: ${text.split(":")[0] ?? ""}`),
      [
        "critical: Tenant t is at its WAITERS limit",
        "warning: Keys use 900 B of the 1000 B memory limit on node 1",
        "warning: History sink pg is 3 min behind",
        "warning: Tenant t is near its LOCKS limit",
        "warning: The history has a gap",
        "notice: History sink pg has lost 7 events since it was added",
      ],
    );
  });
});

suite("http/dashboard: recurring problems", (test) => {
  const START_MS = 1_000_000;

  test("a problem keeps one row and its worst severity until it has been absent for a minute", () => {
    const limits = { name: "orders", rate: 100, locks: 0, waiters: 0, bytes: 0, lease: 0 };
    let seen = withRecent([], [], START_MS);
    const refresh = (second: number, rate: number): string => {
      seen = withRecent(
        seen,
        tenantProblems({ limits, usage: { ...limits, rate, workMs: 0, queued: 0, waitedMs: 0 } }),
        START_MS + 1_000 * second,
      );
      return seen
        .map(({ severity, endedMs }) => (endedMs === undefined ? severity : `past ${severity}`))
        .join();
    };
    assert.equal(
      [
        refresh(0, 120),
        refresh(2, 0),
        refresh(4, 85),
        refresh(62, 85),
        refresh(120, 0),
        refresh(122, 0),
      ],
      ["critical", "past critical", "critical", "warning", "past warning", ""],
    );
  });

  test("a problem is resolved only by an answer that lacks it, and is then listed last", () => {
    const down = { severity: "critical", text: "Node 3 is down" } as const;
    const seen = withRecent([], [down], START_MS);
    assert.equal(withRecent(seen, undefined, START_MS + 1).map(isOpen), [true]);
    const later = withRecent(seen, [{ severity: "warning", text: "Slow" }], START_MS + 1);
    assert.equal(
      later.map((one) => [one.text, isOpen(one)]),
      [
        ["Slow", true],
        [down.text, false],
      ],
    );
  });

  test("a problem that names a lock is listed, but is kept out of the browser's storage", () => {
    const lock = { tenant: "", db: 0, key: "payroll" };
    const stuck = { severity: "warning", text: "Lock payroll is stuck", lock } as const;
    const seen = withRecent([], [stuck, { severity: "warning", text: "Slow" }], START_MS);
    assert.equal([seen.length, storable(seen).map(({ text }) => text)], [2, ["Slow"]]);
  });

  test("a new measurement updates a listed problem, but each node's problem is listed separately", () => {
    const lag = (node: number, entries: number) =>
      ({ severity: "critical", text: `Node ${node} is behind by ${entries} entries` }) as const;
    const seen = withRecent(
      withRecent([], [lag(2, 300)], START_MS),
      [lag(3, 500), lag(2, 900)],
      START_MS,
    );
    assert.equal(
      seen.map(({ text }) => text),
      [lag(2, 900).text, lag(3, 500).text],
    );
  });
});
