/**
 * Orders the steps of a restore across the groups of the new cluster. `restore-driver.ts` executes them.
 *
 * 1. Every group closes its slots. From then on, no slot changes groups.
 * 2. The counters are raised, and the tenants, scripts, users and keys are loaded.
 * 3. Every group starts its freeze. Group 0 is last, and that entry completes the restore.
 *
 * All steps are idempotent, so running them again completes an interrupted restore.
 */
import type { GroupId, Millis } from "../base/ids.ts";
import { keySlot, KeySlots } from "../base/slots/key-slots.ts";
import { DEFAULT_USER } from "../commands/access/acl-user.ts";
import { GROUP_IN_USE, OTHER_RESTORE, RESTORE_NOT_CANCELLABLE } from "../machine/error-replies.ts";
import { LEAST_FEATURE_LEVEL } from "../machine/feature-level.ts";
import { inheritedSecrets } from "../machine/history/secrets.ts";
import type { Operation } from "../machine/operation.ts";
import type { CounterFloor, LoadedRecord } from "../machine/restore/fields.ts";
import { levelOfRecords, loadedRecord } from "../machine/restore/fields.ts";
import type { RestoreReport, RestoreStep } from "../machine/restore/steps.ts";
import type { ClusterRecord } from "../machine/access/records.ts";
import type { ClusterCopy } from "./copy.ts";
import { recordsOf } from "./loaded-records.ts";
import { withoutPlan } from "../machine/migration/state.ts";

/** A batch takes a few milliseconds to apply, and a few of them fit in one log entry. */
const BATCH_BYTES = 192 * 1024;
const RECORD_OVERHEAD_BYTES = 48;

/** How often the groups are read while slots are in transit between them. */
const COVERAGE_ATTEMPTS = 100;

/** How often the groups are read while their feature level is too low. A new cluster raises it within seconds. */
const LEVEL_ATTEMPTS = 100;

export interface RestoreTerms {
  readonly holdMs: Millis;
  readonly floor: CounterFloor;
  /** The ids of the clusters that are replaced. */
  readonly replaces: readonly string[];
}

export interface Failure {
  readonly kind: "failed";
  readonly reason: string;
}

export type RestoreOutcome =
  /** `keys` counts the keys that outlast the freeze. */
  | { readonly kind: "restored"; readonly keys: number }
  | { readonly kind: "already-restored" }
  /** The cluster is as it was before. */
  | { readonly kind: "refused"; readonly reason: string }
  | Failure;

export type GroupWrite = readonly [GroupId, Operation];

/** `read` resumes the steps with the reports of all groups, and the others with an empty list. */
export type RestoreRequest =
  | { readonly kind: "read" | "pause" }
  /** The writes may run in any order. */
  | { readonly kind: "write"; readonly writes: Iterable<GroupWrite> };

type Reports = readonly RestoreReport[];

/** A request that fails for good throws a {@link StepFailed} into the steps. */
export type Steps<Result> = Generator<RestoreRequest, Result, Reports>;

export class StepFailed extends Error {}

/** Identifies a copy, so that a cluster never receives parts of two. A cancelled id is never used again. */
function restoreIdOf({ clusterId, groups, hashes }: ClusterCopy, reports: Reports): string {
  const positions = groups.map(({ id, appliedIndex, tokenCounter }) => [
    id,
    appliedIndex,
    tokenCounter,
  ]);
  const first = `${clusterId}@${hashes.sha1(positions.join(" ")).slice(0, 12)}`;
  const used = new Set(reports.flatMap(({ cancelled = [] }) => cancelled));
  let id = first;
  for (let attempt = 2; used.has(id); attempt += 1) id = `${first}#${attempt}`;
  return id;
}

export function isRestored(copy: ClusterCopy, reports: Reports): boolean {
  const id = restoreIdOf(copy, reports);
  return reports.some(({ group, finished }) => group === 0 && finished === id);
}

/** Returns the ids of the restores that have begun, and are neither complete nor cancelled in every group. */
export function unfinishedRestores(reports: Reports): string[] {
  const cancelled = reports.find(({ group }) => group === 0)?.cancelled ?? [];
  const ids = reports.map(({ loading, finished }) =>
    cancelled.includes(finished) ? finished : loading,
  );
  return [...new Set(ids)].filter((id) => id !== "");
}

/** Returns the reason why the groups accept no restore of this copy, or null. */
export function targetError(copy: ClusterCopy, reports: Reports): string | null {
  const id = restoreIdOf(copy, reports);
  // Once a group has finished, its slots may move to groups that took no part.
  if (reports.some(({ finished }) => finished === id)) return null;
  const unfinished = unfinishedRestores(reports);
  const hint = unfinished.length === 0 ? "" : `. ${HOW_TO_CANCEL}`;
  if (unfinished.some((other) => other !== id)) return failed(OTHER_RESTORE.text).reason + hint;
  const isUsed = reports.some(({ loading, isEmpty }) => loading === "" && !isEmpty);
  if (isUsed) return failed(GROUP_IN_USE.text).reason + hint;
  const level = missingLevel(copy, reports);
  if (level === null) return null;
  return `the copy needs feature level ${level}, and the target has level ${levelOf(reports)}. Start all nodes of the target with this release, run PAXOS.UPGRADE CONFIRM if its level is held, and try again`;
}

function levelOf(reports: Reports): number {
  return Math.min(...reports.map(({ level = LEAST_FEATURE_LEVEL }) => level));
}

/** Returns the feature level that the records of the copy need, or null if all groups have reached it. */
function missingLevel(copy: ClusterCopy, reports: Reports): number | null {
  const reached = levelOf(reports);
  if (copy.level <= reached) return null;
  let needed = levelOfRecords([...catalogRecords(copy, reports)].map(([, record]) => record));
  for (const part of copy.parts) {
    for (const record of recordsOf(part, 0)) needed = Math.max(needed, levelOfRecords([record]));
  }
  return needed > reached ? needed : null;
}

/** Like {@link readAllSlots}, but also waits a while for the feature level that the copy needs. */
export function* readTarget(copy: ClusterCopy): Steps<Reports> {
  let reports = yield* readAllSlots();
  const level = missingLevel(copy, reports) ?? 0;
  for (let attempt = 0; attempt < LEVEL_ATTEMPTS && levelOf(reports) < level; attempt += 1) {
    yield { kind: "pause" };
    reports = yield* readAllSlots();
  }
  return reports;
}

const HOW_TO_CANCEL = "To discard the unfinished restore, run paxlock restore --cancel";

function writeTo(groups: Reports, id: string, step: RestoreStep): RestoreRequest {
  const writes = groups.map(({ group }): GroupWrite => [
    group,
    { kind: "recovery-step", id, step },
  ]);
  return { kind: "write", writes };
}

const isFirst = ({ group }: RestoreReport): boolean => group === 0;
const isOther = ({ group }: RestoreReport): boolean => group !== 0;

export function* restoreSteps(copy: ClusterCopy, terms: RestoreTerms): Steps<RestoreOutcome> {
  const groups = yield* readTarget(copy);
  if (isRestored(copy, groups)) return { kind: "already-restored" };
  const reason = targetError(copy, groups);
  if (reason !== null) return { kind: "refused", reason };
  const id = restoreIdOf(copy, groups);
  try {
    return { kind: "restored", keys: yield* loadSteps(copy, { ...terms, id }, groups) };
  } catch (thrown) {
    if (!(thrown instanceof StepFailed) || thrown.message !== GROUP_IN_USE.text) throw thrown;
    // A client has written since the read, and other groups may have closed their slots already.
    yield* cancelOne(id, yield* readAllSlots());
    return { kind: "refused", reason: failed(thrown.message).reason };
  }
}

/** Cancels the unfinished restores, and returns their ids. `approved` restricts it to those that a plan has shown. */
export function* cancelSteps(
  approved?: readonly string[],
): Steps<{ readonly kind: "cancelled"; readonly ids: string[] }> {
  const groups = yield* readAllSlots();
  const ids = unfinishedRestores(groups).filter((id) => approved?.includes(id) ?? true);
  // An interrupted cancellation may have missed a group, in which a delayed step could still begin.
  const partial = (groups.find(isFirst)?.cancelled ?? []).filter((id) =>
    groups.some(({ cancelled = [] }) => !cancelled.includes(id)),
  );
  for (const id of new Set([...ids, ...partial])) yield* cancelOne(id, groups);
  return { kind: "cancelled", ids };
}

/**
 * Cancels one restore in all groups. Group 0 is first, so that the restore cannot complete once any group has dropped
 * its keys.
 */
function* cancelOne(id: string, groups: Reports): Steps<void> {
  // Once group 0 has dropped its keys, the restore could be neither cancelled nor completed.
  if (groups.some(({ finished, hasChanged }) => finished === id && hasChanged === true)) {
    throw new StepFailed(RESTORE_NOT_CANCELLABLE.text);
  }
  yield writeTo(groups.filter(isFirst), id, { name: "cancel" });
  yield writeTo(groups.filter(isOther), id, { name: "cancel" });
}

/** Closes all slots for `holdMs` from now. Group 0 is last, because its freeze tells a repeated command what is left to do. */
export function* lengthenSteps(holdMs: Millis): Steps<{ readonly kind: "lengthened" }> {
  const step: RestoreStep = { name: "hold", slots: KeySlots.ALL.text, holdMs };
  const frozen = new Set<GroupId>();
  for (;;) {
    // A group may be created, and receive slots, before their source is frozen.
    const open = (yield* readAllSlots()).filter(({ group }) => !frozen.has(group));
    if (open.length === 0) return { kind: "lengthened" };
    const next = open.some(isOther) ? open.filter(isOther) : open;
    yield writeTo(next, "", step);
    for (const { group } of next) frozen.add(group);
  }
}

/** Returns the number of keys that outlast the freeze. */
function* loadSteps(
  copy: ClusterCopy,
  { id, ...terms }: RestoreTerms & { readonly id: string },
  reports: Reports,
): Steps<number> {
  const to = (groups: Reports, step: RestoreStep): RestoreRequest => writeTo(groups, id, step);
  const hasBegun = ({ loading, finished }: RestoreReport): boolean =>
    loading === id || finished === id;
  const begin: RestoreStep = { name: "begin", floor: terms.floor };

  let groups = reports;
  const isLoaded = groups.some(({ finished }) => finished === id);
  const counted = { keys: 0 };
  if (isLoaded) {
    groups = groups.filter(hasBegun);
    yield to(groups, begin);
    for (const part of copy.parts) {
      for (const { type } of recordsOf(part, terms.holdMs))
        if (type !== "options") counted.keys += 1;
    }
  } else {
    // A group may be created, and receive slots, until all the others are closed.
    do {
      yield to(groups, begin);
      groups = yield* readAllSlots();
    } while (!groups.every(hasBegun));
    yield { kind: "write", writes: batches(id, catalogRecords(copy, groups)) };
    yield { kind: "write", writes: batches(id, keyRecords(copy, groups, terms.holdMs, counted)) };
  }
  const finish = { name: "finish", holdMs: terms.holdMs, records: [] } as const;
  yield to(groups.filter(isOther), finish);
  // The operator may be connected as the default user, whose restored permissions may not allow another step.
  const user = copy.users.get(DEFAULT_USER);
  const records = user === undefined ? [] : [named("user", DEFAULT_USER, user)];
  yield to(groups.filter(isFirst), {
    ...finish,
    name: "complete",
    records,
    replaces: terms.replaces,
  });
  return counted.keys;
}

const SLOTS_MISSING =
  "some hash slots belong to no group of the cluster; restore into a new cluster that has not been split";

export function failed(reason: string): Failure {
  return { kind: "failed", reason: reason.replace(/^ERR /, "") };
}

/** Reads the groups until every slot has an owner. */
export function* readAllSlots(): Steps<Reports> {
  for (let attempt = 0; attempt < COVERAGE_ATTEMPTS; attempt += 1) {
    const reports = yield { kind: "read" };
    const owned = reports.reduce((all, { slots }) => all.union(new KeySlots(slots)), KeySlots.NONE);
    if (owned.size === KeySlots.ALL.size) return reports;
    yield { kind: "pause" };
  }
  throw new StepFailed(SLOTS_MISSING);
}

type RoutedRecord = readonly [GroupId, LoadedRecord];

function* catalogRecords(
  copy: ClusterCopy,
  groups: readonly RestoreReport[],
): Generator<RoutedRecord> {
  const secrets = inheritedSecrets(copy.documents);
  if (secrets.length > 0) yield [0, { type: "secrets", secrets }];
  // Until slots move, a tenant's limits are divided by this number of groups.
  const owners = String(groups.filter(({ slots }) => slots !== "").length);
  for (const { group } of groups) {
    for (const [name, fields] of copy.tenants) {
      const emptied = fields.get("id") ?? "";
      const copied = group === 0 ? fields : withoutPlan(fields);
      const own = new Map([...copied, ["groups", owners], ["emptied", emptied]]);
      yield [group, named("tenant", name, own)];
    }
    // Clients send the scripts that EVAL has cached again after NOSCRIPT.
    for (const { owner, body, loaded } of copy.scripts) {
      if (loaded) yield [group, { type: "script", owner, body }];
    }
  }
  for (const [name, fields] of copy.users) {
    if (name !== DEFAULT_USER) yield [0, named("user", name, fields)];
  }
}

function named(type: "user" | "tenant", name: string, fields: ClusterRecord): LoadedRecord {
  return { type, name, fields: [...fields].flat() };
}

function* keyRecords(
  copy: ClusterCopy,
  groups: readonly RestoreReport[],
  holdMs: Millis,
  counted: { keys: number },
): Generator<RoutedRecord> {
  const owners = groups.map(({ group, slots }) => ({ group, slots: new KeySlots(slots) }));
  for (const part of copy.parts) {
    for (const record of recordsOf(part, holdMs)) {
      const slot = keySlot(record.db, record.key);
      if (record.type !== "options") counted.keys += 1;
      yield [owners.find(({ slots }) => slots.has(slot))?.group ?? 0, record];
    }
  }
}

function* batches(id: string, records: Iterable<RoutedRecord>): Generator<GroupWrite> {
  const open = new Map<GroupId, { readonly records: LoadedRecord[]; bytes: number }>();
  const load = (batch: { readonly records: LoadedRecord[] }): Operation => ({
    kind: "recovery-step",
    id,
    step: { name: "load", records: batch.records },
  });
  for (const [group, record] of records) {
    const batch = open.get(group) ?? { records: [], bytes: 0 };
    if (batch.records.length === 0) open.set(group, batch);
    batch.records.push(record);
    batch.bytes += RECORD_OVERHEAD_BYTES + (loadedRecord.size?.(record) ?? 0);
    if (batch.bytes < BATCH_BYTES) continue;
    open.delete(group);
    yield [group, load(batch)];
  }
  for (const [group, batch] of open) yield [group, load(batch)];
}
