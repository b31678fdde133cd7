/** The options that the help lists under "History". */
import { OWNER_FORMS } from "../../base/history-sink.ts";
import { HISTORY_PATTERN_BYTES_MAX } from "../../base/limits.ts";
import { KB, MB, GB, SECONDS_MAX, keyPatterns, SECONDS, SIZE, YES_OR_NO } from "./common.ts";
import type { Option } from "./kinds.ts";

export const HISTORY_OPTIONS = [
  {
    name: "history",
    section: "History",
    kind: "sinks",
    placeholder: "url",
    default: [],
    meaning:
      "Records lock events and administrative actions in PostgreSQL, MongoDB, a file or standard output. With paxlock local, embedded needs no database server. Repeat the option for several sinks.",
    zero: "empty: no history",
    danger:
      "Use the same value on all nodes. A password on the command line is visible in the process list.",
  },
  {
    name: "history-read-url",
    section: "History",
    kind: "sinks",
    onlyPostgres: true,
    placeholder: "url",
    default: [],
    meaning: "PostgreSQL database that answers history queries, such as a read replica.",
    zero: "empty: the first PostgreSQL sink of --history",
    danger: "A replica that lags returns incomplete answers.",
  },
  {
    name: "history-keep",
    section: "History",
    ...SECONDS,
    default: 90 * 86_400,
    min: 0,
    max: SECONDS_MAX,
    meaning:
      "How long PostgreSQL and MongoDB keep history, such as 30d or 6mo. If nodes disagree, the longest time applies.",
    zero: "forever",
    danger:
      "Older events are deleted permanently. With an ambiguous value such as 6M or 30, the node logs a warning and deletes nothing.",
  },
  {
    name: "history-allow-short-keep",
    section: "History",
    ...YES_OR_NO,
    default: false,
    meaning: "Confirms a history-keep of less than a day, which otherwise deletes nothing.",
    danger: "Nearly all of the history is deleted permanently.",
  },
  {
    name: "history-keys",
    section: "History",
    kind: "syntax",
    syntax: keyPatterns(HISTORY_PATTERN_BYTES_MAX),
    placeholder: "patterns",
    default: "",
    meaning:
      "Limits history to keys that match these patterns. If nodes disagree, all their patterns apply.",
    zero: "empty: all keys",
    danger: "The history has no events of other keys, and queries for them warn.",
  },
  {
    name: "history-owners",
    section: "History",
    kind: "choice",
    choices: OWNER_FORMS,
    placeholder: "form",
    default: "names",
    meaning:
      "How history stores owners. With names, the owners of LOCK.* commands are text, and the values of keys are keyed digests. With digest, all owners are digests.",
    danger:
      "With text, the sinks store the value of every recorded key, such as sessions and API keys. Use the same value on all nodes.",
  },
  {
    name: "history-renewals",
    section: "History",
    ...YES_OR_NO,
    default: false,
    meaning: "Also records each renewal of a lease. It applies if any node enables it.",
    danger: "Renewals can far outnumber all other events.",
  },
  {
    name: "history-buffer",
    section: "History",
    ...SIZE,
    default: 64 * MB,
    min: 64 * KB,
    max: 4 * GB,
    meaning:
      "Memory for events that a sink has not stored yet, divided evenly among the groups. An event takes about 100 bytes. A full buffer drops its oldest events. If nodes disagree, the smallest size applies.",
    danger: "A larger buffer bridges a longer database outage, but uses memory on every node.",
  },
] as const satisfies readonly Option[];
