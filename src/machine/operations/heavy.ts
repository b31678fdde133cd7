/**
 * Selects the *heavy* operations, whose work or reply can be much larger than the request. Nodes measure and pace only
 * these. Unlike `isCostly`, which decides what tenants pay for, the choice has no effect on the replicated state.
 */
import type { Operation } from "../operation.ts";

const HEAVY_KINDS: ReadonlySet<Operation["kind"]> = new Set([
  ...(["eval", "script-load", "transaction", "command", "guard", "element-pop"] as const),
  ...(["get", "getex", "getdel", "mget", "append", "copy", "rename", "scan", "randomkey"] as const),
  ...(["lock-info", "lock-state", "lock-queue", "lock-list", "lock-edges"] as const),
  ...(["lock-revoke", "lock-break", "resent-read", "migration"] as const),
]);

export function isHeavy(operation: Operation): boolean {
  return operation.kind === "set" ? operation.answer === "old" : HEAVY_KINDS.has(operation.kind);
}
