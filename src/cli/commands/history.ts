/** Defines `paxlock history`. */
import type { Command } from "./definition.ts";
import { LOCKS_SHOWN } from "./locks.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const HISTORY_COMMAND = {
  name: "history",
  summary: "Shows who held a lock, and when: paxlock history nightly --at 03:12.",
  does: "shows the recorded history of locks.",
  usage:
    "paxlock history [KEY] [--owner owner] [--from time] [--to time] [--json | --csv]\n" +
    "       paxlock history KEY --at time [--json | --csv]\n" +
    "       paxlock history --owner owner --digests\n" +
    "       paxlock history check URL [--read-only]",
  paragraphs: [
    "Prints the events of a lock or an owner, oldest first. Without either, it prints expiries, breaks, revocations, lost sessions, deadlocks and administrative actions. The node must store its history in PostgreSQL (--history), and shows only what your user may read. Lines that start with ! say why an answer may be incomplete.",
    'A time is written as "2026-03-03 03:12", 2026-03-03T03:12:00+01:00, 03:12 (the latest one), "yesterday 03:12", "last tuesday 03:12", "2h ago", now, or a Unix time.',
    WHERE,
    "Exit codes: 0 success, even if nothing was found; 1 history is off, or the server returned an error; 2 invalid option; 69 no node replied, or the database is unavailable.",
    "paxlock history check connects to a PostgreSQL URL as a node would, tests the user's privileges and says what is wrong. It changes nothing and needs no node. With --read-only, it tests a URL for --history-read-url. The password can come from PGPASSWORD or ~/.pgpass. It exits with 1 if it finds an error.",
  ],
  operands: ["KEY"],
  hasOptionalOperands: true,
  options: [
    { name: "owner", placeholder: "owner", meaning: "Shows only this owner.", default: "all" },
    {
      name: "from",
      alias: "since",
      placeholder: "time",
      meaning: "Start of the period. A duration such as 1h counts back from now. Also --since.",
      default: "no limit",
    },
    {
      name: "to",
      alias: "until",
      placeholder: "time",
      meaning:
        "End of the period. A time without a day is its first occurrence after --from. Also --until.",
      default: "no limit",
    },
    {
      name: "at",
      placeholder: "time",
      meaning: "Shows the holders and waiters of KEY at this time, instead of events.",
    },
    {
      name: "time-zone",
      placeholder: "name",
      meaning: "Time zone of the output and of times without an offset, such as Europe/Berlin.",
      default: "the zone of this machine",
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: `Maximum number of events, up to ${LOCKS_SHOWN.max}. The newest are shown.`,
      default: String(LOCKS_SHOWN.default),
    },
    { name: "json", meaning: "Prints one line of JSON, in the format of the HTTP API." },
    {
      name: "csv",
      meaning: "Prints CSV. Warnings are its last rows, and also go to standard error.",
    },
    {
      name: "digests",
      meaning:
        "Prints the digests under which the sinks store --owner, for searching them with other tools. For administrators.",
    },
    {
      name: "escaped",
      meaning:
        "Reads KEY and --owner as this command prints them, with \\xNN for a byte. Use it for names that are not UTF-8.",
    },
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Shows only this database, 0 to 15.",
      default: "the database in the --address URL, otherwise 0 with a KEY and all without",
    },
    {
      name: "tenant",
      placeholder: "name",
      meaning: "Shows the history of this tenant. For administrators.",
      default: "the user's tenant; without a KEY, administrators see all tenants",
    },
    {
      name: "cluster",
      placeholder: "id",
      meaning:
        "Shows the history of another cluster in the same database, such as the cluster from which this one was split. Give its cluster ID or history ID. For administrators.",
      default: "this cluster",
    },
  ],
} as const satisfies Command;
