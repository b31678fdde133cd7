/** The history that checkers verify: client requests and replies, with their true times. */
import type { GroupId, NodeId } from "../../src/base/ids.ts";
import type { Reply } from "../../src/base/reply.ts";

/** A client's request. Owners, values, amounts and lengths are all unique within a run. */
export type Action =
  | {
      readonly kind: "acquire";
      readonly key: string;
      readonly owner: string;
      readonly ttlMs: number;
    }
  | { readonly kind: "release"; readonly key: string; readonly owner: string }
  | {
      readonly kind: "extend";
      readonly key: string;
      readonly owner: string;
      readonly ttlMs: number;
    }
  | { readonly kind: "expire"; readonly key: string; readonly ttlMs: number }
  | { readonly kind: "add"; readonly key: string; readonly by: number }
  /** MSET, or an equivalent transaction or script. */
  | {
      readonly kind: "put";
      readonly keys: readonly string[];
      readonly value: string;
      readonly by?: "transaction" | "script";
    }
  | { readonly kind: "get"; readonly key: string }
  /** WATCH and GET: answers `[[version], value]`. */
  | { readonly kind: "watch"; readonly key: string }
  /** MULTI, SET, EXEC: nil where the key has changed since it was watched. */
  | {
      readonly kind: "swap";
      readonly key: string;
      readonly version: string;
      readonly from: string | null;
      readonly value: string;
    }
  /**
   * An atomic read: MGET within one slot, or a transaction. With `parts`, an MGET that may read each key at a
   * different time.
   */
  | {
      readonly kind: "get-all";
      readonly keys: readonly string[];
      readonly by?: "transaction" | "parts";
    }
  | { readonly kind: "ttl"; readonly key: string }
  | { readonly kind: "token"; readonly key: string }
  /** An exclusive LOCK.ACQUIRE, which eventually returns a grant or nil. */
  | {
      readonly kind: "lock";
      readonly key: string;
      readonly owner: string;
      readonly ttlMs: number;
      readonly waitMs: number;
    }
  /** LOCK.RELEASE. */
  | { readonly kind: "unlock"; readonly key: string; readonly owner: string }
  /** LOCK.RENEW: answers a grant or nil. */
  | {
      readonly kind: "renew";
      readonly key: string;
      readonly owner: string;
      readonly ttlMs: number;
    }
  /** LOCK.BREAK. Each call has a unique reason. */
  | { readonly kind: "break"; readonly key: string; readonly reason: string };

/** How a call ended. `unknown`: it may or may not have taken effect, and may still. */
export type Outcome = "pending" | "answered" | "refused" | "unknown";

/** One operation of one client. */
export interface Call {
  /** From 1, in the order of invocation. */
  readonly id: number;
  readonly client: number;
  readonly node: NodeId;
  /** The group that its first key is in before any move. */
  readonly group: GroupId;
  readonly action: Action;
  /** True time when it was handed to a node. */
  readonly invokedMs: number;
  /** The start of the lease, if a checker has changed `invokedMs`. */
  readonly askedMs?: number;
  /** The true time of the reply. `Infinity` while the call is pending or if its outcome is unknown. */
  returnedMs: number;
  outcome: Outcome;
  reply: Reply;
}

export function keysOf(action: Action): readonly string[] {
  return "keys" in action ? action.keys : [action.key];
}

/** Whether an action can change anything. */
export function changes(action: Action): boolean {
  switch (action.kind) {
    case "acquire":
    case "release":
    case "extend":
    case "expire":
    case "add":
    case "put":
    case "swap":
    case "lock":
    case "unlock":
    case "renew":
    case "break":
      return true;
    case "get":
    case "watch":
    case "get-all":
    case "ttl":
    case "token":
      return false;
  }
}
