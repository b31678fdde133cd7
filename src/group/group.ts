/**
 * The interface of a Paxos group, as seen by all code outside `replica/`.
 *
 *     write, read ──▶ ┌───────┐ ──▶ replies
 *     query ────────▶ │ Group │ ──▶ query results
 *                     └───────┘ ──▶ summary, events
 *
 * Requests, replies, queries and the summary are plain data that a peer message could carry, so they work
 * whether or not this node has a replica of the group. Code that needs a local replica uses {@link Group.hosted}.
 */
import { gather } from "../base/scheduling/gather.ts";
import type { GroupId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink } from "./request.ts";
import type { HostedGroup } from "./hosted-group.ts";
import type { QueryArguments, QueryName, QueryResult } from "./queries.ts";
import type { DeliveredState, GroupSummary } from "./summary.ts";

export interface Group {
  readonly id: GroupId;
  /** This and the next three properties change when a replica is created or dropped, so do not keep them. */
  readonly summary: GroupSummary;
  /** The latest summary from the leader, which a follower's own may lag behind. Without placement it is `summary`. */
  readonly leaderSummary: GroupSummary;
  readonly delivered: DeliveredState;
  /** The replica on this node, or null if the group runs only on other nodes. */
  readonly hosted: HostedGroup | null;
  /** Commits an operation through the log. `sink` receives the result or an error, at the latest at the timeout. */
  write(operation: Operation, sink: ReplySink): void;
  /** Performs a linearizable read: the result includes every write that was acknowledged before the call. */
  read(operation: Operation, sink: ReplySink): void;
  /** Like {@link read}, but the result also includes the writes that this node has submitted so far. */
  readBehindWrites(operation: Operation, sink: ReplySink): void;
  /** Performs a linearizable read synchronously. Returns undefined unless this node is the leader and has a lease. */
  tryRead(operation: Operation): Reply | undefined;
  /**
   * Runs a query on the applied state of one replica, so the result may be stale. A local replica calls `done`
   * synchronously. The result is undefined if no replica could be reached.
   */
  query<Name extends QueryName>(
    name: Name,
    args: QueryArguments<Name>,
    done: (result: QueryResult<Name> | undefined) => void,
  ): void;
}

/** Looks up a group in a list that is ordered by id. The id is the index, unless a split has taken groups away. */
export function findGroup<Item extends Pick<Group, "id">>(
  groups: readonly Item[],
  id: GroupId,
): Item | undefined {
  const group = groups[id];
  return group?.id === id ? group : groups.find((other) => other.id === id);
}

export function hasLeader({ summary }: Pick<Group, "summary">): boolean {
  return summary.leader !== 0 && !summary.leaderless;
}

/** Runs a query on several groups. `done` receives the results that arrived, and whether every group returned one. */
export function queryAll<Name extends QueryName>(
  groups: readonly Group[],
  name: Name,
  args: QueryArguments<Name>,
  done: (results: readonly QueryResult<Name>[], isComplete: boolean) => void,
): void {
  gather<Group, QueryResult<Name> | undefined>(
    groups,
    (group, resolve) => group.query(name, args, resolve),
    (replies) => {
      const results = replies.filter((result) => result !== undefined);
      done(results, results.length === replies.length);
    },
  );
}
