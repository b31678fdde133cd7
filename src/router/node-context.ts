/** The context of those parts of a replica that stand above its groups: they see all of them, and send to them. */
import type { GroupId } from "../base/ids.ts";
import type { NodeStatus } from "../commands/paxos-status.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink } from "../group/request.ts";
import type { Catalog } from "../group/catalog.ts";
import type { HostedGroup } from "../group/hosted-group.ts";
import type { ReplicaContext } from "../group/context.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { Routes } from "./routes.ts";

export interface NodeContext extends ReplicaContext {
  readonly options: ReplicaOptions;
  /** By id; more come when they are founded. */
  readonly groups: readonly GroupReplica[];
  /** The groups that have a replica on this node, ordered by id. */
  readonly hosted: readonly HostedGroup[];
  readonly catalog: Catalog;
  readonly routes: Routes;
  readonly isStopping: boolean;
  /** The memory limit of the smallest member that has reported to this node. */
  readonly stateBytesMax: number;
  /** A group that the caller knows to be there. */
  group(id: GroupId): GroupReplica;
  /** These five are described at `Replica`. */
  write(group: GroupId, operation: Operation, sink: ReplySink): void;
  read(group: GroupId, operation: Operation, sink: ReplySink): void;
  readBehindWrites(group: GroupId, operation: Operation, sink: ReplySink): void;
  scriptBody(sha: string): string | null;
  status(): NodeStatus;
}
