/** The options that the help lists under "Data". */
import { GROUPS_MAX, NODE_ID_MAX, CLUSTER_ID_LENGTH_MAX } from "../../base/limits.ts";
import { DEFAULT_CLUSTER_ID } from "./cluster.ts";
import { YES_OR_NO } from "./common.ts";
import type { Option } from "./kinds.ts";

export const DATA_OPTIONS = [
  {
    name: "dir",
    section: "Data",
    kind: "path",
    placeholder: "directory",
    default: "./paxlock-data",
    meaning: "Directory for this node's log and state, created if missing.",
    danger: "Use a local disk, because network file systems may not honour fsync.",
  },
  {
    name: "groups",
    section: "Data",
    kind: "integer",
    placeholder: "count",
    default: 1,
    min: 1,
    max: GROUPS_MAX,
    meaning:
      "Number of Paxos groups in a new cluster. Change the number later with PAXOS.GROUPS, but keep the original value here, also on joining nodes.",
    danger: "More groups increase CPU time per lock operation.",
  },
  {
    name: "ties",
    section: "Data",
    ...YES_OR_NO,
    default: true,
    meaning:
      "Allows commands, scripts and transactions whose keys span groups, by moving their hash slots into one group. With no, they fail with CROSSSLOT.",
    danger: "Multi-key commands on unrelated keys can eventually gather all hash slots in group 0.",
  },
  {
    name: "replica-mismatch",
    section: "Data",
    kind: "choice",
    choices: ["stop", "warn"],
    placeholder: "action",
    default: "stop",
    meaning:
      "What happens when the replicas of a group differ. With stop, a replica serves only if a majority agrees with it. With warn, mismatches are only reported, and a quarantine is ignored.",
    danger: "Replicas that differ can grant a lock twice. Use the same value on all nodes.",
  },
  {
    name: "node-id",
    section: "Data",
    kind: "integer",
    placeholder: "number",
    default: 1,
    min: 1,
    max: NODE_ID_MAX,
    meaning: "ID of this node, required if --peers is set without --auto-join. It cannot change.",
    danger: "Two nodes with the same ID break all guarantees.",
  },
  {
    name: "cluster-id",
    section: "Data",
    kind: "text",
    placeholder: "name",
    default: "",
    lengthMax: CLUSTER_ID_LENGTH_MAX,
    meaning:
      "Cluster name. A node rejects data directories and peers with another name. After a split, the leaving nodes may keep the old name here.",
    zero: `empty: "${DEFAULT_CLUSTER_ID}" for a node with --peers. A standalone node generates a name at its first start`,
    danger: "Give clusters on the same network different names.",
  },
] as const satisfies readonly Option[];
