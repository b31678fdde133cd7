/** Answers a history question from the database, with warnings where the answer may be incomplete or ambiguous. */
import type {
  CurrentHold,
  HistoryAnswer,
  HistoryQuestion,
  HistoryWarning,
  StoredEvent,
  StoredHold,
} from "../base/history-query.ts";
import {
  excludes,
  HISTORY_COUNT,
  HISTORY_TIME_MAX,
  HISTORY_WARNINGS,
} from "../base/history-query.ts";
import type { GroupMarks } from "../base/history-sink.ts";
import { HISTORY_END_KINDS } from "../base/history-sink.ts";
import type { WallMillis } from "../base/ids.ts";
import { matchesGlob } from "../machine/keyspace/glob.ts";
import { findClockStep, inOrder } from "./event-order.ts";
import { findLocks } from "./name-search.ts";
import { omissionWarnings } from "./omitted-holds.ts";
import { ownerDigests } from "./owner-digest.ts";
import type { Coverage, HistoryReader, Period } from "./postgres/reader.ts";
import { NOTABLE_KINDS } from "./postgres/reader.ts";
import type { Asked } from "./searches.ts";
import { findEvents, findHolds } from "./searches.ts";
import { originalBytes, storedText } from "./stored-text.ts";

/** The numbers of earlier events that are searched for waiters. The first is enough unless the queue is long. */
const WAITER_SEARCHES = [50, HISTORY_COUNT.max];

/** The statements that may be used to fill one page, if the user may not read some events. */
const PAGE_READS_MAX = 5;

const LOCK_KINDS = NOTABLE_KINDS.filter((kind) => kind !== "admin");

type Part<Field extends keyof HistoryAnswer> = Pick<HistoryAnswer, Field | "warnings">;

/** The progress of the export to the queried database, as seen by this node. */
export interface ExportProgress {
  readonly nowMs: WallMillis;
  /** False if history is off, or the cluster is another one. Nothing after the newest stored event is known then. */
  readonly isRecording: boolean;
  /** Each group's position in its event stream, collected after `nowMs`. Empty if another cluster is queried. */
  readonly groups: GroupMarks;
}

/** The cluster and tenant whose history is queried. */
export interface Scope extends Pick<Period, "cluster" | "tenantId"> {
  /** The key patterns that the cluster is known to record now. The event that set them may be lost or not exported yet. */
  readonly keys: readonly string[];
  /** The secrets with which owners may have been digested. */
  readonly secrets: readonly string[];
  /** True if the queried cluster is not the one that answers. */
  readonly isOther?: boolean;
  /** True if a split is known to have created the cluster. */
  readonly isSplitOff?: boolean;
  /** The holds that the queried lock has in the cluster, read before the export's progress. Null if the read failed. */
  readonly currentHolds?: readonly CurrentHold[] | null | undefined;
}

/** Returns null if the database does not know the cluster. `progress` must be from before the call. */
export async function answerQuestion(
  reader: HistoryReader,
  { cluster, isOther, tenantId, keys, secrets, isSplitOff, currentHolds = [] }: Scope,
  question: HistoryQuestion,
  progress: ExportProgress,
): Promise<HistoryAnswer | null> {
  const { fromMs, toMs, wants, before } = question;
  const period = { cluster, tenantId, fromMs: fromMs ?? 0, toMs: toMs ?? HISTORY_TIME_MAX };
  // Read first, so that the other statements see at least the events that it reports as stored.
  const coverage = await reader.coverage(cluster);
  if (coverage === null) return null;
  const predecessors = wants === "events" ? [] : await reader.predecessors(cluster);
  const digestsOf = (owner: string): string[] => ownerDigests(owner, secrets);
  const asked = { reader, period, question, predecessors, digestsOf };
  const readPage = question.search === undefined ? readEvents : readLocks;
  const page = wants === "state" ? null : await readPage(asked);
  const held = wants === "events" || before !== undefined ? null : await readHolds(asked);
  const queue = wants === "state" ? await readWaiters(asked) : null;

  // Look for gaps back to when the oldest waiter was queued, because a request whose outcome was lost seems to be
  // waiting.
  const queuedMs = (queue?.waiters ?? []).map(({ timeMs }) => timeMs);
  const relevant = { ...period, fromMs: Math.min(period.fromMs, ...queuedMs) };
  const warnings = (await reader.gaps(relevant)).map((gap) => warning("gap", gap.fromMs, gap.toMs));
  const unrecorded = await unrecordedPeriods(asked, keys);
  warnings.push(
    ...unrecorded.filter(
      (one) => (one.fromMs ?? 0) <= relevant.toMs && (one.toMs ?? Infinity) >= relevant.fromMs,
    ),
  );
  if (held?.holds.length === 0) {
    const lost = await lostGrantWarnings(asked);
    warnings.push(
      ...lost.filter(
        ({ toMs }) => !warnings.some((one) => one.code === "gap" && one.toMs === toMs),
      ),
    );
  }
  const { startMs } = coverage;
  // Holds from before a split are unknown if the old cluster used another database.
  const lacksOrigin = isSplitOff === true && predecessors.length === 0 && held?.holds.length === 0;
  if ((fromMs ?? period.toMs) < startMs || (lacksOrigin && !(await hasChangedSince(asked, 0))))
    warnings.push(warning("before-start", null, startMs));
  if (question.isForeign === true) warnings.push(warning("other-cluster", null, null));
  if (isOther === true) warnings.push(warning("unverified", null, null));
  if (isOther === true && question.owner !== undefined && (await lacksMatch(asked)))
    warnings.push(warning("other-secret", null, null));
  const exportedMs = exportedUntil(coverage, progress);
  if ((toMs ?? progress.nowMs) > exportedMs)
    warnings.push(warning("not-exported", exportedMs, null));
  if (held !== null) {
    const { isRecording } = progress;
    const known = { currentHolds, unrecorded, startMs, exportedMs, isRecording };
    warnings.push(...(await omissionWarnings(asked, held.holds, known, warnings)));
  }
  for (const found of [page, held, queue].flatMap((part) => part?.warnings ?? [])) {
    if (!warnings.some(({ code }) => code === found.code)) warnings.push(found);
  }
  return {
    cluster,
    fromMs,
    toMs,
    events: page?.events ?? [],
    holds: held?.holds ?? [],
    waiters: queue?.waiters ?? [],
    cursor: page?.cursor ?? null,
    warnings,
  };
}

/** True if no event has a keyed digest of the owner, so the queried cluster may use a secret that this one lacks. */
async function lacksMatch({ reader, period, question, digestsOf }: Asked): Promise<boolean> {
  const always = { ...period, fromMs: 0, toMs: HISTORY_TIME_MAX, limit: 1 };
  for (const owner of digestsOf(question.owner ?? "").slice(0, -1))
    if ((await reader.events({ ...always, owner })).length > 0) return false;
  return true;
}

/** Returns the time up to which the database has the events of all groups. A key may have been in any of them. */
function exportedUntil(
  { startMs, streams }: Coverage,
  { nowMs, isRecording, groups }: ExportProgress,
): WallMillis {
  const newestMs = Math.max(0, ...streams.map(({ lastMs }) => lastMs ?? 0)) || startMs;
  const times = [...groups].map(([group, marks]) => {
    const name = marks[0]?.stream;
    // If the group has not reported its stream, match stream IDs by group number. After a split, several may match.
    const own = streams.filter(({ id }) =>
      name === undefined ? id.split("-")[1] === String(group) : id === name,
    );
    // Events that are not stored yet may have the same timestamp as the last stored one, so subtract 1 ms below.
    const storedMs =
      own.length === 0 ? startMs : Math.min(...own.map(({ lastMs }) => lastMs ?? startMs));
    const reached = marks.filter(({ sequence }) => sequence <= (own[0]?.sequence ?? 0));
    return Math.max(storedMs - 1, ...reached.map(({ untilMs }) => untilMs ?? Infinity));
  });
  return Math.min(isRecording ? Math.max(nowMs, newestMs) : newestMs, ...times);
}

/** Returns all periods in which history was off, or left out a key that the question covers. */
async function unrecordedPeriods(
  { reader, period, question: { key } }: Asked,
  currentKeys: readonly string[],
): Promise<HistoryWarning[]> {
  const leavesOut = (patterns: readonly string[]): boolean =>
    patterns.length > 0 &&
    !patterns.some((one) => (key === undefined ? one === "*" : matchesGlob(one, key)));
  const changes = await reader.settings(period.cluster);
  const warnings: HistoryWarning[] = [];
  let wasLeftOut = false;
  for (const [index, { timeMs, offSinceMs, keys }] of changes.entries()) {
    if (offSinceMs !== null) warnings.push(warning("history-off", offSinceMs, timeMs));
    wasLeftOut = leavesOut(keys.map((pattern) => originalBytes(pattern) ?? ""));
    if (wasLeftOut)
      warnings.push(warning("keys-excluded", timeMs, changes[index + 1]?.timeMs ?? null));
  }
  if (!wasLeftOut && leavesOut(currentKeys)) {
    warnings.push(warning("keys-excluded", changes.at(-1)?.timeMs ?? null, null));
  }
  return warnings;
}

/**
 * Warns about the latest gap in the history, unless the lock has changed since. A grant that was lost in the gap leaves
 * no trace until its hold ends, so an empty list of holds proves nothing.
 */
async function lostGrantWarnings(asked: Asked): Promise<HistoryWarning[]> {
  const { reader, period, predecessors } = asked;
  for (const cluster of [period.cluster, ...predecessors.toReversed()]) {
    const [gap] = await reader.gaps({ ...period, cluster, fromMs: 0 });
    if (gap === undefined) continue;
    return (await hasChangedSince(asked, gap.toMs)) ? [] : [warning("gap", gap.fromMs, gap.toMs)];
  }
  return [];
}

/** True if a hold of the lock has begun or ended since the time. */
async function hasChangedSince(
  { reader, period, question }: Asked,
  fromMs: WallMillis,
): Promise<boolean> {
  const { tenant, db, key } = question;
  const kinds = ["granted", ...HISTORY_END_KINDS] as const;
  const since = { ...period, fromMs, toMs: HISTORY_TIME_MAX };
  return (await reader.events({ ...since, tenant, db, key, kinds, limit: 1 })).length > 0;
}

/**
 * Skips the events that the user may not read. The cursor names an event of the page if it has any, because the
 * position of a hidden event reveals its time.
 */
async function readEvents(asked: Asked): Promise<Part<"events" | "cursor">> {
  const { period, question } = asked;
  const { tenant, db, key, owner, count, mayRead, mayReadAdmin } = question;
  const kinds: HistoryQuestion["kinds"] =
    mayReadAdmin || key !== undefined || owner !== undefined ? undefined : LOCK_KINDS;
  const filter = {
    ...period,
    tenant,
    db,
    key,
    owner,
    kinds: question.kinds?.filter((kind) => kinds?.includes(kind) ?? true) ?? kinds,
  };
  const isVisible = (event: StoredEvent): boolean =>
    event.kind === "admin" ? mayReadAdmin : mayRead(event.db, originalBytes(event.key));
  const visible: StoredEvent[] = [];
  let { before } = question;
  for (let round = 0; round < PAGE_READS_MAX; round += 1) {
    const limit = round === 0 ? count + 1 : HISTORY_COUNT.max;
    const found = await findEvents(asked, { ...filter, before, limit });
    visible.push(...found.filter(isVisible));
    before = found[limit - 1];
    if (before === undefined || visible.length > count) break;
  }
  const page = visible.slice(0, count);
  const last =
    before === undefined && visible.length <= count ? undefined : (page.at(-1) ?? before);
  const cursor = last === undefined ? null : `${last.timeMs}-${last.stream}-${last.sequence}`;
  const events = inOrder(page);
  return { events, cursor, warnings: clockWarnings(events) };
}

async function readLocks(asked: Asked): Promise<Part<"events" | "cursor">> {
  const { events, isComplete } = await findLocks(asked);
  const warnings = isComplete ? [] : [warning("names-truncated", null, null)];
  return { events, cursor: null, warnings };
}

async function readHolds(asked: Asked): Promise<Part<"holds">> {
  const { period, question } = asked;
  const { tenant = "", key = "", db, owner } = question;
  const limit = HISTORY_COUNT.max;
  const granted = await findHolds(asked, { ...period, tenant, key, db, owner, limit });
  const holds = await withDowngrades(asked, granted);
  const warnings: HistoryWarning[] = [];
  if (holds.length === limit) warnings.push(warning("holds-truncated", null, null));
  const ungranted = holds.find(({ acquiredMs }) => acquiredMs === null);
  if (ungranted !== undefined) warnings.push(warning("grant-missing", null, ungranted.endedMs));
  const unended = holds.find(
    (hold, index) =>
      hold.status === "unknown" || (hold.endedMs === null && excludes(hold, holds[index + 1])),
  );
  if (unended !== undefined) warnings.push(warning("end-missing", unended.acquiredMs, null));
  for (const [index, hold] of holds.entries()) {
    const next = holds[index + 1];
    const nextMs = next?.acquiredMs ?? Infinity;
    if (hold.endedMs === null || hold.endedMs <= nextMs || !excludes(hold, next)) continue;
    warnings.push(warning("clock", nextMs, hold.endedMs));
    break;
  }
  return { holds, warnings };
}

/** Gives each hold its mode at the end of the period. A stored hold has the mode of its grant. */
async function withDowngrades(
  { reader, period, predecessors, question: { tenant, db, key } }: Asked,
  holds: StoredHold[],
): Promise<StoredHold[]> {
  const exclusive = holds.filter(({ mode }) => mode === "exclusive");
  if (exclusive.length === 0) return holds;
  const fromMs = Math.min(...exclusive.map(({ acquiredMs }) => acquiredMs ?? period.fromMs));
  const toMs = Math.min(
    period.toMs,
    Math.max(...exclusive.map(({ endedMs }) => endedMs ?? Infinity)),
  );
  const times = new Map<string, WallMillis>();
  for (const cluster of [...predecessors, period.cluster]) {
    const downgrades = await reader.events({
      ...{ ...period, cluster, fromMs, toMs, tenant, db, key },
      ...{ kinds: ["renewed"], detail: "downgraded", limit: HISTORY_COUNT.max },
    });
    for (const event of downgrades) times.set(`${event.db} ${event.token}`, event.timeMs);
  }
  return holds.map((hold) => {
    const downgradedMs = times.get(`${hold.db} ${hold.token}`);
    return downgradedMs === undefined ? hold : { ...hold, mode: "shared", downgradedMs };
  });
}

/** Replays the latest events before the end of the period. */
async function readWaiters({
  reader,
  period,
  question,
  digestsOf,
}: Asked): Promise<Part<"waiters">> {
  const { tenant, db, key, owner } = question;
  const waiting = new Map<string, StoredEvent>();
  let events: StoredEvent[] = [];
  let isComplete = false;
  for (const limit of WAITER_SEARCHES) {
    events = inOrder(await reader.events({ ...period, fromMs: 0, tenant, db, key, limit }));
    isComplete = events.length < limit;
    waiting.clear();
    for (const event of events) {
      const { kind, request } = event;
      // The queue is fair, so a grant shows that the requests before it have left the queue.
      if (kind === "granted" && (request === "" || waiting.has(request))) isComplete = true;
      if (kind === "queued") waiting.set(request, event);
      else waiting.delete(request);
    }
    if (isComplete) break;
  }
  const warnings = waiting.size === 0 ? [] : clockWarnings(events);
  if (!isComplete) warnings.push(warning("waiters-truncated", null, events[0]?.timeMs ?? null));
  const forms = owner === undefined ? null : [storedText(owner), ...digestsOf(owner)];
  const waiters = [...waiting.values()].filter((event) => forms?.includes(event.owner) ?? true);
  return { waiters, warnings };
}

export function clockWarnings(events: readonly StoredEvent[]): HistoryWarning[] {
  const step = findClockStep(events);
  return step === null ? [] : [warning("clock", step[1].timeMs, step[0].timeMs)];
}

function warning(
  code: HistoryWarning["code"],
  fromMs: WallMillis | null,
  toMs: WallMillis | null,
): HistoryWarning {
  return { code, message: HISTORY_WARNINGS[code], fromMs, toMs };
}
