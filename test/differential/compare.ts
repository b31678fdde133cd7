/**
 * Compares two raw replies to one command. The comparison is byte for byte, except for unspecified order,
 * running times and random values.
 */
import { Resp3Reader, RespError, type RespValue } from "../support/resp3-reader.ts";

/** A command and the replies of both servers. */
export interface Pair {
  readonly args: readonly string[];
  readonly theirs: string;
  readonly ours: string;
}

/** The allowed difference between the replies of the two servers. */
export interface Tolerance {
  /** For times in milliseconds: the longest time that may have passed between the two executions. */
  readonly milliseconds: number;
}

type Comparison =
  | "bytes"
  /** Arrays in any order. */
  | "unordered"
  /** Times may differ by the tolerance, or by one if they are in seconds. */
  | "seconds"
  | "milliseconds"
  /** The replies must have the same type and number of elements. */
  | "kind"
  /** Compares selected fields of `field=value` or `field:value` texts. */
  | "fields"
  /** Ignores the fields that identify the server. */
  | "hello"
  /** Names and values in any order of the names. */
  | "pairs"
  /** Compares name, arity, flags and key positions. Each server words its notes and tips differently. */
  | "command info";

const BY_NAME: Readonly<Record<string, Comparison>> = {
  keys: "unordered",
  sdiff: "unordered",
  sinter: "unordered",
  smembers: "unordered",
  sscan: "unordered",
  sunion: "unordered",
  ttl: "seconds",
  expiretime: "seconds",
  pttl: "milliseconds",
  pexpiretime: "milliseconds",
  randomkey: "kind",
  hrandfield: "kind",
  spop: "kind",
  srandmember: "kind",
  zrandmember: "kind",
  time: "kind",
  lastsave: "kind",
  hello: "hello",
  "object idletime": "seconds",
  "client id": "kind",
  "client info": "fields",
  "client list": "kind",
  "command info": "command info",
  "config get": "pairs",
  "command docs": "unordered",
  "command list": "unordered",
  "command getkeysandflags": "unordered",
  "slowlog get": "kind",
  "slowlog len": "kind",
  info: "kind",
};

/** Scripts that read a clock or a lease. */
const READS_TIME = /ttl|expiretime|idletime|['"]time['"]/i;

function comparisonOf(args: readonly string[]): Comparison {
  const [first = "", second = ""] = args.map((word) => word.toLowerCase());
  if (/^eval/.test(first)) return READS_TIME.test(args.join(" ")) ? "milliseconds" : "bytes";
  return BY_NAME[first] ?? BY_NAME[`${first} ${second}`] ?? "bytes";
}

export function agree({ args, theirs, ours }: Pair, tolerance: Tolerance): boolean {
  if (theirs === ours) return true;
  const how = comparisonOf(args);
  if (how === "bytes") return false;
  const [left, right] = [parse(theirs), parsed(ours)];
  if (right === undefined) return false;
  if (left instanceof RespError || right instanceof RespError) return false;
  // The first byte is the reply type. `$-1` and `_` both mean null, but count as different.
  if (theirs.charAt(0) !== ours.charAt(0)) return false;
  switch (how) {
    case "unordered":
      return sorted(left) === sorted(right);
    case "seconds":
      return close(left, right, 1);
    case "milliseconds":
      return close(left, right, tolerance.milliseconds);
    case "kind":
      return kindOf(left) === kindOf(right);
    case "fields":
      return fieldsOf(left) === fieldsOf(right);
    case "hello":
      return helloOf(left) === helloOf(right);
    case "pairs":
      return sorted(pairsOf(left)) === sorted(pairsOf(right));
    case "command info":
      return commandInfoOf(left) === commandInfoOf(right);
  }
}

/** The value of a complete raw reply. */
export function parse(frame: string): RespValue {
  const [message] = new Resp3Reader().read(frame);
  if (message === undefined) throw new Error(`not a reply: ${JSON.stringify(frame)}`);
  return message.value;
}

/** The value, or undefined where the reply is not well-formed. */
function parsed(frame: string): RespValue | undefined {
  try {
    return parse(frame);
  } catch {
    return undefined;
  }
}

/** Returns a text form that does not depend on the order of sets and arrays. */
function sorted(value: RespValue): string {
  if (Array.isArray(value)) return `[${value.map(sorted).sort().join(",")}]`;
  if (value instanceof Set) return `{${[...value].map(sorted).sort().join(",")}}`;
  if (value instanceof Map) {
    const entries = [...value].map(([key, field]) => `${sorted(key)}:${sorted(field)}`);
    return `(${entries.sort().join(",")})`;
  }
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === "bigint" ? `${part}n` : part instanceof RespError ? part.message : part,
  );
}

/** Returns whether numbers are within `distance` and everything else is equal. -1 and -2 must match exactly. */
function close(left: RespValue, right: RespValue, distance: number): boolean {
  if (typeof left === "number" && typeof right === "number") {
    if (left < 0 || right < 0) return left === right;
    return Math.abs(left - right) <= distance;
  }
  if (Array.isArray(left) && Array.isArray(right)) {
    if (left.length !== right.length) return false;
    return left.every((value, index) => close(value, right[index] ?? null, distance));
  }
  return sorted(left) === sorted(right);
}

function kindOf(value: RespValue): string {
  if (Array.isArray(value)) return `[${value.map(kindOf).join(",")}]`;
  if (value instanceof Set) return `{${[...value].map(kindOf).join(",")}}`;
  return value === null ? "null" : typeof value;
}

/** The CLIENT LIST fields that do not depend on the machine. */
const FIELDS = /^(name|db|sub|psub|ssub|multi|cmd|user|redir|resp|flags)=/;

function fieldsOf(value: RespValue): string {
  if (typeof value !== "string") return sorted(value);
  const fields = value.trimEnd().split(" ");
  return fields.filter((field) => FIELDS.test(field)).join(" ");
}

function helloOf(value: RespValue): string {
  return JSON.stringify(
    pairsOf(value).map(([field = null, text = null]) => [
      field,
      field === "version" || field === "id" ? "" : text,
    ]),
  );
}

function commandInfoOf(value: RespValue): string {
  const rows = (value as RespValue[]).map((row) => (Array.isArray(row) ? row.slice(0, 6) : row));
  return JSON.stringify(rows.map(sorted));
}

/** The entries of a map, or of the flat array that stands for one in RESP2. */
function pairsOf(value: RespValue): RespValue[][] {
  if (value instanceof Map) return [...value].map(([key, field]) => [key, field]);
  const list = value as RespValue[];
  const pairs: RespValue[][] = [];
  for (let index = 0; index + 1 < list.length; index += 2) {
    pairs.push([list[index] ?? null, list[index + 1] ?? null]);
  }
  return pairs;
}
