/** Defines `paxlock status`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

/** How long `paxlock status` waits for an answer. */
export const STATUS_WAIT_MS = { default: 3_000, max: 600_000 } as const;

export const STATUS_COMMAND = {
  name: "status",
  summary: "Shows the nodes, leaders and lag of a cluster. Exits with 1 if unhealthy.",
  does: "shows the status of a cluster.",
  usage: "paxlock status [--address host:port] [--json | --watch | --quick]",
  paragraphs: [
    "Lists each node with its addresses and whether it is up. For each group, it shows the leader, the ballot, the chosen and applied log indexes, the remaining leader lease, and the lag of each follower. It also shows how many more node failures the cluster tolerates, and the progress of membership changes and of new nodes that are catching up.",
    "If the user may run PAXOS.GROUPS and PAXOS.MOVES and group 0 has a leader, the output also includes each group's state and number of hash slots, and the progress of active moves. The command connects to one node, which queries the others.",
    WHERE,
    "Exit codes: 0 healthy; 1 a group has no leader, a node is down, degraded or rejected, a disk rejects writes, or the history is not being stored (the reason is printed); 2 invalid option.",
  ],
  options: [
    ...NODE_OPTIONS,
    { name: "json", meaning: "Prints one line of JSON." },
    {
      name: "watch",
      meaning:
        "Prints the status every second until interrupted, for example to watch a new node catch up.",
    },
    {
      name: "quick",
      meaning:
        "Runs a health check: exits with 0 and prints nothing if this node can serve requests. Needs no valid login.",
    },
    {
      name: "before-stop",
      meaning:
        "Waits until this node can stop without costing a group its majority, and its peers have finished starting, and then exits with 0. For the next two minutes, or until it restarts, the same check on other nodes counts this node as stopped.",
    },
    {
      name: "wait",
      placeholder: "milliseconds",
      meaning: "How long to wait for each reply.",
      default: String(STATUS_WAIT_MS.default),
    },
  ],
} as const satisfies Command;
