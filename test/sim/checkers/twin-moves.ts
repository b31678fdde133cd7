/**
 * Moves the locks of hash slots between reference models (twins). A packet is modelled as a twin whose time
 * is frozen, so checkers also find locks in transit. All twins of a run share one numbering of tokens, rows
 * and waiters.
 */
import type { KeySlots } from "../../../src/base/slots/key-slots.ts";
import { keySlot } from "../../../src/base/slots/key-slots.ts";
import { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { TwinBond, TwinHolder, TwinSession, TwinState } from "../../twin/lock-state.twin.ts";

/** A move extends each deadline by this much, because timestamps are rounded down. */
export const MOVE_ROUNDING_MS = 1;

/** A no-op that makes the twin grant locks to eligible waiters and drop empty sessions. */
const SETTLE = { kind: "lock-look", look: 0 } as const;

const stateOf = (twin: LockMachineTwin): TwinState => twin.state;

export function countOn(twin: LockMachineTwin, from: LockMachineTwin): void {
  const { tokens, rows, waiterIds } = from.state;
  Object.assign(stateOf(twin), { tokens, rows, waiterIds });
}

/** Removes the state of `slots` from a twin. Returns it as a packet, with copies of the sessions involved. */
export function takeOutOf(twin: LockMachineTwin, slots: KeySlots): LockMachineTwin {
  const packet = new LockMachineTwin();
  packet.begin({ nowMs: twin.nowMs, wallMs: 0 });
  const [from, to] = [stateOf(twin), stateOf(packet)];
  const leaves = ({ db, key }: { db: number; key: string }): boolean => slots.has(keySlot(db, key));
  [to.keys, from.keys] = parted(from.keys, leaves);
  [to.locks, from.locks] = parted(from.locks, leaves);
  // The rounding must not bring back a delay that is over.
  for (const lock of to.locks) if (lock.delayUntilMs < twin.nowMs) lock.delayUntilMs = 0;
  [to.tickets, from.tickets] = parted(from.tickets, leaves);
  [to.acquisitions, from.acquisitions] = parted(from.acquisitions, leaves);
  [to.waiters, from.waiters] = parted(from.waiters, ({ claim, keys }) =>
    keys.some((key) => leaves({ db: claim.db, key })),
  );
  to.sessions = structuredClone(from.sessions);
  packet.run(SETTLE);
  twin.run(SETTLE);
  return packet;
}

/** Merges a packet into a twin. Deadlines keep their remaining time, and the packet's rows become the newest. */
export function putInto(twin: LockMachineTwin, packet: LockMachineTwin): void {
  const [from, to] = [stateOf(packet), stateOf(twin)];
  shiftTimes(from, twin.nowMs - packet.nowMs + MOVE_ROUNDING_MS);
  for (const session of from.sessions) merge(to, session);
  const holders = from.keys.flatMap((key) => key.holders).flatMap(withReader);
  const pollers = from.waiters.flatMap(({ poller }) => poller ?? []);
  const rows = [...from.keys, ...holders, ...pollers, ...from.tickets].filter(
    ({ row }) => row !== 0,
  );
  for (const one of rows.sort((a, b) => a.row - b.row)) one.row = to.rows += 1;
  to.keys.push(...from.keys);
  to.locks.push(...from.locks);
  to.tickets.push(...from.tickets);
  to.acquisitions.push(...from.acquisitions);
  to.waiters.push(...from.waiters);
  for (const holder of to.keys.flatMap((key) => key.holders)) showLongest(to, holder);
  for (const { key } of [...from.keys, ...from.locks]) twin.touched.add(key);
  for (const key of from.waiters.flatMap(({ keys }) => keys)) twin.touched.add(key);
  twin.run(SETTLE);
}

function parted<T>(all: readonly T[], isFirst: (one: T) => boolean): [T[], T[]] {
  return [all.filter(isFirst), all.filter((one) => !isFirst(one))];
}

function withReader(holder: TwinHolder): TwinHolder[] {
  return holder.reader === null ? [holder] : [holder, holder.reader];
}

function shiftTimes(state: TwinState, byMs: number): void {
  const { keys, waiters, locks, sessions, tickets, acquisitions } = state;
  // Shifts a deadline to the destination group's time. 0 means no deadline.
  const end = (ms: number): number => (ms === 0 ? 0 : Math.max(1, ms + byMs));
  for (const holder of keys.flatMap((key) => key.holders).flatMap(withReader)) {
    holder.deadlineMs = end(holder.deadlineMs);
    holder.sinceMs += byMs;
  }
  for (const waiter of waiters) {
    waiter.deadlineMs = end(waiter.deadlineMs);
    waiter.arrivedMs += byMs;
    if (waiter.poller !== undefined) waiter.poller.seenMs += byMs;
  }
  for (const lock of locks) {
    lock.delayUntilMs = end(lock.delayUntilMs);
    if (lock.revoke !== null) lock.revoke.atMs += byMs;
    // A break cannot be dated before the start of the destination group's time.
    if (lock.lastBreak !== null) lock.lastBreak.atMs = Math.max(0, lock.lastBreak.atMs + byMs);
  }
  for (const session of sessions) session.endsMs = end(session.endsMs);
  for (const one of acquisitions) one.keptUntilMs = end(one.keptUntilMs);
  for (const ticket of tickets) {
    ticket.claimUntilMs = end(ticket.claimUntilMs);
    ticket.endedMs = end(ticket.endedMs);
  }
}

/** If both the packet and the twin have the session, the later end time wins. */
function merge(state: TwinState, session: TwinSession): void {
  const known = state.sessions.find(({ id }) => id === session.id);
  if (known === undefined) {
    state.sessions.push({ ...session, row: (state.rows += 1) });
  } else if (session.endsMs !== 0) {
    if (known.endsMs !== 0) known.endsMs = Math.max(known.endsMs, session.endsMs);
  } else {
    const homes = known.endsMs === 0 ? known.homes : [];
    const further = session.homes.filter(
      ({ node, boot }) => !homes.some((home) => home.node === node && home.boot === boot),
    );
    known.homes = [...homes, ...further];
    known.endsMs = 0;
  }
}

/** A hold bound to several sessions is reported under the session that ends last. */
function showLongest({ sessions }: TwinState, holder: TwinHolder): void {
  const endOf = ({ session }: TwinBond): number =>
    sessions.find(({ id }) => id === session)?.endsMs || Infinity;
  const most = Math.max(...holder.also.map(endOf));
  const next = holder.also.find((one) => endOf(one) === most);
  if (next === undefined || most <= endOf(holder)) return;
  const { session, node, boot, address } = holder;
  holder.also = [...holder.also.filter((one) => one !== next), { session, node, boot, address }];
  Object.assign(holder, next);
}
