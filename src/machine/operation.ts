/**
 * Operations: what a command asks of a group's state, already parsed and validated.
 *
 * An entry of the log is a batch of operations. Their meaning is fixed here and their bytes in
 * `wire/operation-codec.ts`; both are kept for ever, since old logs must replay alike. Strings hold
 * one character per byte. `db` is below `STATE_DATABASES`.
 *
 * A new command needs no kind of its own, see {@link CommandOperation}.
 */
import type { Millis, WallMillis } from "../base/ids.ts";
import type { KeySlot } from "../base/key-slots.ts";
import type { LockOperation } from "./locks/lock-operation.ts";

/** How a write treats the deadline of its key. */
export type ExpireMode =
  /** No deadline afterwards. */
  | "none"
  /** The deadline stays as it is. */
  | "keep"
  /** `expireMs` milliseconds of group time from the entry's stamp. */
  | "after"
  /** At the wall time `expireMs`, converted to group time with the entry's wall stamp. */
  | "at";

/** The condition of a SET or DELEX. `ifeq`/`ifne` compare the present value with `compare`. */
export type ValueCondition = "always" | "nx" | "xx" | "ifeq" | "ifne";

export interface SetOperation {
  readonly kind: "set";
  readonly db: number;
  readonly key: string;
  readonly value: string;
  readonly when: ValueCondition;
  readonly compare: string;
  readonly expireMode: ExpireMode;
  readonly expireMs: Millis | WallMillis;
  /** `status`: OK or nil (SET, SETEX) · `old`: the old value or nil (SET … GET, GETSET) · `integer`: 1 or 0 (SETNX). */
  readonly answer: "status" | "old" | "integer";
}

/** GETEX: reads and changes the deadline; mode `keep` reads only, `none` is PERSIST. */
export interface GetExpireOperation {
  readonly kind: "getex";
  readonly db: number;
  readonly key: string;
  readonly expireMode: ExpireMode;
  readonly expireMs: Millis | WallMillis;
}

/** MSET, MSETNX. `keys` and `values` have the same length. */
export interface MultiSetOperation {
  readonly kind: "mset";
  readonly db: number;
  readonly keys: readonly string[];
  readonly values: readonly string[];
  /** MSETNX: only if none of the keys exists. */
  readonly onlyIfNone: boolean;
}

/** INCR, DECR, INCRBY, DECRBY: adds a signed 64-bit number. */
export interface IncrementOperation {
  readonly kind: "increment";
  readonly db: number;
  readonly key: string;
  readonly by: bigint;
}

/**
 * EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT. Redis lets XX stand beside GT or LT: XX GT is GT, since GT
 * never applies to a key without deadline, but LT does, so XX LT is a condition of its own.
 */
export interface ExpireOperation {
  readonly kind: "expire";
  readonly db: number;
  readonly key: string;
  readonly expireMode: "after" | "at";
  readonly expireMs: Millis | WallMillis;
  readonly condition: "always" | "nx" | "xx" | "gt" | "lt" | "xx-lt";
}

/** DELEX and DELIFEQ: deletes one key when the condition holds; answers 1 or 0. */
export interface ConditionalDeleteOperation {
  readonly kind: "delex";
  readonly db: number;
  readonly key: string;
  readonly when: "always" | "ifeq" | "ifne";
  readonly compare: string;
}

/** RENAME, RENAMENX. */
export interface RenameOperation {
  readonly kind: "rename";
  readonly db: number;
  readonly key: string;
  readonly newKey: string;
  readonly onlyIfNone: boolean;
}

/** COPY. */
export interface CopyOperation {
  readonly kind: "copy";
  readonly db: number;
  readonly key: string;
  readonly newDb: number;
  readonly newKey: string;
  readonly replace: boolean;
}

/** Operations on one key without further arguments. */
export interface KeyOperation {
  readonly kind:
    | "get"
    | "getdel"
    | "strlen"
    | "type"
    | "persist"
    | "object-encoding"
    | "object-idletime"
    | "object-refcount";
  readonly db: number;
  readonly key: string;
}

/** Operations on several keys without further arguments. `delete` serves DEL and UNLINK. */
export interface KeysOperation {
  readonly kind: "delete" | "exists" | "touch" | "mget";
  readonly db: number;
  readonly keys: readonly string[];
}

/** APPEND. */
export interface AppendOperation {
  readonly kind: "append";
  readonly db: number;
  readonly key: string;
  readonly value: string;
}

/** TTL, PTTL (`absolute` false), EXPIRETIME, PEXPIRETIME (`absolute` true). */
export interface TimeToLiveOperation {
  readonly kind: "ttl";
  readonly db: number;
  readonly key: string;
  readonly unit: "s" | "ms";
  readonly absolute: boolean;
}

/** FLUSHDB (`db` given) and FLUSHALL (`db` null), for the keys of this group. */
export interface FlushOperation {
  readonly kind: "flush";
  readonly db: number | null;
}

/** KEYS and, with a cursor, one step of SCAN, over the keys of this group. */
export interface ScanOperation {
  readonly kind: "scan";
  readonly db: number;
  /** Row id to go on after; 0 to begin. Answers `[next row id or 0, [key…]]`. */
  readonly cursor: number;
  /** How many keys to look at. */
  readonly count: number;
  /** The last row id to look at. Only a guard carries it, see `moves/guard.ts`. */
  readonly through?: number;
  /** Glob pattern as in Redis, or null for all. */
  readonly match: string | null;
  /** Lower-case type name, or null for all. */
  readonly type: string | null;
}

/** DBSIZE, RANDOMKEY (`pick` is a random number below 2^32 drawn by the caller), per group. */
export interface DatabaseOperation {
  readonly kind: "dbsize" | "randomkey";
  readonly db: number;
  readonly pick: number;
}

/** EVAL, EVALSHA and their _RO forms. */
export interface EvalOperation {
  readonly kind: "eval";
  readonly db: number;
  /** SHA-1 of the script, 40 lower-case hex digits. */
  readonly sha: string;
  /** The script, or null where the group is known to have it. */
  readonly body: string | null;
  readonly keys: readonly string[];
  readonly args: readonly string[];
  readonly readOnly: boolean;
  /** Permissions of the script's user, as `MachineCommands` reads them; left out where nothing is refused. */
  readonly access?: string;
  /** If present, the script is rolled back when it touches a slot that is neither listed here nor that of a key. */
  readonly confinedTo?: readonly KeySlot[];
}

/**
 * An evaluation, always of one shape: most commands of a lock client are scripts, and the engine is slow with objects
 * whose fields differ or were copied by a spread.
 */
export function evalOperation(
  part: Omit<EvalOperation, "kind" | "access" | "confinedTo"> & {
    readonly access: string | undefined;
    readonly confinedTo?: readonly KeySlot[] | undefined;
  },
): EvalOperation {
  const { db, sha, body, keys, args, readOnly, access, confinedTo } = part;
  if (confinedTo !== undefined) {
    return access === undefined
      ? { kind: "eval", db, sha, body, keys, args, readOnly, confinedTo }
      : { kind: "eval", db, sha, body, keys, args, readOnly, access, confinedTo };
  }
  return access === undefined
    ? { kind: "eval", db, sha, body, keys, args, readOnly }
    : { kind: "eval", db, sha, body, keys, args, readOnly, access };
}

/** SCRIPT LOAD: answers the SHA-1. */
export interface ScriptLoadOperation {
  readonly kind: "script-load";
  /** The database of the tenant whose part of the cache keeps the script; left out for the common part. */
  readonly tenant?: number;
  readonly sha: string;
  readonly body: string;
}

/** SCRIPT FLUSH, for this group. */
export interface ScriptFlushOperation {
  readonly kind: "script-flush";
}

/**
 * A command as it was sent. Each replica executes it by the table of commands, so what it does may change with a
 * feature level only. New commands are this; the other kinds are from before.
 */
export interface CommandOperation {
  readonly kind: "command";
  readonly db: number;
  /** The name first. */
  readonly args: readonly string[];
  /** Those of the arguments that are keys, in their order. */
  readonly keys: readonly string[];
  readonly write: boolean;
}

/** A key as WATCH has seen it. */
export interface WatchedKey {
  readonly db: number;
  readonly key: string;
  /** See `versionOf`. */
  readonly version: string;
}

/**
 * EXEC: one operation after the other, with nothing of others in between; nothing at all, and a nil array for an
 * answer, where a watched key has changed.
 */
export interface TransactionOperation {
  readonly kind: "transaction";
  readonly watched: readonly WatchedKey[];
  /** None of them is a transaction. */
  readonly operations: readonly Operation[];
}

export type Operation =
  | CommandOperation
  | TransactionOperation
  | SetOperation
  | GetExpireOperation
  | MultiSetOperation
  | IncrementOperation
  | ExpireOperation
  | ConditionalDeleteOperation
  | RenameOperation
  | CopyOperation
  | KeyOperation
  | KeysOperation
  | AppendOperation
  | TimeToLiveOperation
  | FlushOperation
  | ScanOperation
  | DatabaseOperation
  | EvalOperation
  | ScriptLoadOperation
  | ScriptFlushOperation
  | LockOperation;

/** Kinds that never change state. Any other is taken for one that does, and passes through the log. */
const READS: ReadonlySet<Operation["kind"]> = new Set([
  ...(["get", "strlen", "type", "ttl", "exists", "touch", "mget"] as const),
  ...(["object-encoding", "object-idletime", "object-refcount"] as const),
  ...(["scan", "dbsize", "randomkey"] as const),
  ...(["lock-info", "lock-token", "lock-get-options", "lock-check", "lock-queue"] as const),
  ...(["lock-list", "lock-state", "lock-edges", "lock-deadlocks"] as const),
]);

/** True when an operation may change state and so must pass through the log. */
export function isWrite(operation: Operation): boolean {
  if (operation.kind === "command") return operation.write;
  if (operation.kind === "eval") return !operation.readOnly;
  if (operation.kind === "transaction") return operation.operations.some(isWrite);
  if (operation.kind === "getex") return operation.expireMode !== "keep";
  return !READS.has(operation.kind);
}

/**
 * The key of an operation on one key, or null for those on several keys or none: spares the hot
 * path an array per command.
 */
export function soleKey(operation: Operation): string | null {
  if (operation.kind === "command") {
    return operation.keys.length === 1 ? (operation.keys[0] ?? null) : null;
  }
  return "key" in operation && !("newKey" in operation) ? operation.key : null;
}

const NO_KEYS: readonly string[] = [];

/** All keys of an operation, in the order given; empty for one that concerns a whole group. */
export function operationKeys(operation: Operation): readonly string[] {
  if (operation.kind === "transaction") {
    const watched = operation.watched.map(({ key }) => key);
    return [...watched, ...operation.operations.flatMap(operationKeys)];
  }
  if ("keys" in operation) return operation.keys;
  if ("newKey" in operation) return [operation.key, operation.newKey];
  return "key" in operation ? [operation.key] : NO_KEYS;
}
