/** Builds the report, in the form that `--json` prints. All text from Redis is escaped here. */
import { groupBy } from "../../base/collections/group-by.ts";
import type { Millis } from "../../base/ids.ts";
import { fromBytes } from "../../config/values.ts";
import { Assessment } from "./assessment.ts";
import type { Use } from "./call.ts";
import type { Client } from "./clients.ts";
import { clientsOf } from "./clients.ts";
import type { LockPattern } from "./lock-patterns.ts";
import { lockPatterns } from "./lock-patterns.ts";
import type { ImportReport, Source, TenantReport } from "./next-steps.ts";
import { importsOf, tenantFor } from "./next-steps.ts";

export interface PatternReport {
  readonly db: number;
  /** Null for all patterns that have no row of their own. */
  readonly pattern: string | null;
  readonly libraries: readonly string[];
  /** The names of its clients. They exclude each other only in the same tenant. */
  readonly clients: readonly string[];
  readonly grants: number;
  readonly grantsPerSecond: number;
  readonly refused: number;
  readonly leaseMs: Millis | null;
  readonly holdMedianMs: Millis | null;
  readonly holdP99Ms: Millis | null;
  readonly released: number;
  readonly expired: number;
  /** The holds that outlived their lease. */
  readonly late: number;
}

export interface ClientReport {
  /** The client's own name, or else its host. */
  readonly name: string;
  readonly driver: string | null;
  /** Those of the first few connections. */
  readonly addresses: readonly string[];
  readonly connections: number;
  /** `unsure` is for a client that has no certain lock, but an unsure pattern. */
  readonly kind: "locks-only" | "mixed" | "unsure" | "no-locks";
  /** Including the unsure ones. */
  readonly patterns: readonly (string | null)[];
  /** The commands that serve no lock, by purpose. */
  readonly uses: Partial<Record<Use, readonly string[]>>;
  readonly hasDataNearby: boolean;
}

export interface Report {
  readonly durationMs: Millis;
  readonly commands: number;
  readonly patterns: readonly PatternReport[];
  /** The patterns that may or may not be locks. */
  readonly unsure: readonly (PatternReport & { readonly reason: string })[];
  readonly clients: readonly ClientReport[];
  readonly missingCommands: readonly { readonly name: string; readonly calls: number }[];
  /** Null if there are no locks. */
  readonly tenant: TenantReport | null;
  /** One for each database with locks. */
  readonly imports: readonly ImportReport[];
  /** The gaps in the report. */
  readonly caveats: readonly string[];
}

const ADDRESSES_MAX = 10;
/** Shorter logs count as this long, so that a few lines do not give a huge rate. */
const DURATION_MS_MIN = 1_000;

const ALWAYS = [
  "Locks and clients that were idle during this time are missing, such as those of a nightly job.",
  "MONITOR shows no replies, so an attempt on a lock that was taken before the start may count as a grant.",
  "A hold is known to have outlived its lease only if its owner then tried to check, release or renew it.",
];

const UNKNOWN_SOURCE: Source = { url: "redis://HOST:6379", options: [] };

/** Assesses the saved output of MONITOR. */
export function assessLog(bytes: Buffer): Report {
  const assessment = new Assessment();
  assessment.log.write(bytes);
  assessment.log.end();
  return reportOf(assessment, null, []);
}

/** Call this after the log has ended. `watchedMs` is null for a saved log. */
export function reportOf(
  assessment: Assessment,
  watchedMs: Millis | null,
  caveats: readonly string[],
  source = UNKNOWN_SOURCE,
): Report {
  const { replay, log, missing, connections } = assessment;
  const durationMs = Math.round(watchedMs ?? replay.nowMs);
  const seconds = Math.max(durationMs, DURATION_MS_MIN) / 1_000;
  const locks = lockPatterns(replay, connections.touches).sort(
    ({ tally: one }, { tally: other }) => other.late - one.late || other.grants - one.grants,
  );
  const clients = clientsOf(connections, locks);
  const hasOtherData = clients.some(({ uses }) => uses.size > 0);
  const imports = importsOf(locks, source, hasOtherData);
  return {
    durationMs,
    commands: log.commands,
    patterns: locks.filter(isSure).map((lock) => patternReport(lock, clients, seconds)),
    unsure: locks
      .filter((lock) => !isSure(lock))
      .map((lock) => ({ ...patternReport(lock, clients, seconds), reason: lock.judgement.reason })),
    clients: clients
      .map(clientReport)
      .sort((one, other) => one.name.localeCompare(other.name, "en")),
    missingCommands: [...missing]
      .map(([name, calls]) => ({ name: commandText(name), calls }))
      .sort((one, other) => other.calls - one.calls),
    tenant: imports.length === 0 ? null : tenantFor(locks, imports, replay.peak, seconds),
    imports,
    caveats: [...caveats, ...caveatsOf(assessment, clients), ...ALWAYS],
  };
}

function isSure({ judgement }: LockPattern): boolean {
  return judgement.verdict === "lock";
}

/** Decodes a byte string. Bytes that are not UTF-8, or that a terminal could interpret, appear as `\xNN`. */
export function printable(bytes: string): string {
  const escaped = (text: string, encoding: BufferEncoding): string =>
    Buffer.from(text, encoding).toString("hex").replaceAll(/../g, "\\x$&");
  return (
    fromBytes(bytes)?.replaceAll(/[\p{C}\p{Zl}\p{Zp}]/gu, (text) => escaped(text, "utf8")) ??
    bytes.replaceAll(/[^ -~]/g, (text) => escaped(text, "latin1"))
  );
}

function patternReport(
  lock: LockPattern,
  clients: readonly Client[],
  seconds: number,
): PatternReport {
  const { grants, refused, leaseMs, holds, released, expired, late } = lock.tally;
  return {
    db: lock.db,
    pattern: patternText(lock),
    libraries: [...lock.libraries].sort(),
    clients: [...new Set(clients.filter(({ locks }) => locks.has(lock)).map(nameOf))].sort(),
    grants,
    grantsPerSecond: Number((grants / seconds).toPrecision(3)),
    refused,
    leaseMs: leaseMs === 0 ? null : leaseMs,
    holdMedianMs: holds.quantileMs(0.5),
    holdP99Ms: holds.quantileMs(0.99),
    ...{ released, expired, late },
  };
}

function patternText({ pattern }: LockPattern): string | null {
  return pattern === null ? null : printable(pattern);
}

function nameOf({ connections: [first] }: Client): string {
  return printable(first?.label.name || (first?.host ?? ""));
}

function commandText(name: string): string {
  return name.replace("|", " ").toUpperCase();
}

function clientReport(client: Client): ClientReport {
  const { connections, locks, uses, hasDataNearby } = client;
  const byUse = [...groupBy([...uses], ([, use]) => use)].sort(([one], [other]) =>
    one < other ? -1 : 1,
  );
  return {
    name: nameOf(client),
    driver: printable(connections[0]?.label.driver ?? "") || null,
    addresses: connections.slice(0, ADDRESSES_MAX).map(({ address }) => printable(address)),
    connections: connections.reduce((sum, { count }) => sum + count, 0),
    kind: kindOf(client),
    patterns: [...locks].map(patternText).sort(),
    uses: Object.fromEntries(
      byUse.map(([use, commands]) => [use, commands.map(([name]) => commandText(name)).sort()]),
    ),
    hasDataNearby,
  };
}

function kindOf({ locks, uses }: Client): ClientReport["kind"] {
  if (![...locks].some(isSure)) return locks.size === 0 ? "no-locks" : "unsure";
  return uses.size === 0 ? "locks-only" : "mixed";
}

function caveatsOf(assessment: Assessment, clients: readonly Client[]): string[] {
  const { log, replay, scripts, scriptsWithCalls } = assessment;
  const hasSocket = clients.some(({ connections }) => connections[0]?.address.startsWith("unix:"));
  return [
    log.unreadableLines > 0 &&
      `Lines that are not MONITOR output were skipped: ${log.unreadableLines}, from line ${log.firstUnreadableLine} on.`,
    scripts > 0 &&
      scriptsWithCalls === 0 &&
      "The commands inside scripts (the lines with [0 lua]) are missing, so most releases and some locks are too.",
    replay.forgottenKeys > 0 &&
      `To limit the memory, ${replay.forgottenKeys} keys were forgotten before they ended.`,
    replay.skippedRequests > 0 &&
      `Only the first 16 databases with locks were replayed. ${replay.skippedRequests} requests for locks went to others.`,
    hasSocket && "All clients of a Unix socket count as one, because they have the same address.",
  ].filter((text) => text !== false);
}
