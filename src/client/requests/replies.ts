/** Parses the replies to LOCK.* commands into the client's types. Unknown fields are ignored. */
import type { RawReply } from "../connections/link.ts";

/** A holder of a lock. */
export interface LockHolder {
  readonly owner: string;
  /** The fencing token, which is higher than that of every earlier grant of this key. */
  readonly token: bigint;
  /** The hold count, which exceeds 1 only for reentrant locks. */
  readonly holds: number;
  /** The number of permits, or 1 in other modes. */
  readonly permits: number;
  /** The remaining lease in ms, or -1 if it never expires. */
  readonly remainingMs: number;
  /** How long the lock has been held, in ms. */
  readonly sinceMs: number;
  /** The session of the connection, or an empty string. */
  readonly session: string;
  /** The holder's address; empty if it is not known. */
  readonly address: string;
  /** The `CLIENT SETNAME` name of that connection, or an empty string. */
  readonly clientName: string;
  /** The user of that connection; empty if it is not known. */
  readonly user: string;
  /** The text that the holder gave as `data`. */
  readonly data: string;
}

/** A break or revocation of a lock. */
export interface LockIntervention {
  /** The reason that was given, or an empty string. */
  readonly reason: string;
  /** How long ago, in ms. */
  readonly agoMs: number;
  /** The address of the client that requested it; empty if it is not known. */
  readonly by: string;
  /** The `CLIENT SETNAME` name of that connection, or an empty string. */
  readonly byClientName: string;
  /** The user of that connection; empty if it is not known. */
  readonly byUser: string;
  /** Present if only the holds with these tokens are revoked. */
  readonly tokens?: readonly bigint[];
}

/** The state of a lock that has holders, waiters or options. */
export interface LockInfo {
  /** `free` if the lock has no holder or waiter, but has options or was recently broken. */
  readonly mode: "exclusive" | "shared" | "permits" | "free";
  /** The total number of permits, or 0 in other modes. */
  readonly limit: number;
  readonly holders: readonly LockHolder[];
  /** The number of waiters. */
  readonly waiters: number;
  /** The remaining delay before the lock can be granted again after an expiry, in ms. */
  readonly delayMs: number;
  /** The last revocation, or null. */
  readonly revoke: LockIntervention | null;
  /** The last break within the past hour, or null. */
  readonly lastBreak: LockIntervention | null;
  readonly options: LockOptions;
}

/** The options of a lock. The value 0 means the default. */
export interface LockOptions {
  /** The total number of permits, which overrides the requests' limit. */
  readonly limit: number;
  /** The order in which waiters are served. */
  readonly policy: "fifo" | "priority";
  /** The longest lease, in ms. */
  readonly maxTtlMs: number;
  /** How long nobody can acquire the lock after a lease or session has expired, in ms. */
  readonly delayMs: number;
  /** The maximum number of waiters. */
  readonly maxWaiters: number;
}

/** A queued request. */
export interface LockWaiter {
  readonly owner: string;
  readonly mode: "exclusive" | "shared" | "permits";
  readonly permits: number;
  readonly priority: number;
  /** The position in the queue, starting at 1. */
  readonly position: number;
  readonly waitedMs: number;
  /** The time until the request times out, in ms. */
  readonly remainingMs: number;
  readonly session: string;
  readonly address: string;
  /** The `CLIENT SETNAME` name of that connection, or an empty string. */
  readonly clientName: string;
  /** The user of that connection; empty if it is not known. */
  readonly user: string;
  /** The text that the waiter gave as `data`. */
  readonly data: string;
  /** The ticket of an asynchronous request, or an empty string. */
  readonly ticket: string;
}

/** A lock in the result of `client.list()`. */
export interface LockEntry extends LockInfo {
  readonly key: string;
}

/** The reply to a granted request. */
export interface GrantReply {
  /** In the order of the requested keys. */
  readonly tokens: readonly bigint[];
  /** `Infinity` if the lease never expires. */
  readonly remainingMs: number;
}

/** A reply that this version cannot parse. */
class UnreadableReply extends Error {
  override readonly name = "UnreadableReply";

  constructor(command: string) {
    super(`this version of the client cannot parse the reply to ${command}; update the client`);
  }
}

/** `[token, remaining-ms, holds]` of LOCK.ACQUIRE, `[token, remaining-ms]` of LOCK.RENEW, or nil. */
export function readGrant(command: string, reply: RawReply): GrantReply | null {
  if (reply === null) return null;
  const [token, remaining] = list(reply) ?? [];
  return { tokens: [readToken(command, token)], remainingMs: leaseMs(command, remaining) };
}

/** `[[[key, token]…], remaining-ms]` of LOCK.ACQUIREALL, or nil. */
export function readGrants(reply: RawReply, keys: readonly string[]): GrantReply | null {
  if (reply === null) return null;
  const command = "LOCK.ACQUIREALL";
  const [pairs, remaining] = list(reply) ?? [];
  const found = map(
    command,
    (list(pairs) ?? []).flatMap((pair) => list(pair)?.slice(0, 2) ?? []),
  );
  const tokens = keys.map((key) => readToken(command, found.get(key)));
  return { tokens, remainingMs: leaseMs(command, remaining) };
}

/** The map of LOCK.INFO, or nil. */
export function readInfo(command: string, reply: RawReply): LockInfo | null {
  if (reply === null) return null;
  const fields = map(command, reply);
  return {
    mode: fields.get("mode") === "free" ? "free" : mode(fields.get("mode")),
    limit: number(fields.get("limit")),
    holders: (list(fields.get("holders")) ?? []).map((holder) => readHolder(command, holder)),
    waiters: number(fields.get("waiters")),
    delayMs: number(fields.get("delay-ms")),
    revoke: readIntervention(command, fields.get("revoke")),
    lastBreak: readIntervention(command, fields.get("last-break")),
    options: readOptions(command, fields.get("options") ?? null),
  };
}

/** The map of LOCK.GETOPTIONS. Nil means that no option is set. */
export function readOptions(command: string, reply: RawReply): LockOptions {
  const fields = list(reply) === null ? new Map<string, RawReply>() : map(command, reply);
  return {
    limit: number(fields.get("limit")),
    policy: fields.get("policy") === "priority" ? "priority" : "fifo",
    maxTtlMs: number(fields.get("maxttl")),
    delayMs: number(fields.get("delay")),
    maxWaiters: number(fields.get("maxwaiters")),
  };
}

/** The array of LOCK.QUEUE. */
export function readQueue(reply: RawReply): LockWaiter[] {
  const command = "LOCK.QUEUE";
  return (list(reply) ?? []).map((waiter) => {
    const fields = map(command, waiter);
    return {
      owner: text(fields.get("owner")),
      mode: mode(fields.get("mode")),
      permits: number(fields.get("permits"), 1),
      priority: number(fields.get("priority")),
      position: number(fields.get("position")),
      waitedMs: number(fields.get("waited-ms")),
      remainingMs: number(fields.get("remaining-ms")),
      session: text(fields.get("session")),
      address: text(fields.get("address")),
      clientName: text(fields.get("client-name")),
      user: text(fields.get("user")),
      data: text(fields.get("data")),
      ticket: text(fields.get("ticket")),
    };
  });
}

/** `[next cursor, [map…]]` of LOCK.LIST. */
export function readList(reply: RawReply): {
  readonly cursor: string;
  readonly locks: readonly LockEntry[];
} {
  const command = "LOCK.LIST";
  const [cursor, locks] = list(reply) ?? [];
  return {
    cursor: mark(command, cursor),
    locks: (list(locks) ?? []).flatMap((lock) => {
      const info = readInfo(command, lock);
      return info === null ? [] : [{ key: text(map(command, lock).get("key")), ...info }];
    }),
  };
}

/** `[version, map]` of LOCK.WATCH, or nil when nothing changed in time. */
export function readWatch(
  reply: RawReply,
): { readonly version: string; readonly info: LockInfo | null } | null {
  if (reply === null) return null;
  const [version, info] = list(reply) ?? [];
  return { version: mark("LOCK.WATCH", version), info: readInfo("LOCK.WATCH", info ?? null) };
}

/** An event from a lock's channel. */
export interface LockMessage {
  /** `acquired`, `queued`, `renewed`, `released`, `expired`, `broken`, `revoked`, `lost`. */
  readonly event: string;
  /** The holder's token, or null for an event about a waiter. */
  readonly token: bigint | null;
  /** The reason that was given, or an empty string. */
  readonly reason: string;
}

/** Parses a message from a lock's channel. Returns null if it is not an event. */
export function readMessage(text: string): LockMessage | null {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    return null;
  }
  if (typeof parsed !== "object" || parsed === null || !("event" in parsed)) return null;
  const { event, token, reason } = parsed as Readonly<Record<string, unknown>>;
  if (typeof event !== "string") return null;
  return {
    event,
    token: typeof token === "string" && isToken(token) ? BigInt(token) : null,
    // Each character is one byte of UTF-8 text.
    reason: typeof reason === "string" ? Buffer.from(reason, "latin1").toString() : "",
  };
}

/** The reply to LOCK.ROUTES. */
export interface Routes {
  /** A fingerprint that is the same on all nodes of a cluster. It changes when the members change. */
  readonly cluster: string;
  /** The id of the node that replied. */
  readonly node: number;
  readonly routes: readonly {
    readonly hosts: readonly number[];
    /** The first and last hash slot of each range. */
    readonly ranges: readonly (readonly [number, number])[];
  }[];
}

export function readRoutes(reply: RawReply): Routes {
  const command = "LOCK.ROUTES";
  const numbers = (items: RawReply | undefined): number[] =>
    (list(items) ?? []).map((item) => readNumber(command, item));
  const fields = map(command, reply);
  return {
    cluster: text(fields.get("cluster")),
    node: readNumber(command, fields.get("node")),
    routes: (list(fields.get("routes")) ?? []).map((item) => {
      const route = map(command, item);
      const ranges = (list(route.get("ranges")) ?? []).map(numbers);
      return {
        hosts: numbers(route.get("hosts")),
        ranges: ranges.map(([first = 0, last = -1]) => [first, last] as const),
      };
    }),
  };
}

/** Parses a reply that must be a number. */
export function readNumber(command: string, reply: RawReply | undefined): number {
  if (typeof reply === "number") return reply;
  throw new UnreadableReply(command);
}

/** Parses a map, which RESP2 encodes as a list of names and values. */
function map(command: string, reply: RawReply): ReadonlyMap<string, RawReply> {
  const parts = list(reply);
  if (parts === null || parts.length % 2 !== 0) throw new UnreadableReply(command);
  const fields = new Map<string, RawReply>();
  for (let index = 0; index < parts.length; index += 2) {
    fields.set(text(parts[index]), parts[index + 1] ?? null);
  }
  return fields;
}

function readHolder(command: string, reply: RawReply): LockHolder {
  const fields = map(command, reply);
  return {
    owner: text(fields.get("owner")),
    token: readToken(command, fields.get("token")),
    holds: number(fields.get("holds"), 1),
    permits: number(fields.get("permits"), 1),
    remainingMs: number(fields.get("remaining-ms")),
    sinceMs: number(fields.get("since-ms")),
    session: text(fields.get("session")),
    address: text(fields.get("address")),
    clientName: text(fields.get("client-name")),
    user: text(fields.get("user")),
    data: text(fields.get("data")),
  };
}

function readIntervention(command: string, reply: RawReply | undefined): LockIntervention | null {
  if (reply === undefined || list(reply) === null) return null;
  const fields = map(command, reply);
  const tokens = list(fields.get("tokens"))?.filter(isToken).map(BigInt);
  return {
    ...(tokens === undefined ? {} : { tokens }),
    reason: text(fields.get("reason")),
    agoMs: number(fields.get("ago-ms")),
    by: text(fields.get("by") ?? fields.get("address")),
    byClientName: text(fields.get("by-client-name")),
    byUser: text(fields.get("by-user")),
  };
}

function list(reply: RawReply | undefined): readonly RawReply[] | null {
  return Array.isArray(reply) ? (reply as readonly RawReply[]) : null;
}

function isToken(reply: RawReply | undefined): reply is string {
  return typeof reply === "string" && /^[0-9]{1,20}$/.test(reply);
}

function readToken(command: string, reply: RawReply | undefined): bigint {
  if (isToken(reply)) return BigInt(reply);
  throw new UnreadableReply(command);
}

/** Parses a cursor or a version. */
function mark(command: string, reply: RawReply | undefined): string {
  if (typeof reply === "string" || typeof reply === "number") return String(reply);
  throw new UnreadableReply(command);
}

function leaseMs(command: string, reply: RawReply | undefined): number {
  const remainingMs = readNumber(command, reply);
  return remainingMs < 0 ? Infinity : remainingMs;
}

function text(reply: RawReply | undefined): string {
  return typeof reply === "string" || typeof reply === "number" ? String(reply) : "";
}

function number(reply: RawReply | undefined, otherwise = 0): number {
  if (typeof reply === "number") return reply;
  return typeof reply === "string" && /^-?[0-9]{1,15}$/.test(reply) ? Number(reply) : otherwise;
}

function mode(reply: RawReply | undefined): LockWaiter["mode"] {
  return reply === "shared" || reply === "permits" ? reply : "exclusive";
}
