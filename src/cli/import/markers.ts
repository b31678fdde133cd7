/**
 * Markers record which locks have been imported, so that a repeated import does not bring back a released lock.
 *
 * A marker is a key in Paxlock that is written atomically with the lock's copy and has the same TTL, so it outlives
 * the lock in Redis. It is a set with one member, because a set is never listed as a lock. The member identifies the
 * lock's value and expiry time, so a lock that Redis granted or renewed after an undo is not mistaken for the old one.
 */
import { createHash } from "node:crypto";
import { HASH_SLOTS, hashSlot } from "../../base/hash-slot.ts";
import type { SourceKey } from "./source-keys.ts";

export const MARKER_PREFIX = "paxlock:import:";

/** Test writes delete this key. It never exists, so they change nothing. */
export const PROBE_KEY = `${MARKER_PREFIX}probe`;
export const PROBE_SCRIPT = "return redis.call('del', KEYS[1])";

const NO_TTL = "never";

/** More fields share one digest, because a set member is limited to 64 KB. */
const FIELD_DIGESTS_MAX = 1_900;

/** A hash tag for each hash slot, built on first use. */
const tags = new Map<number, string>();

/** Returns the name of a key's marker. Both have the same hash slot, so they are always in the same group. */
export function markerKey(key: string): string {
  for (let number = 0; tags.size < HASH_SLOTS; number += 1) {
    const tag = number.toString(36);
    const slot = hashSlot(tag);
    if (!tags.has(slot)) tags.set(slot, tag);
  }
  return `${MARKER_PREFIX}{${tags.get(hashSlot(key)) ?? ""}}${digest([key])}`;
}

export function markerOf(source: SourceKey): string {
  const { value, fields } = digestsOf(source);
  return [value, source.lease?.latestMs ?? NO_TTL, ...fields].join(" ");
}

/** True if the marker was written for this value, with a lease that lasts at least as long. */
export function covers(marker: string, source: SourceKey): boolean {
  const [copiedValue, endMs, ...rest] = marker.split(" ");
  const copiedFields = new Set(rest);
  const { value, fields } = digestsOf(source);
  if (value !== copiedValue || !fields.every((field) => copiedFields.has(field))) return false;
  const { lease } = source;
  return endMs === NO_TTL || (lease !== null && lease.earliestMs <= Number(endMs));
}

/** Each hash field with a TTL has its own digest, so that a marker stays valid while fields expire in Redis. */
function digestsOf({ command, args, fieldExpiries }: SourceKey): {
  value: string;
  fields: string[];
} {
  const lasting = [command];
  const fields: string[] = [];
  for (let index = 0; index < args.length; index += 2) {
    const pair = args.slice(index, index + 2);
    const atMs = fieldExpiries?.get(pair[0] ?? "");
    if (atMs === undefined) lasting.push(...pair);
    else fields.push(digest([...pair, String(atMs)]));
  }
  return {
    value: digest(lasting),
    fields: fields.length > FIELD_DIGESTS_MAX ? [digest(fields)] : fields,
  };
}

function digest(parts: readonly string[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}
