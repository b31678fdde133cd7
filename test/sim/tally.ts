/** Counts the events of a run, to verify that the run exercised what it should. */

/** These occur only with `--recovery`. */
export const OF_DISASTERS = [
  "groups loaded from a survivor",
  "groups abandoned empty",
  "groups lost during a move",
  "groups lost during a recovery",
  "short holds refused",
  "holds of abandoned groups lengthened",
  "wrong groups refused",
  "wrong tokens refused",
  "abandon dry runs",
  "abandon commands interrupted",
  "abandonments with a wrong clock",
  "lost nodes restarted",
  "restores from a backup",
  "restores from a survivor",
  "restores repeated",
  "restores refused",
  "restores cancelled",
  "restores into a serving cluster",
  "holds lengthened",
  "token floors given",
  "leases across a recovery",
  "disks rolled back",
  "rolled-back nodes stopped",
  "removed nodes stopped",
  "replaced nodes stopped",
  "emptied nodes at a later member",
  "verdicts deleted",
  "undetectable links prevented",
] as const;

/** These occur only with `--real-clients`. */
export const OF_REAL_CLIENTS = [
  "client locks",
  "client locks lost",
  "client maximum holds",
  "client upgrades",
  "client downgrades",
  "client leaders observed",
  "client requests cancelled",
  "client requests delayed",
  "client replies lost",
  "client connections dropped",
  "client connections slowed",
  "client drills",
  "client pauses",
  "client rate limits",
  "graceful restarts",
] as const;

/** These occur only with `--agents`. */
export const OF_AGENTS = [
  "agent replies",
  "agent errors",
  "agent locks",
  "agent transactions",
  "agent messages",
  "agent elements",
  "agent switches",
  "agent connections closed",
] as const;

/** These are counted only with `--paced`. A wait is interrupted if its batch leaves without the pacer. */
export const OF_PACING = [
  "paced waits completed",
  "paced waits timed out",
  "paced waits interrupted",
  "faults aimed at a paced wait",
] as const;

/** These are counted only with `--sliced`. */
export const OF_SLICES = ["unfinished slices", "faults aimed at a slice"] as const;

/** These are counted only with `--early`. */
export const OF_EARLY_ANSWERS = [
  "early answers",
  "early answers held",
  "early grants",
  "faults aimed at an early answer",
] as const;

/** Counted only in runs with `--resends`. */
export const OF_RESENDS = [
  "commands resent",
  "stored replies",
  "commands overtaken",
  "copies below a horizon",
  "stamps in the future",
] as const;

const KINDS = [
  "events",
  "operations",
  "refused",
  "unknown",
  "timed out",
  "entries decided",
  "operations applied",
  "holes in a log",
  "void entries",
  "entries of a newer release",
  "leader changes",
  "handovers",
  "member changes",
  "address changes",
  "state scans",
  "grants",
  "releases",
  "extensions",
  "expiries",
  "clients that died",
  "lock commands",
  "locks granted at once",
  "locks granted in turn",
  "SET NX granted in turn",
  "places used",
  "turns missed",
  "locks granted together",
  "locks granted over groups",
  "locks taken once more",
  "locks bound",
  "readers that wrote",
  "writers that read",
  "waits that timed out",
  "waits interrupted",
  "connections closed",
  "sessions resumed",
  "silent nodes left",
  "sessions taken over",
  "sessions of lost nodes",
  "requests withdrawn",
  "tickets",
  "late requests rejected",
  "tickets claimed",
  "tickets cancelled",
  "locks broken",
  "deadlock victims",
  "elements put in",
  "elements taken",
  "walks through all locks",
  "moves",
  "moves back",
  "namespaces moved",
  "moves cancelled",
  "spreads",
  "openings",
  "closings",
  "groups founded",
  "faults aimed at a move",
  "packets of ties",
  "packets of moves",
  "packets returned",
  "rows moved",
  "waiters moved",
  "answers of moved",
  "pipelines",
  "undeclared keys used",
  "flushes",
  "scans",
  "collection grants",
  "field reads",
  "expired fields taken",
  "history events",
  "history events lost",
  "leader preferences",
  "level holds",
  "releases rolled back",
  "Redlock grants",
  "Redlock lists changed",
  "Redlock locks changed ports",
  "Redlock tokens",
  "rolled back",
  "over rate",
  "over quota",
  "missing keys changed",
  "missing keys unchanged",
  "holders refused",
  "writes in a delay",
  "hashes held elsewhere",
  "delays on other ports",
  ...OF_RESENDS,
  ...OF_PACING,
  ...OF_SLICES,
  ...OF_EARLY_ANSWERS,
  "early answers before a read",
  // From here to "remote gaps": only with placement.
  "replica moves",
  "replica moves back",
  "replica counts changed",
  "replicas dropped",
  "replicas joined",
  "drops interrupted",
  "joins interrupted",
  "balancing switched",
  "nodes drained",
  "removed nodes restarted",
  "removed nodes rejected",
  "moves for the load",
  "writes beyond the memory",
  "long outages",
  "zone outages",
  "splits",
  "splits cancelled",
  "ties across a split",
  "faults aimed at a split",
  "tenant locks verified",
  "moves to Paxlock",
  "moves to Redis",
  "migrations timed out",
  "stale migration steps",
  "closed requests",
  "quiet locks kept",
  "feed events checked",
  "remote writes",
  "remote reads",
  "remote pipelined reads",
  "remote waits",
  "remote watches",
  "remote tickets",
  "remote sessions resumed",
  "remote boots cleaned up",
  "remote scripts",
  "remote ties",
  "remote deadlock victims",
  "remote summaries",
  "remote queries",
  "remote queries lost",
  "remote events",
  "remote gaps",
  "bodies sent",
  "bodies dropped",
  "bodies doubled",
  "links broken",
  "partitions",
  "crashes",
  "crashes inside a turn",
  "restarts",
  "pauses",
  "suspends",
  "stalls",
  "writes kept by a crash",
  "writes lost by a crash",
  "power cuts",
  "writes lost with the power",
  "commits on disk",
  "checkpoints",
  "snapshots installed",
  "failed writes",
  "slow disks",
  "damaged groups rewritten",
  "read errors",
  "rotten bits found",
  "disks wiped",
  "complete turnovers",
  "disks emptied",
  "emptied majorities",
  "emptied nodes stopped",
  "wall clock jumps",
  "rate changes",
  "digests compared",
  "events compared",
  "keys judged",
  "keys left unjudged",
  ...OF_DISASTERS,
  ...OF_REAL_CLIENTS,
  ...OF_AGENTS,
] as const;

export type Count = (typeof KINDS)[number];

/** These are too rare for the few runs with placement in a random series, so `scenarios.long.ts` checks them. */
export const RARE_WITH_PLACEMENT: readonly Count[] = [
  "replica counts changed",
  "drops interrupted",
  "joins interrupted",
  "nodes drained",
  "removed nodes restarted",
  "removed nodes rejected",
  "long outages",
  "zone outages",
  "remote tickets",
  "remote scripts",
  "remote ties",
  "remote queries lost",
  "remote deadlock victims",
];

/** Few runs in a random series have a split, so `scenarios.long.ts` checks these. */
export const OF_SPLITS: readonly Count[] = [
  "splits",
  "splits cancelled",
  "ties across a split",
  "faults aimed at a split",
  "tenant locks verified",
];

/** `features.long.ts` checks these. */
export const OF_MIGRATIONS: readonly Count[] = [
  "moves to Paxlock",
  "moves to Redis",
  "migrations timed out",
  "stale migration steps",
  "closed requests",
];

/** The counts that may stay zero. */
const OPTIONAL: ReadonlySet<Count> = new Set<Count>([
  ...OF_SPLITS,
  ...OF_MIGRATIONS,
  ...OF_DISASTERS,
  ...OF_REAL_CLIENTS,
  ...OF_AGENTS,
  ...OF_PACING,
  ...OF_SLICES,
  ...OF_EARLY_ANSWERS,
  "early answers before a read",
  "complete turnovers",
  "address changes",
  "state scans",
  "SET NX granted in turn",
  "places used",
  "turns missed",
  "collection grants",
  "field reads",
  "expired fields taken",
  "late requests rejected",
  "history events",
  "history events lost",
  "leader preferences",
  "level holds",
  "releases rolled back",
  "damaged groups rewritten",
  "keys left unjudged",
  "remote boots cleaned up",
  "moves for the load",
  "writes beyond the memory",
  ...RARE_WITH_PLACEMENT,
]);

export class Tally {
  readonly #counts = new Map<Count, number>(KINDS.map((kind) => [kind, 0]));

  add(kind: Count, count: number = 1): void {
    this.#counts.set(kind, this.of(kind) + count);
  }

  of(kind: Count): number {
    return this.#counts.get(kind) ?? 0;
  }

  /** Adds the counts of another tally. */
  merge(other: Tally): void {
    for (const kind of KINDS) this.add(kind, other.of(kind));
  }

  /** Returns the required kinds of events that never occurred. */
  missing(): readonly Count[] {
    return KINDS.filter((kind) => this.of(kind) === 0 && !OPTIONAL.has(kind));
  }

  /** Events of a cluster with placement that did not occur. */
  missingWithPlacement(): readonly Count[] {
    const kinds = KINDS.slice(KINDS.indexOf("replica moves"), KINDS.indexOf("remote gaps") + 1);
    return [...kinds, "emptied nodes stopped" as const].filter((kind) => this.of(kind) === 0);
  }

  /** One line per kind, in columns. */
  lines(): readonly string[] {
    return KINDS.map((kind) => countLine(kind, this.of(kind)));
  }
}

export function countLine(name: string, count: number): string {
  return `  ${name.padEnd(30)}${String(count).padStart(10)}`;
}
