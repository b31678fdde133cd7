/** Defines `paxlock top`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, TENANT_OPTION, WHERE } from "./shared-options.ts";

export const TOP_SHOWN = 20;

export const TOP_SORTS = ["grants", "refused", "wait", "hold", "expired", "late"] as const;

export const TOP_COMMAND = {
  name: "top",
  summary: "Shows stuck locks, contention, hold times and leases that are too short.",
  does: "shows lock statistics by name pattern.",
  usage: "paxlock top [--hour] [--sort column] [--limit number] [--once | --json]",
  paragraphs: [
    "Prints one row for each pattern, such as order:*, and the most contended locks. It warns about stuck and hot locks, and about leases that are too short. The column refused counts attempts on a busy lock, and late counts owners that tried to release or renew after their lease had expired. On a terminal, the table is updated until you press Ctrl-C.",
    WHERE,
    "Exit codes: 0 success, even with warnings; 1 the server returned an error; 2 invalid option; 69 no node replied.",
  ],
  options: [
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Shows only the locks of this database, 0 to 15.",
      default: "the database in the --address URL, otherwise all databases and tenants",
    },
    TENANT_OPTION,
    { name: "hour", meaning: "Covers the last hour instead of the last five minutes." },
    {
      name: "sort",
      placeholder: "column",
      meaning: `Sorts by one of ${TOP_SORTS.join(", ")}.`,
      default: "patterns in trouble first, then the busiest",
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: "Maximum number of patterns to show.",
      default: `${TOP_SHOWN}, or all with --json`,
    },
    { name: "once", meaning: "Prints the table once, even on a terminal." },
    { name: "json", meaning: "Prints one line of JSON per pattern, once." },
  ],
} as const satisfies Command;
