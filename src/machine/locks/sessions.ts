/**
 * Sessions end with their last connection or its node, after a grace in which they may come back [L9].
 *
 * A client that gives up on a silent node comes back elsewhere, and the silent node carries out what it was
 * asked much later, behind all that has come since: so no order of these operations may matter. A
 * connection that takes a session up, or is granted what another one holds, takes nothing from that one;
 * and one that closes takes itself away alone.
 */
import { present } from "../../base/assert.ts";
import type { Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { strandedHolds } from "../legacy/provisional-holds.ts";
import type {
  LockNodeLostOperation,
  LockSessionAttachOperation,
  LockSessionEndOperation,
} from "./lock-operation.ts";
import { FEATURES } from "../feature-level.ts";
import type { Holder, NodeBoot, Session } from "./lock-records.ts";
import { ElementQueue } from "./lock-records.ts";
import { earlier, locksOf } from "./lock-facts.ts";
import { endWaitUngranted } from "./end-wait-ungranted.ts";
import { attachmentReply } from "./lost-sessions.ts";

/** A session that is there, and not one whose time is over. */
function findLiveSession(keyspace: Keyspace, id: string): Session | null {
  const session = keyspace.locks.sessions.find(id);
  if (session === null || session.deadlineMs === 0) return session;
  if (keyspace.nowMs <= session.deadlineMs) return session;
  endSession(keyspace, session);
  return null;
}

/** A connection has closed. */
export function detachSession(keyspace: Keyspace, operation: LockSessionEndOperation): Reply {
  const { node, boot } = operation;
  const session = findLiveSession(keyspace, operation.session);
  if (session?.isAt(operation) !== true) return 0;
  const isClosed = (home: NodeBoot): boolean => home.node === node && home.boot === boot;
  if (!keyspace.locks.sessions.removeNodes(session, isClosed)) {
    startSessionGrace(keyspace, session, operation.graceMs);
  }
  return 1;
}

/** A client has come back. */
export function attachSession(keyspace: Keyspace, operation: LockSessionAttachOperation): Reply {
  const session = findLiveSession(keyspace, operation.session);
  if (session !== null) resume(keyspace, session, operation);
  const lossRow = keyspace.locks.sessions.lost.find(operation.session)?.row ?? 0;
  return attachmentReply({ isKept: session !== null, lossRow });
}

/**
 * A connection asks for something that will belong to its session, and so has that session. As it came
 * back, nothing here may have belonged to the session yet; or its node was taken for lost since.
 */
export function keepAlive(
  keyspace: Keyspace,
  asker: NodeBoot & { readonly session: string },
): void {
  // Scripts ask in nobody's name.
  if (asker.session === "" || keyspace.level < FEATURES.sharedSessions) return;
  const session = findLiveSession(keyspace, asker.session);
  if (session === null || (session.deadlineMs === 0 && session.isAt(asker))) return;
  resume(keyspace, session, asker);
}

function resume(keyspace: Keyspace, session: Session, { node, boot }: NodeBoot): void {
  if (session.deadlineMs === 0 && keyspace.level >= FEATURES.sharedSessions) {
    keyspace.locks.sessions.addNode(session, node, boot);
  } else {
    keyspace.locks.sessions.setEnd(session, 0);
    keyspace.locks.sessions.move(session, node, boot);
    bindToLongest(keyspace, session);
  }
  // It may have its turn by now.
  for (let waiter = session.waiters; waiter !== null; waiter = waiter.next) {
    for (const lock of locksOf(waiter)) {
      (lock instanceof ElementQueue ? keyspace.locks.elements : keyspace.locks).touch(lock);
      // A waiter that holds all of its locks by now is next in line at none of them.
      if (lock.sharedHolders !== null && keyspace.level >= FEATURES.sharedWhileAway) {
        (lock.joined ??= []).push(waiter.owner);
      }
    }
  }
}

/**
 * A session comes with moving slots, from one of its homes; `endsMs` is 0 where it lives. This group may know it, too,
 * and either may have heard more: the longer life counts. Its node ends it again where that was too long.
 */
export function mergeSession(
  keyspace: Keyspace,
  from: NodeBoot & { readonly session: string },
  endsMs: Millis,
): void {
  const { sessions } = keyspace.locks;
  const known = sessions.find(from.session);
  if (known === null) {
    sessions.ensure(from);
    const added = present(sessions.find(from.session), "it was met");
    if (endsMs !== 0) sessions.setEnd(added, endsMs);
  } else if (endsMs === 0) {
    if (known.deadlineMs !== 0 || !known.isAt(from)) resume(keyspace, known, from);
  } else if (known.deadlineMs !== 0 && known.deadlineMs < endsMs) {
    sessions.setEnd(known, endsMs);
  }
}

/** Sessions that were merged have their holders now. */
export function bindAllToLongest(keyspace: Keyspace, ids: readonly string[]): void {
  for (const id of ids) {
    bindToLongest(keyspace, present(keyspace.locks.sessions.find(id), "it was merged"));
  }
}

/** A node is gone, or has started anew. */
export function nodeLost(keyspace: Keyspace, operation: LockNodeLostOperation): Reply {
  const { node, boot, graceMs } = operation;
  const isLost = (one: NodeBoot): boolean => one.node === node && one.boot <= boot;
  const sessions = keyspace.locks.sessions.all();
  for (const session of sessions) keyspace.locks.sessions.removeNodes(session, isLost);
  const stranded = sessions.filter((one) => !isLost(one)).flatMap((one) => strandedHolds(one));
  const lostHolds = stranded.filter(isLost);
  // Pending reacquires end first: they must not succeed a hold that ends with its session.
  releaseAll(
    keyspace,
    lostHolds.filter(({ auxiliary }) => auxiliary),
  );
  let count = 0;
  for (const session of sessions) {
    if (!isLost(session) || findLiveSession(keyspace, session.session) === null) continue;
    startSessionGrace(keyspace, session, graceMs);
    count += 1;
  }
  // After the waiters of those sessions, who must not get it.
  releaseAll(
    keyspace,
    lostHolds.filter(({ auxiliary }) => !auxiliary),
  );
  return count;
}

function startSessionGrace(keyspace: Keyspace, session: Session, graceMs: Millis): void {
  const endsMs = earlier(session.deadlineMs, keyspace.nowMs + graceMs);
  keyspace.locks.sessions.setEnd(session, endsMs);
  bindToLongest(keyspace, session);
  if (graceMs === 0) endSession(keyspace, session);
}

/** Sees to it that what is bound to this session among others ends with the one that lives longest. */
function bindToLongest({ locks }: Keyspace, session: Session): void {
  const shared: Holder[] = [];
  for (let holder = session.holders; holder !== null; holder = holder.next) {
    if (holder.lock.auxiliaryHolders !== null) shared.push(holder);
  }
  for (const holder of shared.sort((a, b) => a.row - b.row)) {
    if (holder.auxiliary && !holder.isBinding) continue;
    if (locks.holders.bindToLongest(holder)) locks.touch(holder.lock);
  }
}

/** Cancels what waits and frees what is bound, in order of row id; the session is then forgotten. */
export function endSession(keyspace: Keyspace, session: Session): void {
  const { locks } = keyspace;
  // Nothing of it is due by itself any more, also where nothing belonged to it.
  locks.sessions.setEnd(session, 0);
  const waiters = [];
  for (let waiter = session.waiters; waiter !== null; waiter = waiter.next) waiters.push(waiter);
  for (const waiter of waiters.sort((a, b) => a.row - b.row)) {
    endWaitUngranted(keyspace, waiter, null, "cancelled");
  }
  const holders = [];
  for (let holder = session.holders; holder !== null; holder = holder.next) holders.push(holder);
  // A group that owns every slot has the whole session, so no other group can keep a part of it.
  const mayLiveElsewhere = !keyspace.ownership.ownsEverything;
  if (holders.length > 0 && mayLiveElsewhere && keyspace.level >= FEATURES.lostSessions) {
    locks.sessions.lost.record(session.session, keyspace.nowMs, keyspace.limits.entryBytesMax);
  }
  releaseAll(keyspace, holders);
}

/** Ends what is bound to a session, in order of row id. */
function releaseAll({ locks }: Keyspace, holders: Holder[]): void {
  // Pending reacquires end first: one over the lost connection must not succeed a hold of that connection.
  const rank = ({ auxiliary }: Holder): number => (auxiliary ? 0 : 1);
  for (const holder of holders.sort((a, b) => rank(a) - rank(b) || a.row - b.row)) {
    // Freeing one may have freed others.
    if (holder.boundTo !== null) locks.endHolder(holder, "lost");
  }
}
