/** The applications that send every kind of command while links are late. No node may fail while they run. */
import type { SwitchKind } from "../../../src/commands/traits.ts";
import { Violation } from "../checkers/checker.ts";
import type { Application, Workload } from "./application.ts";
import { expect, readAll } from "./checks.ts";
import type { Command } from "./connection.ts";
import { Counter, isFailure, isUncertain } from "./ledger.ts";

/** The options of the tenant that make {@link polling} join a queue. */
export const NX_WAIT = ["NXWAIT", "200", "NXWAITKEYS", "*polled"];

/** Its grant can end before a switch has delivered it. */
const SHORT_LEASE = "LOCK.ACQUIRE KEY me 100";

/** Pipelines for each kind of command. A new kind does not compile without one. `KEY` becomes an unused key. */
const SAMPLES: Readonly<Record<SwitchKind, readonly string[]>> = {
  plain: ["PING", "SET KEY v PX 100", "DBSIZE", "CLIENT INFO", "NONSENSE"],
  setting: [
    ...["SELECT 6", "HELLO 2", "AUTH default any", "RESET; SELECT 6", "CLIENT SETNAME KEY"],
    ...["SUBSCRIBE __KEY; UNSUBSCRIBE", "WATCH KEY; MULTI; MULTI; NONSENSE; DISCARD"],
  ],
  unrepeatable: ["CLIENT KILL ID 999999", "CLIENT UNBLOCK 999999", "SPUBLISH KEY text"],
  tied: ["SLOWLOG RESET", "CLIENT UNPAUSE", "MULTI; CLIENT KILL ID 999999; EXEC"],
  pinning: ["MONITOR", "LOCK.SESSION", "CLIENT REPLY ON; SELECT 6"],
  blocking: ["BLMOVE KEY KEY LEFT LEFT 0.05", "LOCK.WATCH KEY 0"],
  acquiring: [SHORT_LEASE, "LOCK.ACQUIRE KEY me 60000"],
  queueing: ["LOCK.ACQUIRE KEY me 100 WAIT 50"],
};

/** The rejected forms of the commands that decide where the later ones run. */
const REJECTED = [
  "AUTH shop wrong",
  "HELLO 2 AUTH shop wrong",
  "HELLO 4",
  "SELECT 99",
  "MULTI now",
];

/** Sends a pipeline between two writes. */
function surrounding(app: Application, samples: readonly string[]): Workload {
  const counter = new Counter(`{a}${app.name}`);
  const increment = ["INCR", counter.key];
  return {
    isPinned: true,
    *round() {
      const sample = app.random.pick(samples);
      const lines = sample.replaceAll("KEY", `{b}${app.unique()}`).split("; ");
      const results = yield [increment, ...lines.map((line) => line.split(" ")), increment];
      counter.incremented(results[0]);
      counter.incremented(results.at(-1));
      // Allowed by reference/errors.md: "No receipt exists for PUBLISH, FLUSHALL, administrative commands, commands
      // behind a denied MULTI or SELECT"
      const mayBeUnknown = SAMPLES.unrepeatable.includes(sample) || sample === "MULTI now";
      // Allowed by failover.md: "It returns `UNKNOWN` instead if a later write of its pipeline has run in the lock's
      // group."
      const certain = sample === SHORT_LEASE ? results.toSpliced(1, 1) : results;
      if (!mayBeUnknown && certain.some(isUncertain))
        app.world.disturbed(`${app.name} got ${JSON.stringify(results)} for ${sample}`);
      if (SAMPLES.pinning.includes(sample)) app.closeIn(0);
    },
    audit: () => readAll([counter]),
  };
}

function sampling(app: Application): Workload {
  return surrounding(app, Object.values(SAMPLES).flat());
}

function rejected(app: Application): Workload {
  return surrounding(app, REJECTED);
}

/** Changes a setting of its node in a transaction. The setting affects no other application. */
function configuring(app: Application): Workload {
  const counter = new Counter(`{a}${app.name}`);
  return {
    isPinned: true,
    *round() {
      const value = app.unique();
      const change: Command = ["CONFIG", "SET", "nx-wait-keys", value];
      const result = (yield [["MULTI"], ["INCR", counter.key], change, ["EXEC"]]).at(-1);
      counter.incremented(Array.isArray(result) ? Number(result[0]) : result);
      const nodes = app.world.nodeSettings.filter(({ values }) => values.nxWaitKeys === value);
      if (nodes.length !== (isFailure(result) ? 0 : 1))
        throw new Violation(
          "only one node starts a command without a receipt [S8]",
          `${nodes.length} nodes have the setting ${value}`,
        );
    },
    audit: () => readAll([counter]),
  };
}

/** Competes for a lock with a queued SET NX. The command blocks if its connection is pinned. */
function polling(app: Application): Workload {
  const key = "{lock}polled";
  return {
    isPinned: true,
    *round() {
      const owner = app.unique();
      if (app.random.chance(1, 4)) yield [["LOCK.SESSION"]];
      const [granted] = yield [["SET", key, owner, "NX", "PX", "60000"]];
      if (isFailure(granted))
        app.world.disturbed(`${app.name} got ${JSON.stringify(granted)} for SET`);
      yield app.random.between(1, 150);
      const [holder] = yield [["GET", key]];
      expect((holder === owner) === (granted !== null), app, "GET after SET NX", holder);
      if (holder === owner) yield [["DEL", key]];
      app.closeIn(0);
    },
  };
}

/** Each team with its database. No other team uses database 6. */
export const COMMAND_TEAMS = [
  { database: "6", team: [sampling, sampling, rejected, configuring] },
  { database: "tenant", team: [polling, polling] },
] as const;
