/** Decides which operations a restore rejects [R1]. */
import type { ErrorReply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Operation } from "../operation.ts";
import { slotsOf } from "../operations/table.ts";

/**
 * Returns an error if the operation names a key in a loading or frozen slot, or lists the holders of such keys.
 */
export function closedError(keyspace: Keyspace, operation: Operation): ErrorReply | null {
  const { restoreState } = keyspace;
  if (operation.kind === "lock-list") return restoreState.databaseError(operation.db);
  // A flush would remove part of the keys that are being loaded.
  if (operation.kind === "flush" && restoreState.loading !== null) {
    return restoreState.slotsError([restoreState.loading.slots.first ?? 0]);
  }
  let error = restoreState.slotsError(slotsOf(operation));
  if (operation.kind !== "transaction") return error;
  for (const part of operation.operations) error ??= closedError(keyspace, part);
  return error;
}
