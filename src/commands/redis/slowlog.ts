/** SLOWLOG, which lists recent slow commands. */
import { OK } from "../../base/reply.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { CommandSpec } from "../spec.ts";
import { CONTAINER, helpSubcommand } from "../spec.ts";
import type { SlowEntry } from "../statistics.ts";

const COUNT_DEFAULT = 10;

function planGet(args: readonly string[], server: ServerPort): Plan {
  const entries = server.slowLog();
  let count = COUNT_DEFAULT;
  if (args.length > 3) return answer(errors.wrongSubcommandArity("slowlog", args[1] ?? ""));
  if (args.length === 3) {
    const parsed = parseInteger(args[2] ?? "");
    if (parsed === null || parsed < -1) return answer(errors.SLOWLOG_COUNT_TOO_LOW);
    count = Number(parsed);
  }
  return answer((count === -1 ? entries : entries.slice(0, count)).map(entryReply));
}

function entryReply(entry: SlowEntry): (number | string | readonly string[])[] {
  const { id, wallSeconds, microseconds, args, address, clientName } = entry;
  return [id, wallSeconds, microseconds, args, address, clientName];
}

const HELP_LINES = [
  "GET [<count>]",
  "    Return the newest <count> entries (default: 10, -1 means all). An entry is:",
  "    id, Unix time, microseconds, arguments, address of the client, name of the client",
  "LEN",
  "    Count the entries.",
  "RESET",
  "    Delete all entries.",
];

const shape = {
  arity: 2,
  flags: ["admin", "loading", "stale"],
  group: "server",
  since: "2.2.12",
  complexity: "O(1)",
} as const;

export const slowlogSpec = {
  ...CONTAINER,
  name: "slowlog",
  group: "server",
  summary: "Commands for the log of slow commands",
  since: "2.2.12",
  subcommands: [
    {
      ...shape,
      name: "slowlog|get",
      arity: -2,
      onSwitch: "plain",
      tips: ["request_policy:all_nodes", "nondeterministic_output"],
      summary: "Returns the newest entries of the slow log",
      complexity: "O(N) in the number of entries",
      history: [["4.0.0", "Address and name of the client."]],
      arguments: [{ name: "count", type: "integer", optional: true }],
      plan: (args, _, server) => planGet(args, server),
    },
    {
      ...shape,
      name: "slowlog|len",
      onSwitch: "plain",
      tips: ["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"],
      summary: "Counts the entries of the slow log",
      plan: (_args, _session, server) => answer(server.slowLog().length),
    },
    {
      ...shape,
      name: "slowlog|reset",
      onSwitch: "tied",
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Clears the slow log",
      complexity: "O(N) in the number of entries",
      plan: (_args, _session, server) => {
        server.resetSlowLog();
        return answer(OK);
      },
    },
    { ...shape, ...helpSubcommand("slowlog", HELP_LINES), since: "6.2.0" },
  ],
} as const satisfies CommandSpec;
