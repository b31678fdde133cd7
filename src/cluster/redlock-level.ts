/**
 * Raises the feature level of idle groups on a node that has a Redlock port.
 *
 * The Redlock port opens at one feature level, but its votes are protected against membership changes only from a
 * higher level (`redlock-votes.ts`). A membership change does not raise a group's level, so an idle group needs an
 * ordinary log entry first. `FeatureLevels` proposes one only on a leader, once all peers have announced their release.
 */
import { FEATURES } from "../machine/feature-level.ts";
import type { NodeContext } from "../router/node-context.ts";
import { NO_OP } from "../group/no-op.ts";

const RETRY_MS = 1_000;

/** Writes a no-op to each group below the required level, and retries until all have reached it or the node stops. */
export function raiseRedlockLevel(context: NodeContext): void {
  const behind = context.groups.filter(({ summary }) => summary.level < FEATURES.voteFence);
  if (behind.length === 0 || context.isStopping) return;
  for (const { id } of behind) context.group(id).write(NO_OP, { resolve: () => undefined });
  context.scheduler.after(RETRY_MS, () => {
    raiseRedlockLevel(context);
  });
}
