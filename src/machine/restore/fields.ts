/** The values that the operations of a restore carry. These encodings are part of the log format. */
import { FEATURES } from "../feature-level.ts";
import { LOCK_MODES, LOCK_POLICIES } from "../locks/lock-operation.ts";
import { db, key, listOf, oneOf, script, texts, value, varint } from "../operations/fields.ts";
import { recordOf, unionOf } from "../operations/record.ts";

/** The values to which a group raises its counters [R2]. */
export const counterFloor = recordOf({
  tokenCounter: varint,
  /** Ticket ids are row ids, and a client may still poll a ticket of the lost cluster. */
  nextRow: varint,
  lockVersion: varint,
});

export type CounterFloor = ReturnType<typeof counterFloor.read>;

/**
 * The highest values to which a restore may raise the counters. They leave 2^44 tokens, and half of the row ids that a
 * ticket may have.
 */
export const FLOOR_MAX: CounterFloor = {
  tokenCounter: 2 ** 48 - 2 ** 44,
  nextRow: 2 ** 41,
  lockVersion: 2 ** 52,
};

export function isValidFloor({ tokenCounter, nextRow, lockVersion }: CounterFloor): boolean {
  const max = FLOOR_MAX;
  return (
    tokenCounter <= max.tokenCounter && nextRow <= max.nextRow && lockVersion <= max.lockVersion
  );
}

/**
 * When frozen slots move, the end of their write freeze is rounded up to a multiple of this, so that many batches share
 * a few freezes.
 */
export const MERGED_FREEZE_MS = 1_000;

/** Keeps the sum of a duration and group time a safe integer. It is more than 100,000 years. */
export const TTL_MS_MAX = 2 ** 52;

/** The remaining time to live. 0 means no expiry. */
const ttlMs = varint;

const holder = recordOf({
  owner: value,
  ttlMs,
  permits: varint,
  /** The count of a reentrant hold. */
  holds: varint,
  delayMs: varint,
  data: value,
  client: value,
});

/** One record of the data that is being restored. It has no token, because loading issues new ones. */
export const loadedRecord = unionOf("type", {
  /** An exclusive lock whose owner is the value. */
  lock: { db, key, value, ttlMs, client: value },
  /** A string that is not a lock, such as a counter. */
  data: { db, key, value, ttlMs },
  collection: { db, key, content: oneOf("hash", "list", "set", "zset"), texts, ttlMs },
  /** A lock with holder records. `limit` is 0 unless it is a semaphore. */
  holders: { db, key, mode: oneOf(...LOCK_MODES), limit: varint, holders: listOf(holder) },
  options: {
    ...{ db, key, limit: varint, policy: oneOf(...LOCK_POLICIES) },
    ...{ maxTtlMs: varint, delayMs: varint, maxWaiters: varint },
  },
  /** `fields` alternates names and values. */
  user: { name: key, fields: texts },
  tenant: { name: key, fields: texts },
  script: { owner: db, body: script },
  /** A hash with field TTLs. */
  "leased-hash": { db, key, ttlMs, fields: listOf(recordOf({ field: value, value, ttlMs })) },
  /** The secrets of the history, for group 0. */
  secrets: { secrets: texts },
  /** A `lock` that was written without a condition, see `plain-keys.ts`. */
  plain: { db, key, value, ttlMs, client: value },
});

export type LoadedRecord = ReturnType<typeof loadedRecord.read>;

/** Returns the feature level that a node needs to decode these records. */
export function levelOfRecords(records: readonly LoadedRecord[]): number {
  const isMigrating = (record: LoadedRecord): boolean =>
    record.type === "tenant" &&
    record.fields.some((text, at) => at % 2 === 0 && text === "migration");
  if (records.some(isMigrating)) return FEATURES.migrations;
  if (records.some(({ type }) => type === "plain")) return FEATURES.plainSetsUnrecorded;
  return records.some(({ type }) => type === "secrets") ? FEATURES.keyedDigests : 0;
}

export type LoadedKey = Extract<LoadedRecord, { readonly key: string }>;
