/** Defines `paxlock assess`. */
import type { Command } from "./definition.ts";
import { SOURCE_OPTIONS } from "./shared-options.ts";

export const ASSESS_COMMAND = {
  name: "assess",
  summary: "Finds the locks on a Redis server: paxlock assess redis://host:6379.",
  does: "reports the locks on a Redis server, and which clients can move to Paxlock.",
  usage: "paxlock assess SOURCE [--duration time] [--json]",
  paragraphs: [
    "SOURCE is redis://[user:password@]host[:port], or rediss:// for TLS. The command watches all databases with MONITOR until the duration has passed or you press Ctrl-C. SOURCE can also be a file with the output of redis-cli MONITOR, or - for standard input. No Paxlock cluster is needed.",
    "The report shows each lock pattern, the unsure patterns, the holds that outlived their lease, the locks that clients share, the clients that need a second connection for their locks, and the commands that Paxlock lacks. It ends with the commands that create a tenant and move the locks. It contains patterns of lock names, and clients' addresses and names, but no values.",
    "The command sends only AUTH, INFO, CLIENT LIST and MONITOR. MONITOR slows down a busy Redis, which also buffers the output, so the command stops if it falls two seconds behind.",
    "Exit codes: 0 success, even with warnings or after Ctrl-C; 1 Redis denied MONITOR, the log is unreadable, or the command fell behind; 2 invalid option; 69 Redis is unreachable or closed the connection. A watch that ends early still prints its report.",
  ],
  operands: ["SOURCE"],
  rejectsServeOptions: true,
  options: [
    {
      name: "duration",
      placeholder: "time",
      meaning: "How long to watch the server, such as 30s or 1h.",
      default: "60s",
    },
    { name: "json", meaning: "Prints the report as one line of JSON." },
    ...SOURCE_OPTIONS,
  ],
} as const satisfies Command;
