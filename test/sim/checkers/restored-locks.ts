/**
 * Checks mutual exclusion [R1] and token order [R2] through a recovery. It uses only client replies, because
 * the logs before and after a recovery are unrelated.
 */
import { Violation } from "./checker.ts";

/** A client's belief that it holds a lock. Times are true times. */
export interface Belief {
  readonly key: string;
  readonly owner: string;
  readonly token: bigint;
  readonly askedMs: number;
  readonly grantedMs: number;
  /** A release or a broken session lowers it, and a renewal raises it. */
  untilMs: number;
}

export class RestoredLocks {
  readonly #byKey = new Map<string, Belief[]>();
  /** The highest token that any client has received. */
  highestToken = 0n;

  /** Call this when a grant arrives. */
  granted(belief: Belief): void {
    const { key, token, askedMs, grantedMs } = belief;
    const earlier = this.#byKey.get(key) ?? [];
    for (const other of earlier) {
      if (other.token === token || (other.grantedMs <= askedMs && other.token > token)) {
        const what = `${belief.owner} got token ${token} for ${key} after ${other.owner} had got ${other.token}`;
        throw new Violation("tokens increase through a recovery [R2]", what);
      }
      if (Math.min(other.untilMs, belief.untilMs) > grantedMs) {
        const what = `${belief.owner} got ${key} at ${grantedMs} ms, but ${other.owner} holds it until ${other.untilMs} ms`;
        throw new Violation("locks stay exclusive through a recovery [R1]", what);
      }
    }
    this.#byKey.set(key, [...earlier, belief]);
    if (token > this.highestToken) this.highestToken = token;
  }

  /** True if a client has requested and received the lock since `sinceMs`. */
  wasGranted(key: string, sinceMs: number): boolean {
    return this.#byKey.get(key)?.some(({ askedMs }) => askedMs >= sinceMs) ?? false;
  }

  /** Returns the number of locks that clients believe they hold at `nowMs`. */
  heldAt(nowMs: number): number {
    return [...this.#byKey.values()].flat().filter(({ untilMs }) => untilMs > nowMs).length;
  }
}
