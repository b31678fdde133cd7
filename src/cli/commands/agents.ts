/** Defines `paxlock agents`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const AGENTS_COMMAND = {
  name: "agents",
  summary: "Lists the connected agents and their problems.",
  does: "lists the agents that are connected to a cluster.",
  usage: "paxlock agents [--address host:port] [--json]",
  paragraphs: [
    "Prints one row per agent or connector, starting with those that cannot log in or can use only one node. The last problem may have ended. An agent that reaches no node is not listed.",
    WHERE,
    "Exit codes: 0 success; 1 no reply, or the server returned an error; 2 invalid option.",
  ],
  options: [...NODE_OPTIONS, { name: "json", meaning: "Prints one line of JSON per agent." }],
} as const satisfies Command;
