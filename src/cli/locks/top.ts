/** `paxlock top`: shows the lock statistics by name pattern, live on a terminal and otherwise once. */
import type { LockStats } from "../../admin/lock-stats.ts";
import { LOCK_STATS, missingNodesWarning } from "../../admin/lock-stats.ts";
import { NAME_PATTERNS_REPORTED_MAX } from "../../base/limits.ts";
import { toBytes } from "../../config/values.ts";
import { escapedText } from "../../history/stored-text.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { ClusterClient } from "../connection/cluster-client.ts";
import { failureOf, withCluster } from "../connection/cluster-client.ts";
import { untilStopped } from "../connection/retry.ts";
import { addressOf, databaseOf } from "../connection/target.ts";
import { CommandFailed, Unavailable, UsageError, warn } from "../output/complain.ts";
import { Screen } from "../output/screen.ts";
import { TOP_COMMAND, TOP_SHOWN, TOP_SORTS } from "../commands/top.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import { unlessStopped } from "../unless-stopped.ts";
import { sorted, topText } from "./top-text.ts";

const INTERVAL_MS = 2_000;

/** Exceeds the time for which a node waits for a frozen peer, in the running survey and in its own. */
const REPLY_TIMEOUT_MS = 8_000;

interface Query {
  readonly isHour: boolean;
  readonly tenant: string | undefined;
  readonly db: number | null;
}

export async function top(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, TOP_COMMAND);
  const { own } = split;
  const max = NAME_PATTERNS_REPORTED_MAX;
  const otherwise = own.has("json") ? max : TOP_SHOWN;
  const limit = ownNumber(own, { name: "limit", min: 1, max, otherwise });
  const sort = TOP_SORTS.find((name) => name === own.get("sort"));
  if (own.has("sort") && sort === undefined)
    throw new UsageError(`--sort must be one of ${TOP_SORTS.join(", ")}`);
  const query = { isHour: own.has("hour"), tenant: own.get("tenant"), db: databaseOf(split) };
  if (query.tenant === "") throw new UsageError("--tenant needs the name of a tenant");
  if (query.tenant !== undefined && (query.db ?? 0) !== 0)
    throw new UsageError("--tenant cannot be used with --db, because a tenant has only database 0");
  const text = (stats: LockStats): string => topText(stats, { ...query, sort, limit });
  const screen = new Screen(process.stdout);

  const show = async (cluster: ClusterClient): Promise<void> => {
    const stats = await fetchStats(cluster, query);
    if (own.has("json")) {
      for (const row of sorted(stats.patterns, sort).slice(0, limit))
        process.stdout.write(`${JSON.stringify(row)}\n`);
      const missing = missingNodesWarning(stats);
      if (missing !== null) warn(`warning: ${missing}`);
      return;
    }
    screen.show(text(stats));
    if (!screen.inPlace || own.has("once")) return;
    await untilStopped(INTERVAL_MS, async (stop) => {
      try {
        const next = await unlessStopped(fetchStats(cluster, query), stop);
        if (next !== null) screen.show(text(next));
      } catch (thrown) {
        // The cluster may be failing over.
        if (!(thrown instanceof Unavailable)) throw thrown;
        screen.show(`! ${thrown.message}\n`);
      }
    });
  };
  await withCluster(addressOf(split), show, REPLY_TIMEOUT_MS);
}

/** Returns the patterns as printable text. */
async function fetchStats(cluster: ClusterClient, query: Query): Promise<LockStats> {
  const { isHour, tenant, db } = query;
  // A new connection starts in database 0.
  if (db !== null && db !== 0) await cluster.request("SELECT", String(db));
  const reply = await cluster.attempt(
    ...(tenant === undefined ? [] : ["TENANT", "CALL", toBytes(tenant)]),
    "LOCK.STATS",
    ...(isHour ? ["HOUR"] : []),
    ...(tenant === undefined && db === null ? ["ALL"] : []),
  );
  if (reply instanceof Unavailable) throw reply;
  if (isErrorReply(reply)) throw failureOf(reply);
  const stats = LOCK_STATS.decode(reply);
  if (stats === undefined) throw new CommandFailed("cannot parse the reply to LOCK.STATS");
  const patterns = stats.patterns.map(({ pattern, ...row }) => ({
    pattern: pattern === null ? null : escapedText(pattern),
    ...row,
    examples: row.examples.map(escapedText),
    locks: row.locks.map(({ key, holder, ...lock }) => ({
      key: escapedText(key),
      ...lock,
      holder: holder && { ...holder, user: escapedText(holder.user) },
    })),
  }));
  return { ...stats, patterns };
}
