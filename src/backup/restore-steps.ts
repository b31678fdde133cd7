/**
 * Orders the steps of a restore across the groups of the new cluster. `restore-driver.ts` executes them.
 *
 * 1. Every group closes its slots and raises its counters. From then on, no slot changes groups.
 * 2. The tenants, scripts, users and keys are loaded.
 * 3. Every group starts its hold. Group 0 is last, and that entry completes the restore.
 *
 * All steps are idempotent, so running them again completes an interrupted restore.
 */
import type { GroupId, Millis } from "../base/ids.ts";
import { keySlot, KeySlots } from "../base/key-slots.ts";
import { sha1Hex } from "../base/sha1.ts";
import { DEFAULT_USER } from "../commands/acl-user.ts";
import { GROUP_NOT_EMPTY, OTHER_RESTORE } from "../machine/error-replies.ts";
import type { Operation } from "../machine/operation.ts";
import type { CounterFloor, LoadedRecord } from "../machine/recovery/fields.ts";
import { loadedRecord } from "../machine/recovery/fields.ts";
import type { RecoveryReport, RecoveryStep } from "../machine/recovery/steps.ts";
import type { ClusterRecord } from "../machine/records.ts";
import type { ClusterCopy } from "./copy.ts";
import { recordsOf } from "./loaded-records.ts";

/** A batch takes a few milliseconds to apply, and a few of them fit in one log entry. */
const BATCH_BYTES = 192 * 1024;
const RECORD_OVERHEAD_BYTES = 48;

/** How often the groups are read while slots are in transit between them. */
const COVERAGE_ATTEMPTS = 100;

export interface RestoreTerms {
  readonly holdMs: Millis;
  readonly floor: CounterFloor;
}

export type RestoreOutcome =
  /** `keys` counts the keys that outlast the hold. */
  | { readonly kind: "restored"; readonly keys: number }
  | { readonly kind: "already-restored" }
  | { readonly kind: "failed"; readonly reason: string };

export type GroupWrite = readonly [GroupId, Operation];

/** `read` resumes the steps with the reports of all groups, and the others with an empty list. */
type RestoreRequest =
  | { readonly kind: "read" | "pause" }
  /** The writes may run in any order. */
  | { readonly kind: "write"; readonly writes: Iterable<GroupWrite> };

type Steps<Result> = Generator<RestoreRequest, Result, readonly RecoveryReport[]>;

/** Identifies a copy, so that a cluster never receives parts of two. */
function restoreIdOf({ clusterId, groups }: ClusterCopy): string {
  const positions = groups.map(({ id, appliedSlot, tokenCounter }) => [
    id,
    appliedSlot,
    tokenCounter,
  ]);
  return `${clusterId}@${sha1Hex(positions.join(" ")).slice(0, 12)}`;
}

/** Returns the outcome if the groups' reports show that nothing must be loaded, or null. */
function outcomeBeforeStart(id: string, reports: readonly RecoveryReport[]): RestoreOutcome | null {
  if (reports.some(({ group, finished }) => group === 0 && finished === id)) {
    return { kind: "already-restored" };
  }
  // Once a group has finished, its slots may move to groups that took no part.
  if (reports.some(({ finished }) => finished === id)) return null;
  if (reports.some(({ loading }) => loading !== "" && loading !== id)) {
    return failed(OTHER_RESTORE.text);
  }
  const hasData = reports.some(({ loading, isEmpty }) => loading === "" && !isEmpty);
  return hasData ? failed(GROUP_NOT_EMPTY.text) : null;
}

export function* restoreSteps(copy: ClusterCopy, terms: RestoreTerms): Steps<RestoreOutcome> {
  const id = restoreIdOf(copy);
  const to = (groups: readonly RecoveryReport[], step: RecoveryStep): RestoreRequest => ({
    kind: "write",
    writes: groups.map(({ group }) => [group, { kind: "recovery-step", id, step }]),
  });
  const hasBegun = ({ loading, finished }: RecoveryReport): boolean =>
    loading === id || finished === id;
  const begin: RecoveryStep = { name: "begin", floor: terms.floor };

  let groups = yield* readAllSlots();
  if (groups === null) return failed(SLOTS_MISSING);
  const outcome = outcomeBeforeStart(id, groups);
  if (outcome !== null) return outcome;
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
      if (groups === null) return failed(SLOTS_MISSING);
    } while (!groups.every(hasBegun));
    yield { kind: "write", writes: batches(id, catalogRecords(copy, groups)) };
    yield { kind: "write", writes: batches(id, keyRecords(copy, groups, terms.holdMs, counted)) };
  }
  const finish = { name: "finish", holdMs: terms.holdMs, records: [] } as const;
  yield to(
    groups.filter(({ group }) => group !== 0),
    finish,
  );
  // The operator may be connected as the default user, whose restored permissions may not allow another step.
  const user = copy.users.get(DEFAULT_USER);
  yield to(
    groups.filter(({ group }) => group === 0),
    { ...finish, records: user === undefined ? [] : [named("user", DEFAULT_USER, user)] },
  );
  return { kind: "restored", ...counted };
}

const SLOTS_MISSING =
  "some hash slots belong to no group of the cluster; restore into a new cluster that has not been split";

export function failed(reason: string): RestoreOutcome {
  return { kind: "failed", reason: reason.replace(/^ERR /, "") };
}

/** Reads the groups until every slot has an owner. Returns null if that does not happen. */
function* readAllSlots(): Steps<readonly RecoveryReport[] | null> {
  for (let attempt = 0; attempt < COVERAGE_ATTEMPTS; attempt += 1) {
    const reports = yield { kind: "read" };
    const owned = reports.reduce((all, { slots }) => all.union(new KeySlots(slots)), KeySlots.NONE);
    if (owned.size === KeySlots.ALL.size) return reports;
    yield { kind: "pause" };
  }
  return null;
}

type RoutedRecord = readonly [GroupId, LoadedRecord];

function* catalogRecords(
  copy: ClusterCopy,
  groups: readonly RecoveryReport[],
): Generator<RoutedRecord> {
  // Until slots move, the limits of a tenant are divided by this field.
  const owners = String(groups.filter(({ slots }) => slots !== "").length);
  for (const { group } of groups) {
    for (const [name, fields] of copy.tenants) {
      const emptied = fields.get("id") ?? "";
      const own = new Map([...fields, ["groups", owners], ["emptied", emptied]]);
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
  groups: readonly RecoveryReport[],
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
