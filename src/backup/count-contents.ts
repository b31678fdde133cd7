/** Counts the keys and locks of a copy, and finds the longest lease of each namespace. */
import type { Millis } from "../base/ids.ts";
import { namespaceOf } from "../base/slots/key-slots.ts";
import { decodeLease } from "../machine/keyspace/field-leases.ts";
import type { ItemRow } from "../machine/keyspace/item.ts";
import { isItemRow, NO_TOKEN_EPOCH } from "../machine/keyspace/item.ts";
import type { PacketRow } from "../machine/moves/packet.ts";
import { isRedlockDatabase } from "../machine/namespace.ts";
import type { CopyPart, NamespaceContents } from "./copy.ts";

/** A BIND lock lasts for `--session-timeout` plus `--session-grace`. A copy does not record them, so these are the defaults. */
const BOUND_LEASE_MS = 5_000 + 3_000;

interface Counts {
  keys: number;
  locks: number;
  leaseMs: Millis;
  delayMs: Millis;
}

export function countContents(parts: readonly CopyPart[]): ReadonlyMap<number, NamespaceContents> {
  const byNamespace = new Map<number, Counts>();
  for (const part of parts) {
    for (const row of part.rows()) {
      if (row.kind === "session") continue;
      const namespace = namespaceOf(row.db);
      const counts = byNamespace.get(namespace) ?? { keys: 0, locks: 0, leaseMs: 0, delayMs: 0 };
      byNamespace.set(namespace, counts);
      if (isItemRow(row)) {
        counts.keys += 1;
        if (!isLock(row, part)) continue;
        // Redlock votes are counted once, as the lock that they form.
        if (!isRedlockDatabase(row.db)) counts.locks += 1;
      }
      counts.leaseMs = Math.max(counts.leaseMs, leaseOf(row, part.nowMs));
      counts.delayMs = Math.max(counts.delayMs, delayOf(row, part.nowMs));
    }
  }
  return new Map(
    [...byNamespace].map(([namespace, { keys, locks, leaseMs, delayMs }]) => [
      namespace,
      { keys, locks, longestLeaseMs: leaseMs + delayMs, longestDelayMs: delayMs },
    ]),
  );
}

function isLock(row: ItemRow, { hasUnmarkedLocks = false }: CopyPart): boolean {
  if (row.kind === "string") return row.tokenEpoch !== NO_TOKEN_EPOCH;
  if (row.kind === "leased-hash")
    return row.holds.length > 0 || row.leases.some((text) => text !== "");
  return row.kind === "collection-lock" || (hasUnmarkedLocks && row.deadlineMs !== 0);
}

function leaseOf(row: PacketRow, nowMs: Millis): Millis {
  if (isItemRow(row)) {
    return (row.kind === "leased-hash" ? row.leases : []).reduce(
      (longestMs, text) => Math.max(longestMs, decodeLease(text, row.writtenMs)?.lengthMs ?? 0),
      row.deadlineMs === 0 ? 0 : row.deadlineMs - row.writtenMs,
    );
  }
  // The time of a shared holder's last renewal is not stored, so only the rest of its lease is known.
  if (row.kind === "holder" && row.deadlineMs !== 0) return row.deadlineMs - nowMs;
  if (row.kind === "holder") return row.bind ? BOUND_LEASE_MS : 0;
  return "ttlMs" in row ? row.ttlMs : 0;
}

function delayOf(row: PacketRow, nowMs: Millis): Millis {
  if (row.kind === "lock") return Math.max(row.options.delayMs, row.delayUntilMs - nowMs);
  return "delayMs" in row ? row.delayMs : 0;
}
