/**
 * Raises the feature level of idle groups on a node with a Redlock port.
 *
 * Only an ordinary entry raises the level of a group; a membership change does not. The port opens at one level, and
 * votes are protected only against changes that are made at another (`redlock-votes.ts`).
 */
import { FEATURES } from "../machine/feature-level.ts";
import type { Replica } from "../replica/replica.ts";
import { NOTHING } from "../router/staleness-guard.ts";

const RETRY_MS = 1_000;

/** Writes an empty entry to each group that is below the level, until none is or the replica stops. */
export function raiseRedlockLevel(replica: Replica): void {
  const behind = replica.groups.filter(({ machine }) => machine.level < FEATURES.voteFence);
  if (behind.length === 0 || replica.isStopping) return;
  for (const { id } of behind) replica.write(id, NOTHING, { resolve: () => undefined });
  replica.options.scheduler.after(RETRY_MS, () => {
    raiseRedlockLevel(replica);
  });
}
