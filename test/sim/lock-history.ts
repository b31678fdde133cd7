/** The requests and replies of lock clients, with their true times. */
import type { NodeId } from "../../src/base/ids.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { Plan } from "../../src/commands/plan.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
} from "../../src/machine/locks/lock-operation.ts";
import type { Ask } from "./dispatch.ts";
import type { Outcome } from "./history.ts";

/** The plans of lock commands, which simulated connections execute. */
export type LockAsk =
  | Ask
  | Extract<
      Plan,
      {
        readonly kind: "lock-wait" | "element-wait" | "lock-watch" | "lock-ticket" | "lock-session";
      }
    >;

/** One command of one client. */
export interface LockCall {
  /** From 1, in the order of invocation. */
  readonly id: number;
  readonly client: number;
  readonly node: NodeId;
  /** The number of the connection; a call ends with it. */
  readonly connection: number;
  readonly ask: LockAsk;
  readonly invokedMs: number;
  /** `Infinity` while the call is pending or if its outcome is unknown. */
  returnedMs: number;
  outcome: Outcome;
  reply: Reply;
  /** True if CLIENT UNBLOCK ended the wait. The request is then undone, and the reply is nil. */
  interrupted: boolean;
}

/** Returns the call's acquire operation, or null for other calls. */
export function claimOf({ ask }: LockCall): LockAcquireOperation | LockAcquireAllOperation | null {
  return ask.kind === "lock-wait" ? ask.operation : null;
}

export function keysOfClaim(
  claim: LockAcquireOperation | LockAcquireAllOperation,
): readonly string[] {
  return claim.kind === "lock-acquire" ? [claim.key] : claim.keys;
}

const QUEUED = /^\{?(?:mix|rw|sem|all|dead|quiet|poll):/;

/** Whether the lock engine's clients use the key. */
export const isQueued = (key: string): boolean => QUEUED.test(key);

/** Whether both plain Redis clients and lock clients use the key. */
export const isMixed = (key: string): boolean => key.startsWith("mix:");

/** Returns a lock's permit limit if it never changes during a run, otherwise 0. */
export function fixedLimit(key: string): number {
  return key === "sem:0" ? 2 : 0;
}

/** The part of a grant reply for one key. */
export interface ToldGrant {
  readonly key: string;
  readonly token: string;
}

/** Returns the grants in a call's reply. Nil, errors and tickets contain none. */
export function grantsOf(call: LockCall): readonly ToldGrant[] {
  const claim = claimOf(call);
  const { reply } = call;
  if (claim === null || call.outcome !== "answered" || !isArray(reply)) return [];
  const [first] = reply;
  if (claim.kind === "lock-acquire") {
    return typeof first === "string" ? [{ key: claim.key, token: first }] : [];
  }
  if (first === undefined || !isArray(first)) return [];
  return first.map((pair) => {
    const [key, token] = isArray(pair) ? pair : [];
    return { key: String(key), token: String(token) };
  });
}

export function isArray(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

/** A field of a map reply; undefined where there is none. */
export function fieldOf(reply: Reply, name: string): Reply | undefined {
  if (typeof reply !== "object" || reply === null || !("kind" in reply)) return undefined;
  if (reply.kind !== "map") return undefined;
  return reply.entries.find(([field]) => field === name)?.[1];
}
