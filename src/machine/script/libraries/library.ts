/** The types with which each file of this directory describes one library. */
import type { Reply } from "../../../base/reply.ts";
import type { NativeProgram } from "../native-programs.ts";

export interface Library {
  /** Null for the scripts that many libraries and applications share. */
  readonly name: string | null;
  readonly scripts: readonly LibraryScript[];
  /** Recognises acquire scripts across the library's versions. The first match counts. */
  readonly acquirePatterns?: readonly AcquirePattern[];
  /** Recognises the scripts that renew or release a hash or sorted set, and write more than its TTL. */
  readonly upkeepPatterns?: readonly UpkeepPattern[];
  /** Matches the two arguments, joined by a space, of a script that must succeed after a release. */
  readonly releaseCheck?: RegExp;
  /** The keys of the library's locks with default settings. Without it, the key is the name that the application chose. */
  readonly lockKeys?: readonly NameRule[];
  readonly companions?: readonly Companion[];
  readonly bookkeeping?: readonly Bookkeeping[];
  /** Matches the keys of the library's queues and maps. Locks among them guard that data, and must stay with it. */
  readonly dataKeys?: RegExp;
  /** Matches the owners that the library generates. Give it only if no other program has that format. */
  readonly owner?: RegExp;
  /** True if the library divides its batch renewals by hash slot in a Redis Cluster, and so expects no atomicity. */
  readonly dividesBatches?: boolean;
  /** True if some of its holds have no owner, or store it where the state machine does not look. */
  readonly hidesOwners?: boolean;
  /** The ways in which a healthy holder ends its hold. */
  readonly endings: readonly HoldEnding[];
}

/**
 * - `delete`: the holder deletes the key.
 * - `remove`: it removes its element from a hash or sorted set.
 * - `shorten`: it cuts the lease short, possibly with a new value, and lets the key expire.
 * - `return`: it adds its permits to a counter, which names no owner.
 */
export type HoldEnding = "delete" | "remove" | "shorten" | "return";

export interface NameRule {
  /**
   * Literal text with these placeholders:
   *
   *     <name>    the name that the application gave the lock
   *     <tagged>  that name in braces, or unchanged if it contains a brace
   *     <part>    any text without a colon
   */
  readonly template: string;
  /** True if applications also give such names to other keys. */
  readonly isAmbiguous?: boolean;
}

/** A key or channel that belongs to a lock. A lock that is copied without its companion keys may be granted twice. */
export interface Companion extends NameRule {
  readonly kind: "key" | "channel";
  /** The key of the lock, if it is not `<name>`. */
  readonly lock?: string;
}

/**
 * Companions that the state machine treats specially. These patterns are part of the log format, so they never change,
 * and a new one needs a feature level.
 *
 * - `marker`: a string of one character that is no lock. Each Redlock port has its own.
 * - `latch`: a marker that records an unlock. Its TTL is the sum of the client's timeouts, and not a lease.
 * - `waiters`: a list or sorted set of waiters. Each Redlock port has its own.
 * - `collection`: a hash or sorted set whose elements are no holds.
 * - `counter-channel`: among a script's keys, it shows that the script's strings are counters.
 */
export interface Bookkeeping {
  readonly kind: "marker" | "latch" | "waiters" | "collection" | "counter-channel";
  readonly names: RegExp;
  readonly level?: number;
}

/** An acquire script may also renew a lock that the caller holds. `configure` sets the size of a semaphore or latch. */
export type ScriptPurpose = "acquire" | "renew" | "release" | "inspect" | "configure";

export interface LibraryScript {
  readonly purpose: ScriptPurpose;
  /** A script matches if it has the normal form of one of these texts. */
  readonly sources?: readonly string[];
  /** A script also matches by its SHA-1, which is all that EVALSHA shows. For a known text, `sources` take precedence. */
  readonly shas?: readonly string[];
  /** Replaces Lua, and counts no steps. Adding one therefore needs a feature level. */
  readonly program?: NativeProgram;
  /** The feature level from which `program` runs, if it is above 18. */
  readonly level?: number;
  /** See `ScriptEngine.isUnlock`. */
  readonly isUnlock?: boolean;
  /**
   * Replaces a script of one line, but only where its steps cannot affect the result (`ScriptHost.isSmallHashCall`).
   * Adding one needs no feature level.
   */
  readonly hashProgram?: NativeProgram;
  readonly nx?: NxScript;
  readonly batch?: BatchLayout;
}

/**
 * An acquire script that `--nx-wait` can queue. It must have no effect when it returns `busy`. On free keys, it must only
 * set each key to ARGV[1] for ARGV[2] milliseconds and return `granted`. Add a new one to
 * `test/server/locks/nx-attempts.test.ts`, which checks these rules against the Lua interpreter.
 */
export interface NxScript {
  /** The reply on success. `key-count` marks a script that locks all of its keys, and not only the first. */
  readonly granted: Reply | "key-count";
  readonly busy: 0 | null;
  /** The value that ARGV[3] must have for the script to take a free lock. */
  readonly thirdArgument?: string;
}

/**
 * A script that renews a batch of locks, each independently of the others.
 *
 *     KEYS    the keys of lock 1, the keys of lock 2, …
 *     ARGV    the leading arguments, the arguments of lock 1, the arguments of lock 2, …
 *     reply   an array with one element per lock, or nil
 */
export interface BatchLayout {
  /** The number of arguments that apply to all locks, such as the lease. */
  readonly leadingArgs: number;
  /** The number of keys of each lock. */
  readonly keys: number;
  /** If true, a lock's first argument counts its remaining arguments. Otherwise each lock has one argument. */
  readonly isCounted: boolean;
}

/** What an acquire script asks for. This affects only events, never the state or a reply. */
export interface Acquisition {
  /** A string script locks each of its KEYS. A collection script locks the first. */
  readonly type: "string" | "collection";
  readonly mode: "exclusive" | "shared";
  /** Indexes into ARGV, from 0. */
  readonly owner: number;
  readonly ttl: number;
}

/**
 * `owner` and `ttl` capture positions in ARGV, and all of `needs` must match too. The text is in lower case, with single
 * quotes, and without spaces around `,`, `=` and `(`.
 */
export interface AcquirePattern extends Pick<Acquisition, "type" | "mode"> {
  readonly needs: readonly RegExp[];
  readonly owner: RegExp;
  readonly ttl: RegExp;
}

export interface UpkeepPattern extends Pick<AcquirePattern, "needs" | "ttl"> {
  readonly purpose: "renew" | "release";
}
