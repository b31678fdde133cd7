/**
 * Remembers which commands may have lost their receipts. A user's *horizon* is the highest stamp of a receipt that was
 * dropped without a release. A command at or below it may have run, so it must not run again [S1].
 *
 * Horizons never decrease. They are stored in the document `receipt-horizons`.
 */
import type { CommandName } from "../../base/identity/command-name.ts";
import type { WallMillis } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import { RECEIPT_HORIZONS_BYTES_MAX, RECEIPT_KEPT_MS } from "../../base/limits.ts";
import type { Documents } from "../checkpoint/documents.ts";
import type { KeyMarks } from "./key-marks.ts";
import { someSlot } from "./key-marks.ts";

type UserHorizon = readonly [user: string, stamp: WallMillis];

/** The form in which horizons are stored and moved. */
export interface StoredHorizons {
  /** Applies to all users. */
  readonly floor: WallMillis;
  readonly users: readonly UserHorizon[];
  /** Applies to all users, in the slots of abandoned groups. `slots` is a `KeySlots.text`. */
  readonly lost?: { readonly slots: string; readonly stamp: WallMillis } | undefined;
}

/** Below every stamp. */
const NONE = -1;

/** The size of a user's entry in the document, without the name. */
const USER_OVERHEAD_BYTES = 24;

export class Horizons {
  readonly #documents: Documents;
  readonly #users = new Map<string, WallMillis>();
  #userBytes = 0;
  #floor: WallMillis = NONE;
  #lost: { readonly slots: KeySlots; readonly stamp: WallMillis } | null = null;

  constructor(documents: Documents) {
    this.#documents = documents;
  }

  get isEmpty(): boolean {
    return this.#users.size === 0 && this.#floor === NONE && this.#lost === null;
  }

  get highest(): WallMillis {
    return Math.max(this.#floor, this.#lost?.stamp ?? NONE, ...this.#users.values());
  }

  /** True if a receipt of this command, or of a later one of its stream, may have been dropped. */
  covers({ user, stamp }: Pick<CommandName, "user" | "stamp">, marks: KeyMarks): boolean {
    if (stamp <= this.#floor || stamp <= (this.#users.get(user) ?? NONE)) return true;
    const lost = this.#lost;
    if (lost === null || stamp > lost.stamp) return false;
    return marks === "" || someSlot(marks, (slot) => lost.slots.has(slot));
  }

  /** The result does not depend on the order of `horizons`. */
  raiseUsers(horizons: Iterable<UserHorizon>): void {
    let hasChanged = false;
    for (const [user, stamp] of horizons) {
      const known = this.#users.get(user);
      if (stamp <= Math.max(known ?? NONE, this.#floor)) continue;
      if (known === undefined) this.#userBytes += USER_OVERHEAD_BYTES + user.length;
      this.#users.set(user, stamp);
      hasChanged = true;
    }
    if (!hasChanged) return;
    if (this.#userBytes > RECEIPT_HORIZONS_BYTES_MAX) this.#mergeLowestIntoFloor();
    this.#changed();
  }

  /** Records that all receipts of these slots are lost, and that none had a stamp above `stamp`. */
  raiseLost(slots: KeySlots, stamp: WallMillis): void {
    this.#lost = {
      slots: slots.union(this.#lost?.slots ?? KeySlots.NONE),
      stamp: Math.max(stamp, this.#lost?.stamp ?? NONE),
    };
    this.#changed();
  }

  /** Merges the horizon of lost slots into the floor, once it is too old to affect the other slots. */
  retireLost(stampMs: WallMillis): void {
    if (this.#lost === null || stampMs - this.#lost.stamp < RECEIPT_KEPT_MS) return;
    this.#floor = Math.max(this.#floor, this.#lost.stamp);
    this.#lost = null;
    this.#changed();
  }

  /** Returns the horizons that apply to `slots`. */
  of(slots: KeySlots): StoredHorizons {
    const users = [...this.#users].sort(([a], [b]) => (a < b ? -1 : 1));
    const lostSlots = this.#lost?.slots.intersection(slots) ?? KeySlots.NONE;
    if (this.#lost === null || lostSlots.size === 0) return { floor: this.#floor, users };
    return { floor: this.#floor, users, lost: { slots: lostSlots.text, stamp: this.#lost.stamp } };
  }

  /** Raises the horizons to those of another group. */
  merge({ floor, users, lost }: StoredHorizons): void {
    if (floor > this.#floor) {
      this.#floor = floor;
      this.#changed();
    }
    this.raiseUsers(users);
    if (lost !== undefined) this.raiseLost(new KeySlots(lost.slots), lost.stamp);
  }

  /** Call this when all rows of a checkpoint have been restored. */
  restored(): void {
    const text = this.#documents.get("receipt-horizons");
    if (text === "") return;
    const { floor, users, lost } = JSON.parse(text) as StoredHorizons;
    this.#floor = floor;
    for (const [user, stamp] of users) {
      this.#users.set(user, stamp);
      this.#userBytes += USER_OVERHEAD_BYTES + user.length;
    }
    if (lost !== undefined) this.#lost = { slots: new KeySlots(lost.slots), stamp: lost.stamp };
  }

  /** Halves the list. The lowest horizons are those of deleted and inactive users, so the floor stays in the past. */
  #mergeLowestIntoFloor(): void {
    for (const [user, stamp] of [...this.#users].sort(([, a], [, b]) => a - b)) {
      if (2 * this.#userBytes <= RECEIPT_HORIZONS_BYTES_MAX && stamp > this.#floor) return;
      this.#floor = Math.max(this.#floor, stamp);
      this.#users.delete(user);
      this.#userBytes -= USER_OVERHEAD_BYTES + user.length;
    }
  }

  /** The function may read the current fields, because every change replaces it. */
  #changed(): void {
    this.#documents.set("receipt-horizons", () => JSON.stringify(this.of(KeySlots.ALL)));
  }
}
