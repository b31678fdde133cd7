/**
 * The reference model of the phases of a polling client's place in a queue [L18], with the times of
 * `docs/fair-queueing.md`.
 */
import type { Acquisition } from "../../src/machine/locks/lock-operation.ts";
import { CALLED } from "../../src/machine/error-replies.ts";
import type { Expected, TwinPoller, TwinWaiter } from "./lock-state.twin.ts";
import type { LockStoreTwin } from "./lock-store.twin.ts";

const KEPT_MS = 2_000;
const RETRY_MS_MAX = 500;
const TURN_MS_MAX = 320;

export type TwinPlace = TwinWaiter & { poller: TwinPoller };

export function isPlace(waiter: TwinWaiter): waiter is TwinPlace {
  return waiter.poller !== undefined;
}

export class PlacesTwin {
  readonly #store: LockStoreTwin;
  /** The turns that were missed since the queues were last served. */
  missed: { readonly db: number; readonly key: string; readonly turnMs: number }[] = [];

  constructor(store: LockStoreTwin) {
    this.#store = store;
  }

  find({ db, owner, session }: Acquisition, keys: readonly string[]): TwinPlace | undefined {
    const [name = ""] = keys;
    const own = this.#store.ranked(db, name).filter(({ claim }) => claim.session === session);
    return [...own, ...this.#store.vacantPlaces(db, name, owner)]
      .filter(isPlace)
      .find((one) => one.keys.join(" ") === keys.join(" "));
  }

  create(claim: Acquisition, keys: readonly string[], all: boolean): TwinPlace {
    const { state, nowMs } = this.#store;
    const id = (state.waiterIds += 1);
    const place: TwinPlace = {
      ...{ id, place: id, claim, keys, all, arrivedMs: nowMs, deadlineMs: 0 },
      ...{ provisional: false, async: false, claimMs: 0, upgrade: false },
      poller: { row: 0, phase: "blocked", seenMs: nowMs, intervals: [], waits: [], turnMs: 0 },
    };
    state.waiters.push(place);
    return place;
  }

  /** Records a request that did not get the lock. Returns true if it blocks. */
  attempt(place: TwinPlace, claim: Acquisition): boolean {
    const { nowMs } = this.#store;
    const { poller } = place;
    if (claim.session !== place.claim.session) {
      if (poller.intervals.some((ms) => ms > RETRY_MS_MAX)) poller.intervals = [];
      poller.intervals.push(Math.max(1, nowMs - poller.seenMs));
    }
    place.claim = claim;
    poller.seenMs = nowMs;
    const leftMs = poller.waits.reduce((left, ms) => left - ms, Math.floor(claim.ttlMs / 4));
    const waitMs = Math.max(0, Math.min(claim.waitMs, leftMs));
    this.#enter(place, "blocked", nowMs + waitMs);
    if (waitMs === 0) this.endAttempt(place);
    return waitMs > 0;
  }

  endAttempt(place: TwinPlace): void {
    this.#unblock(place);
    const { keys, claim, poller } = place;
    const modes = keys.map((name) => this.#store.find(claim.db, name)?.mode ?? "free");
    const mayReserve = modes.join() === "free" || modes.every((mode) => mode === "exclusive");
    const retryMs = Math.max(...poller.intervals);
    if (mayReserve && retryMs > 0 && retryMs <= RETRY_MS_MAX)
      this.#enter(place, "expected", poller.seenMs + 2 * retryMs + 50);
    else this.#idle(place);
  }

  deadlinePassed(place: TwinPlace): void {
    const { phase, turnMs } = place.poller;
    if (phase === "blocked") {
      this.#answer(place, null);
      this.endAttempt(place);
      return;
    }
    if (phase === "called" || phase === "offered") {
      this.missed.push(...place.keys.map((key) => ({ db: place.claim.db, key, turnMs })));
    }
    this.#idle(place);
    if (this.#store.nowMs > place.deadlineMs) this.#store.leave(place);
  }

  startTurn(place: TwinPlace): void {
    const { nowMs } = this.#store;
    const { poller, keys, claim } = place;
    const limits = keys
      .flatMap(
        (name) => this.missed.findLast(({ db, key }) => db === claim.db && key === name) ?? [],
      )
      .map(({ turnMs }) => Math.min(turnMs - 1, Math.max(10, turnMs / 2)));
    if (poller.phase === "blocked") {
      poller.turnMs = Math.floor(Math.min(TURN_MS_MAX, ...limits));
      this.#answer(place, CALLED);
      this.#unblock(place);
      this.#enter(place, "called", nowMs + poller.turnMs);
    } else {
      const shareMs = Math.max(40, 1_000 / this.#store.queue(claim.db, keys[0] ?? "").length);
      poller.turnMs = Math.floor(Math.min(TURN_MS_MAX, shareMs, ...limits));
      this.#enter(place, "offered", Math.min(place.deadlineMs, nowMs + poller.turnMs));
    }
    if (poller.turnMs < 5) this.#idle(place);
  }

  #unblock({ poller, deadlineMs }: TwinPlace): void {
    poller.waits.push(Math.min(deadlineMs, this.#store.nowMs) - poller.seenMs);
    poller.seenMs = this.#store.nowMs;
  }

  #idle(place: TwinPlace): void {
    this.#enter(place, "idle", place.poller.seenMs + KEPT_MS);
  }

  #enter(place: TwinPlace, phase: TwinPoller["phase"], deadlineMs: number): void {
    this.#store.leave(place);
    this.#store.state.waiters.push(place);
    place.poller.phase = phase;
    place.poller.row = this.#store.nextRow();
    place.deadlineMs = deadlineMs;
  }

  #answer({ claim: { session, node, boot, request } }: TwinPlace, reply: Expected): void {
    this.#store.outcomes.push({ session, node, boot, request, ticket: 0, reply });
  }
}
