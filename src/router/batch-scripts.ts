/**
 * Divides a script that renews a batch of unrelated locks, so that the router can split it by group.
 *
 * Redisson's watchdog renews 100 locks per script, one script after another. Tying the slots of each batch would delay
 * the last batches until their locks expire, and would in time pull every slot into one group. A batch treats each lock
 * independently, so it needs no atomicity across locks. A script that the catalogue does not take for a batch still runs
 * correctly, after its slots have been moved into one group.
 */
import { hashSlot } from "../base/slots/hash-slot.ts";
import type { EvalOperation } from "../machine/operation.ts";
import { batchLayoutOfCall } from "../machine/script/libraries/catalogue.ts";

/** Appending text to a key that matches does not change its hash slot. */
const HAS_HASH_TAG = /^[^{]*\{[^}]+\}/;

/** One lock of a batch. All keys that the script touches for it are in one hash slot. */
export interface BatchItem {
  readonly keys: readonly string[];
  readonly args: readonly string[];
  /** The arguments that all locks of the batch share. */
  readonly leading?: readonly string[];
}

/**
 * Returns the locks of a batch, or null if the script is none or its arguments do not fit its layout. `body` is the
 * script's text, if this node has it.
 */
export function batchItemsOf(
  { sha, keys, args, body: sentBody }: EvalOperation,
  body = sentBody,
): readonly BatchItem[] | null {
  const layout = batchLayoutOfCall({ sha, body, keys, args });
  if (layout === null || keys.length % layout.keys !== 0) return null;
  const items: BatchItem[] = [];
  const leading = args.slice(0, layout.leadingArgs);
  let nextArg = layout.leadingArgs;
  for (let nextKey = 0; nextKey < keys.length; nextKey += layout.keys) {
    const own = keys.slice(nextKey, nextKey + layout.keys);
    const [name = "", ...others] = own;
    // The script may use a further key as the prefix of undeclared ones.
    const isInOneSlot = others.every(
      (key) => HAS_HASH_TAG.test(key) && hashSlot(key) === hashSlot(name),
    );
    if (!isInOneSlot || (layout.isCounted && !/^\d+$/.test(args[nextArg] ?? ""))) return null;
    const argCount = layout.isCounted ? 1 + Number(args[nextArg]) : 1;
    items.push({ keys: own, args: args.slice(nextArg, nextArg + argCount), leading });
    nextArg += argCount;
  }
  return nextArg === args.length ? items : null;
}

/** Returns the same script for some of its locks. */
export function batchOf(operation: EvalOperation, items: readonly BatchItem[]): EvalOperation {
  const keys = items.flatMap((item) => item.keys);
  const args = [...(items[0]?.leading ?? []), ...items.flatMap((item) => item.args)];
  return { ...operation, keys, args };
}
