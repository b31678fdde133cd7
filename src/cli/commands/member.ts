/** Defines `paxlock member`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

/** How long `paxlock member` waits for a change. */
export const MEMBER_TIMEOUT_MS = { default: 600_000, max: 86_400_000 } as const;

export const MEMBER_COMMAND = {
  name: "member",
  summary: "Lists, adds, removes, replaces or moves the nodes of a cluster.",
  does: "lists or changes the nodes of a cluster.",
  usage:
    "paxlock member list [--json]\n" +
    "       paxlock member add ID HOST:PORT\n" +
    "       paxlock member remove ID... [--dry-run] [--yes]\n" +
    "       paxlock member replace OLD-ID NEW-ID HOST:PORT\n" +
    "       paxlock member update ID HOST:PORT",
  paragraphs: [
    "HOST:PORT is a node's peer address. list shows each member as up, down or rejected, with the reason. add waits until the new node has caught up; start it with --join yes and an unused ID, before or after the command. remove waits until the nodes have left every group, which includes moving their replicas if placement is on. Name all leaving nodes in one command, so that no replica moves to one of them. It also accepts a peer address or host instead of an ID. replace runs add and then remove. update records a new address for a node that keeps its data, and waits until the node is up.",
    "remove and replace first print their plan on standard error, and on a terminal ask for confirmation. A change shows its progress, and waits for elections and earlier changes. You can interrupt the command and run it again, and repeating a completed change succeeds. A removal that would leave no working majority is refused, and an even number of voters causes a warning.",
    WHERE,
    "Exit codes: 0 success; 1 the change was refused or not confirmed, or the new node is rejected; 2 invalid option; 69 no member replied, or there was no leader for 30 seconds; 124 --timeout has passed; 130 interrupted. After 69, 124 and 130, a step that has started continues.",
  ],
  operands: ["ACTION", "ID", "NEW-ID", "HOST:PORT"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    {
      name: "timeout",
      placeholder: "time",
      meaning: "How long to wait for a change, such as 30s or 1h. With 0, there is no limit.",
      default: "10m",
    },
    {
      name: "dry-run",
      meaning: "Shows the plan of a removal and checks that it is possible. Changes nothing.",
    },
    { name: "yes", meaning: "Removes nodes without asking for confirmation on a terminal." },
    { name: "json", meaning: "Prints the list as one line of JSON." },
    ...NODE_OPTIONS,
  ],
} as const satisfies Command;
