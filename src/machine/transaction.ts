/** Executes a MULTI/EXEC transaction in the state machine. */
import { TRANSACTION_REPLY_BYTES_MAX } from "../base/limits.ts";
import { commandSteps } from "./keyspace/command-steps.ts";
import type { Reply } from "../base/reply.ts";
import { isLimitError, NIL_ARRAY } from "../base/reply.ts";
import {
  NOT_READ_IN_TRANSACTION,
  NOT_TOLD_IN_TRANSACTION,
  execRefused,
  TOO_MUCH_WORK,
} from "./error-replies.ts";
import { versionOf } from "./keyspace/key-operations.ts";
import type { Keyspace } from "./keyspace/keyspace.ts";
import { SCANNED_STEPS } from "./keyspace/work-counter.ts";
import type { Operation, TransactionOperation, WatchedKey } from "./operation.ts";
import { isWrite, operationKeys } from "./operations/table.ts";
import { replyBytes } from "./replies/reply-content.ts";
import { stepLimitError } from "./script/step-limit.ts";

/**
 * Returns the replies of all operations, or nil without running any if a watched key has changed.
 * With an undo journal, exceeding a limit ends the transaction with a single error, and the caller
 * must roll it back.
 */
export function executeTransaction(
  keyspace: Keyspace,
  { watched, operations }: TransactionOperation,
  execute: (operation: Operation) => Reply,
): Reply {
  // Reads, which only the leader runs, have also added to this counter.
  keyspace.scanned = 0;
  if (watched.length > 0 && hasChanged(keyspace, watched)) return NIL_ARRAY;
  let room = TRANSACTION_REPLY_BYTES_MAX;
  let isFull = false;
  const canRollBack = keyspace.undo.journal !== null;
  const replies: Reply[] = [];
  for (const operation of operations) {
    const writes = isWrite(operation);
    if (isFull && !writes) {
      replies.push(NOT_READ_IN_TRANSACTION);
      continue;
    }
    keyspace.work.meter(
      commandSteps(operation.kind === "command" ? operation.args : operationKeys(operation)),
    );
    const reply = execute(operation);
    if (canRollBack && isLimitError(reply)) return execRefused(reply);
    const mayGoOn = keyspace.work.take(SCANNED_STEPS * keyspace.scanned);
    keyspace.scanned = 0;
    if (!mayGoOn)
      return execRefused(keyspace.work.isCutShort ? TOO_MUCH_WORK : stepLimitError(keyspace));
    const bytes = replyBytes(reply, room);
    if (bytes > room) {
      isFull = true;
      replies.push(writes ? NOT_TOLD_IN_TRANSACTION : NOT_READ_IN_TRANSACTION);
    } else {
      room -= bytes;
      replies.push(reply);
    }
  }
  return replies;
}

function hasChanged(keyspace: Keyspace, watched: readonly WatchedKey[]): boolean {
  const { missingKeys } = keyspace;
  const missing: WatchedKey[] = [];
  for (const one of watched) {
    if (missingKeys.isVersion(one.version)) missing.push(one);
    else if (versionOf(keyspace, one.db, one.key) !== one.version) return true;
  }
  return missingKeys.mayHaveExisted(missing);
}
