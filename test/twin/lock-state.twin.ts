/**
 * The state of the lock machine's reference model (twin). It consists of plain arrays of plain objects, which
 * are searched linearly and copied whole for rollback. A string key is an exclusive lock whose owner is the
 * value.
 */
import type { ErrorReply, StatusReply } from "../../src/base/reply.ts";
import type { LockEventKind } from "../../src/machine/events.ts";
import type { Acquisition, LockMode, LockPolicy } from "../../src/machine/locks/lock-operation.ts";

/**
 * An expected reply. Fencing tokens and waiter ids use the twin's own numbering, which the comparison maps to
 * the machine's.
 */
export type Expected =
  | null
  | number
  | bigint
  | string
  | readonly Expected[]
  | StatusReply
  | ErrorReply
  | { readonly kind: "map"; readonly fields: Readonly<Record<string, Expected>> }
  | { readonly kind: "token"; readonly token: number }
  | { readonly kind: "ticket"; readonly waiter: number }
  /** An error of which only the code is compared. */
  | { readonly kind: "refusal"; readonly code: string }
  /** The reply is unspecified, so any value matches. */
  | { readonly kind: "anything" };

export const WRONG_TYPE: Expected = { kind: "refusal", code: "WRONGTYPE" };
export const REFUSED: Expected = { kind: "refusal", code: "ERR" };

export interface TwinHolder {
  /** Keys, holders, sessions and ticket grants are numbered in creation order. */
  row: number;
  owner: string;
  token: number;
  holds: number;
  permits: number;
  /** 0 means that the lease never expires. */
  deadlineMs: number;
  sinceMs: number;
  session: string;
  /** Identifies the only request that received the grant. `request` is 0 if the grant cannot be withdrawn. */
  node: number;
  boot: number;
  request: number;
  address: string;
  data: string;
  delayMs: number;
  /** Ends with its session. */
  bound: boolean;
  /** What {@link bound} becomes when the other groups have granted their keys. */
  boundWhenConfirmed: boolean;
  provisional: boolean;
  /** The ticket that was granted and not claimed yet; 0 for none. */
  ticket: number;
  /** For an upgraded hold, the shared hold that remains when the exclusive hold ends. */
  reader: TwinHolder | null;
  /** The owner's repeated requests for this key that also need other groups, and so may still fail. */
  repeats: TwinRepeat[];
  /** Other sessions that also received this grant. The hold ends with the last session. */
  also: TwinBond[];
}

export type TwinBond = Pick<TwinHolder, "session" | "node" | "boot" | "address">;

export interface TwinRepeat {
  row: number;
  claim: Acquisition;
  /** True once all groups have granted their keys. Requests that arrive afterwards count as newer. */
  confirmed: boolean;
  /** True if the owner has since repeated the request on another connection. */
  superseded: boolean;
}

export interface TwinKey {
  /** Stays the same for as long as the key has a holder. */
  row: number;
  db: number;
  key: string;
  mode: LockMode;
  holders: TwinHolder[];
}

export interface TwinWaiter {
  id: number;
  /** The id of the owner's first request in this queue place. A request that replaces another inherits it. */
  place: number;
  claim: Acquisition;
  keys: readonly string[];
  /** True for LOCK.ACQUIREALL. */
  all: boolean;
  provisional: boolean;
  async: boolean;
  claimMs: number;
  arrivedMs: number;
  deadlineMs: number;
  /** True if the owner had a shared hold when the request arrived. Upgrades go ahead of all other waiters. */
  upgrade: boolean;
  poller?: TwinPoller;
}

/** The polling SET NX client that has a place in the queue. */
export interface TwinPoller {
  /** Each phase has a new number, see {@link TwinHolder.row}. */
  row: number;
  phase: "blocked" | "called" | "expected" | "offered" | "idle";
  /** The time at which the blocked attempt began, or at which the last attempt ended. */
  seenMs: number;
  /** The times between attempts. */
  intervals: number[];
  /** The durations of the attempts that have ended. */
  waits: number[];
  turnMs: number;
}

/** A wait-for edge: `owner` cannot be granted until `holder` has released the lock or had its turn. */
export interface TwinEdge extends Pick<TwinWaiter, "place" | "arrivedMs"> {
  owner: string;
  holder: string;
}

/** A key's options and state other than its holders. */
export interface TwinLock {
  db: number;
  key: string;
  limitOption: number;
  policy: LockPolicy;
  maxTtlMs: number;
  delayMs: number;
  maxWaiters: number;
  /** The permit limit of the current holders and waiters, or 0 if there are none. */
  limit: number;
  delayUntilMs: number;
  revoke: TwinNote | null;
  lastBreak: TwinNote | null;
}

export interface TwinNote {
  reason: string;
  by: string;
  atMs: number;
  /** Set if only these holds are revoked. */
  tokens?: number[];
}

export interface TwinSession {
  row: number;
  id: string;
  /** The nodes to which the session is connected, or the node of its last connection. */
  homes: { readonly node: number; readonly boot: number }[];
  /** When the session ends, or 0 while it is connected. */
  endsMs: number;
}

export type TicketState =
  | "pending"
  | "granted"
  | "claimed"
  | "timed-out"
  | "cancelled"
  | "deadlock"
  | "lost";

export interface TwinTicket {
  /** The row number of the ticket's grant. */
  row: number;
  waiter: number;
  state: TicketState;
  db: number;
  key: string;
  owner: string;
  token: number;
  /** The deadline for claiming a granted ticket. */
  claimUntilMs: number;
  /** When the ticket ended, or 0 if it is still active. */
  endedMs: number;
}

/** The state of one numbered acquisition for one key. */
export interface TwinAcquisition {
  db: number;
  key: string;
  owner: string;
  id: string;
  number: number;
  /** Until when a skipped request is expected; 0 for none. */
  keptUntilMs: number;
  /** Oldest first. `isOwn` is false if another request relies on the hold. */
  holds: { readonly token: number; isOwn: boolean }[];
}

export interface TwinState {
  tokens: number;
  rows: number;
  waiterIds: number;
  keys: TwinKey[];
  waiters: TwinWaiter[];
  locks: TwinLock[];
  sessions: TwinSession[];
  tickets: TwinTicket[];
  acquisitions: TwinAcquisition[];
  /** The highest deadlock search number seen. */
  look: number;
}

export interface TwinOutcome {
  readonly session: string;
  readonly node: number;
  readonly boot: number;
  readonly request: number;
  /** The id of the waiter that a ticket stands for, or 0. */
  readonly ticket: number;
  readonly reply: Expected;
}

export interface TwinEvent {
  readonly kind: LockEventKind;
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  /** 0 for a waiter. */
  readonly token: number;
  /** The 1-based queue position, or 0 for a holder. */
  readonly position: number;
  readonly session: string;
  readonly reason: string;
}
