/**
 * A *fence* precedes a possible release in the log, and protects the earlier commands of its connection that have no
 * receipt [S12]. After it, a repeated read fails if its key has changed, and a write that its node has refused stays
 * refused. `router/release-order.ts` decides when one is needed.
 *
 * A fence is stored as a receipt without keys, so it follows every slot, and its expiry raises the horizon.
 */
import type { CommandName } from "../../base/identity/command-name.ts";
import { RECEIPT_STAMP_AHEAD_MS_MAX } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { STAMP_IN_FUTURE } from "../error-replies.ts";
import { FEATURES } from "../feature-level.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { OperationOf } from "../operation.ts";
import type { KeyMarks } from "./key-marks.ts";
import { slotsOfMarks, someSlot } from "./key-marks.ts";
import type { CommandId, Receipt } from "./receipt.ts";
import { firstAfter } from "./receipt-table.ts";

export const FENCE = "fence";

/** The reply of a fence's receipt. `version` is that of the missing keys of `db`. */
type Terms = readonly [db: number, version: string, refusedFrom: number, refusedThrough: number];

export type KeyTest = (db: number, key: string) => boolean;

/** Applies `release-fence`. The first copy counts. */
export function raiseFence(keyspace: Keyspace, fence: OperationOf<"release-fence">): Reply {
  const { receipts, missingKeys, nowMs, limits } = keyspace;
  const { db, user, stream, offset, stamp, refusedFrom, refusedThrough } = fence;
  if (stamp > receipts.stampMs + RECEIPT_STAMP_AHEAD_MS_MAX) return STAMP_IN_FUTURE;
  if (receipts.find(fence) !== undefined) return null;
  const reply: Terms = [db, missingKeys.versionIn(db), refusedFrom, refusedThrough];
  receipts.add({ user, stream, offset, stamp, kinds: FENCE, marks: "", ranMs: nowMs, reply });
  receipts.release(fence);
  receipts.limit(limits.entryBytesMax);
  return null;
}

/** True if a write without a receipt must not run, because a release behind it may have. */
export function staysRefused(
  { level, ownership }: Keyspace,
  known: readonly Receipt[],
  { offset, isResent }: CommandName,
  marks: KeyMarks,
): boolean {
  if (level < FEATURES.releaseOrder || (known.at(-1)?.offset ?? 0) <= offset) return false;
  // The only group gets a connection's writes in order, so one that a later write has passed was refused.
  if (isResent && !ownership.hasMoved && ownership.facts.groups === 1) return true;
  // So does the owner of a slot.
  if (isResent && hasLaterInSlots(known, offset, marks)) return true;
  return fencesBehind(known, offset).some(({ reply }) => {
    const [, , refusedFrom, refusedThrough] = reply as Terms;
    return refusedFrom <= offset && offset <= refusedThrough;
  });
}

function hasLaterInSlots(known: readonly Receipt[], offset: number, marks: KeyMarks): boolean {
  const slots = slotsOfMarks(marks);
  const isOwn = (slot: KeySlot): boolean => slots.has(slot);
  return known.slice(firstAfter(known, offset)).some((later) => someSlot(later.marks, isOwn));
}

/** Returns a test of whether a key may have changed since a fence behind the read, or null without such a fence. */
export function changeSinceFence(keyspace: Keyspace, read: CommandId): KeyTest | null {
  const fences = fencesBehind(keyspace.receipts.ofStream(read), read.offset);
  if (fences.length === 0) return null;
  // Two nodes may have fenced the stream at different offsets.
  const fence = fences.reduce((oldest, one) => (one.ranMs < oldest.ranMs ? one : oldest));
  const [fencedDb, version] = fence.reply as Terms;
  return (db, key) => {
    const item = keyspace.database(db).get(key);
    // The writes of one millisecond cannot be told apart.
    if (item !== undefined) return item.writtenMs >= fence.ranMs;
    return db !== fencedDb || keyspace.missingKeys.mayHaveExisted([{ db, key, version }]);
  };
}

function fencesBehind(known: readonly Receipt[], offset: number): Receipt[] {
  return known.slice(firstAfter(known, offset)).filter(({ kinds }) => kinds === FENCE);
}
