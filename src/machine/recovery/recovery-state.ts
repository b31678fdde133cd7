/**
 * Tracks the slots of a group that are closed because of a recovery. Slots are *loading* while their keys arrive, and
 * then *held* for a fixed span of group time.
 *
 * [R1] Recovered slots grant no lock until all leases of the lost cluster have ended. The recovered keys may be
 * stale, so reads and renewals are rejected too: they could confirm a lock that has since had another owner.
 */
import type { Millis } from "../../base/ids.ts";
import type { KeySlot } from "../../base/key-slots.ts";
import { KeySlots, namespaceOf } from "../../base/key-slots.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Documents } from "../documents.ts";
import { SLOTS_LOADING, slotsHeld } from "../error-replies.ts";
import { MERGED_HOLD_MS } from "./fields.ts";

interface Load<Slots = KeySlots> {
  /** Identifies the copy that is being loaded. */
  readonly id: string;
  readonly slots: Slots;
}

interface Hold<Slots = KeySlots> {
  readonly slots: Slots;
  /** The hold ends when group time is later than this. */
  readonly untilMs: Millis;
}

/** A hold as a packet carries it. `untilMs` is in the group time of the source. */
export type MovedHold = Hold<string>;

interface FinishedLoad {
  readonly id: string;
  readonly holdMs: Millis;
}

/** The document `recovery`, which every later release must be able to read. */
interface StoredRecovery {
  /** Absent unless the cluster was bootstrapped for a restore. */
  readonly isAwaited?: true | undefined;
  readonly loading: Load<string> | null;
  readonly finished: FinishedLoad | null;
  readonly holds: readonly MovedHold[];
}

export function decodeRecovery(text: string): StoredRecovery {
  if (text === "") return { loading: null, finished: null, holds: [] };
  return JSON.parse(text) as StoredRecovery;
}

type RestoreStage = "none" | "awaiting" | "loading" | "finished";

export class RecoveryState {
  /** False unless some slots are closed. Check it first, because it is the cheapest test. */
  isActive = false;
  readonly #host: { readonly nowMs: Millis; readonly documents: Documents };
  #isAwaited = false;
  #loading: Load | null = null;
  #finished: FinishedLoad | null = null;
  #holds: readonly Hold[] = [];

  constructor(host: { readonly nowMs: Millis; readonly documents: Documents }) {
    this.#host = host;
  }

  get loading(): Load | null {
    return this.#loading;
  }

  /** The most recent load that has finished. */
  get finished(): FinishedLoad | null {
    return this.#finished;
  }

  /** A restore closes all slots. A load of only some slots leaves the rest of the cluster serving. */
  get restoreStage(): RestoreStage {
    if (this.#loading?.slots.size === KeySlots.ALL.size) return "loading";
    if (this.#finished !== null) return "finished";
    return this.#isAwaited ? "awaiting" : "none";
  }

  /** True while the group waits for keys. It must not send slots away, because their keys will be sent here. */
  get isIncomplete(): boolean {
    return this.#loading !== null || this.restoreStage === "awaiting";
  }

  /** The earliest group time at which a hold ends, or Infinity. */
  get nextDeadlineMs(): Millis {
    return this.isActive ? Math.min(...this.#holds.map(({ untilMs }) => untilMs)) : Infinity;
  }

  /** The time until the last hold has ended. */
  remainingMs(nowMs: Millis): Millis {
    return Math.max(0, ...this.#holds.map(({ untilMs }) => untilMs + 1 - nowMs));
  }

  /** Returns the error for an operation on these slots, or null if all of them are open. */
  slotsError(slots: readonly KeySlot[]): ErrorReply | null {
    return this.#error((closed) => slots.some((slot) => closed.has(slot)));
  }

  /** Returns the error for an operation that shows the lock holders of a whole database, or null. */
  databaseError(db: number): ErrorReply | null {
    return this.#error((closed) => closed.sizeIn(namespaceOf(db)) > 0);
  }

  /** Closes all slots until a restore has finished. */
  awaitRestore(): void {
    this.#isAwaited = true;
    this.#store();
  }

  beginLoad(id: string, slots: KeySlots): void {
    this.#loading = { id, slots };
    this.#store();
  }

  /** Turns the loading slots into held slots. */
  finishLoad(holdMs: Millis): void {
    if (this.#loading === null) return;
    const { id, slots } = this.#loading;
    this.#loading = null;
    this.#finished = { id, holdMs };
    this.hold(slots, holdMs);
  }

  /** Closes slots for `durationMs`. It never shortens an earlier hold. */
  hold(slots: KeySlots, durationMs: Millis): void {
    this.#holds = [...this.#holds, { slots, untilMs: this.#host.nowMs + durationMs }];
    this.#store();
  }

  /** Removes the holds that have ended. Call it at the start of an entry. */
  expire(): void {
    if (this.#host.nowMs <= this.nextDeadlineMs) return;
    this.#holds = this.#holds.filter(({ untilMs }) => this.#host.nowMs <= untilMs);
    this.#store();
  }

  /** Returns the holds for a packet with these slots, or undefined if none of them is held. */
  holdsOf(slots: KeySlots): readonly MovedHold[] | undefined {
    const holds = this.#holds
      .map((hold) => ({ slots: hold.slots.intersection(slots).text, untilMs: hold.untilMs }))
      .filter((hold) => hold.slots !== "");
    return holds.length === 0 ? undefined : holds;
  }

  /** Takes over the holds of a packet. `shiftMs` converts the source's group time. */
  arrived(holds: readonly MovedHold[], shiftMs: Millis): void {
    for (const moved of holds) {
      const untilMs = Math.ceil((moved.untilMs + shiftMs) / MERGED_HOLD_MS) * MERGED_HOLD_MS;
      const same = this.#holds.find((hold) => hold.untilMs === untilMs);
      const slots = new KeySlots(moved.slots).union(same?.slots ?? KeySlots.NONE);
      this.#holds = [...this.#holds.filter((hold) => hold !== same), { slots, untilMs }];
    }
    this.#store();
  }

  /** Call this when all rows of a checkpoint have been restored. */
  restored(): void {
    const text = this.#host.documents.get("recovery");
    const { isAwaited, loading, finished, holds } = decodeRecovery(text);
    this.#isAwaited = isAwaited === true;
    this.#loading = loading && { id: loading.id, slots: new KeySlots(loading.slots) };
    this.#finished = finished;
    this.#holds = holds.map(({ slots, untilMs }) => ({ slots: new KeySlots(slots), untilMs }));
    this.#updateActive();
  }

  #error(isAffected: (closed: KeySlots) => boolean): ErrorReply | null {
    if (this.isIncomplete && isAffected(this.#loading?.slots ?? KeySlots.ALL)) return SLOTS_LOADING;
    let remainingMs = 0;
    for (const { slots, untilMs } of this.#holds) {
      if (isAffected(slots)) remainingMs = Math.max(remainingMs, untilMs + 1 - this.#host.nowMs);
    }
    return remainingMs > 0 ? slotsHeld(remainingMs) : null;
  }

  #store(): void {
    const loading = this.#loading;
    const stored: StoredRecovery = {
      isAwaited: this.#isAwaited || undefined,
      loading: loading && { id: loading.id, slots: loading.slots.text },
      finished: this.#finished,
      holds: this.#holds.map(({ slots, untilMs }) => ({ slots: slots.text, untilMs })),
    };
    this.#updateActive();
    this.#host.documents.set("recovery", JSON.stringify(stored));
  }

  #updateActive(): void {
    this.isActive = this.isIncomplete || this.#holds.length > 0;
  }
}
