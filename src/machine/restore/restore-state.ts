/**
 * Tracks the slots of a group that are closed because of a restore or abandon. Slots are *loading* while their keys arrive, and
 * then *frozen* for a fixed span of group time.
 *
 * [R1] Restored slots grant no lock until all leases of the lost cluster have ended. The restored keys may be
 * stale, so reads and renewals are rejected too: they could confirm a lock that has since had another owner.
 */
import type { Millis } from "../../base/ids.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots, namespaceOf } from "../../base/slots/key-slots.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Documents } from "../checkpoint/documents.ts";
import { SLOTS_LOADING, slotsFrozen } from "../error-replies.ts";
import type { CounterFloor } from "./fields.ts";
import { MERGED_FREEZE_MS } from "./fields.ts";

interface Load<Slots = KeySlots> {
  /** Identifies the backup or survivor's data that is being loaded. */
  readonly id: string;
  readonly slots: Slots;
  /**
   * The values to which the counters are raised. That waits for the first records, so that a refused restore leaves
   * them alone. Absent below feature level 9.
   */
  readonly floor?: CounterFloor;
  /** The users that the load has created. Absent until the first records have arrived. */
  readonly users?: readonly string[];
}

interface Freeze<Slots = KeySlots> {
  readonly slots: Slots;
  /** The freeze ends when group time is later than this. */
  readonly untilMs: Millis;
}

/** A write freeze that moves with its slots to another group. `untilMs` is in the source's group time. */
export type MovedFreeze = Freeze<string>;

interface FinishedLoad {
  readonly id: string;
  readonly holdMs: Millis;
  /** The group time and the token counter when the load finished. Absent below feature level 9. */
  readonly atMs?: Millis;
  readonly tokenCounter?: number;
}

interface Cancellations {
  /** The IDs of the cancelled restores, whose steps are rejected from now on. */
  readonly ids: readonly string[];
  /** The number of fencing tokens that the cancelled restores have used. */
  readonly tokens: number;
}

/** The document `recovery`, which every later release must be able to read. Its field names call a freeze a "hold". */
interface StoredRestoreState {
  /** Absent unless the cluster was bootstrapped for a restore. */
  readonly isAwaited?: true | undefined;
  readonly loading: Load<string> | null;
  readonly finished: FinishedLoad | null;
  readonly holds: readonly MovedFreeze[];
  readonly cancelled?: Cancellations | undefined;
  /** In group 0, the clusters that this one has replaced through restores, see `Roster.replaces`. */
  readonly replaces?: readonly string[] | undefined;
}

export function decodeRestoreState(
  text: string,
): StoredRestoreState & { replaces: readonly string[] } {
  if (text === "") return { loading: null, finished: null, holds: [], replaces: [] };
  const stored = JSON.parse(text) as StoredRestoreState;
  return { ...stored, replaces: stored.replaces ?? [] };
}

type RestoreStage = "none" | "awaiting" | "loading" | "finished";

export class RestoreState {
  /** False unless some slots are closed. Check it first, because it is the cheapest test. */
  isActive = false;
  readonly #host: { readonly nowMs: Millis; readonly documents: Documents };
  #isAwaited = false;
  #loading: Load | null = null;
  #finished: FinishedLoad | null = null;
  #freezes: readonly Freeze[] = [];
  #cancelled: Cancellations | undefined;
  #replaces: readonly string[] = [];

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

  get cancelled(): Cancellations {
    return this.#cancelled ?? { ids: [], tokens: 0 };
  }

  /** See {@link StoredRestoreState.replaces}. */
  get replaces(): readonly string[] {
    return this.#replaces;
  }

  /**
   * The stage of a whole-cluster restore. A load of only some slots does not count, because the other slots keep
   * serving.
   */
  get restoreStage(): RestoreStage {
    if (this.#loading?.slots.size === KeySlots.ALL.size) return "loading";
    if (this.#finished !== null) return "finished";
    return this.#isAwaited ? "awaiting" : "none";
  }

  /** True while the group waits for keys. It must not send slots away, because their keys will be sent here. */
  get isIncomplete(): boolean {
    return this.#loading !== null || this.restoreStage === "awaiting";
  }

  /** The earliest group time at which a freeze ends, or Infinity. */
  get nextDeadlineMs(): Millis {
    return this.isActive ? Math.min(...this.#freezes.map(({ untilMs }) => untilMs)) : Infinity;
  }

  /** The time until the last freeze has ended. */
  remainingMs(nowMs: Millis): Millis {
    return Math.max(0, ...this.#freezes.map(({ untilMs }) => untilMs + 1 - nowMs));
  }

  /** The time until the last freeze on all slots has ended. */
  fullFreezeMs(nowMs: Millis): Millis {
    const full = this.#freezes.filter(({ slots }) => slots.size === KeySlots.ALL.size);
    return Math.max(0, ...full.map(({ untilMs }) => untilMs + 1 - nowMs));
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

  /** Begins a load, or updates its record. */
  setLoad(load: Load): void {
    this.#loading = load;
    this.#store();
  }

  /** Turns the loading slots into frozen slots. */
  finishLoad(finished: FinishedLoad, replaces = this.#replaces): void {
    this.#loading = null;
    this.#finished = finished;
    this.#replaces = replaces;
    this.freeze(KeySlots.ALL, finished.holdMs);
  }

  /** Updates the record of the finished load. */
  setFinished(finished: FinishedLoad): void {
    this.#finished = finished;
    this.#store();
  }

  /** Rejects all later steps of a load, and forgets the load if it has begun. The caller removes its keys. */
  cancelLoad(id: string, tokens: number): void {
    if (this.#loading?.id === id) this.#loading = null;
    if (this.#finished?.id === id) this.#finished = null;
    this.#cancelled = { ids: [...this.cancelled.ids, id], tokens };
    this.#store();
  }

  /** Closes slots for `durationMs`. It never shortens an earlier freeze. */
  freeze(slots: KeySlots, durationMs: Millis): void {
    this.#freezes = [...this.#freezes, { slots, untilMs: this.#host.nowMs + durationMs }];
    this.#store();
  }

  /** Removes the freezes that have ended. Call it at the start of an entry. */
  expire(): void {
    if (this.#host.nowMs <= this.nextDeadlineMs) return;
    this.#freezes = this.#freezes.filter(({ untilMs }) => this.#host.nowMs <= untilMs);
    this.#store();
  }

  /** Returns the write freezes that must move with these slots, or undefined if none of them is frozen. */
  freezesOf(slots: KeySlots): readonly MovedFreeze[] | undefined {
    const freezes = this.#freezes
      .map((freeze) => ({ slots: freeze.slots.intersection(slots).text, untilMs: freeze.untilMs }))
      .filter((freeze) => freeze.slots !== "");
    return freezes.length === 0 ? undefined : freezes;
  }

  /** Takes over the write freezes of slots that have moved here. `shiftMs` converts the source's group time. */
  arrived(freezes: readonly MovedFreeze[], shiftMs: Millis): void {
    for (const moved of freezes) {
      const untilMs = Math.ceil((moved.untilMs + shiftMs) / MERGED_FREEZE_MS) * MERGED_FREEZE_MS;
      const same = this.#freezes.find((freeze) => freeze.untilMs === untilMs);
      const slots = new KeySlots(moved.slots).union(same?.slots ?? KeySlots.NONE);
      this.#freezes = [...this.#freezes.filter((freeze) => freeze !== same), { slots, untilMs }];
    }
    this.#store();
  }

  /** Call this when all rows of a checkpoint have been restored. */
  restored(): void {
    const text = this.#host.documents.get("recovery");
    const { isAwaited, loading, finished, holds, cancelled, replaces } = decodeRestoreState(text);
    this.#isAwaited = isAwaited === true;
    this.#loading = loading && { ...loading, slots: new KeySlots(loading.slots) };
    this.#cancelled = cancelled;
    this.#replaces = replaces;
    this.#finished = finished;
    this.#freezes = holds.map(({ slots, untilMs }) => ({ slots: new KeySlots(slots), untilMs }));
    this.#updateActive();
  }

  #error(isAffected: (closed: KeySlots) => boolean): ErrorReply | null {
    if (this.isIncomplete && isAffected(this.#loading?.slots ?? KeySlots.ALL)) return SLOTS_LOADING;
    let remainingMs = 0;
    for (const { slots, untilMs } of this.#freezes) {
      if (isAffected(slots)) remainingMs = Math.max(remainingMs, untilMs + 1 - this.#host.nowMs);
    }
    return remainingMs > 0 ? slotsFrozen(remainingMs) : null;
  }

  #store(): void {
    const loading = this.#loading;
    const stored: StoredRestoreState = {
      isAwaited: this.#isAwaited || undefined,
      loading: loading && { ...loading, slots: loading.slots.text },
      finished: this.#finished,
      holds: this.#freezes.map(({ slots, untilMs }) => ({ slots: slots.text, untilMs })),
      cancelled: this.#cancelled,
      replaces: this.#replaces.length === 0 ? undefined : this.#replaces,
    };
    this.#updateActive();
    this.#host.documents.set("recovery", JSON.stringify(stored));
  }

  #updateActive(): void {
    this.isActive = this.isIncomplete || this.#freezes.length > 0;
  }
}
