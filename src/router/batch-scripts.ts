/**
 * Recognises scripts that renew a batch of unrelated locks, so that the router can split them by group.
 *
 * Redisson's watchdog renews 100 locks per script, one script after another. Tying the slots of each batch would delay
 * the last batches until their locks expire, and would in time pull every slot into one group. A listed script treats
 * each lock independently, so it needs no atomicity across locks.
 *
 *     KEYS    the keys of lock 1, the keys of lock 2, …
 *     ARGV    the lease, the arguments of lock 1, the arguments of lock 2, …
 *     reply   an array with one element per lock
 */
import { hashSlot } from "../base/slots/hash-slot.ts";
import type { EvalOperation } from "../machine/operation.ts";

interface Layout {
  /** If true, each lock has a second key: the prefix of undeclared keys that the script also renews. */
  readonly hasPrefix: boolean;
  /** If true, a lock's first argument counts its remaining arguments. Otherwise each lock has one argument. */
  readonly isCounted: boolean;
}

/**
 * By SHA-1. Other versions of these scripts still run correctly, after their slots have been moved
 * into one group.
 */
const LAYOUTS: ReadonlyMap<string, Layout> = new Map([
  // Redisson 3.44 to 4.8: RLock, and the fair, fenced and write locks.
  ["6a3d31570dc6f4b0bd32bcdc8e75667747c6f635", { hasPrefix: false, isCounted: false }],
  // The read lock of Redisson 3.44 to 3.52, of 4.0, and of 4.8.
  ["1affef780a01e1406cb1968c62918f618d10d6a3", { hasPrefix: true, isCounted: false }],
  ["d6564f42b98d6eece0e940a478ee248f80b8a90a", { hasPrefix: true, isCounted: false }],
  ["38d2b478dfbe264ab67c221b7e4be62245f00ba0", { hasPrefix: true, isCounted: true }],
]);

/** Appending text to a key that matches does not change its hash slot. */
const HAS_HASH_TAG = /^[^{]*\{[^}]+\}/;

/** One lock of a batch. All keys that the script touches for it are in one hash slot. */
export interface BatchItem {
  readonly keys: readonly string[];
  readonly args: readonly string[];
}

/** Returns the locks of a batch, or null if the script is not listed or its arguments do not fit its layout. */
export function batchItemsOf({ sha, keys, args }: EvalOperation): readonly BatchItem[] | null {
  const layout = LAYOUTS.get(sha);
  if (layout === undefined) return null;
  const keyCount = layout.hasPrefix ? 2 : 1;
  const items: BatchItem[] = [];
  let nextArg = 1;
  for (let nextKey = 0; nextKey < keys.length; nextKey += keyCount) {
    const own = keys.slice(nextKey, nextKey + keyCount);
    const [name = "", prefix = ""] = own;
    const isInOneSlot =
      !layout.hasPrefix || (HAS_HASH_TAG.test(prefix) && hashSlot(prefix) === hashSlot(name));
    if (!isInOneSlot || (layout.isCounted && !/^\d+$/.test(args[nextArg] ?? ""))) return null;
    const argCount = layout.isCounted ? 1 + Number(args[nextArg]) : 1;
    items.push({ keys: own, args: args.slice(nextArg, nextArg + argCount) });
    nextArg += argCount;
  }
  return nextArg === args.length ? items : null;
}

/** Returns the same script for some of its locks. */
export function batchOf(operation: EvalOperation, items: readonly BatchItem[]): EvalOperation {
  const keys = items.flatMap((item) => item.keys);
  const args = [...operation.args.slice(0, 1), ...items.flatMap((item) => item.args)];
  return { ...operation, keys, args };
}
