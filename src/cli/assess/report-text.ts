/** Formats the report of `paxlock assess` for a terminal. */
import { groupBy } from "../../base/collections/group-by.ts";
import { formatDuration } from "../../base/format-duration.ts";
import { plural } from "../locks/locks-text.ts";
import { table } from "../output/columns.ts";
import type { ClientReport, PatternReport, Report } from "./report.ts";

const CLIENTS_SHOWN = 30;
const ITEMS_SHOWN = 3;

const HEADINGS = {
  "locks-only": "Clients that only lock, and can move as they are:",
  nearby:
    "Clients whose host also keeps data or subscribes. If one address setting serves both, give the locks their own:",
  mixed: "Clients that also keep other data, and need a second connection for their locks:",
  unsure: "Clients that move only if their unsure patterns are locks:",
  "no-locks": "Clients without locks, which stay on Redis:",
} as const;

type Section = keyof typeof HEADINGS;

export function reportText(report: Report): string {
  const { durationMs, commands, patterns, unsure, clients, missingCommands, caveats } = report;
  const missing = missingCommands.map(({ name, calls }) => `${name} (${plural(calls, "call")})`);
  const sections = [
    [`${plural(commands, "command")} in ${formatDuration(durationMs)}.`],
    patterns.length === 0 ? ["No locks were found."] : lockTable(patterns),
    unsureList(unsure),
    patterns.length + unsure.length === 0 ? [] : overruns([...patterns, ...unsure]),
    sharedLocks([...patterns, ...unsure]),
    ...(Object.keys(HEADINGS) as Section[]).map((section) => clientTable(clients, section)),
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

function fullNameOf({ db, pattern }: PatternReport): string {
  return `${nameOf(pattern)}${db === 0 ? "" : ` in database ${db}`}`;
}

function few(items: readonly string[], shown = ITEMS_SHOWN): string {
  const more = items.length - shown;
  return items.slice(0, shown).join(", ") + (more > 0 ? ` and ${more} more` : "");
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
  const earlier = patterns.filter(({ grants }) => grants === 0).map(fullNameOf);
  return [
    "Locks:",
    ...table(
      head.slice(first),
      rows.map((row) => row.slice(first)),
    ),
    ...(earlier.length === 0 ? [] : [`  ${few(earlier)}: taken before the start.`]),
  ];
}

function overruns(patterns: readonly (PatternReport & { reason?: string })[]): string[] {
  const lines = patterns
    .filter(({ late }) => late > 0)
    .map((row) => {
      const { late, grants, leaseMs } = row;
      return `! ${fullNameOf(row)}${"reason" in row ? ", if it is a lock" : ""}: ${late} of ${plural(grants, "hold")} outlived the lease${leaseMs === null ? "" : ` of ${time(leaseMs)}`}.`;
    });
  if (lines.length === 0) return ["No hold was seen to outlive its lease."];
  return [
    ...lines,
    "  Another client could take such a lock while its owner was still working. Raise the lease or renew it.",
  ];
}

function unsureList(patterns: Report["unsure"]): string[] {
  if (patterns.length === 0) return [];
  const lines = patterns.map((row) => `  ${fullNameOf(row)}: ${row.reason}.`);
  return ["Unsure whether these keys belong to locks:", ...lines];
}

function sharedLocks(patterns: readonly PatternReport[]): string[] {
  const shared = groupBy(
    patterns.filter(({ clients }) => clients.length > 1),
    ({ clients }) => few(clients, CLIENTS_SHOWN),
  );
  if (shared.size === 0) return [];
  return [
    "Locks that several clients share. They exclude each other only in the same tenant:",
    ...[...shared].map(([clients, rows]) => `  ${rows.map(fullNameOf).join(", ")}: ${clients}`),
  ];
}

function clientTable(all: readonly ClientReport[], section: Section): string[] {
  const clients = all.filter(
    ({ kind, hasDataNearby }) =>
      section === (kind === "locks-only" && hasDataNearby ? "nearby" : kind),
  );
  const kind = clients[0]?.kind;
  if (kind === undefined) return [];
  const shown = clients.slice(0, CLIENTS_SHOWN);
  const usesText = ({ uses }: ClientReport): string =>
    Object.entries(uses)
      .map(([use, commands]) => `${use} (${few(commands)})`)
      .join(", ");
  const rows = shown.map((client) => [
    client.name + (client.driver === null ? "" : ` (${client.driver})`),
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
    HEADINGS[section],
    ...table(head, rows),
    ...(more > 0 ? [`  ${more} more; --json lists all.`] : []),
  ];
}

function nextSteps({ tenant, imports, patterns }: Report): string[] {
  const [first] = imports;
  if (tenant === null || first === undefined) return [];
  const { locks, bytes, commands } = tenant;
  const whose = imports.length > 1 ? "each database's" : "these";
  const notes = [
    imports.some(({ command }) => command.includes(" --block-other-data ")) &&
      'Without --dry-run, it makes all of Redis read-only. To avoid that, see "Managed or shared Redis" in the manual.',
    imports.some(({ db }) => db !== 0) &&
      "A tenant has only database 0, so remove the number from the applications' URLs.",
    patterns.some(({ pattern }) => pattern === null || pattern === "") &&
      "Some locks have no pattern above. Add them to --match.",
  ];
  const migrations = imports.flatMap(({ migration }) => migration ?? []);
  const relays = migrations.length === imports.length ? [...migrations] : [];
  const isRelayed = relays.length > 0;
  const withRelay = (command: string): string =>
    isRelayed && command.startsWith("paxlock app ")
      ? `${command} ${relays.shift()?.relay}`
      : command;
  const moving = [
    "Then prepare the move. The relay rejects all other keys, so add any unsure pattern that is a lock:",
    ...migrations.map(({ command }) => `  ${command}`),
    "If paxlock migrate refuses this Redis, omit --relay and check the import instead:",
  ];
  return [
    `Next, create a tenant for ${whose} locks, with room for ${locks} keys and ${Math.round(bytes / 2 ** 20)} MB:`,
    ...commands.map((command) => `  ${withRelay(command)}`),
    `  Give each further application its own login and port with: paxlock app create NAME --tenant ${first.tenant} --agent-port PORT${isRelayed ? " --relay URL" : ""}`,
    ...(isRelayed ? moving : ["Then check the import:"]),
    ...imports.map(({ command }) => `  ${command}`),
    ...notes.flatMap((note) => (note === false ? [] : `  ${note}`)),
  ];
}
