/**
 * Detects that an answer may lack a hold whose grant was not recorded. The database learns of such a hold from its end.
 * Until then only the cluster knows it, and if the end is not recorded either, no trace of it remains.
 */
import type { CurrentHold, HistoryWarning, StoredHold } from "../base/history-query.ts";
import { HISTORY_COUNT, HISTORY_TIME_MAX } from "../base/history-query.ts";
import { HISTORY_END_KINDS } from "../base/history-sink.ts";
import type { WallMillis } from "../base/ids.ts";
import { shortened } from "../machine/history/event-bytes.ts";
import type { Asked } from "./searches.ts";
import { findHolds } from "./searches.ts";

const MESSAGES = {
  noReply: "The lock's group does not reply, so a hold whose grant was not recorded may be missing",
  current: "A current holder of the lock is not listed, because its grant was not recorded",
  untraced: "A hold may be missing, if neither its grant nor its end was recorded",
} as const;

/** These warnings already say that the answer may lack holds. */
const INCOMPLETE: ReadonlySet<HistoryWarning["code"]> = new Set([
  ...(["gap", "before-start", "history-off", "keys-excluded"] as const),
  ...(["not-exported", "other-cluster"] as const),
]);

export interface Known {
  /** The holds that the lock has in the cluster. Null if they could not be read. */
  readonly currentHolds: readonly CurrentHold[] | null;
  /** All periods in which history was off or left out the key. */
  readonly unrecorded: readonly Pick<HistoryWarning, "fromMs" | "toMs">[];
  readonly startMs: WallMillis;
  readonly exportedMs: WallMillis;
  /** False if nothing is known after `exportedMs`. */
  readonly isRecording: boolean;
}

/** `listed` and `warnings` are those of the answer. */
export async function omissionWarnings(
  asked: Asked,
  listed: readonly StoredHold[],
  known: Known,
  warnings: readonly HistoryWarning[],
): Promise<HistoryWarning[]> {
  const { currentHolds, exportedMs } = known;
  const { toMs } = asked.period;
  if (currentHolds === null && listed.length === 0 && toMs <= exportedMs) return missing("noReply");
  if (listed.length >= HISTORY_COUNT.max) return [];
  const unlisted = without(currentHolds ?? [], listed).filter(
    (hold) => hold.grantedByMs <= exportedMs && isAskedOwner(asked, hold),
  );
  if (unlisted.some(({ grantedByMs }) => grantedByMs <= toMs)) return missing("current");
  if (warnings.some(({ code }) => INCOMPLETE.has(code))) return [];

  const recordedUntilMs = await nextInterruptionMs(asked, known);
  if (recordedUntilMs !== Infinity)
    return (await wasExclusive(asked, known, recordedUntilMs)) ? [] : missing("untraced");
  // A hold's age leaves out the cluster's outages. Every grant since the period was recorded, so a hold that the
  // database does not know is older than the period, whatever its age says.
  return (await hasUnknownHold(asked, unlisted)) ? missing("current") : [];
}

function missing(reason: keyof typeof MESSAGES): HistoryWarning[] {
  return [{ code: "grant-missing", message: MESSAGES[reason], fromMs: null, toMs: null }];
}

function without(holds: readonly CurrentHold[], stored: readonly StoredHold[]): CurrentHold[] {
  const tokens = new Set(stored.map(({ token }) => token));
  return holds.filter(({ token }) => !tokens.has(token));
}

function isAskedOwner({ question, digestsOf }: Asked, { owner }: CurrentHold): boolean {
  const forms = [shortened(owner), ...digestsOf(shortened(owner))];
  return question.owner === undefined || forms.includes(question.owner);
}

/** Returns the first time after the period at which the end of a hold may have been missed, or Infinity. */
async function nextInterruptionMs(
  { reader, period }: Asked,
  { unrecorded, exportedMs, isRecording }: Known,
): Promise<WallMillis> {
  const gapMs = await reader.firstGapMs({ ...period, fromMs: period.toMs, toMs: HISTORY_TIME_MAX });
  const starts = unrecorded.map(({ fromMs }) => fromMs ?? 0).filter((ms) => ms > period.toMs);
  return Math.min(gapMs ?? Infinity, isRecording ? Infinity : exportedMs, ...starts);
}

/**
 * True if the lock had an exclusive holder during the recording that surrounds the period. Every older hold had ended
 * by then, so its end was recorded.
 */
async function wasExclusive(
  { reader, period, question: { tenant, db, key } }: Asked,
  { unrecorded, startMs }: Known,
  toMs: WallMillis,
): Promise<boolean> {
  const ends = unrecorded.map((one) => one.toMs ?? Infinity).filter((ms) => ms <= period.toMs);
  const recording = { ...period, fromMs: Math.max(startMs, ...ends), toMs };
  const kinds = ["granted", ...HISTORY_END_KINDS] as const;
  const [last] = await reader.events({ ...recording, tenant, db, key, kinds, limit: 1 });
  return last?.mode === "exclusive";
}

async function hasUnknownHold(asked: Asked, holds: readonly CurrentHold[]): Promise<boolean> {
  if (holds.length === 0) return false;
  const { tenant = "", key = "", db } = asked.question;
  const fromMs = Math.min(...holds.map(({ grantedByMs }) => grantedByMs));
  const [toMs, limit] = [HISTORY_TIME_MAX, HISTORY_COUNT.max];
  const query = { ...asked.period, fromMs, toMs, tenant, key, db, limit };
  const stored = await findHolds(asked, query);
  return stored.length < limit && without(holds, stored).length > 0;
}
