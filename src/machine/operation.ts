/**
 * The types of operations. An operation is a parsed and validated request to the state of one group,
 * and a log entry is a batch of operations.
 *
 * The types are derived from the definitions in `operations/`, which also document the fields.
 */
import type { KeySlot } from "../base/slots/key-slots.ts";

/**
 * `operations/table.ts` adds the union of all operations to this interface. The table imports the apply
 * functions, so they cannot import their parameter types from the table.
 */
export interface OperationTable {}

export type Operation = OperationTable["operation"];

export type OperationOf<Kind extends Operation["kind"]> = Extract<
  Operation,
  { readonly kind: Kind }
>;

export type SetOperation = OperationOf<"set">;
export type ExpireMode = SetOperation["expireMode"];
export type ValueCondition = SetOperation["when"];
export type ExpireOperation = OperationOf<"expire">;
export type RenameOperation = OperationOf<"rename">;
export type CopyOperation = OperationOf<"copy">;
export type TimeToLiveOperation = OperationOf<"ttl">;
export type ScanOperation = OperationOf<"scan">;
export type EvalOperation = OperationOf<"eval">;
export type ScriptLoadOperation = OperationOf<"script-load">;
export type CommandOperation = OperationOf<"command">;

/** The keyspace operations that take one key and no other argument. */
export type KeyOperation = OperationOf<
  | "get"
  | "getdel"
  | "strlen"
  | "type"
  | "persist"
  | "object-encoding"
  | "object-idletime"
  | "object-refcount"
>;

/** The keyspace operations that take a list of keys and no other argument. */
export type KeysOperation = OperationOf<"delete" | "exists" | "touch" | "mget">;

/** A key and the version that it had when the client sent WATCH, see `versionOf`. */
export interface WatchedKey {
  readonly db: number;
  readonly key: string;
  readonly version: string;
}

/**
 * EXEC: runs the operations in order, with no other operation in between. If a watched key has changed,
 * nothing runs and the reply is a nil array. This type is recursive, so it cannot be derived.
 */
export interface TransactionOperation {
  readonly kind: "transaction";
  readonly watched: readonly WatchedKey[];
  /** Transactions cannot be nested. */
  readonly operations: readonly Operation[];
}

/** The condition for a guarded operation: the group owns this slot, or its slot ownership still has this version. */
export type Expectation = { readonly slot: KeySlot } | { readonly version: number };

/** Runs the operation only if the expectation holds, see `moves/guard.ts`. This type is recursive, too. */
export interface GuardOperation {
  readonly kind: "guard";
  readonly expected: Expectation;
  readonly operation: Operation;
}

/** A read that an agent has resent. It fails if a later write of its stream has run. This type is recursive, too. */
export interface ResentReadOperation {
  readonly kind: "resent-read";
  /** These four fields are those of the command's name. */
  readonly user: string;
  readonly stream: string;
  readonly offset: number;
  readonly stamp: number;
  readonly operation: Operation;
}

/**
 * Builds an EVAL operation from an object literal. Most lock clients send mainly scripts, and V8 is slow
 * to read objects that were built with a spread or whose properties differ in order.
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
