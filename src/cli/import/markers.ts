/**
 * Markers record which locks have been imported, so that a repeated import does not bring back a released lock.
 *
 * A marker is a key in Paxlock that is written atomically with the lock's copy and has the same TTL, so it outlives
 * the lock in Redis. It is a set with one member, because a set is never listed as a lock. The member identifies the
 * lock's value and expiry time, so a lock that Redis granted or renewed after an undo is not mistaken for the old one.
 */
import { createHash } from "node:crypto";
import { HASH_SLOTS, hashSlot } from "../../base/slots/hash-slot.ts";
import type { SourceKey } from "./source-keys.ts";

export const MARKER_PREFIX = "paxlock:import:";

/** Test writes delete this key. It never exists, so they change nothing. */
export const PROBE_KEY = `${MARKER_PREFIX}probe`;
export const PROBE_SCRIPT = "return redis.call('del', KEYS[1])";

const NO_TTL = "never";

/** More fields are {@link packed}, because a set member is limited to 64 KB. */
const FIELD_DIGESTS_MAX = 1_900;
const PACKED_LENGTH = 5;
const PACKED_PREFIX = "~";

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
  const digests = fields.map((field) => field.digest);
  const rest = fields.length > FIELD_DIGESTS_MAX ? [packed(fields)] : digests;
  return [value, source.lease?.latestMs ?? NO_TTL, ...rest].join(" ");
}

/** True if the marker was written for this value, with a lease that lasts at least as long. */
export function covers(marker: string, source: SourceKey): boolean {
  const [copiedValue, endMs, ...rest] = marker.split(" ");
  const { value, fields } = digestsOf(source);
  if (value !== copiedValue || !hasFields(rest, fields)) return false;
  const { lease } = source;
  return endMs === NO_TTL || (lease !== null && lease.earliestMs <= Number(endMs));
}

interface ExpiringField {
  readonly digest: string;
  readonly atMs: number;
}

function hasFields(copied: readonly string[], fields: readonly ExpiringField[]): boolean {
  const [first = ""] = copied;
  if (first.startsWith(PACKED_PREFIX)) return first.startsWith(packed(fields));
  const digests = fields.map((field) => field.digest);
  const known = new Set(copied);
  // Stored markers may have one digest for all fields.
  return digests.every((one) => known.has(one)) || first === digest(digests);
}

/** Joins short digests, with the last field to expire first. The fields that remain at any time are therefore a prefix. */
function packed(fields: readonly ExpiringField[]): string {
  const ordered = fields.toSorted((a, b) => b.atMs - a.atMs || (a.digest < b.digest ? -1 : 1));
  const short = (field: ExpiringField): string =>
    Buffer.from(field.digest, "hex").toString("base64").slice(0, PACKED_LENGTH);
  return PACKED_PREFIX + ordered.map(short).join("");
}

/** Each hash field with a TTL has its own digest, so that a marker stays valid while fields expire in Redis. */
function digestsOf({ command, args, fieldExpiries }: SourceKey): {
  value: string;
  fields: ExpiringField[];
} {
  const lasting = [command];
  const fields: ExpiringField[] = [];
  for (let index = 0; index < args.length; index += 2) {
    const pair = args.slice(index, index + 2);
    const atMs = fieldExpiries?.get(pair[0] ?? "");
    if (atMs === undefined) lasting.push(...pair);
    else fields.push({ digest: digest([...pair, String(atMs)]), atMs });
  }
  return {
    value: digest(lasting),
    fields,
  };
}

function digest(parts: readonly string[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}
