/** The state of a `GroupReplica` that its components may read. */
import type { GroupId, NodeId } from "../base/ids.ts";
import type { ErrorReply } from "../base/reply.ts";
import type { HostedGroup } from "../group/hosted-group.ts";
import type { Machine } from "../machine/machine.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { Member } from "../paxos/members.ts";
import type { GroupTime } from "./group-time.ts";
import type { LoadMeter } from "./load-meter.ts";

export interface GroupState extends Pick<
  HostedGroup,
  "isLeader" | "leads" | "alone" | "agreement" | "lastToken"
> {
  readonly id: GroupId;
  readonly paxos: PaxosGroup;
  /** Do not keep a reference: installing a snapshot replaces the machine. */
  readonly machine: Machine;
  readonly time: GroupTime;
  readonly meter: LoadMeter;
  /** The members as of the last applied entry. */
  readonly members: readonly Member[];
  /** True while committed operations wait for a later slice. The state may then be behind that of a follower. */
  readonly isApplying: boolean;
  readonly leader: NodeId;
  readonly leaderless: boolean;
  readonly diskRefusal: ErrorReply | null;
}
