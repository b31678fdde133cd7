/**
 * Checks that each key's history is linearizable: some order of its calls explains every reply and respects
 * true time (a call that returned before another began comes first).
 *
 * The search is the Wing-Gong algorithm with Lowe's improvements. It visits the returns in time order and
 * keeps every *configuration* that is still possible. A configuration is a state of the key and the set of
 * calls that have taken effect but not returned. At each return, the search applies pending calls until the
 * returning call has taken effect. Three rules keep the number of configurations near one:
 *
 * - A call that changes nothing takes effect as soon as its reply fits, because it cannot affect other calls.
 * - A configuration that is reached twice is visited once.
 * - A call with an unknown outcome is kept *open* only if some replica has applied it. An open call may take
 *   effect at any time after it was sent, or never.
 */
import type { Call } from "../history.ts";
import { keysOf } from "../history.ts";
import type { Checker } from "./checker.ts";
import { Violation } from "./checker.ts";
import type { KeyState, Tolerance } from "./key-model.ts";
import { ABSENT, mayRunOut, onlyReads, stepKey } from "./key-model.ts";

/** Concurrent calls on one key must fit in a bit mask. A key with more is counted as undecided. */
const PENDING_MAX = 30;

/** A key that needs more configurations than this is counted as undecided. */
const VISITS_MAX = 50_000;

/** The first search assumes that an open call took effect at most this long before it was first applied. */
const GUESS_MS = 20;

export type Verdict =
  | { readonly kind: "linearizable" }
  | { readonly kind: "undecided"; readonly why: string }
  /** No order explains the answer of `call`. */
  | { readonly kind: "wrong"; readonly call: Call; readonly states: readonly KeyState[] };

interface Configuration {
  readonly state: KeyState;
  /** A bit mask of the pending calls that have taken effect. */
  readonly done: number;
}

/** Checks the calls of one key. Calls that never returned have `returnedMs` Infinity. */
export function judge(key: string, calls: readonly Call[], tolerance: Tolerance): Verdict {
  return new Search(key, tolerance).run(calls);
}

class Search {
  readonly #key: string;
  readonly #tolerance: Tolerance;
  readonly #places: (Call | null)[] = [];
  #configurations: Configuration[] = [{ state: ABSENT, done: 0 }];
  readonly #seen = new Set<string>();
  #next: Configuration[] = [];
  #visits = 0;

  constructor(key: string, tolerance: Tolerance) {
    this.#key = key;
    this.#tolerance = tolerance;
  }

  run(calls: readonly Call[]): Verdict {
    const begins = calls.slice().sort((one, other) => one.invokedMs - other.invokedMs);
    const ends = calls
      .filter(({ returnedMs }) => returnedMs !== Infinity)
      .sort((one, other) => one.returnedMs - other.returnedMs || one.id - other.id);
    let begun = 0;
    for (const call of ends) {
      for (; begun < begins.length; begun += 1) {
        const next = begins[begun];
        // A call that begins at the exact time of a return may still be ordered before the returning call.
        if (next === undefined || next.invokedMs > call.returnedMs) break;
        if (!this.#begin(next)) return { kind: "undecided", why: "too many calls at once" };
      }
      const before = this.#configurations;
      if (!this.#end(call)) return { kind: "undecided", why: "too many possibilities" };
      if (this.#configurations.length === 0) {
        return { kind: "wrong", call, states: before.map(({ state }) => state) };
      }
    }
    return { kind: "linearizable" };
  }

  #begin(call: Call): boolean {
    const free = this.#places.indexOf(null);
    if (free >= 0) this.#places[free] = call;
    else if (this.#places.length < PENDING_MAX) this.#places.push(call);
    else return false;
    return true;
  }

  #end(call: Call): boolean {
    const place = this.#places.indexOf(call);
    if (this.#seen.size > 0) this.#seen.clear();
    this.#next = [];
    for (const configuration of this.#configurations) {
      if (!this.#visit(configuration, place, call.returnedMs)) return false;
    }
    this.#places[place] = null;
    this.#configurations = this.#next;
    this.#freeOpen();
    return true;
  }

  /** Explores all paths from a configuration until the call at `place` has taken effect. */
  #visit(from: Configuration, place: number, nowMs: number): boolean {
    const done = this.#takeFree(from);
    const { state } = from;
    const bit = 1 << place;
    const isSettled = (done & bit) !== 0;
    // Nearly always there is one configuration, and the returning call fits at once.
    if (isSettled && this.#configurations.length === 1 && this.#seen.size === 0) {
      this.#next.push({ state, done: done & ~bit });
      return true;
    }
    const name = `${done}/${state.value ?? ""}/${state.endMs}`;
    if (this.#seen.has(name)) return true;
    this.#seen.add(name);
    this.#visits += 1;
    if (this.#visits > VISITS_MAX) return false;
    if (isSettled) {
      this.#next.push({ state, done: done & ~bit });
      return true;
    }
    for (let index = 0; index < this.#places.length; index += 1) {
      const pending = this.#places[index] ?? null;
      if (pending === null || (done & (1 << index)) !== 0 || onlyReads(pending.action)) continue;
      const after = stepKey(state, pending, this.#key, this.#tolerance);
      // A step that changes nothing is useful only for the returning call.
      if (after === null || (after === state && index !== place)) continue;
      if (!this.#visit({ state: after, done: done | (1 << index) }, place, nowMs)) return false;
    }
    if (!mayRunOut(state, nowMs, this.#tolerance)) return true;
    return this.#visit({ state: ABSENT, done }, place, nowMs);
  }

  /** Applies every pending call whose reply fits this state and that leaves the state unchanged. */
  #takeFree({ state, done: before }: Configuration): number {
    let done = before;
    for (let index = 0; index < this.#places.length; index += 1) {
      const pending = this.#places[index] ?? null;
      if (pending?.outcome !== "answered" || (done & (1 << index)) !== 0) continue;
      if (stepKey(state, pending, this.#key, this.#tolerance) === state) done |= 1 << index;
    }
    return done;
  }

  /** Frees the mask bit of each open call that has taken effect in every configuration. */
  #freeOpen(): void {
    let everywhere = -1;
    for (const { done } of this.#configurations) everywhere &= done;
    for (const [index, call] of this.#places.entries()) {
      const bit = 1 << index;
      if (call === null || call.returnedMs !== Infinity || (everywhere & bit) === 0) continue;
      this.#places[index] = null;
      this.#configurations = this.#configurations.map(({ state, done }) => ({
        state,
        done: done & ~bit,
      }));
    }
  }
}

export class Linearizable implements Checker {
  readonly name = "each key is linearizable";
  readonly #tolerance: Tolerance;
  readonly #wasApplied: (call: Call) => boolean;
  readonly #appliedMs: (call: Call) => number | null;
  /** The numbers of keys that the search has decided, and has given up on. */
  judged = 0;
  undecided = 0;

  /**
   * `wasApplied` returns whether a replica may have applied a call with an unknown outcome. `appliedMs`
   * returns when the call was first applied, or null if that is unknown.
   */
  constructor(
    tolerance: Tolerance,
    wasApplied: (call: Call) => boolean,
    appliedMs: (call: Call) => number | null = () => null,
  ) {
    this.#tolerance = tolerance;
    this.#wasApplied = wasApplied;
    this.#appliedMs = appliedMs;
  }

  onHistory(history: readonly Call[]): void {
    for (const [key, calls] of this.#byKey(history)) {
      const verdict = this.#judge(key, calls);
      if (verdict.kind === "linearizable") this.judged += 1;
      else if (verdict.kind === "undecided") this.undecided += 1;
      else throw new Violation(this.name, describe(key, verdict.call, verdict.states));
    }
  }

  /**
   * First searches with each open call restricted to about the time when it was applied. Any order found this
   * way is valid. If there is none, searches again with only the times that the clients know.
   */
  #judge(key: string, calls: readonly Call[]): Verdict {
    const guessed = calls.map((call): Call => {
      const appliedMs = call.outcome === "answered" ? null : this.#appliedMs(call);
      if (appliedMs === null) return call;
      const invokedMs = Math.max(call.invokedMs, appliedMs - GUESS_MS);
      // The entry's timestamp may be much earlier, so the lease still counts from the request.
      return { ...call, invokedMs, returnedMs: appliedMs, askedMs: call.invokedMs };
    });
    const verdict = judge(key, guessed, this.#tolerance);
    return verdict.kind === "linearizable" ? verdict : judge(key, calls, this.#tolerance);
  }

  /**
   * A waiter receives nil if its grant was lost in transit and had ended by the time its node asked again.
   * Such a waiter held the key during part of its call. `lock-refused.ts` checks that it holds nothing after
   * the reply.
   *
   * Allowed by locks.md: "The lock may still have been granted and have ended again before the reply."
   */
  #asItWas(call: Call): Call {
    const { action, outcome, reply } = call;
    if (action.kind !== "lock" || action.waitMs === 0 || outcome !== "answered") return call;
    return reply === null && this.#appliedMs(call) !== null
      ? { ...call, outcome: "unknown" }
      : call;
  }

  #byKey(history: readonly Call[]): Map<string, Call[]> {
    const keys = new Map<string, Call[]>();
    for (const call of history.map((told) => this.#asItWas(told))) {
      if (call.outcome === "refused") continue;
      if (call.outcome !== "answered" && (onlyReads(call.action) || !this.#wasApplied(call))) {
        continue;
      }
      for (const key of keysOf(call.action)) {
        const calls = keys.get(key);
        if (calls === undefined) keys.set(key, [call]);
        else calls.push(call);
      }
    }
    return keys;
  }
}

function describe(key: string, call: Call, states: readonly KeyState[]): string {
  const { action, reply, client, id, invokedMs, returnedMs, node } = call;
  const times = `${invokedMs.toFixed(3)} to ${returnedMs.toFixed(3)} ms`;
  const answer = typeof reply === "object" ? JSON.stringify(reply) : String(reply);
  const possible = states
    .slice(0, 4)
    .map(({ value, endMs }) => `${value ?? "absent"}${endMs === Infinity ? "" : ` until ${endMs}`}`)
    .join(" or ");
  return `call ${id} of client ${client} on node ${node} (${times}): ${action.kind} ${key} answered ${answer}, where the key was ${possible}`;
}
