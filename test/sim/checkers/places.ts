/**
 * Checks the promises of fair queueing on the key of `PlaceClients`, from LOCK.QUEUE and without the reference model:
 *
 * - A lock goes only to an attempt in the same log entry.
 * - Order: the new holder did not overtake a client that was in line both before and after the entry.
 * - Progress: a free lock with clients in line is in the first one's turn, which has a limited length.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import { NX_TURN_MS_MAX } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { field } from "../../machine/locks/lock-rig.ts";
import { isArray } from "../lock-history.ts";
import type { Tally } from "../tally.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export const POLLED_KEY = "poll:0";

/** The value that several of the clients use. */
export const SHARED_VALUE = "shared";

/**
 * A slot move adds a millisecond to each deadline.
 *
 * Allowed by scaling.md: "They stop counting down while their slot is in transit, so a move never shortens them."
 */
const MOVES_MS = 10;

type PlaceView = ReturnType<typeof viewOf>;

interface LockView {
  readonly holder: Reply;
  readonly places: readonly PlaceView[];
}

function viewOf(waiter: Reply) {
  return {
    owner: String(field(waiter, "owner")),
    session: String(field(waiter, "session")),
    phase: String(field(waiter, "polling")),
    waitedMs: Number(field(waiter, "waited-ms")),
    remainingMs: Number(field(waiter, "remaining-ms")),
  };
}

function hasTurn({ phase }: PlaceView): boolean {
  return phase === "called" || phase === "offered";
}

function isAttemptOf(value: Reply, operation: Operation): boolean {
  if (operation.kind === "set") return operation.value === value;
  return operation.kind === "lock-acquire" && operation.owner === value && operation.waitMs > 0;
}

export class Places implements Checker {
  readonly name = "polling clients are served in order, and a place never becomes a lock [L18]";
  readonly #tally: Tally;
  /** `lock` is null while the group does not own the key. */
  readonly #groups = new Map<
    GroupId,
    { readonly index: LogIndex; readonly lock: LockView | null }
  >();

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" || step.isVoid) return;
    const { group, index, machine, entry } = step;
    const known = this.#groups.get(group);
    if (index <= (known?.index ?? 0)) return;
    const queue = machine.read({ kind: "lock-queue", db: 0, key: POLLED_KEY, count: 1_000 }, entry);
    const holder = machine.read({ kind: "get", db: 0, key: POLLED_KEY }, entry);
    const lock = isArray(queue) ? { holder, places: queue.map(viewOf) } : null;
    this.#groups.set(group, { index, lock });
    if (lock === null || !known?.lock || (step.transfers?.size ?? 0) > 0) return;
    this.#checkProgress(known.lock, lock);
    if (holder === null || holder === known.lock.holder) return;
    if (!entry.operations.some((operation) => isAttemptOf(holder, operation))) {
      throw new Violation(this.name, `${String(holder)} got the lock without an attempt`);
    }
    this.#checkOrder(known.lock, lock);
  }

  #checkProgress(before: LockView, { holder, places }: LockView): void {
    const turn = before.places.find(hasTurn)?.session;
    if (places.some(({ session, phase }) => session === turn && phase === "idle"))
      this.#tally.add("turns missed");
    // Allowed by fair-queueing.md: "Any request may overtake an idle place, so it is listed last."
    const first = places.find(({ phase }) => phase !== "idle");
    if (holder !== null || first === undefined) return;
    if (hasTurn(first) && first.remainingMs <= NX_TURN_MS_MAX + MOVES_MS) return;
    throw new Violation(
      this.name,
      `the lock is free, and ${first.owner} is ${first.phase} for ${first.remainingMs} ms`,
    );
  }

  #checkOrder(before: LockView, { holder, places }: LockView): void {
    const own = before.places.filter(({ owner }) => owner === holder);
    if (own.length > 0) this.#tally.add("places used");
    const ownMs = Math.max(-1, ...own.map(({ waitedMs }) => waitedMs));
    const overtaken = before.places.find(
      ({ session, phase, waitedMs }) =>
        phase !== "idle" &&
        waitedMs > ownMs + MOVES_MS &&
        places.some((now) => now.session === session && now.phase === phase),
    );
    if (overtaken !== undefined)
      throw new Violation(this.name, `${String(holder)} overtook ${overtaken.owner}`);
  }
}
