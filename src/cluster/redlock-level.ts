/**
 * Raises the feature level of idle groups on a node that has a Redlock port.
 *
 * The Redlock port opens at one feature level, but its votes are protected against membership changes only from a
 * higher level (`redlock-votes.ts`). A membership change does not raise a group's level, so an idle group needs an
 * ordinary log entry first.
 */
import { FEATURES } from "../machine/feature-level.ts";
import type { Replica } from "../replica/replica.ts";
import { NOTHING } from "../router/staleness-guard.ts";

const RETRY_MS = 1_000;

/** Writes a no-op to each group below the required level, and retries until all have reached it or the node stops. */
export function raiseRedlockLevel(replica: Replica): void {
  const behind = replica.groups.filter(({ machine }) => machine.level < FEATURES.voteFence);
  if (behind.length === 0 || replica.isStopping) return;
  for (const { id } of behind) replica.write(id, NOTHING, { resolve: () => undefined });
  replica.options.scheduler.after(RETRY_MS, () => {
    raiseRedlockLevel(replica);
  });
}
