/** The options that the help lists under "Logs". */
import { KB, keyPatterns, SECONDS_MAX, MILLISECONDS, YES_OR_NO } from "./common.ts";
import type { Option } from "./kinds.ts";

/** Log levels, from most to least verbose. */
export const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;

export const LOG_FORMATS = ["auto", "json", "pretty"] as const;

export const LOGS_OPTIONS = [
  {
    name: "slowlog-log-slower-than",
    section: "Logs",
    kind: "duration",
    unit: "microseconds",
    placeholder: "time",
    default: 10_000,
    min: -1,
    max: SECONDS_MAX * 1_000_000,
    minusOne: "log nothing",
    meaning: "SLOWLOG records commands slower than this.",
    zero: "log every command",
    danger: "Recording many commands slows the node.",
  },
  {
    name: "slowlog-max-len",
    section: "Logs",
    kind: "integer",
    placeholder: "count",
    default: 128,
    min: 0,
    max: 1_000_000,
    meaning: "Number of recent entries that SLOWLOG keeps.",
    zero: "none",
    danger: "Each entry keeps a command's arguments in memory.",
  },
  {
    name: "log-lock-waits-longer-than",
    section: "Logs",
    ...MILLISECONDS,
    default: 0,
    min: 0,
    max: SECONDS_MAX,
    meaning:
      "Logs the name and address of this node's clients that wait longer than this for a lock.",
    zero: "disabled",
    danger: "At most 20 lines per second are logged.",
  },
  {
    name: "log-lock-holds-longer-than",
    section: "Logs",
    ...MILLISECONDS,
    default: 0,
    min: 0,
    max: SECONDS_MAX,
    meaning:
      "Logs when a client of this node has held a lock this long, and when that hold ends. Keys written by SET without NX are not tracked.",
    zero: "disabled",
    danger: "Tracking costs CPU and memory, so a node tracks at most 100,000 locks.",
  },
  {
    name: "log-level",
    section: "Logs",
    kind: "choice",
    placeholder: "level",
    default: "info",
    choices: LOG_LEVELS,
    meaning: "Lowest severity that is logged.",
    danger: "Levels above warn hide some failures. Trace and debug logging slow the node.",
  },
  {
    name: "log-format",
    section: "Logs",
    kind: "choice",
    placeholder: "format",
    default: "auto",
    choices: LOG_FORMATS,
    meaning: "Log format. With auto, a terminal gets readable lines, and anything else JSON.",
    danger: "Log collectors need json.",
  },
  {
    name: "lock-stats",
    section: "Logs",
    ...YES_OR_NO,
    default: true,
    meaning: "Collects lock statistics by name pattern for the groups that this node leads.",
    danger:
      "With no, nothing reports stuck locks, short leases, or wait and hold times. Use the same value on all nodes.",
  },
  {
    name: "metrics-patterns",
    section: "Logs",
    kind: "syntax",
    syntax: keyPatterns(16 * KB),
    placeholder: "patterns",
    default: "",
    meaning: "Glob patterns by which the lock statistics group names; the first match applies.",
    zero: "empty: the metrics show [hidden] to a user without that access",
    danger:
      "Everyone who can read the metrics sees these patterns, even without access to their keys. Use the same list on all nodes.",
  },
  {
    name: "otlp-endpoint",
    section: "Logs",
    kind: "url",
    placeholder: "url",
    default: "",
    meaning:
      "OpenTelemetry collector (OTLP over HTTP, JSON), such as http://localhost:4318. The node appends /v1/traces to the URL.",
    zero: "empty: no tracing",
    danger: "Traces contain lock names. A collector outage does not affect locks.",
  },
  {
    name: "trace-slow-commands",
    section: "Logs",
    ...YES_OR_NO,
    default: false,
    meaning:
      "Sends an OpenTelemetry span for each Redis command slower than slowlog-log-slower-than, up to 100 per second.",
    danger: "Tracing many commands slows the node.",
  },
] as const satisfies readonly Option[];
