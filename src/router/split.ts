/**
 * Splits an operation whose keys are in several groups into one operation per group. This applies to DEL, EXISTS, TOUCH
 * and MGET, and to the scripts in `batch-scripts.ts`.
 */
import type { GroupId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { firstError, mergeOk, mergeSum } from "../commands/plans.ts";
import type { EvalOperation, KeysOperation, Operation } from "../machine/operation.ts";
import { groupBy } from "../base/collections/group-by.ts";
import type { BatchItem } from "./batch-scripts.ts";
import { batchItemsOf, batchOf } from "./batch-scripts.ts";
import type { RoutedSink } from "./lane.ts";

type Splittable = KeysOperation | EvalOperation;

interface Scripts {
  body(sha: string): string | null;
}

function itemsOf(script: EvalOperation, scripts: Scripts): readonly BatchItem[] | null {
  return batchItemsOf(script, script.body ?? scripts.body(script.sha));
}

export function isSplittable(operation: Operation, scripts: Scripts): boolean {
  const { kind } = operation;
  if (kind === "eval") return itemsOf(operation, scripts) !== null;
  return kind === "delete" || kind === "exists" || kind === "touch" || kind === "mget";
}

/** Returns the parts of an operation that {@link isSplittable}. `sink` receives the merged reply of all parts. */
export function split(
  whole: Operation,
  sink: RoutedSink,
  scripts: Scripts,
  groupOf: (db: number, key: string) => GroupId,
): readonly { readonly operation: Operation; readonly sink: RoutedSink }[] {
  const operation = whole as Splittable;
  const items =
    operation.kind === "eval"
      ? (itemsOf(operation, scripts) ?? [])
      : operation.keys.map((key) => ({ keys: [key], args: [] }));
  const byGroup = groupBy(items.entries(), ([, { keys }]) => groupOf(operation.db, keys[0] ?? ""));
  const replies: Reply[] = [];
  const values = items.map((): Reply => null);
  const merged = (): Reply => {
    if (operation.kind === "eval" && replies.every((reply) => reply === null)) return null;
    if (operation.kind === "mget" || operation.kind === "eval")
      return firstError(replies) ?? values;
    return operation.kind === "delete" && replies.some(isError)
      ? mergeOk(replies)
      : mergeSum(replies);
  };
  return [...byGroup.values()].map((entries) => {
    const own = entries.map(([, item]) => item);
    return {
      operation:
        operation.kind === "eval"
          ? batchOf(operation, own)
          : { ...operation, keys: own.flatMap(({ keys }) => keys) },
      sink: {
        context: sink.context,
        resolve: (reply: Reply) => {
          if (Array.isArray(reply)) {
            for (const [at, [index]] of entries.entries())
              values[index] = (reply[at] ?? null) as Reply;
          }
          if (replies.push(reply) === byGroup.size) sink.resolve(merged());
        },
      },
    };
  });
}
