/**
 * Checks that a LOCK.LIST scan includes every lock that was held throughout the scan, even if its slot moved.
 * For a given owner, the held and queued locks must be listed correctly.
 */
import { keySlot } from "../../../src/base/slots/key-slots.ts";
import { guarded } from "../../../src/machine/moves/guard.ts";
import { isMoved } from "../../../src/machine/replies/results.ts";
import { fieldOf, isArray, isQueued } from "../lock-history.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

type Applied = Extract<Step, { kind: "applied" }>;

/** A count that exceeds the number of locks in any run. */
const ALL = 100_000;

export class LockList implements Checker {
  readonly name = "LOCK.LIST shows what stays [L12]";
  readonly #twins: () => readonly LockMachineTwin[];
  /** The true time since which each key has continuously had a holder or waiter. */
  readonly #sinceMs = new Map<string, number>();
  /** The newest log index of each group that any replica has applied. The reference models are at this index. */
  readonly #appliedIndexes: number[] = [];

  constructor(twins: () => readonly LockMachineTwin[]) {
    this.#twins = twins;
  }

  readonly stepKinds = ["applied", "walked"] as const;

  onStep(step: Step): void {
    if (step.kind === "applied") {
      this.#applied(step.group, step.nowMs);
      this.#compareOwner(step);
    } else if (step.kind === "walked") this.#walked(step);
  }

  #applied(group: number, nowMs: number): void {
    const twin = this.#twins()[group];
    if (twin === undefined) return;
    for (const key of twin.touched) {
      if (twin.freed.has(key)) this.#sinceMs.delete(key);
      const isThere = twin.find(0, key) !== undefined || twin.queue(0, key).length > 0;
      if (isThere && !this.#sinceMs.has(key)) this.#sinceMs.set(key, nowMs);
    }
  }

  /** Checks one owner, in rotation, after each entry that changes locks. */
  #compareOwner(step: Applied): void {
    const twin = this.#twins()[step.group];
    if (twin === undefined || step.isVoid || step.index <= (this.#appliedIndexes[step.group] ?? 0))
      return;
    this.#appliedIndexes[step.group] = step.index;
    if (twin.touched.size === 0) return;
    const { keys, waiters } = twin.state;
    const owners = [
      ...waiters.map(({ claim }) => claim),
      ...keys.flatMap(({ holders }) => holders),
    ];
    const owner = owners[step.index % owners.length]?.owner;
    if (owner === undefined) return;
    const slot = keySlot(0, keys[0]?.key ?? waiters[0]?.keys[0] ?? "");
    for (const which of ["held", "queued"] as const) {
      const expected = twin.listed({ db: 0, match: null, owner, which }).join(" ");
      const listed = namesOf(listOf(step, { owner, which }, slot));
      if (listed === expected) continue;
      throw new Violation(
        this.name,
        `of ${owner} is ${which}: ${listed || "nothing"}, where the queue says ${expected || "nothing"}`,
      );
    }
  }

  #walked({ fromMs, keys, nowMs }: Extract<Step, { kind: "walked" }>): void {
    for (const [key, sinceMs] of this.#sinceMs) {
      // A lock taken at the instant when the scan began may have missed the scan's first step.
      if (sinceMs >= fromMs || keys.has(key)) continue;
      throw new Violation(
        this.name,
        `a walk from ${fromMs} to ${nowMs} ms has not seen ${key}, a lock since ${sinceMs} ms`,
      );
    }
  }
}

/** The group must own `slot`. */
function listOf(
  { machine, entry: { nowMs, wallMs } }: Applied,
  whose: { readonly owner: string; readonly which: "held" | "queued" },
  slot: number,
): string[] {
  const list = { kind: "lock-list", db: 0, cursor: 0, count: ALL, match: null, ...whose } as const;
  const plain = machine.read(list, { nowMs, wallMs });
  const page = isMoved(plain) ? machine.read(guarded(list, { slot }), { nowMs, wallMs }) : plain;
  const locks = isArray(page) ? page[1] : undefined;
  return locks !== undefined && isArray(locks)
    ? locks.map((one) => String(fieldOf(one, "key")))
    : [];
}

/** Formats the lock engine's keys as a sorted list without duplicates. */
function namesOf(keys: readonly string[]): string {
  return [...new Set(keys)].filter(isQueued).sort().join(" ");
}
