/** Defines `paxlock split`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const SPLIT_COMMAND = {
  name: "split",
  summary: "Splits a cluster in two: some nodes leave with some tenants.",
  isAdvanced: true,
  does: "turns some nodes and tenants into a separate cluster.",
  usage:
    "paxlock split --nodes id,... --tenants name,... [--dry-run] [--yes] [--force]\n" +
    "                     [--json]\n" +
    "       paxlock split --cancel",
  paragraphs: [
    "Both sides keep serving. The tenants keep their locks, queues, tickets, fencing tokens and users. The default databases and all other tenants stay. Placement must be on, and each side needs at least as many nodes as a group has replicas.",
    "The command prints its plan on standard error, and on a terminal asks for confirmation. The cluster first moves groups and hash slots to their sides. The command then lists the connections to nodes that will not serve their keys, and waits until there are none. After that it passes the point of no return: a split cannot be undone.",
    "You can interrupt the command and run it again, at a node of either side. The cluster never passes the point of no return by itself.",
    WHERE,
    "Exit codes: 0 the split is complete, or --dry-run or --cancel succeeded; 1 the server returned an error, or the split was cancelled or not confirmed; 2 invalid option; 69 no reply for 30 seconds; 130 interrupted.",
  ],
  options: [
    {
      name: "nodes",
      placeholder: "id,...",
      meaning: "Nodes that form the new cluster, separated by commas.",
      repeats: true,
    },
    {
      name: "tenants",
      placeholder: "name,...",
      meaning: "Tenants that go with these nodes, separated by commas.",
      repeats: true,
    },
    {
      name: "dry-run",
      meaning:
        "Shows the plan, checks that the split is possible and lists the connections on the wrong side. Changes nothing.",
    },
    { name: "yes", meaning: "Does not ask for confirmation on a terminal." },
    {
      name: "force",
      meaning:
        "Does not wait for connections on the wrong side, or for unreachable nodes. These connections are closed, and their session-bound locks are released.",
    },
    {
      name: "cancel",
      meaning: "Cancels the split in progress, unless it has passed the point of no return.",
    },
    ...NODE_OPTIONS,
    {
      name: "json",
      meaning: "Prints one JSON object per line. The last one contains the outcome.",
    },
  ],
} as const satisfies Command;
