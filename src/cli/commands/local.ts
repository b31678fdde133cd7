/** Defines `paxlock local`. */
import type { Command } from "./definition.ts";

/** The number of nodes that `paxlock local` starts, and the number for which a new cluster has placement by default. */
export const LOCAL_NODES = { default: 3, max: 9, placed: 6 } as const;

export const LOCAL_AGENT_PORT = 6300;

export const LOCAL_COMMAND = {
  name: "local",
  summary: "Starts a three-node trial cluster on this machine, as npm start does.",
  needsPosix: true,
  does: "starts a cluster on this machine, with one process per node.",
  usage: "paxlock local [--nodes number] [--serve-option value]...",
  paragraphs: [
    "Node 1 listens for clients on --port (6379), node 2 on the next port, and so on. Each node's peer port is 10000 higher. The data is stored under --dir (./paxlock-data) in node-1, node-2 and so on, next to each node's log file. The number of nodes and the first port cannot change once the directory exists. Options of paxlock serve are passed to every node, except those that must differ between nodes. With --history embedded, this process also runs a database for the lock history, in the subdirectory embedded-history.",
    "On a terminal, a live screen shows the nodes, their addresses and process ids, and the group leaders. Otherwise, each change is printed as a line. A node that exits is shown as down while the others keep running. To restart it, press Enter, or restart the whole cluster.",
    "SIGTERM, SIGINT (Ctrl-C) and closing the terminal stop all nodes gracefully. A second signal stops them immediately, without losing acknowledged writes. Under nohup, they keep running without the terminal. The nodes also stop if this process is killed.",
    "Exit codes: 0 graceful stop; 1 a node could not start, or all nodes exited; 2 invalid option.",
  ],
  options: [
    {
      name: "nodes",
      placeholder: "number",
      meaning: `Number of nodes, 1 to ${LOCAL_NODES.max}. With 1, the node runs in this process, and the data is stored directly in --dir.`,
      default: String(LOCAL_NODES.default),
    },
    {
      name: "replicas",
      placeholder: "count",
      meaning:
        "Number of nodes that host each Paxos group: 3 or 5. With 0, every node hosts every group.",
      default: `3 for a new cluster of ${LOCAL_NODES.placed} nodes, otherwise 0`,
    },
    {
      name: "agent-port",
      placeholder: "port",
      meaning:
        "Port of an agent on 127.0.0.1, whose clients survive the failure of any node. With 0, or with one node, no agent starts.",
      default: String(LOCAL_AGENT_PORT),
    },
  ],
} as const satisfies Command;
