/** Defines `paxlock abandon`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const ABANDON_COMMAND = {
  name: "abandon",
  summary: "Gives up a group that has lost its majority, and recovers its hash slots.",
  isAdvanced: true,
  does: "gives up a group that has lost its majority, and recovers its hash slots.",
  usage: "paxlock abandon GROUP [--hold time] [--empty] [--dry-run] [--yes]",
  paragraphs: [
    "Use it if the hosts of a group other than 0 are lost for good, and have stopped. The group's hash slots are loaded into another group from the newest surviving replica. Recent writes may be lost, and all lock sessions end. The slots stay closed during the write freeze, and their fencing tokens jump ahead.",
    "The command shows its plan and asks for confirmation. It then waits until the slots are loaded. You can interrupt it and run it again, also with a longer --hold.",
    WHERE,
    "Exit codes: 0 the slots are loaded, or --dry-run succeeded; 1 the command was rejected or not confirmed; 2 invalid option; 69 no reply for 30 seconds; 124 the loading has made no progress for 30 seconds; 130 interrupted.",
  ],
  operands: ["GROUP"],
  options: [
    {
      name: "hold",
      placeholder: "time",
      meaning:
        "How long the recovered hash slots stay closed: the longest lease that any client uses. Required unless every client belongs to a tenant with a LEASE limit.",
    },
    {
      name: "empty",
      meaning: "Gives up the keys of the group instead of loading a surviving replica.",
    },
    {
      name: "tokens-above",
      placeholder: "token",
      meaning:
        "Highest fencing token that any client has received. Needed only if the command asks for it.",
    },
    { name: "force-hold", meaning: "Accepts a write freeze that is shorter than a known lease." },
    {
      name: "force-tokens",
      meaning: "Accepts a --tokens-above that is higher than the floor for today.",
    },
    { name: "dry-run", meaning: "Shows the plan and changes nothing." },
    { name: "yes", meaning: "Skips the confirmation. Required without a terminal." },
    ...NODE_OPTIONS,
  ],
} as const satisfies Command;
