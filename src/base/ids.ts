/** Type aliases for IDs, log indexes and times. All are safe integers, and zero usually means "none". */

/** A node of the cluster, 1 to 255. */
export type NodeId = number;

/** A Paxos group, from 0. Group 0 also holds the cluster's own state once there are several nodes. */
export type GroupId = number;

/** A position in a group's log, from 1. */
export type LogIndex = number;

/** One of 16384 key buckets: CRC16 of the key or of its `{tag}`. */
export type HashSlot = number;

/**
 * A ballot (round, node), encoded as `round * 256 + node` so that it compares as a number. No cluster can
 * exhaust the 45 bits of the round. Zero is lower than every real ballot.
 */
export type Ballot = number;

/** Milliseconds, a duration or a point of group time. */
export type Millis = number;

/** Wall-clock time in milliseconds since 1970-01-01 UTC. Never used for a lease decision. */
export type WallMillis = number;
