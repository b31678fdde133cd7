/** The stored form of the holders of a hash or sorted set. `collection-locks.ts` keeps them up to date. */
import type { Millis } from "../../../base/ids.ts";
import {
  COLLECTION_HOLD_OVERHEAD_BYTES,
  COLLECTION_LOCK_OVERHEAD_BYTES,
} from "../../../base/limits.ts";

/** One owner's hold. It is immutable, so that the undo journal can keep the previous one. */
export interface CollectionHold {
  readonly owner: string;
  readonly mode: "exclusive" | "shared";
  readonly tokenEpoch: number;
  readonly tokenCounter: number;
  readonly sinceMs: Millis;
  /** The holder's own deadline, or 0 if it has only that of the key. */
  readonly deadlineMs: Millis;
  /** The client that acquired the hold. */
  readonly client: string;
}

/** The holds of one key, by owner. The order of the map can differ between replicas; use {@link holdsInOrder}. */
export class CollectionHolds extends Map<string, CollectionHold> {
  /** The memory that the holds count against the limits. */
  bytes = COLLECTION_LOCK_OVERHEAD_BYTES;

  /** Sets or removes an owner's hold, and returns the change in {@link bytes}. */
  put(owner: string, hold: CollectionHold | null): number {
    const growth = holdBytes(hold) - holdBytes(this.get(owner) ?? null);
    if (hold === null) this.delete(owner);
    else this.set(owner, hold);
    this.bytes += growth;
    return growth;
  }
}

export function holdBytes(hold: Pick<CollectionHold, "owner" | "client"> | null): number {
  return hold === null
    ? 0
    : COLLECTION_HOLD_OVERHEAD_BYTES + hold.owner.length + hold.client.length;
}

/** Returns the holds in the order in which they were granted. */
export function holdsInOrder(holds: CollectionHolds): CollectionHold[] {
  return [...holds.values()].sort((a, b) => a.tokenCounter - b.tokenCounter);
}

const TEXTS_PER_HOLD = 7;

/**
 * Encodes holds for a row. Times are stored relative to the key's `writtenMs`, so a slot move shifts them together with
 * the key.
 */
export function encodeHolds(holds: CollectionHolds, writtenMs: Millis): string[] {
  const texts: string[] = [];
  for (const hold of holdsInOrder(holds)) {
    texts.push(
      hold.owner,
      hold.mode,
      String(hold.tokenEpoch),
      String(hold.tokenCounter),
      String(hold.sinceMs - writtenMs),
      hold.deadlineMs === 0 ? "" : String(hold.deadlineMs - writtenMs),
      hold.client,
    );
  }
  return texts;
}

/** The inverse of {@link encodeHolds}. Returns null for invalid texts. */
export function decodeHolds(texts: readonly string[], writtenMs: Millis): CollectionHolds | null {
  if (texts.length === 0 || texts.length % TEXTS_PER_HOLD !== 0) return null;
  const holds = new CollectionHolds();
  for (let start = 0; start < texts.length; start += TEXTS_PER_HOLD) {
    const fields = texts.slice(start, start + TEXTS_PER_HOLD);
    const [owner = "", mode, epoch, counter, since, deadline, client = ""] = fields;
    if (mode !== "exclusive" && mode !== "shared") return null;
    if (![epoch, counter, since, deadline].every((text) => Number.isFinite(Number(text)))) {
      return null;
    }
    holds.put(owner, {
      owner,
      mode,
      tokenEpoch: Number(epoch),
      tokenCounter: Number(counter),
      sinceMs: writtenMs + Number(since),
      deadlineMs: deadline === "" ? 0 : Math.max(1, writtenMs + Number(deadline)),
      client,
    });
  }
  return holds;
}
