/** The parts of the lock service share the groups of their node, and the ways to them. */
import type { GroupId } from "../base/ids.ts";
import type { Operation } from "../machine/operation.ts";
import type { GroupReplica } from "./group-replica.ts";
import type { RoutedSink } from "./routing/lane.ts";
import type { Routing } from "./routing/routing.ts";
import type { Send } from "./staleness-guard.ts";

export interface LockParts {
  readonly groups: readonly GroupReplica[];
  readonly routing: Routing;
  /** Puts an operation on its way to its group; where the sink has an anchor, to the one that has its lock. */
  readonly write: (group: GroupId, operation: Operation, sink: RoutedSink) => void;
  /** Reads state that includes everything acknowledged before. */
  readonly read: Send;
}
