/**
 * Models one key as clients see it: a value that can be written, locked and incremented, and can expire.
 *
 * A key may expire only after its lease has passed in true time, counted from the client's *request*. It may
 * expire any time later. A state therefore holds the earliest expiry time, and the search may expire the key
 * at any moment from then on.
 */
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import type { Action, Call } from "../history.ts";
import { isMixed } from "../lock-history.ts";

export interface KeyState {
  readonly value: string | null;
  /** The earliest true time at which the key can expire; `Infinity` without a lease. */
  readonly endMs: number;
  /** The lease's length and request time, which determine the valid PTTL replies. */
  readonly ttlMs: number;
  readonly fromMs: number;
}

export const ABSENT: KeyState = { value: null, endMs: Infinity, ttlMs: 0, fromMs: 0 };

/** How far apart group time and true time may run. */
export interface Tolerance {
  readonly driftPpm: number;
}

/** The tolerance for two timestamps that are each rounded down. */
const ROUNDING_MS = 2;

/**
 * Whether the key may have expired by `nowMs`.
 *
 * Allowed by guarantees.md: "Monotonic clocks run at the right rate, within 0.1%"
 * Allowed by guarantees.md: "Leases do not count down while the cluster has no leader"
 */
export function mayRunOut(state: KeyState, nowMs: number, { driftPpm }: Tolerance): boolean {
  if (state.value === null || state.endMs === Infinity) return false;
  const earlyMs = (state.ttlMs * driftPpm) / 1_000_000 + ROUNDING_MS;
  return nowMs >= state.endMs - earlyMs;
}

/** Whether an action leaves every state as it is. */
export function onlyReads(action: Action): boolean {
  return (
    action.kind === "get" ||
    action.kind === "watch" ||
    action.kind === "get-all" ||
    action.kind === "ttl" ||
    action.kind === "token"
  );
}

/**
 * Returns the state after `call` takes effect on `key`, or null if its reply is impossible in `state`. A call
 * without a reply matches any result.
 */
export function stepKey(
  state: KeyState,
  call: Call,
  key: string,
  tolerance: Tolerance,
): KeyState | null {
  const { action } = call;
  switch (action.kind) {
    case "acquire":
      if (state.value !== null) return answers(call, null) ? state : null;
      if (succeeded(call)) return leased(action.owner, call, action.ttlMs);
      // A free lock may be refused because it has waiters, which this model does not track.
      // Allowed by locks.md: "SET … NX, SETNX, MSETNX and RENAMENX fail on a reserved lock, as if the key existed"
      return isMixed(key) ? state : null;
    case "lock":
      // Allowed by locks.md: "a request without WAIT never overtakes a waiter"
      // Allowed by locks.md: "A call with WAIT returns nil only if its time has run out, CLIENT UNBLOCK has ended it"
      if (call.outcome === "answered" && call.reply === null) return state;
      if (state.value !== null) return call.outcome === "answered" ? null : state;
      if (call.outcome === "answered") return leased(action.owner, call, action.ttlMs);
      // A lock granted to a disconnected client is released at an unknown time.
      // Allowed by locks.md: "Until a retry or LOCK.RENEW … TOKEN succeeds, the grant may be withdrawn, even if a read
      // shows it."
      return { ...leased(action.owner, call, action.ttlMs), endMs: -Infinity };
    case "renew":
      if (state.value !== action.owner) return answers(call, null) ? state : null;
      return succeeded(call) ? leased(action.owner, call, action.ttlMs) : null;
    case "break":
      if (state.value === null) return answers(call, 0) ? state : null;
      return answers(call, 1) ? ABSENT : null;
    case "release":
    case "unlock":
      if (state.value !== action.owner) return answers(call, 0) ? state : null;
      return answers(call, 1) ? ABSENT : null;
    case "extend":
      if (state.value !== action.owner) return answers(call, 0) ? state : null;
      return answers(call, 1) ? leased(action.owner, call, action.ttlMs) : null;
    case "expire":
      if (state.value === null) return answers(call, 0) ? state : null;
      return answers(call, 1) ? leased(state.value, call, action.ttlMs) : null;
    case "add":
      return added(state, call, action.by);
    case "put":
      return succeeded(call) ? unleased(action.value) : null;
    case "swap":
      if (call.outcome === "answered" && !Array.isArray(call.reply)) return state;
      if (state.value === action.from) return unleased(action.value);
      return call.outcome === "answered" ? null : state;
    case "watch": {
      if (call.outcome !== "answered") return state;
      const [, value] = call.reply as readonly Reply[];
      return value === state.value ? state : null;
    }
    case "get":
      return answers(call, state.value) ? state : null;
    case "get-all": {
      if (call.outcome !== "answered") return state;
      const { reply } = call;
      return Array.isArray(reply) && reply[action.keys.indexOf(key)] === state.value ? state : null;
    }
    case "ttl":
      return call.outcome !== "answered" || ttlFits(state, call, tolerance) ? state : null;
    case "token":
      if (call.outcome !== "answered") return state;
      return (typeof call.reply === "string") === (state.value !== null) ? state : null;
  }
}

/**
 * True if the call received `expected` or its reply is unknown.
 *
 * Allowed by guarantees.md: "The command may have run, or may run later."
 */
function answers(call: Call, expected: Reply): boolean {
  return call.outcome !== "answered" || call.reply === expected;
}

/** Whether the call may have been answered with OK. */
function succeeded({ outcome, reply }: Call): boolean {
  if (outcome !== "answered" || reply === OK) return true;
  return typeof reply === "object" && reply !== null && !isError(reply);
}

function added(state: KeyState, call: Call, by: number): KeyState | null {
  const sum = Number(state.value ?? "0") + by;
  if (call.outcome === "answered" && Number(call.reply) !== sum) return null;
  return state.value === null ? unleased(String(sum)) : { ...state, value: String(sum) };
}

function unleased(value: string): KeyState {
  return { value, endMs: Infinity, ttlMs: 0, fromMs: 0 };
}

function leased(value: string, call: Call, ttlMs: number): KeyState {
  const fromMs = call.askedMs ?? call.invokedMs;
  return { value, endMs: fromMs + ttlMs, ttlMs, fromMs };
}

/** The TTL must be at most the whole lease, and at least the lease minus the true time since its request. */
function ttlFits(state: KeyState, call: Call, { driftPpm }: Tolerance): boolean {
  const { reply } = call;
  if (state.value === null) return reply === -2;
  if (state.endMs === Infinity) return reply === -1;
  if (typeof reply !== "number" || reply < 0 || reply > state.ttlMs) return false;
  const passedMs = (call.returnedMs - state.fromMs) * (1 + driftPpm / 1_000_000);
  return reply >= state.ttlMs - passedMs - ROUNDING_MS;
}
