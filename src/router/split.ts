/** Splits a DEL, EXISTS, TOUCH or MGET whose keys are in several groups into one operation per group. */
import type { GroupId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { firstError, mergeOk, mergeSum } from "../commands/plans.ts";
import type { KeysOperation, Operation } from "../machine/operation.ts";
import { groupBy } from "../base/group-by.ts";
import { wrapSink } from "../group/request.ts";
import type { RoutedSink } from "./lane.ts";

export function isSplittable(operation: Operation): operation is KeysOperation {
  const { kind } = operation;
  return kind === "delete" || kind === "exists" || kind === "touch" || kind === "mget";
}

/** Returns the parts. `sink` receives the merged reply once every part has replied. */
export function split(
  operation: KeysOperation,
  sink: RoutedSink,
  groupOf: (key: string) => GroupId,
): readonly { readonly operation: KeysOperation; readonly sink: RoutedSink }[] {
  const byGroup = groupBy(operation.keys.keys(), (index) => groupOf(operation.keys[index] ?? ""));
  const replies: Reply[] = [];
  const values = operation.keys.map((): Reply => null);
  const merged = (): Reply => {
    if (operation.kind === "mget") return firstError(replies) ?? values;
    return operation.kind === "delete" && replies.some(isError)
      ? mergeOk(replies)
      : mergeSum(replies);
  };
  return [...byGroup.values()].map((indexes) => ({
    operation: { ...operation, keys: indexes.map((index) => operation.keys[index] ?? "") },
    sink: wrapSink(sink, (reply) => {
      if (Array.isArray(reply)) {
        for (const [at, index] of indexes.entries()) values[index] = (reply[at] ?? null) as Reply;
      }
      if (replies.push(reply) === byGroup.size) sink.resolve(merged());
    }),
  }));
}
