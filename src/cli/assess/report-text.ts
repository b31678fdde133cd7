/** Formats the report of `paxlock assess` for a terminal. */
import { formatDuration } from "../../base/format-duration.ts";
import { plural } from "../locks/locks-text.ts";
import { table } from "../output/columns.ts";
import type { ClientReport, PatternReport, Report } from "./report.ts";

const CLIENTS_SHOWN = 30;
const ITEMS_SHOWN = 3;

const HEADINGS = {
  "locks-only": "Clients that only lock, and can move as they are:",
  mixed: "Clients that also keep other data, and need a second connection for their locks:",
  "no-locks": "Clients without locks, which stay on Redis:",
} as const;

export function reportText(report: Report): string {
  const { durationMs, commands, patterns, clients, missingCommands, caveats } = report;
  const missing = missingCommands.map(({ name, calls }) => `${name} (${plural(calls, "call")})`);
  const sections = [
    [`${plural(commands, "command")} in ${formatDuration(durationMs)}.`],
    ...(patterns.length === 0
      ? [["No locks were found."]]
      : [lockTable(patterns), overruns(patterns)]),
    ...(["locks-only", "mixed", "no-locks"] as const).map((kind) => clientTable(clients, kind)),
    [
      missing.length === 0
        ? "Paxlock has all the commands that were used."
        : `Commands that Paxlock lacks: ${missing.join(", ")}.`,
    ],
    nextSteps(report),
    ["What this report cannot know:", ...caveats.map((text) => `  - ${text}`)],
  ];
  return sections
    .flatMap((lines) => (lines.length === 0 ? [] : [`${lines.join("\n")}\n`]))
    .join("\n");
}

function time(ms: number | null): string {
  return ms === null ? "-" : formatDuration(ms, "coarse");
}

function nameOf(pattern: string | null): string {
  return pattern === "" ? '""' : (pattern ?? "[other]");
}

function few(items: readonly string[]): string {
  const more = items.length - ITEMS_SHOWN;
  return items.slice(0, ITEMS_SHOWN).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

function lockTable(patterns: readonly PatternReport[]): string[] {
  const first = patterns.some(({ db }) => db !== 0) ? 0 : 1;
  const head = [
    "db",
    "pattern",
    "library",
    "grants",
    "per s",
    "refused",
    "hold p50 / p99",
    "lease",
    "expired",
    "clients",
  ];
  const rows = patterns.map((row) => [
    String(row.db),
    nameOf(row.pattern),
    row.libraries.join(", ") || "-",
    ...[row.grants, row.grantsPerSecond, row.refused].map(String),
    row.holdMedianMs === null ? "-" : `${time(row.holdMedianMs)} / ${time(row.holdP99Ms)}`,
    time(row.leaseMs),
    String(row.expired),
    few(row.clients),
  ]);
  const named = (wanted: (row: PatternReport) => boolean, text: string): string[] => {
    const names = patterns.filter(wanted).map(({ pattern }) => nameOf(pattern));
    return names.length === 0 ? [] : [`  ${few(names)}: ${text}`];
  };
  return [
    "Locks:",
    ...table(
      head.slice(first),
      rows.map((row) => row.slice(first)),
    ),
    ...named(({ grants }) => grants === 0, "taken before the start."),
    ...named(
      ({ grants, released, late }) => grants > 0 && released + late === 0,
      "never released. These may be long holds, idempotency keys or cache entries.",
    ),
  ];
}

function overruns(patterns: readonly PatternReport[]): string[] {
  const lines = patterns
    .filter(({ late }) => late > 0)
    .map(({ db, pattern, late, grants, leaseMs }) => {
      const name = `${nameOf(pattern)}${db === 0 ? "" : ` in database ${db}`}`;
      return `! ${name}: ${late} of ${plural(grants, "hold")} outlived the lease of ${time(leaseMs)}.`;
    });
  if (lines.length === 0) return ["No hold was seen to outlive its lease."];
  return [
    ...lines,
    "  Another client could take such a lock while its owner was still working. Raise the lease or renew it.",
  ];
}

function clientTable(all: readonly ClientReport[], kind: ClientReport["kind"]): string[] {
  const clients = all.filter((client) => client.kind === kind);
  if (clients.length === 0) return [];
  const isDoubtful = ({ hasDataNearby }: ClientReport): boolean =>
    kind === "locks-only" && hasDataNearby;
  const shown = clients.slice(0, CLIENTS_SHOWN);
  const usesText = ({ uses }: ClientReport): string =>
    Object.entries(uses)
      .map(([use, commands]) => `${use} (${few(commands)})`)
      .join(", ");
  const rows = shown.map((client) => [
    client.name +
      (client.driver === null ? "" : ` (${client.driver})`) +
      (isDoubtful(client) ? " †" : ""),
    `${client.addresses[0]}${client.connections > 1 ? ` and ${client.connections - 1} more` : ""}`,
    ...(kind === "no-locks" ? [] : [few(client.patterns.map(nameOf))]),
    ...(kind === "locks-only" ? [] : [usesText(client)]),
  ]);
  const head = [
    "client",
    "connections",
    ...(kind === "no-locks" ? [] : ["locks"]),
    ...(kind === "locks-only" ? [] : ["other data"]),
  ];
  const more = clients.length - shown.length;
  return [
    HEADINGS[kind],
    ...table(head, rows),
    ...(more > 0 ? [`  ${more} more; --json lists all.`] : []),
    ...(shown.some(isDoubtful)
      ? [
          "  † Other connections of this host keep data. If they share the address setting, give the locks their own.",
        ]
      : []),
  ];
}

function nextSteps({ tenant, patterns }: Report): string[] {
  if (tenant === null) return [];
  const { locks, bytes, commands } = tenant;
  const hasDatabases = patterns.some(({ db }) => db !== 0);
  return [
    `Create a tenant for these locks, with room for ${locks} keys and ${Math.round(bytes / 2 ** 20)} MB:`,
    ...commands.map((command) => `  ${command}`),
    ...(hasDatabases
      ? [
          "  A tenant has only database 0, so create one for each database, and remove the number from the URL.",
        ]
      : []),
  ];
}
