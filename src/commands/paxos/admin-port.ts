/** The interface through which an administrative command uses its node. `cluster/admin-port.ts` implements it. */
import type { BalanceStatus } from "../../admin/replies.ts";
import type { NodeStatus } from "../../admin/status.ts";
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { Task } from "../../base/scheduling/task.ts";
import type { ClusterMap } from "../../machine/cluster/cluster-map.ts";
import type { Operation } from "../../machine/operation.ts";

export interface AdminPort {
  readonly self: NodeId;
  /** This node's copy of the cluster map, which may be behind. */
  map(): ClusterMap;
  /** The feature level of group 0. */
  level(): number;
  hasGroup(group: GroupId): boolean;
  isMember(node: NodeId): boolean;
  isConnected(node: NodeId): boolean;
  status(): NodeStatus;
  /** Returns the balancer's status, or null until it knows the cluster's state. Call it on the leader of group 0. */
  balance(): BalanceStatus | null;
  /** A linearizable read. The group must exist. */
  read(group: GroupId, operation: Operation): Task<Reply>;
  /** Writes on behalf of the command's client. The group must exist. */
  write(group: GroupId, operation: Operation): Task<Reply>;
  readonly workflows: Workflows;
}

/**
 * The tasks of `cluster/` that need a replica or a policy. They check the leadership before each step and forward the
 * command themselves, so their definitions have no `runsOn`. Those without parameters read the command's arguments.
 */
export interface Workflows {
  addNode(node: NodeId, address: string): Task<Reply>;
  updateNode(node: NodeId, address: string): Task<Reply>;
  removeNode(node: NodeId): Task<Reply>;
  handOver(group: GroupId, node: NodeId): Task<Reply>;
  prefer(): Task<Reply>;
  holdLevel(): Task<Reply>;
  confirmUpgrade(): Task<Reply>;
  /** Sets the replica count, or returns it if `count` is null. */
  replicas(count: number | null): Task<Reply>;
  split(): Task<Reply>;
  backup(): Task<Reply>;
  abandon(): Task<Reply>;
}
