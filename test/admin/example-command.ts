/** The example of "Add an administrative command" in `src/README.md`. */
import { notAMember } from "../../src/admin/errors.ts";
import { integer, list, record } from "../../src/admin/record.ts";
import { isError } from "../../src/base/reply.ts";
import { adminCommand, NODE_ID, parseNodeId } from "../../src/commands/paxos/definition.ts";
import { preferenceOf } from "../../src/machine/cluster/leader-preference.ts";
import { mapOfReply, READ_MAP } from "../../src/machine/moves/map-operations.ts";

export const FAVOUR = record({ decidedBy: integer, nodes: list(integer) });

export const favourSpec = adminCommand({
  name: "paxos.favour",
  arity: 2,
  onSwitch: "tied",
  arguments: [NODE_ID],
  summary: "Adds a node to the preferred leaders",
  complexity: "O(1)",
  since: "0.8.0",
  parse: ([, id = ""]) => parseNodeId(id),
  isAudited: () => true,
  runsOn: "leader",
  *run(node, id) {
    if (!node.isMember(id)) return notAMember(id);
    const stored = yield* node.read(0, READ_MAP);
    const map = mapOfReply(stored);
    if (map === null) return stored;
    const { version: expected, nodes: before } = preferenceOf(map);
    const nodes = [...new Set([...before, id])];
    const reply = yield* node.write(0, { kind: "leader-preference", expected, nodes, zones: [] });
    return isError(reply) ? reply : FAVOUR.encode({ decidedBy: node.self, nodes });
  },
});
