/**
 * Looks up the state of blocked requests for the node that sent them. The node uses this read when a notification may
 * have been lost, for example after a leader change.
 */
import type { Millis } from "../../base/ids.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { PEER_BODY_SPLIT_BYTES } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Operation, OperationOf } from "../operation.ts";
import { idOfCopy, requestOf } from "../receipts/wait-record.ts";
import { replyBytes } from "../replies/reply-content.ts";
import type { Grant } from "./grant.ts";
import { grantOf, grantReply, grantsReply } from "./grant.ts";
import type { LockWithdrawOperation } from "./lock-operation.ts";
import type { NodeBoot } from "./lock-records.ts";

const HAS_MOVED = 2;

type RequestId = Pick<LockWithdrawOperation, "session" | "node" | "boot" | "request">;

/** The outcome of a wait, as it is reported to the client's node. */
export interface WaitEnd {
  readonly reply: Reply;
  /** True if the session is also attached to another node, which the client may be using now. */
  readonly elsewhere: boolean;
  /** For a popped element, the group time at which its key expires. Otherwise 0. */
  readonly endsMs: Millis;
}

/**
 * The state of a blocked request in a group. `unknown` means that it has not arrived yet or has already ended,
 * and `moved` that another group may have it.
 */
export type RequestState = "unknown" | "waiting" | "moved" | (WaitEnd & { readonly keys: number });

export function lookUpOperation(
  { node, boot }: NodeBoot,
  requests: readonly (Pick<RequestId, "session" | "request"> & { readonly slot?: KeySlot })[],
): Operation {
  const names = requests.map(({ session, request, slot = null }) => ({ session, request, slot }));
  return { kind: "lock-requests", node, boot, requests: names };
}

/** Parses the reply to {@link lookUpOperation}. It may cover only the first requests. */
export function requestStates(reply: Reply): readonly RequestState[] {
  return (reply as readonly Reply[]).map((state): RequestState => {
    if (state === null) return "unknown";
    if (state === 1) return "waiting";
    if (state === HAS_MOVED) return "moved";
    const [answer = null, elsewhere, endsMs, keys] = state as readonly Reply[];
    return {
      reply: answer,
      elsewhere: elsewhere === 1,
      endsMs: Number(endsMs),
      keys: Number(keys),
    };
  });
}

/**
 * Returns the states of the requests, in order. Popped elements can be large, so the reply stops once it fills a peer
 * message, and the node asks again for the rest.
 */
export function lookUp(
  keyspace: Keyspace,
  { node, boot, requests }: OperationOf<"lock-requests">,
): Reply {
  const states: Reply[] = [];
  let bytes = 0;
  const { hasMoved, slots } = keyspace.ownership;
  for (const { session, request, slot } of requests) {
    const isElsewhere = hasMoved && slot !== null && !slots.has(slot);
    // Search before reporting a move, because the stored reply of a pop stays in the group that produced it.
    const state =
      stateOfCopy(keyspace, { session, node, boot, request }) ?? (isElsewhere ? HAS_MOVED : null);
    states.push(state);
    bytes += replyBytes(state, PEER_BODY_SPLIT_BYTES);
    if (bytes >= PEER_BODY_SPLIT_BYTES) break;
  }
  return states;
}

/** Returns the grant that a request holds, or null. The request must not be waiting. */
export function grantOfRequest(keyspace: Keyspace, requestId: RequestId): Reply {
  const state = stateOf(keyspace, requestId);
  return Array.isArray(state) ? (state[0] as Reply) : null;
}

/** The lock tables know a named wait under the numbers of its origin, but only its claimant may see it [S9]. */
function stateOfCopy(keyspace: Keyspace, requestId: RequestId): Reply {
  const receipt = keyspace.receipts.ofCopy(requestId);
  if (receipt === undefined) return stateOf(keyspace, requestId);
  const { wait, reply, kinds } = receipt;
  if (idOfCopy(wait.claimant) !== idOfCopy(requestId)) return null;
  // A stored grant may have ended since.
  const isGrant = Array.isArray(reply) && !kinds.endsWith("element-pop");
  const isFinal = wait.state !== "queued" && reply !== undefined && !isGrant;
  return isFinal ? [reply, 0, wait.endsMs, 1] : stateOf(keyspace, requestOf(wait));
}

function stateOf(keyspace: Keyspace, requestId: RequestId): Reply {
  const { locks } = keyspace;
  if (locks.sessions.waiterOf(requestId) !== null) return 1;
  const element = locks.elements.answers.find(requestId);
  if (element !== null) return [element.replies[0]?.reply ?? null, 0, element.endsMs, 1];
  const { session, node, boot, request } = requestId;
  const grants: Grant[] = [];
  let isAll = false;
  for (const holder of locks.holders.ofRequest(session, node, boot, request)) {
    const { lock } = holder;
    const { item, key } = lock;
    // If this lookup finds an expired lease, the replica repeats the read after the expiry has been logged.
    if (item === null || keyspace.lookup(item.db, key) !== item) continue;
    const isSuspended = holder === lock.suspendedSharedHold;
    if (isSuspended && locks.holders.suspendedSharedHoldOf(lock) === null) continue;
    isAll = holder.all;
    const owner = lock.mode === "exclusive" && !isSuspended ? item.value : holder.owner;
    const grant = holder.auxiliary ? grantOf(item, lock, owner) : { key, item, holder };
    if (grant !== null) grants.push(grant);
  }
  const [first] = grants;
  if (first === undefined) return null;
  const reply = isAll ? grantsReply(keyspace, grants) : grantReply(keyspace, first);
  const elsewhere = locks.sessions.find(session)?.isElsewhere({ node, boot }) === true;
  return [reply, elsewhere ? 1 : 0, 0, grants.length];
}
