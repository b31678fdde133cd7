/** [T2] Decides which operations a closed tenant may not run. */
import type { ErrorReply } from "../../base/reply.ts";
import type { Operation } from "../operation.ts";

/** A node repeats these until they succeed. They only undo or order requests that the group has already seen. */
const CLEAN_UPS: ReadonlySet<Operation["kind"]> = new Set([
  ...(["wait-cancel", "wait-undo", "element-put-back", "release-fence"] as const),
]);

/** Returns the error of a closed tenant whose database the operation uses, or null. */
export function closedTenantError(
  closed: ReadonlyMap<number, ErrorReply>,
  operation: Operation,
): ErrorReply | null {
  if (operation.kind === "transaction") {
    let error: ErrorReply | null = null;
    for (const { db } of operation.watched) error ??= closed.get(db) ?? null;
    for (const part of operation.operations) error ??= closedTenantError(closed, part);
    return error;
  }
  const error = closed.get((operation as { readonly db?: number | null }).db ?? 0);
  return error === undefined || CLEAN_UPS.has(operation.kind) ? null : error;
}
