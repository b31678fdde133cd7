/**
 * The stored rows of lock records, and their contribution to the state digest. Startup may read a million rows, so each
 * is built as one object literal. A spread would cost microseconds per row.
 */
import { assert } from "../../base/assert.ts";
import { DATABASES, STATE_DATABASES } from "../../base/limits.ts";
import type { Digest } from "../checks/digest.ts";
import { COPY, extendRow, rowFormat } from "../checkpoint/row-fields.ts";
import type { RowFields } from "../checkpoint/row-fields.ts";
import { markOf } from "../checkpoint/row-ledger.ts";
import { ElementAnswer } from "./pops/element-answers.ts";
import { inOrder } from "./lock-facts.ts";
import { LOCK_MODES, LOCK_POLICIES } from "./lock-operation.ts";
import type { LockNotice, LockOptions, LockRecord, Polling } from "./lock-records.ts";
import {
  ElementQueue,
  Holder,
  Lock,
  MovedWaiter,
  Place,
  PLACE_PHASES,
  SequenceRecord,
  Session,
  Ticket,
  TICKET_STATES,
  Waiter,
} from "./lock-records.ts";
import type { LockTable } from "./lock-table.ts";
import { LostSession } from "./lost-sessions.ts";

/**
 * The state of a lock that is not in the rows of its holders and waiters. `needsRow` decides whether a lock has one.
 */
export const LOCK_ROW = rowFormat((fields, from: Lock) => ({
  kind: "lock" as const,
  row: fields.varint(from.row),
  db: fields.db(from.db),
  key: fields.text(from.key),
  version: fields.varint(from.version),
  limit: fields.varint(from.limit),
  options: fields.part(OPTIONS, from.options),
  delayUntilMs: fields.number(from.delayUntilMs),
  revoke: fields.optionalPart(NOTICE, from.revoke),
  lastBreak: fields.optionalPart(NOTICE, from.lastBreak),
  ...revokedTokensProperty(fields.lastText(from.revokedTokens ?? "")),
}));

/** An empty property would change the digest of a row from below the feature `breakOneHold`. */
function revokedTokensProperty(revokedTokens: string): { readonly revokedTokens?: string } {
  return revokedTokens === "" ? {} : { revokedTokens };
}

const OPTIONS = (fields: RowFields, from: LockOptions): LockOptions => ({
  limit: fields.varint(from.limit),
  policy: fields.word(LOCK_POLICIES, from.policy),
  maxTtlMs: fields.number(from.maxTtlMs),
  delayMs: fields.number(from.delayMs),
  maxWaiters: fields.varint(from.maxWaiters),
});

const NOTICE = (fields: RowFields, from: LockNotice): LockNotice => ({
  reason: fields.text(from.reason),
  address: fields.text(from.address),
  atMs: fields.number(from.atMs),
});

/**
 * The checkpoint row of a holder. For an exclusive hold, the owner, times and token are in the key's row instead.
 * If a key has both a shared and an exclusive holder row, the shared one was suspended by an upgrade.
 */
export const HOLDER_ROW = rowFormat((fields, from: Holder) => ({
  kind: "holder" as const,
  row: fields.varint(from.row),
  db: fields.db(from.db),
  key: fields.text(from.key),
  version: fields.varint(from.version),
  mode: fields.word(LOCK_MODES, from.mode),
  owner: fields.text(from.owner),
  tokenEpoch: fields.varint(from.tokenEpoch),
  tokenCounter: fields.varint(from.tokenCounter),
  deadlineMs: fields.number(from.deadlineMs),
  sinceMs: fields.number(from.sinceMs),
  holds: fields.varint(from.holds),
  permits: fields.varint(from.permits),
  delayMs: fields.number(from.delayMs),
  bind: fields.flag(0, from.bind),
  provisional: fields.flag(1, from.provisional),
  all: fields.flag(2, from.all),
  auxiliary: fields.flag(3, from.auxiliary),
  superseded: fields.flag(4, from.superseded),
  session: fields.text(from.session),
  node: fields.optionalNode(from.node),
  boot: fields.varint(from.boot),
  request: fields.varint(from.request),
  address: fields.text(from.address),
  data: fields.text(from.data),
}));

export const WAITER_ROW = rowFormat((fields, from: Waiter) => ({
  kind: "waiter" as const,
  row: fields.varint(from.row),
  place: fields.varint(from.place),
  db: fields.db(from.db),
  keys: fields.texts(from.keys),
  owner: fields.text(from.owner),
  mode: fields.word(LOCK_MODES, from.mode),
  permits: fields.varint(from.permits),
  ttlMs: fields.number(from.ttlMs),
  priority: fields.varint(from.priority),
  reentrant: fields.flag(2, from.reentrant),
  bind: fields.flag(0, from.bind),
  provisional: fields.flag(1, from.provisional),
  all: fields.flag(3, from.all),
  upgrade: fields.flag(4, from.upgrade),
  async: fields.flag(5, from.async),
  claimMs: fields.number(from.claimMs),
  delayMs: fields.number(from.delayMs),
  arrivedMs: fields.number(from.arrivedMs),
  deadlineMs: fields.number(from.deadlineMs),
  session: fields.text(from.session),
  node: fields.optionalNode(from.node),
  boot: fields.varint(from.boot),
  request: fields.varint(from.request),
  address: fields.text(from.address),
  data: fields.text(from.data),
}));

/** An asynchronous waiter from another group, whose ticket differs from its row id. */
export const MOVED_WAITER_ROW = rowFormat((fields, from: Waiter) =>
  extendRow(WAITER_ROW(fields, from), {
    kind: "moved-waiter" as const,
    ticket: fields.varint(from.ticket),
  }),
);

/** The row for the queue entry of a client that polls with `SET NX`. */
export const POLLING_WAITER_ROW = rowFormat((fields, from: Place) =>
  extendRow(WAITER_ROW(fields, from), {
    kind: "polling-waiter" as const,
    polling: fields.part(POLLING, from.polling),
  }),
);

const POLLING = (fields: RowFields, from: Polling): Polling => ({
  phase: fields.word(PLACE_PHASES, from.phase),
  waitId: fields.text(from.waitId),
  retryMs: fields.number(from.retryMs),
  blockedMs: fields.number(from.blockedMs),
  absentMs: fields.number(from.absentMs),
  turnMs: fields.number(from.turnMs),
});

/** A blocked pop. Its row id determines its queue position. */
export const ELEMENT_WAITER_ROW = rowFormat((fields, from: Waiter) => ({
  kind: "element-waiter" as const,
  row: fields.varint(from.row),
  db: fields.db(from.db),
  keys: fields.texts(from.keys),
  arrivedMs: fields.number(from.arrivedMs),
  deadlineMs: fields.number(from.deadlineMs),
  session: fields.text(from.session),
  node: fields.optionalNode(from.node),
  boot: fields.varint(from.boot),
  request: fields.varint(from.request),
  address: fields.text(from.address),
  data: fields.text(from.data),
}));

/** The stored reply to a blocking pop. */
export const ELEMENT_ANSWER_ROW = rowFormat((fields, from: ElementAnswer) => ({
  kind: "element-answer" as const,
  row: fields.varint(from.row),
  node: fields.node(from.node),
  boot: fields.varint(from.boot),
  request: fields.varint(from.request),
  endsMs: fields.number(from.endsMs),
  deadlineMs: fields.number(from.deadlineMs),
  replies: fields.replies(0, from.replies),
  ...keptInProperty(fields.lastText(from.keptIn ?? "")),
}));

/** An empty property would change the digest of a row from below the feature `keptElements`. */
function keptInProperty(keptIn: string): Pick<ElementAnswer, "keptIn"> {
  return keptIn === "" ? {} : { keptIn };
}

export const SESSION_ROW = rowFormat((fields, from: Session) => ({
  kind: "session" as const,
  row: fields.varint(from.row),
  version: fields.varint(from.version),
  session: fields.text(from.session),
  node: fields.optionalNode(from.node),
  boot: fields.varint(from.boot),
  endsMs: fields.number(from.endsMs),
}));

/** The tombstone of a session that lost bound locks in this group. */
export const LOST_SESSION_ROW = rowFormat((fields, from: LostSession) => ({
  kind: "lost-session" as const,
  row: fields.varint(from.row),
  session: fields.text(from.session),
  deadlineMs: fields.number(from.deadlineMs),
}));

/** A ticket that is no longer pending. */
export const TICKET_ROW = rowFormat((fields, from: Ticket) => ({
  kind: "ticket" as const,
  row: fields.varint(from.row),
  version: fields.varint(from.version),
  ticket: fields.varint(from.ticket),
  state: fields.word(TICKET_STATES, from.state),
  db: fields.db(from.db),
  key: fields.text(from.key),
  owner: fields.text(from.owner),
  tokenEpoch: fields.varint(from.tokenEpoch),
  tokenCounter: fields.varint(from.tokenCounter),
  deadlineMs: fields.number(from.deadlineMs),
}));

/** The row for an acquisition of one key whose requests have SEQ numbers. */
export const SEQUENCE_ROW = rowFormat((fields, from: SequenceRecord) => ({
  kind: "sequence" as const,
  row: fields.varint(from.row),
  version: fields.varint(from.version),
  db: fields.db(from.db),
  key: fields.text(from.key),
  owner: fields.text(from.owner),
  id: fields.text(from.id),
  number: fields.varint(from.number),
  token: fields.text(from.token),
  isOwn: fields.flag(0, from.isOwn),
  suspendedToken: fields.text(from.suspendedToken),
  isSuspendedOwn: fields.flag(1, from.isSuspendedOwn),
  node: fields.optionalNode(from.node),
  boot: fields.varint(from.boot),
  request: fields.varint(from.request),
  deadlineMs: fields.number(from.deadlineMs),
}));

export type HolderRow = ReturnType<typeof HOLDER_ROW>;

export type LockStateRow =
  | HolderRow
  | ReturnType<
      | typeof LOCK_ROW
      | typeof WAITER_ROW
      | typeof MOVED_WAITER_ROW
      | typeof POLLING_WAITER_ROW
      | typeof ELEMENT_WAITER_ROW
      | typeof ELEMENT_ANSWER_ROW
      | typeof SESSION_ROW
      | typeof LOST_SESSION_ROW
      | typeof TICKET_ROW
      | typeof SEQUENCE_ROW
    >;

/**
 * Returns a value that changes whenever a record's row changes. Waiters need no version counter, because they
 * change at most once, when an upgrade becomes an ordinary request.
 */
export function markOfRecord(record: {
  readonly row: number;
  readonly version?: number;
  readonly upgrade?: boolean;
}): number {
  const { row, upgrade, version = upgrade === true ? 2 : 1 } = record;
  return markOf({ row, tokenCounter: version, deadlineMs: 0, writtenMs: 0 });
}

export function toRecordRow(record: LockRecord): LockStateRow {
  if (record instanceof Holder) return HOLDER_ROW(COPY, record);
  if (record instanceof MovedWaiter) return MOVED_WAITER_ROW(COPY, record);
  if (record instanceof Place) return POLLING_WAITER_ROW(COPY, record);
  if (record instanceof Waiter) {
    const isForElement = record.lock instanceof ElementQueue;
    return isForElement ? ELEMENT_WAITER_ROW(COPY, record) : WAITER_ROW(COPY, record);
  }
  if (record instanceof Lock) return LOCK_ROW(COPY, record);
  if (record instanceof Session) return SESSION_ROW(COPY, record);
  if (record instanceof ElementAnswer) return ELEMENT_ANSWER_ROW(COPY, record);
  if (record instanceof LostSession) return LOST_SESSION_ROW(COPY, record);
  if (record instanceof SequenceRecord) return SEQUENCE_ROW(COPY, record);
  assert(record instanceof Ticket, "there are no other records");
  return TICKET_ROW(COPY, record);
}

/** Adds all lock records to the digest, except exclusive holders, which are added with their items. */
export function digestLocks(digest: Digest, locks: LockTable): void {
  const add = (record: LockRecord): true => {
    digestRecord(digest, record);
    return true;
  };
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    if (db >= DATABASES && !locks.records.isInUse(db)) continue;
    const records = locks.records.of(db);
    if (db >= DATABASES && records.size === 0) continue;
    digest.addNumber(records.size);
    records.visitAfter(0, (lock) => {
      digestLock(digest, lock);
      return true;
    });
  }
  digest.addNumber(locks.waiters.rows.size);
  locks.waiters.rows.visitAfter(0, add);
  locks.elements.waiters.rows.visitAfter(0, add);
  for (const answer of locks.elements.answers) add(answer);
  digest.addNumber(locks.sessions.rows.size);
  locks.sessions.rows.visitAfter(0, add);
  for (const lost of locks.sessions.lost) add(lost);
  const tickets = [...locks.tickets.byNumber.values()].sort((a, b) => a.row - b.row);
  digest.addNumber(tickets.length);
  tickets.forEach(add);
  [...locks.sequences.all.values()].sort((a, b) => a.row - b.row).forEach(add);
  digest.addNumber(locks.deadlockLook);
  digest.addNumber(locks.deadlocks.length);
  for (const { atMs, db, key, cycle } of locks.deadlocks) {
    digest.addNumber(atMs);
    digest.addNumber(db);
    digest.addString(key);
    digestValue(digest, cycle);
  }
}

/** Adds a lock's record and its holders, except the exclusive holder, which belongs to the key. */
export function digestLock(digest: Digest, lock: Lock): void {
  const add = (record: LockRecord): void => digestRecord(digest, record);
  add(lock);
  if (lock.suspendedSharedHold !== null) add(lock.suspendedSharedHold);
  [...(lock.auxiliaryHolders ?? [])].sort((a, b) => a.row - b.row).forEach(add);
  inOrder(lock.sharedHolders ?? new Map()).forEach(add);
}

/** Adds every field of the record's row, in the order of its format. */
export function digestRecord(digest: Digest, record: LockRecord): void {
  for (const value of Object.values(toRecordRow(record))) digestValue(digest, value);
}

function digestValue(digest: Digest, value: unknown): void {
  if (typeof value === "string") digest.addString(value);
  else if (typeof value === "number") digest.addNumber(value);
  else if (typeof value === "boolean") digest.addNumber(value ? 1 : 0);
  else if (value === null || value === undefined) digest.addNumber(-1);
  else {
    const parts = Object.values(value) as readonly unknown[];
    digest.addNumber(parts.length);
    for (const part of parts) digestValue(digest, part);
  }
}
