/** Defines `paxlock locks`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, TENANT_OPTION, WHERE } from "./shared-options.ts";

/** The number of locks that `paxlock locks` shows. */
export const LOCKS_SHOWN = { default: 100, max: 100_000 } as const;

export const LOCKS_COMMAND = {
  name: "locks",
  summary: "Lists locks with their holders and waiters, once or as a live table.",
  does: "lists locks with their holders and waiters.",
  usage:
    "paxlock locks [--watch] [--match pattern] [--owner name] [--held | --queued]\n" +
    "                     [--limit number] [--json]",
  paragraphs: [
    "Prints one row for each holder, with its fencing token, hold time and remaining lease, and one row for each of the first five waiters. With --watch, the command runs until you press Ctrl-C.",
    WHERE,
    "Exit codes: 0 success; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority.",
  ],
  options: [
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Shows only the locks of this database, 0 to 15.",
      default: "the database in the --address URL, otherwise all",
    },
    TENANT_OPTION,
    {
      name: "watch",
      meaning:
        "Runs until interrupted. On a terminal, the table is updated in place. Otherwise, a new table is printed after each change.",
    },
    {
      name: "match",
      placeholder: "patterns",
      meaning: "Shows only keys that match one of these glob patterns, such as order:*,job:*.",
      default: "all",
      repeats: true,
    },
    {
      name: "owner",
      placeholder: "owner",
      meaning: "Shows only locks that this owner holds or waits for.",
      default: "all",
    },
    {
      name: "held",
      meaning: "Shows only held locks. With --owner, shows only locks that this owner holds.",
    },
    {
      name: "queued",
      meaning:
        "Shows only locks with waiters. With --owner, shows only locks that this owner waits for.",
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: `Maximum number of locks to show, up to ${LOCKS_SHOWN.max}. The output says if there are more.`,
      default: String(LOCKS_SHOWN.default),
    },
    {
      name: "json",
      meaning: "Prints one line of JSON per lock. With --watch, an empty line ends each update.",
    },
  ],
} as const satisfies Command;
