/** Decides when a leader logs the number of Redlock votes that make a lock; see `machine/legacy/quorum-locks.ts`. */
import { FEATURES } from "../machine/feature-level.ts";
import type { Machine } from "../machine/machine.ts";
import { isRedlockDatabase } from "../machine/namespace.ts";
import type { Operation } from "../machine/operation.ts";
import { databaseOf } from "../machine/operations/table.ts";

/**
 * Returns the quorum for an entry with these operations, or 0 if the entry needs none. The leader's `redlockQuorum` is 0
 * for a majority of the nodes. A group without votes logs nothing.
 */
export function quorumToLog(
  { inspect, level }: Machine,
  operations: readonly Operation[],
  leader: { readonly level: number; readonly members: number; readonly redlockQuorum: number },
): number {
  // A leader that has not heard from every member since it started stamps a lower feature level than the one in force.
  const levelInForce = Math.max(level, leader.level);
  if (levelInForce < FEATURES.redlockLocks || levelInForce >= FEATURES.firstVote) return 0;
  if (!inspect.hasVotes && !operations.some((each) => isRedlockDatabase(databaseOf(each))))
    return 0;
  // The vote limit ignores the extra node during a replacement, as the clients' lists do [V2].
  const servers = Math.min(inspect.clusterNodes.nodes.length || leader.members, inspect.votesMax);
  const quorum = leader.redlockQuorum || Math.floor(servers / 2) + 1;
  return quorum === inspect.redlockQuorum ? 0 : quorum;
}
