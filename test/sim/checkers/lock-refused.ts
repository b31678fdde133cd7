/**
 * Checks that a refused request leaves nothing behind. After a nil reply (the wait timed out or was ended) or
 * a definite error, the owner must neither hold nor wait for those keys. The client would not know of such a
 * hold and would never release it.
 */
import { claimOf, grantsOf, keysOfClaim } from "../lock-history.ts";
import type { LockCall } from "../lock-history.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export class LockRefused implements Checker {
  readonly name = "who is told that it gets nothing neither waits nor holds";
  readonly #twins: () => readonly LockMachineTwin[];
  /** The number of requests, by key and owner. If there are several, another one may have been granted. */
  readonly #asked = new Map<string, number>();
  /** The owners whose requests were refused, by key. */
  readonly #refused = new Map<string, Set<string>>();

  constructor(twins: () => readonly LockMachineTwin[]) {
    this.#twins = twins;
  }

  readonly stepKinds = ["asked", "told", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "asked") this.#count(step.call);
    else if (step.kind === "told") this.#told(step.call);
    else if (step.kind === "applied") {
      const twin = this.#twins()[step.group];
      if (twin !== undefined) for (const key of twin.touched) this.#look(twin, key);
    }
  }

  #count(call: LockCall): void {
    const claim = claimOf(call);
    if (claim === null) return;
    for (const key of keysOfClaim(claim)) {
      const name = `${key} ${claim.owner}`;
      this.#asked.set(name, (this.#asked.get(name) ?? 0) + 1);
      // The new request may be granted even though an earlier one was refused.
      this.#refused.get(key)?.delete(claim.owner);
    }
  }

  #told(call: LockCall): void {
    const { outcome, reply } = call;
    const claim = claimOf(call);
    if (claim === null || outcome !== "answered" || grantsOf(call).length > 0) return;
    if (claim.kind === "lock-acquire" && claim.async) return;
    if (reply !== null && typeof reply !== "object") return;
    for (const key of keysOfClaim(claim)) {
      if (this.#asked.get(`${key} ${claim.owner}`) !== 1) continue;
      const owners = this.#refused.get(key) ?? new Set<string>();
      this.#refused.set(key, owners.add(claim.owner));
      for (const twin of this.#twins()) this.#look(twin, key);
    }
  }

  #look(twin: LockMachineTwin, key: string): void {
    const refused = this.#refused.get(key);
    if (refused === undefined || refused.size === 0) return;
    const holder = twin.find(0, key)?.holders.find(({ owner }) => refused.has(owner));
    if (holder !== undefined) throw this.#violation(holder.owner, `holds ${key}`);
    const waiter = twin.queue(0, key).find(({ claim }) => refused.has(claim.owner));
    if (waiter !== undefined) throw this.#violation(waiter.claim.owner, `waits for ${key}`);
  }

  #violation(owner: string, what: string): Violation {
    return new Violation(this.name, `${owner} was told that it gets nothing, and ${what}`);
  }
}
