/** The operations that the reference models leave to other tests: blocking pops, lookups, moves and the cluster map. */
import type { Operation, OperationOf } from "../../src/machine/operation.ts";

export const INTERNAL_KINDS = [
  ...(["element-pop", "element-put-back", "script-exists", "guard", "move-step"] as const),
  ...(["lock-give-up", "lock-requests", "lock-ticket-slot", "lock-session-clear"] as const),
  ...(["map-change", "map-read", "placement-change", "cluster-nodes"] as const),
  ...(["new-node-id", "member-directory"] as const),
  ...(["split-change", "split-seal", "split-found"] as const),
  "leader-preference" as const,
  "tenant-usage" as const,
  "migration" as const,
  "backup-done" as const,
  "level-hold" as const,
  ...(["resent-read", "wait-cancel", "wait-undo", "streams-ended", "pops-delivered"] as const),
  ...(["release-fence", "state-scan", "raise-tokens"] as const),
  ...(["history-options", "history-configure", "history-confirm", "history-action"] as const),
  ...(["history-rewind", "history-late-start", "history-secret"] as const),
  ...(["recovery-step", "recovery-read"] as const),
  ...(["abandon-change", "abandon-seal", "abandon-load", "abandon-read", "counter-mark"] as const),
];

export type InternalOperation = OperationOf<(typeof INTERNAL_KINDS)[number]>;

const INTERNAL: ReadonlySet<Operation["kind"]> = new Set(INTERNAL_KINDS);

export function isInternal(operation: Operation): operation is InternalOperation {
  return INTERNAL.has(operation.kind);
}
