/**
 * The fate of requests that waited, for the node that has sent them: the leader that told it, or was about to,
 * may be gone. Asked as a read, so that whoever leads answers, by a name that is none of a client's commands.
 */
import type { Millis } from "../../base/ids.ts";
import type { KeySlot } from "../../base/key-slots.ts";
import { PEER_BODY_SPLIT_BYTES } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Operation, OperationOf } from "../operation.ts";
import { replyBytes } from "../reply-content.ts";
import type { Grant } from "./grant.ts";
import { grantOf, grantReply, grantsReply } from "./grant.ts";
import type { LockWithdrawOperation } from "./lock-operation.ts";
import type { NodeBoot } from "./lock-records.ts";

const HAS_MOVED = 2;

type RequestId = Pick<LockWithdrawOperation, "session" | "node" | "boot" | "request">;

/** The end of a wait, as the client's node hears of it. */
export interface WaitEnd {
  readonly reply: Reply;
  /** The session lives at other nodes, too: its client may have gone there. */
  readonly elsewhere: boolean;
  /** Of an element: when the key that it came from ends, in group time; 0 for never. */
  readonly endsMs: Millis;
}

/** `unknown`: it ended so that nothing is left of it, or has not come yet. `moved`: another group may know. */
export type RequestState = "unknown" | "waiting" | "moved" | (WaitEnd & { readonly keys: number });

export function lookUpOperation(
  { node, boot }: NodeBoot,
  requests: readonly (Pick<RequestId, "session" | "request"> & { readonly slot?: KeySlot })[],
): Operation {
  const names = requests.map(({ session, request, slot = null }) => ({ session, request, slot }));
  return { kind: "lock-requests", node, boot, requests: names };
}

/** Reads the reply to {@link lookUpOperation}: the states of the first requests, or of all. */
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
 * Answers {@link lookUpOperation}; undefined for any other command. Elements may be long: the answer ends with the one
 * that fills a body, and the node asks about the rest again.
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
    // The answer to a wait for an element stays where it was given.
    const state =
      stateOf(keyspace, { session, node, boot, request }) ?? (isElsewhere ? HAS_MOVED : null);
    states.push(state);
    bytes += replyBytes(state, PEER_BODY_SPLIT_BYTES);
    if (bytes >= PEER_BODY_SPLIT_BYTES) break;
  }
  return states;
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
    // A read that comes across a lease that is over is done again when an entry has ended it.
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
