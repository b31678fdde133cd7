/** Reports whether a restore or abandon keeps this node from serving keys. */
import type { RestoreStatus } from "../../admin/status.ts";
import type { NodeContext } from "../../router/node-context.ts";

/**
 * Returns the reason why the node must reject all commands on keys, or null. A restore completes with one entry of
 * group 0, so an interrupted restore serves nothing, even from groups that have all their keys.
 */
export function incompleteRestore(context: NodeContext): "awaiting" | "loading" | null {
  const stage = context.group(0).hosted?.restoreStage;
  if (stage === "awaiting" || stage === "loading") return stage;
  if (stage === "finished" || context.options.awaitsRestore !== true) return null;
  if (ignoresRestoreOption(context)) return null;
  // A split gives the leaving nodes a new group 0, which has no record of the restore.
  return context.routes.map.origin === undefined ? "awaiting" : null;
}

/** True if `--bootstrap restore` was added to a node of a cluster in service, which accepts no restore. */
export function ignoresRestoreOption(context: NodeContext): boolean {
  const { options, hosted, routes } = context;
  if (options.awaitsRestore !== true || isBootstrapping(context)) return false;
  if (routes.map.origin !== undefined) return false;
  return (
    context.group(0).hosted?.restoreStage === "none" && hosted.some((group) => group.isInService)
  );
}

/**
 * True if this node has not taken part in a cluster before. The boot counter alone does not show this, because a first
 * start often fails, for example on a wrong certificate.
 */
export function isBootstrapping({ options, boot }: NodeContext): boolean {
  return boot === 1 || options.startedEmpty === true;
}

export function restoreStatus(context: NodeContext): RestoreStatus | null {
  const holdMs = Math.max(0, ...context.hosted.map((group) => group.freezeMs));
  const state = incompleteRestore(context) ?? (holdMs > 0 ? "held" : null);
  return state === null ? null : { state, holdMs };
}
