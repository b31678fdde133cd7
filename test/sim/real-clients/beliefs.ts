/** Checks the locks that the programs believe they hold, against each other and against the cluster's lock events. */
import type { LockMode } from "../../../src/client/options.ts";
import type { LockEvent } from "../../../src/machine/events.ts";
import { Violation } from "../checkers/checker.ts";

/** One program's view of one key. Reading it must not run any code that could change the client's state. */
export interface Belief {
  readonly program: string;
  readonly key: string;
  readonly token: () => bigint;
  readonly mode: () => LockMode;
  /** 0 once the signal is aborted, the local deadline has passed, or the release has begun. */
  readonly remainingMs: () => number;
  /** The rest of the maximum hold time. */
  readonly allowedMs: () => number;
}

export class Beliefs {
  /** The locks that programs believe they hold, each with its token at the last check. */
  readonly #beliefs = new Map<Belief, bigint>();
  /** How each hold ended in the cluster, by key and token. */
  readonly #ends = new Map<string, LockEvent["kind"]>();
  /** The highest broken token of each key. */
  readonly #lastBroken = new Map<string, bigint>();

  add(belief: Belief): void {
    this.#beliefs.set(belief, belief.token());
  }

  ended({ key, token, kind }: LockEvent): void {
    if (!this.#ends.has(`${key} ${token}`)) this.#ends.set(`${key} ${token}`, kind);
    if (kind === "broken" && BigInt(token) > (this.#lastBroken.get(key) ?? 0n)) {
      this.#lastBroken.set(key, BigInt(token));
    }
  }

  isBroken(key: string, token: bigint): boolean {
    const end = this.#ends.get(`${key} ${token}`);
    // A break also ends the suspended shared hold of an upgrade, without an event.
    return end === undefined ? token < (this.#lastBroken.get(key) ?? 0n) : end === "broken";
  }

  check(): void {
    const live: Belief[] = [];
    for (const [belief, before] of this.#beliefs) {
      if (belief.remainingMs() === 0) continue;
      if (belief.remainingMs() > belief.allowedMs()) {
        throw new Violation("no hold exceeds its maximum", describe(belief));
      }
      const { key } = belief;
      const token = belief.token();
      this.#beliefs.set(belief, token);
      // A break takes effect before its holder can know, so it excuses everything except a later upgrade.
      // Allowed by locks.md: "LOCK.BREAK passes it to the next waiter by force."
      if (this.isBroken(key, token)) continue;
      if (this.isBroken(key, before)) {
        throw new Violation("an upgrade never follows a loss", `${describe(belief)} after a break`);
      }
      const end = this.#ends.get(`${key} ${token}`);
      if (end !== undefined) {
        const what = `${describe(belief)}, but the cluster reports it as ${end}`;
        throw new Violation("a program relies only on a lock that it holds", what);
      }
      live.push(belief);
      const rivals = live.filter((other) => other.key === key);
      if (!areCompatible(rivals)) {
        throw new Violation(
          "programs never hold conflicting modes",
          rivals.map(describe).join("; "),
        );
      }
    }
  }
}

function areCompatible(beliefs: readonly Belief[]): boolean {
  if (new Set(beliefs.map(({ program }) => program)).size === 1) return true;
  // Reentrant holds share one token, and one set of permits.
  const permits = new Map<bigint, number>();
  return beliefs.every((belief) => {
    const mode = belief.mode();
    if (typeof mode === "string") return mode === "shared";
    permits.set(belief.token(), mode.permits);
    return [...permits.values()].reduce((sum, each) => sum + each) <= mode.limit;
  });
}

function describe({ program, key, token, mode, remainingMs }: Belief): string {
  const terms = `${JSON.stringify(mode())}, token ${token()}, ${Math.round(remainingMs())} ms left`;
  return `${program} holds ${key} (${terms})`;
}
