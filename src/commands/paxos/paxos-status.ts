/** The reply to PAXOS.STATUS is defined in `admin/status.ts`. Import it from there. */
export type {
  ClientPorts,
  GroupMember,
  GroupStatus,
  MemberNode,
  NodeStatus,
  Outage,
  SinkError,
} from "../../admin/status.ts";
export { readStatus, statusReply } from "../../admin/status.ts";
