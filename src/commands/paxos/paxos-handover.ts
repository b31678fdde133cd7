/** PAXOS.HANDOVER. Its workflow is in `cluster/leaders/`. */
import type { GroupId, NodeId } from "../../base/ids.ts";
import { GROUPS_MAX } from "../../base/limits.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { answer } from "../plans.ts";
import { adminCommand, isInvalid, NODE_ID, parseNodeId } from "./definition.ts";

export const handoverSpec = adminCommand<{ group: GroupId; id: NodeId }>({
  name: "paxos.handover",
  arity: 3,
  onSwitch: "tied",
  summary:
    "Transfers the leadership of a group to another node without waiting for an election timeout. The group stays there until its next change of leader, or until PAXOS.PREFER",
  complexity: "O(1)",
  since: "0.1.0",
  arguments: [{ name: "group", type: "integer" }, NODE_ID],
  intercept: ([, text = ""], { groups }) => {
    const group = parseInteger(text);
    const exists = group !== null && group >= 0 && group < Math.min(groups, GROUPS_MAX);
    return exists ? null : answer(errors.notAGroup(text, groups));
  },
  parse: ([, group, text = ""]) => {
    const id = parseNodeId(text);
    return isInvalid(id) ? id : { group: Number(group), id };
  },
  isAudited: () => true,
  run: ({ workflows }, { group, id }) => workflows.handOver(group, id),
});
