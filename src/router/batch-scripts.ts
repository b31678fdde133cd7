/**
 * Divides a script that renews a batch of unrelated locks, so that the router can split it by group.
 *
 * Redisson's watchdog renews 100 locks per script, one script after another. Tying the slots of each batch would delay
 * the last batches until their locks expire, and would in time pull every slot into one group. A listed script treats
 * each lock independently, so it needs no atomicity across locks. Other versions of these scripts still run correctly,
 * after their slots have been moved into one group.
 */
import { hashSlot } from "../base/slots/hash-slot.ts";
import type { EvalOperation } from "../machine/operation.ts";
import { listedScript } from "../machine/script/libraries/catalogue.ts";

/** Appending text to a key that matches does not change its hash slot. */
const HAS_HASH_TAG = /^[^{]*\{[^}]+\}/;

/** One lock of a batch. All keys that the script touches for it are in one hash slot. */
export interface BatchItem {
  readonly keys: readonly string[];
  readonly args: readonly string[];
}

/** Returns the locks of a batch, or null if the script is not listed or its arguments do not fit its layout. */
export function batchItemsOf({ sha, keys, args }: EvalOperation): readonly BatchItem[] | null {
  const layout = listedScript(sha)?.batch;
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
