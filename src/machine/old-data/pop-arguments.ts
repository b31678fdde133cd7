/** The JSON form of a blocking pop. It is separate from `json-commands.ts` because the operation's size limit uses it. */
import type { OperationOf } from "../operation.ts";

export const POP_COMMAND = "lock.element";

export function popArguments({
  pop,
  waitMs,
  asker,
  keys,
}: OperationOf<"element-pop">): readonly string[] {
  return [POP_COMMAND, JSON.stringify([pop, waitMs, asker]), ...keys];
}
