/**
 * Cancels the named waits of streams whose connections have ended. Only the agent knows which replies it has delivered,
 * so it names the streams. Their random IDs are the authority: no command reveals them, and no password is needed.
 */
import type { EndedStream } from "../../base/identity/command-name.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { OperationOf } from "../operation.ts";
import type { MachineCommands } from "../script/port.ts";
import { cancelForGood } from "./named-waits.ts";
import type { Receipt, WaitReceipt } from "./receipt.ts";
import { isWaitReceipt } from "./receipt.ts";

/** Applies `streams-ended`. Returns the number of waits that it has cancelled, or would cancel. */
export function cancelEndedStreams(
  keyspace: Keyspace,
  { streams, isDryRun }: OperationOf<"streams-ended">,
  commands: MachineCommands,
): number {
  const found = new Map<Receipt & WaitReceipt, number>();
  for (const ended of streams) {
    for (const receipt of keyspace.receipts.ofAnyUser(ended.stream))
      if (isWaitReceipt(receipt) && isLeftBehind(receipt, ended)) found.set(receipt, ended.attempt);
  }
  if (isDryRun) return found.size;
  // Elements return to their list in the reverse order of their pops.
  for (const [receipt, attempt] of [...found].sort(([a], [b]) => b.row - a.row))
    cancelForGood(keyspace, receipt, attempt, commands);
  return found.size;
}

/** True if the application lacks the reply, and the wait has an effect or a late copy could give it one. */
function isLeftBehind({ offset, wait, reply }: WaitReceipt, ended: EndedStream): boolean {
  if (offset <= ended.answered || wait.attempt >= ended.attempt) return false;
  if (wait.state === "undone") return wait.attempt < ended.attempt - 1;
  return wait.state === "queued" || reply !== null;
}
