/**
 * CLUSTER, READONLY, READWRITE and ASKING.
 *
 * On the Cluster port, each hash slot is advertised at one of the nodes that host it, although any node
 * serves any key. On other ports, these commands fail as they do on a standalone Redis. Some clients look for
 * the word "cluster" in that error to detect a standalone server.
 */
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { HASH_SLOTS, hashSlot } from "../../base/slots/hash-slot.ts";
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { ClientNode, Plan } from "../plan.ts";
import { answer, help } from "../plans.ts";
import type { NodeRange, ServerPort } from "../server-port.ts";
import { isCutOff } from "../readiness.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

const DISABLED = answer(errors.CLUSTER_DISABLED);
const DONE = answer(OK);

/** A node and the hash slots that it advertises, which may be none. */
interface Master {
  readonly node: ClientNode;
  readonly id: string;
  readonly port: number;
  readonly ranges: readonly SlotRange[];
}

function mastersOf(
  nodes: readonly ClientNode[],
  table: readonly NodeRange[],
  idOf: (node: number) => string,
): Master[] {
  return nodes
    .filter(({ ports }) => ports.has("cluster"))
    .map((node) => ({
      node,
      id: idOf(node.node),
      port: node.ports.get("cluster") ?? 0,
      ranges: table.filter((range) => range.node.node === node.node),
    }));
}

const slots = (masters: readonly Master[]): Reply =>
  masters
    .flatMap(({ ranges, node, port, id }) =>
      ranges.map(({ first, last }) => [first, last, [node.host, port, id, []]] as const),
    )
    .sort(([a], [b]) => a - b);

const shards = (masters: readonly Master[]): Reply =>
  masters.map(({ ranges, node, port, id }) => {
    const itself: Reply = {
      kind: "map",
      entries: [
        ["id", id],
        ["port", port],
        ["ip", node.host],
        ["endpoint", node.host],
        ["role", "master"],
        ["replication-offset", 0],
        ["health", "online"],
      ],
    };
    return {
      kind: "map",
      entries: [
        ["slots", ranges.flatMap(({ first, last }) => [first, last])],
        ["nodes", [itself]],
      ],
    };
  });

/** Formats CLUSTER NODES, one line per node. Paxlock has no cluster bus, so the bus port is Redis's default. */
const lines = (masters: readonly Master[], self: number): Reply =>
  masters
    .map(({ ranges, node, port, id }) => {
      const flags = node.node === self ? "myself,master" : "master";
      const address = `${node.host}:${port}@${port + 10_000}`;
      const owned = ranges.map(({ first, last }) => ` ${first}-${last}`).join("");
      return `${id} ${address} ${flags} - 0 0 ${node.node} connected${owned}\n`;
    })
    .join("");

const facts = (masters: readonly Master[], _self: number, state = "ok"): Reply =>
  [
    "cluster_enabled:1",
    `cluster_state:${state}`,
    `cluster_slots_assigned:${HASH_SLOTS}`,
    `cluster_slots_ok:${HASH_SLOTS}`,
    "cluster_slots_pfail:0",
    "cluster_slots_fail:0",
    `cluster_known_nodes:${masters.length}`,
    `cluster_size:${masters.filter(({ ranges }) => ranges.length > 0).length}`,
    "cluster_current_epoch:1",
    "cluster_my_epoch:1",
    "",
  ].join("\r\n");

const TOLD = new Map<string, (masters: readonly Master[], self: number) => Reply>([
  ["slots", slots],
  ["shards", shards],
  ["nodes", lines],
  ["info", facts],
]);

const HELP = [
  "INFO",
  "    Return whether all hash slots are served.",
  "KEYSLOT <key>",
  "    Return the hash slot of a key.",
  "LINKS",
  "    Return an empty list, because there is no cluster bus.",
  "MYID",
  "    Return the id of this node.",
  "NODES",
  "    Return the nodes and their hash slots, a line each.",
  "REPLICAS <node-id>",
  "    Return an empty list, because every node serves reads and writes.",
  "SHARDS",
  "    Return the nodes and their hash slots.",
  "SLOTS",
  "    Return the hash slots and their nodes.",
];

function planCluster(args: readonly string[], { listener, db }: Session, server: ServerPort): Plan {
  if (listener !== "cluster") return DISABLED;
  const [, sub = "", key, surplus] = args;
  const idOf = (node: number): string => server.sha1(`node ${node} of ${server.cluster}`);
  if (isWord(sub, "keyslot")) {
    if (key === undefined || surplus !== undefined) {
      return answer(errors.wrongSubcommandArity("cluster", sub));
    }
    return answer(hashSlot(key));
  }
  if (isWord(sub, "help")) return help("CLUSTER", HELP);
  if (isWord(sub, "replicas") || isWord(sub, "slaves") || isWord(sub, "links")) return answer([]);
  if (isWord(sub, "myid")) return answer(idOf(server.nodeId));
  const tell = TOLD.get(sub.toLowerCase());
  if (tell === undefined) return answer(errors.unknownSubcommand("cluster", sub));
  return {
    kind: "nodes",
    merge: (nodes) => {
      const masters = mastersOf(nodes, server.routes.table(db), idOf);
      if (!isCutOff(server)) return tell(masters, server.nodeId);
      // A node that is cut off returns an error, so that clients ask another node. Its slot map would send them back
      // here.
      return tell === facts ? facts(masters, server.nodeId, "fail") : errors.NO_LEADER_HEARD;
    },
  };
}

const shape = {
  arity: 1,
  group: "cluster",
  since: "3.0.0",
  complexity: "O(1)",
  plan: (_: readonly string[], { listener }: Session) => (listener === "cluster" ? DONE : DISABLED),
} as const;

export const clusterSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "cluster",
    arity: -2,
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: [],
    categories: [],
    summary: "Reports the nodes and their hash slots to clients in cluster mode",
    arguments: [
      { name: "subcommand", type: "string" },
      { name: "arg", type: "string", optional: true, multiple: true },
    ],
    plan: planCluster,
  },
  {
    ...shape,
    name: "readonly",
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["loading", "stale", "fast"],
    summary: "Has no effect, because every node serves reads",
  },
  {
    ...shape,
    name: "readwrite",
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["loading", "stale", "fast"],
    summary: "Reverses READONLY",
  },
  {
    ...shape,
    name: "asking",
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["fast"],
    summary: "Has no effect, because Paxlock sends no ASK redirections",
  },
];
