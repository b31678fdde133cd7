/** Defines `paxlock call`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const CALL_TIMEOUT_MS = { default: 10_000, max: 86_400_000 } as const;

export const CALL_COMMAND = {
  name: "call",
  summary: "Sends any command to the cluster: paxlock call PAXOS.PREFER NODE 1.",
  does: "sends any command, and prints its reply.",
  usage: "paxlock call [--option value]... [--] [COMMAND [ARGUMENT]...]",
  paragraphs: [
    "Put -- before a command if one of its arguments starts with a dash. Without a COMMAND, the commands are read from standard input, one per line and quoted as in a configuration file. A comment needs its own line. This keeps passwords out of the process list. The first error ends the run, and no command is sent twice.",
    WHERE,
    "Exit codes: 0 success; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority.",
  ],
  operands: ["COMMAND"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    {
      name: "timeout",
      placeholder: "time",
      meaning: "How long to wait for each reply. Raise it for a command that blocks.",
      default: "10s",
    },
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Database in which the commands run, 0 to 15.",
      default: "the database in the --address URL, otherwise 0",
    },
  ],
} as const satisfies Command;
