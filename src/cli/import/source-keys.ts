/** Reads keys from Redis, with their values and remaining TTLs. */
import { classify } from "../../admin/errors.ts";
import { ELEMENT_OVERHEAD_BYTES, LIST_SCANNED_MAX, VALUE_BYTES_MAX } from "../../base/limits.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { itemsOf, textOf, type Redis } from "./redis.ts";

/** The keys that are read or written in one pipeline. With 1 MB each, they must still fit in memory. */
const BATCH_KEYS = 200;

const SCAN_COUNT = "1000";

/** A collection that takes more memory than this in Redis is far over Paxlock's limit, and is not fetched. */
const FETCHED_BYTES_MAX = 16 * VALUE_BYTES_MAX;

const TOO_LARGE = `larger than Paxlock's limit of 1 MB or ${LIST_SCANNED_MAX} elements`;

/** For each type, the commands that return its size and its value, and the command that writes it. */
const TYPES = new Map([
  ["string", { size: "STRLEN", read: ["GET"], write: "set" }],
  ["hash", { size: "HLEN", read: ["HGETALL"], write: "hset" }],
  ["set", { size: "SCARD", read: ["SMEMBERS"], write: "sadd" }],
  ["list", { size: "LLEN", read: ["LRANGE", "0", "-1"], write: "rpush" }],
  ["zset", { size: "ZCARD", read: ["ZRANGE", "0", "-1", "WITHSCORES"], write: "zadd" }],
]);

/** The value of a key, as the command that creates it. Equal values have equal arguments. */
interface Value {
  readonly command: string;
  readonly args: readonly string[];
  /** For a hash, the expiry of each field that has a TTL, as a Unix time by the Redis clock. */
  readonly fieldExpiries?: ReadonlyMap<string, number>;
}

export interface SourceKey extends Value {
  /** The Redis clock when the TTLs were read. */
  readonly readAtMs: number;
  /** Null if the key has no TTL. */
  readonly lease: {
    readonly ttlMs: number;
    /** The bounds of the key's expiry time by the Redis clock. Redis before 7.0 cannot report the exact time. */
    readonly earliestMs: number;
    readonly latestMs: number;
  } | null;
}

/** A key that can be copied, the reason why it cannot, or null if it no longer exists. */
export type ReadResult = SourceKey | string | null;

/**
 * True for a 64-bit integer without a TTL. Redis does not record whether INCR wrote a value. An integer with a TTL is
 * taken for a lock, because `SET key 1 NX PX …` is a common way to acquire one.
 */
export function isCounter({ command, args: [value = ""], lease }: SourceKey): boolean {
  if (command !== "set" || lease !== null || !/^-?\d{1,19}$/.test(value)) return false;
  return String(BigInt.asIntN(64, BigInt(value))) === value;
}

/** The arguments that write a key elsewhere. TTLs are in milliseconds, and `ttl` is empty without one. */
export interface Copy {
  readonly ttl: string;
  readonly command: string;
  readonly args: readonly string[];
  /** Pairs of a hash field and its TTL. */
  readonly fieldTtls: readonly string[];
}

/** `remaining` converts each TTL, as it was when the key was read. */
export function copyOf(
  source: SourceKey,
  remaining = (ttlMs: number): number => Math.max(1, ttlMs),
): Copy {
  const { args, lease, fieldExpiries = [], readAtMs } = source;
  return {
    ttl: lease === null ? "" : String(remaining(lease.ttlMs)),
    command: isCounter(source) ? "incrby" : source.command,
    args,
    fieldTtls: [...fieldExpiries].flatMap(([field, atMs]) => [
      field,
      String(remaining(atMs - readAtMs)),
    ]),
  };
}

/** True unless the key or each of its fields has a TTL. */
export function neverExpires({ args, lease, fieldExpiries }: SourceKey): boolean {
  return lease === null && 2 * (fieldExpiries?.size ?? 0) < args.length;
}

/** Lists the selected keys of the current database in batches, without duplicates. `skipped` has the other keys. */
export async function* scanKeys(
  redis: Redis,
  isSelected: (key: string) => boolean,
): AsyncGenerator<{ readonly keys: readonly string[]; readonly skipped: readonly string[] }> {
  const seen = new Set<string>();
  let cursor = "0";
  do {
    const [next, page] = itemsOf(await redis.require("SCAN", cursor, "COUNT", SCAN_COUNT));
    cursor = textOf(next);
    const keys: string[] = [];
    const skipped: string[] = [];
    for (const key of itemsOf(page).map(textOf)) {
      if (seen.has(key)) continue;
      if (!isSelected(key)) skipped.push(key);
      else {
        seen.add(key);
        keys.push(key);
      }
    }
    // An empty batch lets the caller show progress and notice Ctrl-C.
    do yield { keys: keys.splice(0, BATCH_KEYS), skipped: skipped.splice(0) };
    while (keys.length > 0);
  } while (cursor !== "0");
}

/** Reads the keys. The results are consistent only while Redis rejects writes. */
export async function readKeys(redis: Redis, keys: readonly string[]): Promise<ReadResult[]> {
  const values = await Promise.all(keys.map((key) => readValue(redis, key)));
  // The TTLs are read last, so that a key that expired while it was read is skipped.
  const [before, ttls, after] = await Promise.all([
    redis.require("TIME"),
    Promise.all(keys.map((key) => redis.call("PTTL", key))),
    redis.require("TIME"),
  ]);
  return values.map((value, index) => {
    const ttlMs = ttls[index];
    if (value === null || ttlMs === -2) return null;
    if (typeof value === "string") return value;
    if (typeof ttlMs !== "number") return `Redis: ${textOf(ttlMs)}`;
    const readAtMs = timeMs(before);
    if (ttlMs < 0) return { ...value, readAtMs, lease: null };
    const [earliestMs, latestMs] = [readAtMs + ttlMs, timeMs(after) + ttlMs + 1];
    return { ...value, readAtMs, lease: { ttlMs: Math.max(ttlMs, 1), earliestMs, latestMs } };
  });
}

async function readValue(redis: Redis, key: string): Promise<Value | string | null> {
  const name = await redis.call("TYPE", key);
  if (isErrorReply(name)) return `Redis: ${name.text}`;
  if (name === "none") return null;
  const type = TYPES.get(textOf(name));
  if (type === undefined) return `Paxlock does not support the type ${textOf(name)}`;
  const isString = name === "string";
  const [size, memory] = await Promise.all([
    redis.call(type.size, key),
    // This check is optional, so an error reply is ignored.
    isString ? 0 : redis.call("MEMORY", "USAGE", key),
  ]);
  if (isErrorReply(size)) return `Redis: ${size.text}`;
  if (Number(textOf(size)) > (isString ? VALUE_BYTES_MAX : LIST_SCANNED_MAX)) return TOO_LARGE;
  if (typeof memory === "number" && memory > FETCHED_BYTES_MAX) return TOO_LARGE;
  const [read = "", ...options] = type.read;
  const reply = await redis.call(read, key, ...options);
  if (isErrorReply(reply)) return `Redis: ${reply.text}`;
  if (typeof reply === "string") return { command: type.write, args: [reply] };
  const items = itemsOf(reply).map(textOf);
  if (items.length === 0) return null;
  const elements = elementsOf(textOf(name), items);
  let bytes = name === "list" ? 0 : elements.length * ELEMENT_OVERHEAD_BYTES;
  for (const element of elements) {
    for (const { length } of name === "zset" ? element.slice(1) : element) bytes += length;
  }
  if (bytes > VALUE_BYTES_MAX) return TOO_LARGE;
  return name === "hash"
    ? withFieldExpiries(redis, key, elements)
    : { command: type.write, args: elements.flat() };
}

/** Completes the value of a hash. Fields that have expired since they were read are left out. */
async function withFieldExpiries(
  redis: Redis,
  key: string,
  pairs: readonly (readonly string[])[],
): Promise<Value | string | null> {
  const names = pairs.map(([field = ""]) => field);
  const reply = await redis.call("HPEXPIRETIME", key, "FIELDS", String(names.length), ...names);
  if (isErrorReply(reply)) {
    // Fields cannot expire before Redis 7.4.
    const isOlder = classify(reply).kind === "unknown-command";
    return isOlder ? { command: "hset", args: pairs.flat() } : `Redis: ${reply.text}`;
  }
  const times = itemsOf(reply).map((time) => Number(textOf(time)));
  const args = pairs.filter((_, index) => times[index] !== -2).flat();
  const expiries = names.map((field, index) => [field, times[index] ?? -1] as const);
  const fieldExpiries = new Map(expiries.filter(([, atMs]) => atMs >= 0));
  return args.length === 0 ? null : { command: "hset", args, fieldExpiries };
}

/** Groups a reply into the arguments for each element. Unordered types are sorted, because a restart reorders them. */
function elementsOf(type: string, items: readonly string[]): (readonly string[])[] {
  const width = type === "hash" || type === "zset" ? 2 : 1;
  const elements = Array.from({ length: items.length / width }, (_, index) =>
    items.slice(index * width, (index + 1) * width),
  );
  // ZADD takes the score first.
  if (type === "zset") return elements.map((pair) => pair.reverse());
  if (type === "list") return elements;
  return elements.sort(([one = ""], [other = ""]) => (one < other ? -1 : 1));
}

/** Converts the reply to TIME. */
export function timeMs(reply: ClientReply): number {
  const [seconds = 0, microseconds = 0] = itemsOf(reply).map((part) => Number(textOf(part)));
  return seconds * 1000 + Math.floor(microseconds / 1000);
}
