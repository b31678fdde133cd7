/** An operation that goes through the log without changing anything. */
import type { Operation } from "../machine/operation.ts";

/** An operation that changes nothing and returns 0. */
export const NO_OP: Operation = { kind: "delete", db: 0, keys: [] };

/** True for {@link NO_OP}, including a copy that was decoded from a peer message. */
export function isNoOp(operation: Operation): boolean {
  return operation.kind === "delete" && operation.keys.length === 0;
}
