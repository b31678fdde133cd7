/**
 * The parameters of CONFIG GET and CONFIG SET, under their Redis names.
 *
 * A parameter is either changeable at run time, fixed at startup, or a constant that Redis tools expect to
 * find (such as `save` and `appendonly`). Parameters with no Paxlock equivalent are omitted, so CONFIG GET
 * never invents a value and CONFIG SET never silently ignores one.
 */
import type { Configuration, LogLevel, RuntimeValues } from "./configuration.ts";
import { findOption } from "./options.ts";
import type { OptionName } from "./options.ts";
import { splitWords } from "./config-file.ts";
import { parseSize } from "./quantities.ts";
import { switchValue, toBytes, wholeNumber } from "./values.ts";
import { assert } from "../base/assert.ts";
import {
  NX_WAIT_PATTERN_BYTES_MAX,
  NX_WAIT_RECOMMENDED_MS,
  TRACKED_KEYS_MAX,
} from "../base/limits.ts";
import { parseKeyEvents } from "../machine/keyspace/key-events.ts";

/** Values that only a running node knows. */
export interface RunningValues {
  /** The actual listening port, which differs from the option with `--port 0`. */
  readonly port: number;
  /** The limit on the size of all keys and values, derived from the nodes' memory. */
  readonly maxMemory: number;
}

/** The values that parameters are printed from. */
export interface ParameterSource extends RunningValues {
  readonly configuration: Configuration;
  readonly values: RuntimeValues;
}

/** The settings that a new value changes, or Redis's error text if the value is rejected. */
export type Change = Partial<RuntimeValues> | string;

/** One parameter. Values are byte strings. */
export interface RedisParameter {
  /** Lower case. */
  readonly name: string;
  readonly print: (source: ParameterSource) => string;
  readonly change: (value: string) => Change;
}

const IMMUTABLE = "can't set immutable config";

const INTEGER = { parse: wholeNumber, invalid: "argument couldn't be parsed into an integer" };
const SIZE = { parse: parseSize, invalid: "argument must be a memory value" };

type NumberField = {
  [Field in keyof RuntimeValues]: RuntimeValues[Field] extends number ? Field : never;
}[keyof RuntimeValues];

/** All parameters, in the order in which CONFIG GET prints them. */
export const REDIS_PARAMETERS: readonly RedisParameter[] = [
  immutable("port", ({ port }) => String(port)),
  immutable("bind", ({ configuration }) => configuration.bind.join(" ")),
  immutable("dir", ({ configuration }) => toBytes(configuration.directory)),
  number("tcp-keepalive", "tcpKeepaliveSeconds"),
  number("timeout", "idleTimeoutSeconds"),
  number("maxclients", "maxClients"),
  number("proto-max-bulk-len", "bulkBytesMax", SIZE),
  number("client-query-buffer-limit", "queryBufferBytesMax", SIZE),
  number("slowlog-log-slower-than", "slowlogMicroseconds"),
  number("slowlog-max-len", "slowlogEntriesMax"),
  number("nx-wait", "nxWaitMs", {
    ...INTEGER,
    parse: (text) => switchValue(text, NX_WAIT_RECOMMENDED_MS) ?? wholeNumber(text),
  }),
  {
    name: "nx-wait-keys",
    print: ({ values }) => values.nxWaitKeys,
    change: (value) =>
      value.length <= NX_WAIT_PATTERN_BYTES_MAX
        ? { nxWaitKeys: value }
        : `argument must be at most ${NX_WAIT_PATTERN_BYTES_MAX} bytes`,
  },
  {
    name: "client-output-buffer-limit",
    print: ({ values }) =>
      `normal ${values.outputBytesMax} ${values.outputSoftBytesMax} ${values.outputSoftSeconds} ` +
      `pubsub ${values.subscriberOutputBytesMax} ${values.subscriberOutputSoftBytesMax} ${values.subscriberOutputSoftSeconds}`,
    change: changeOutputLimits,
  },
  {
    name: "requirepass",
    print: ({ values }) => values.password,
    change: (value: string): Change => {
      const option = findOption("requirepass");
      assert(option?.kind === "secret", "requirepass is a secret");
      return value.length <= option.bytesMax
        ? { password: value }
        : `argument must be at most ${option.bytesMax} bytes`;
    },
  },
  {
    name: "protected-mode",
    print: ({ values }) => (values.protectedMode ? "yes" : "no"),
    change: (value: string): Change => {
      const word = value.toLowerCase();
      if (word === "yes") return { protectedMode: true };
      return word === "no" ? { protectedMode: false } : "argument must be 'yes' or 'no'";
    },
  },
  {
    name: "loglevel",
    print: ({ values }) => redisLevel(values.logLevel),
    change: (value: string): Change => {
      const logLevel = LEVELS.get(value.toLowerCase());
      return logLevel === undefined
        ? `argument(s) must be one of the following: ${[...LEVELS.keys()].join(", ")}`
        : { logLevel };
    },
  },
  immutable("tracking-table-max-keys", () => String(TRACKED_KEYS_MAX)),
  only("appendonly", "yes", "Paxlock logs every change before it answers"),
  only("appendfsync", "always", "Paxlock syncs every change before it answers"),
  only("save", "", "Paxlock checkpoints by itself"),
  {
    name: "maxmemory",
    print: ({ maxMemory }) => String(maxMemory),
    // Only 0 is accepted. As in Redis, it means that the available memory is the limit.
    change: (value) => (parseSize(value) === 0 ? {} : IMMUTABLE),
  },
  only("maxmemory-policy", "noeviction", "Paxlock never evicts a lock"),
  {
    name: "notify-keyspace-events",
    print: ({ values }) => values.keyEvents,
    change: (value) => {
      const events = parseKeyEvents(value);
      return typeof events === "string" ? events : { keyEvents: events.letters };
    },
  },
  only("replica-read-only", "yes", "every node answers alike"),
  only("slave-read-only", "yes", "every node answers alike"),
  immutable("tls-port", ({ configuration }) => String(configuration.tlsPort)),
  immutable("tls-cert-file", ({ configuration }) => configuration.tlsFiles.cert),
  immutable("tls-key-file", ({ configuration }) => configuration.tlsFiles.key),
  immutable("tls-ca-cert-file", ({ configuration }) => configuration.tlsFiles.ca),
  immutable("tls-auth-clients", ({ configuration }) => configuration.tlsAuthClients),
  immutable("tls-cluster", ({ configuration }) => (configuration.tlsCluster ? "yes" : "no")),
  immutable("tls-protocols", ({ configuration }) => configuration.tlsPolicy.protocols),
  immutable("tls-ciphers", ({ configuration }) => configuration.tlsPolicy.ciphers),
  immutable("tls-ciphersuites", ({ configuration }) => configuration.tlsPolicy.ciphersuites),
  immutable("databases", () => "16"),
  immutable("cluster-enabled", () => "no"),
  immutable("daemonize", () => "no"),
  immutable("unixsocket", () => ""),
  immutable("logfile", () => ""),
];

/** A parameter that is fixed at startup. */
function immutable(name: string, print: (source: ParameterSource) => string): RedisParameter {
  return { name, print, change: () => IMMUTABLE };
}

/** A parameter with only one possible value. Setting that value succeeds and has no effect. */
function only(name: string, value: string, reason: string): RedisParameter {
  return {
    name,
    print: () => value,
    change: (wanted) =>
      wanted.toLowerCase() === value ? {} : `argument must be '${value}': ${reason}`,
  };
}

/** A numeric parameter with the range of the option that has the same name. */
function number(name: OptionName, field: NumberField, syntax = INTEGER): RedisParameter {
  return {
    name,
    print: ({ values }) => String(values[field]),
    change: (text) => {
      const value = syntax.parse(text);
      if (value === null) return syntax.invalid;
      if (withinBounds(name, value) !== null) return { [field]: value };
      const { min, max } = boundsOf(name);
      return `argument must be between ${min} and ${max} inclusive`;
    },
  };
}

/**
 * Parses one or more `<class> <hard> <soft> <seconds>` groups; the last group for a class wins. The class is `normal`
 * or `pubsub`. Redis's `replica` class is rejected, because Paxlock has no such connections.
 */
function changeOutputLimits(value: string): Change {
  const words = splitWords(value) ?? [];
  if (words.length === 0 || words.length % 4 !== 0) {
    return "Wrong number of arguments in buffer limit configuration.";
  }
  let change: Partial<RuntimeValues> = {};
  for (let index = 0; index < words.length; index += 4) {
    const [className = "", hard = "", soft = "", time = ""] = words.slice(index, index + 4);
    const subscribers = className.toLowerCase() === "pubsub";
    if (!subscribers && className.toLowerCase() !== "normal") {
      return "Invalid client class specified in buffer limit configuration.";
    }
    // The same range applies to both client classes.
    const bytes = withinBounds("output-buffer-limit", parseSize(hard));
    const softBytes = withinBounds("output-buffer-soft-limit", parseSize(soft));
    const softSeconds = withinBounds("output-buffer-soft-time", wholeNumber(time));
    if (bytes === null || softBytes === null || softSeconds === null) {
      return "Error in hard, soft or soft_seconds setting in buffer limit configuration.";
    }
    const limits: Partial<RuntimeValues> = subscribers
      ? {
          subscriberOutputBytesMax: bytes,
          subscriberOutputSoftBytesMax: softBytes,
          subscriberOutputSoftSeconds: softSeconds,
        }
      : {
          outputBytesMax: bytes,
          outputSoftBytesMax: softBytes,
          outputSoftSeconds: softSeconds,
        };
    change = { ...change, ...limits };
  }
  return change;
}

function withinBounds(name: OptionName, value: number | null): number | null {
  const { min, max } = boundsOf(name);
  return value !== null && value >= min && value <= max ? value : null;
}

function boundsOf(name: OptionName): { readonly min: number; readonly max: number } {
  const option = findOption(name);
  assert(option !== undefined && "min" in option, "the option has bounds");
  return option;
}

/** Maps Redis's log levels to ours, from most to least verbose. */
const LEVELS: ReadonlyMap<string, LogLevel> = new Map([
  ["debug", "trace"],
  ["verbose", "debug"],
  ["notice", "info"],
  ["warning", "warn"],
  ["nothing", "silent"],
]);

function redisLevel(level: LogLevel): string {
  for (const [name, ours] of LEVELS) if (ours === level) return name;
  // Redis has no "error" or "fatal" level, so both are reported as "warning".
  return "warning";
}
