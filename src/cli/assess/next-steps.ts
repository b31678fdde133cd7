/** Builds the commands that create a tenant for the locks of each database, and move them. */
import { groupBy } from "../../base/collections/group-by.ts";
import { APP_LIMITS, SUGGESTED_AGENT_PORT } from "../commands/app.ts";
import { patternOption } from "../import/report.ts";
import { shellWord } from "../init/directory.ts";
import type { LockPattern } from "./lock-patterns.ts";

/** How `paxlock migrate` and `paxlock import` reach the assessed server. It contains no password. */
export interface Source {
  /** Without a database. */
  readonly url: string;
  readonly options: readonly string[];
}

export interface TenantReport {
  readonly locks: number;
  readonly bytes: number;
  readonly commands: readonly string[];
}

export interface ImportReport {
  readonly db: number;
  readonly tenant: string;
  /** The patterns of `--match` and `--unsure`. */
  readonly match: readonly string[];
  readonly unsure: readonly string[];
  readonly command: string;
  /** The arguments that `paxlock app create` gets in addition, and the next command. Null if a pattern has no prefix. */
  readonly migration: { readonly relay: string; readonly command: string } | null;
}

/** A tenant's limits are this many times the estimated need, for busier hours and for growth. */
const MARGIN = 4;

/** All locks of a database get one tenant, because a client that was idle may share any of them. */
export function importsOf(
  locks: readonly LockPattern[],
  source: Source,
  hasOtherData: boolean,
): ImportReport[] {
  const named = locks.filter(({ pattern }) => pattern !== null && pattern !== "");
  const databases = [...groupBy(named, ({ db }) => db)].sort(([one], [other]) => one - other);
  return databases.map(([db, all]) => {
    const having = (verdict: string): string[] =>
      all
        .filter(({ judgement }) => judgement.verdict === verdict)
        .map(({ pattern }) => patternOption(pattern ?? ""))
        .sort();
    const [match, unsure] = [having("lock"), having("unsure")];
    const tenant = db === 0 ? "locks" : `locks-${db}`;
    const words = [
      ...["paxlock", "import", `${source.url}/${db}`, ...source.options],
      ...(db === 0 ? [] : ["--db", "0"]),
      ...["--user", tenant, "--requirepass-file", `app-${tenant}/password`],
      ...(match.length === 0 ? [] : ["--match", match.join()]),
      ...(unsure.length === 0 ? [] : ["--unsure", unsure.join()]),
      "--allow-unmatched",
      ...(hasOtherData || databases.length > 1 ? ["--block-other-data"] : []),
      "--dry-run",
    ];
    const migration = migrationOf(source, { db, tenant, match });
    return { db, tenant, match, unsure, command: words.map(shellWord).join(" "), migration };
  });
}

/** The fence needs prefixes, so each pattern ends at its first wildcard, or at a character that an ACL cannot store. */
function migrationOf(
  { url, options }: Source,
  { db, tenant, match }: Pick<ImportReport, "db" | "tenant" | "match">,
): ImportReport["migration"] {
  const prefixes = match.map((pattern) =>
    pattern.replace(/^((?:[^\\*?"']|\\[^ "'])*).*$/s, (all, head: string) =>
      all === head ? all : `${head.replace(/(?<!\\)\{(?![^{]*\})/g, "\\{")}*`,
    ),
  );
  if (prefixes.length === 0 || prefixes.includes("*")) return null;
  const files = options.flatMap((name, at) =>
    /^--source-(?!password)/.test(name)
      ? [name.replace("source", "relay"), options[at + 1] ?? ""]
      : [],
  );
  const relay = ["--relay", `${url.replace(/\/\/.*@/, "//")}/${db}`, ...files];
  const words = ["paxlock", "migrate", "prepare", tenant, `${url}/${db}`, ...options];
  const command = [...words, "--match", [...new Set(prefixes)].join()];
  return { relay: relay.map(shellWord).join(" "), command: command.map(shellWord).join(" ") };
}

/** Keys that are left to expire accumulate for a whole lease, which may be far longer than the log. */
export function tenantFor(
  locks: readonly LockPattern[],
  imports: readonly ImportReport[],
  peak: { keys: number; bytes: number },
  seconds: number,
): TenantReport {
  const accumulated = locks.reduce(
    (sum, { tally: { grants, released, leaseMs } }) =>
      2 * released >= grants ? sum : sum + ((grants / seconds) * leaseMs) / 1_000,
    0,
  );
  const keys = MARGIN * Math.max(peak.keys, accumulated);
  const usual = (name: string): number =>
    Number(new RegExp(`${name} (\\d+)`).exec(APP_LIMITS)?.[1]);
  const limit = (name: string, need: number): number =>
    Math.max(1, Math.ceil(need / usual(name))) * usual(name);
  const count = limit("LOCKS", keys);
  const bytes = limit("BYTES", (keys * peak.bytes) / Math.max(1, peak.keys));
  const isUsual = count === usual("LOCKS") && bytes === usual("BYTES");
  const commands = imports.flatMap(({ tenant }, index) => [
    `paxlock app create ${tenant} --agent-port ${SUGGESTED_AGENT_PORT + index}`,
    ...(isUsual ? [] : [`paxlock call TENANT SET ${tenant} LOCKS ${count} BYTES ${bytes}`]),
  ]);
  return { locks: count, bytes, commands };
}
