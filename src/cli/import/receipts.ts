/**
 * Receipts record which locks have been imported, so that a repeated import does not bring back a released lock.
 *
 * A receipt is a key in Paxlock that is written atomically with the lock's copy and has the same TTL, so it outlives
 * the lock in Redis. It is a set with one member, because a set is never listed as a lock. The member identifies the
 * lock's value and expiry time, so a lock that Redis granted or renewed after an undo is not mistaken for the old one.
 */
import { createHash } from "node:crypto";
import { HASH_SLOTS, hashSlot } from "../../base/hash-slot.ts";
import type { SourceKey } from "./source-keys.ts";

export const RECEIPT_PREFIX = "paxlock:import:";

/** Test writes delete this key. It never exists, so they change nothing. */
export const PROBE_KEY = `${RECEIPT_PREFIX}probe`;
export const PROBE_SCRIPT = "return redis.call('del', KEYS[1])";

const NO_TTL = "never";

/** A hash tag for each hash slot, built on first use. */
const tags = new Map<number, string>();

/** Returns the name of a key's receipt. Both have the same hash slot, so they are always in the same group. */
export function receiptKey(key: string): string {
  for (let number = 0; tags.size < HASH_SLOTS; number += 1) {
    const tag = number.toString(36);
    const slot = hashSlot(tag);
    if (!tags.has(slot)) tags.set(slot, tag);
  }
  return `${RECEIPT_PREFIX}{${tags.get(hashSlot(key)) ?? ""}}${digest([key])}`;
}

export function receiptOf({ command, args, lease }: SourceKey): string {
  return `${digest([command, ...args])} ${lease?.latestMs ?? NO_TTL}`;
}

/** True if the receipt was written for this value, with a lease that lasts at least as long. */
export function covers(receipt: string, { command, args, lease }: SourceKey): boolean {
  const [value, endMs] = receipt.split(" ");
  if (value !== digest([command, ...args])) return false;
  return endMs === NO_TTL || (lease !== null && lease.earliestMs <= Number(endMs));
}

function digest(parts: readonly string[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}
