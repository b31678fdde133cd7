/** The types with which each file of this directory describes one library's scripts. */
import type { Reply } from "../../../base/reply.ts";
import type { NativeProgram } from "../native-programs.ts";

export interface Library {
  /** Null for the scripts that many libraries and applications share. */
  readonly name: string | null;
  readonly scripts: readonly LibraryScript[];
  /** Recognises acquire scripts across the library's versions. The first match counts. */
  readonly acquirePatterns?: readonly AcquirePattern[];
  /** Recognises the scripts that renew or release a hash or sorted set, and write more than its TTL. */
  readonly upkeepPatterns?: readonly Pick<AcquirePattern, "needs" | "ttl">[];
}

/** An acquire script may also renew a lock that the caller holds. */
export type ScriptPurpose = "acquire" | "renew" | "release";

export interface LibraryScript {
  readonly purpose: ScriptPurpose;
  /** A script matches if it has the normal form of one of these texts. */
  readonly sources?: readonly string[];
  /** A script also matches by its SHA-1. */
  readonly shas?: readonly string[];
  /** Replaces Lua, and counts no steps. Adding one therefore needs a feature level. */
  readonly program?: NativeProgram;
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
 *     ARGV    the lease, the arguments of lock 1, the arguments of lock 2, …
 *     reply   an array with one element per lock
 */
export interface BatchLayout {
  /** If true, each lock has a second key: the prefix of undeclared keys that the script also renews. */
  readonly hasPrefix: boolean;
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
