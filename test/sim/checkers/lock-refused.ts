/**
 * Checks that a refused request leaves nothing behind. After a nil reply (the wait timed out or was ended) or
 * a definite error, the owner must neither hold nor wait for those keys. The client would not know of such a
 * hold and would never release it. [L20] An earlier hold of the owner must keep its mode, count and binding.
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

  /** The calls of each owner that have no definite reply. */
  readonly #open = new Map<string, Set<LockCall>>();
  /** The owner's holds at the start of its only open call, by key and token. */
  readonly #before = new Map<LockCall, ReadonlyMap<string, string>>();

  constructor(twins: () => readonly LockMachineTwin[]) {
    this.#twins = twins;
  }

  readonly stepKinds = ["asked", "told", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "asked") {
      this.#count(step.call);
      this.#noteHolds(step.call);
    } else if (step.kind === "told") {
      this.#told(step.call);
      this.#compareHolds(step.call);
    } else if (step.kind === "applied") {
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
    const claim = claimOf(call);
    if (claim === null || !isDenied(call)) return;
    for (const key of keysOfClaim(claim)) {
      if (this.#asked.get(`${key} ${claim.owner}`) !== 1) continue;
      const owners = this.#refused.get(key) ?? new Set<string>();
      this.#refused.set(key, owners.add(claim.owner));
      for (const twin of this.#twins()) this.#look(twin, key);
    }
  }

  #noteHolds(call: LockCall): void {
    const owner = ownerOf(call);
    if (owner === null) return;
    const open = this.#open.get(owner) ?? new Set();
    for (const other of open) this.#before.delete(other);
    if (open.size === 0) this.#before.set(call, this.#holdsOf(call));
    this.#open.set(owner, open.add(call));
  }

  #compareHolds(call: LockCall): void {
    const [owner, before] = [ownerOf(call), this.#before.get(call)];
    this.#before.delete(call);
    if (owner === null || call.outcome === "unknown") return;
    this.#open.get(owner)?.delete(call);
    if (before === undefined || !isDenied(call)) return;
    for (const [hold, terms] of this.#holdsOf(call)) {
      if ((before.get(hold) ?? terms) !== terms)
        throw this.#violation(owner, `${hold} was ${before.get(hold)}, but is ${terms}`);
    }
  }

  #holdsOf(call: LockCall): Map<string, string> {
    const claim = claimOf(call);
    const holds = new Map<string, string>();
    for (const key of claim === null ? [] : keysOfClaim(claim)) {
      for (const lock of this.#twins().flatMap((twin) => twin.find(0, key) ?? [])) {
        const own = lock.holders.find(({ owner }) => owner === claim?.owner);
        if (own === undefined) continue;
        const terms = `${lock.mode}, held ${own.holds} times, ${own.bound ? "bound" : "not bound"}`;
        holds.set(`token ${own.token} of ${key}`, terms);
      }
    }
    return holds;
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

function ownerOf({ ask }: LockCall): string | null {
  return "operation" in ask && "owner" in ask.operation ? (ask.operation.owner ?? null) : null;
}

/** True if a request for locks has received nil, TRYAGAIN or another definite error. */
function isDenied(call: LockCall): boolean {
  const { outcome, reply } = call;
  const claim = claimOf(call);
  if (claim === null || (claim.kind === "lock-acquire" && claim.async)) return false;
  if (outcome === "refused") return true;
  return outcome === "answered" && grantsOf(call).length === 0 && typeof reply === "object";
}
