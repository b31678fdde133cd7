/**
 * Schedules the background work on the state file: merges, verification and repair.
 *
 *     intact ── a read fails ─▶ suspect ── verification finds damage ─▶ repairing ── merge ─▶ intact
 *
 * An intact file is also verified periodically. A repair that meets more damage or a failed write starts again.
 */
import { errorMessage } from "../base/error-message.ts";
import type { Millis } from "../base/ids.ts";
import type { Finding, StateFile } from "./state-file.ts";
import { StateRepair } from "./state-repair.ts";
import { isDamage } from "./state-rows.ts";
import type { StateNotice } from "./thread-protocol.ts";
import type { ListNotes } from "./write-list.ts";

/** The bytes that one step verifies, and how many more it does once damage is likely. */
const STEP_BYTES = 256 * 1024;
const SUSPECT_FACTOR = 8;

interface UpkeepHost {
  /** Returns the open file, opening it if necessary. */
  open(): StateFile;
  /** Closes the file, and calls {@link StateUpkeep.closed}. */
  close(): void;
  notify(notice: StateNotice): void;
  readonly verifyPauseMs: Millis;
}

export class StateUpkeep {
  readonly #host: UpkeepHost;
  #merge: Iterator<void, void, void> | null = null;
  #verification: Iterator<number, Finding | null, void> | null = null;
  #repair: StateRepair | null = null;
  #repairs = 0;
  /** True from the first sign of damage until the file is known to be intact. Ordinary merges would fail. */
  #isSuspect = false;
  #verifyAtMs: Millis;
  /** The earliest time for another attempt to finish the repair, for example on a full disk. */
  #repairAtMs: Millis = 0;
  /** The directory's metadata, of which no other complete copy is in memory. Null until it has been read. */
  #values: Map<number, Uint8Array> | null = null;
  /** The last reported failure, which is not reported again. */
  #failure = "";

  constructor(host: UpkeepHost) {
    this.#host = host;
    this.#verifyAtMs = performance.now() + host.verifyPauseMs;
  }

  /** The time after which {@link step} should be called, even if nothing is written. */
  get idleMs(): Millis {
    const leftMs = this.#verifyAtMs - performance.now();
    return leftMs > 0 ? leftMs : this.#host.verifyPauseMs;
  }

  /** Merges at once if a transaction of this size would leave no room for a merge. */
  makeRoom(bytes: number): void {
    const state = this.#host.open();
    if (this.#isSuspect || !state.isMergeUrgent(bytes)) return;
    try {
      this.#merge ??= state.merge();
      while (this.#continueMerge());
    } catch (thrown) {
      if (!isDamage(thrown)) throw thrown;
      this.#failed(thrown);
    }
  }

  /** Call this after each durable transaction. Never throws. */
  written(state: StateFile, notes: ListNotes): void {
    try {
      this.#values ??= new Map(state.values());
      for (const { row, bytes } of notes.values) {
        if (bytes === null) this.#values.delete(row);
        else this.#values.set(row, Uint8Array.from(bytes));
      }
      if (notes.isSuspect) this.#suspect();
      this.#repair?.written(state, notes);
    } catch (thrown) {
      this.#failed(thrown);
    }
  }

  /** Runs one step, and returns false if there is nothing more to do for now. */
  step(): boolean {
    try {
      const state = this.#host.open();
      if (this.#repair !== null) {
        if (performance.now() < this.#repairAtMs) return false;
        if (this.#repair.pendingGroups(state).length > 0) return false;
        this.#merge ??= this.#repair.finish(state, this.#values);
      } else if (this.#merge === null && !this.#isSuspect && state.isMergeDue) {
        this.#merge = state.merge();
      }
      if (this.#merge !== null) {
        this.#continueMerge();
        // The next step opens the new file, so its catalogues are in memory before they can be damaged.
        return true;
      }
    } catch (thrown) {
      this.#failed(thrown);
    }
    return this.#repair === null && this.#continueVerification();
  }

  /** Cancels the work on the open file. */
  closed(): void {
    this.#merge?.return?.();
    this.#merge = null;
    this.#verification?.return?.(null);
    this.#verification = null;
    this.#repair = null;
  }

  #continueMerge(): boolean {
    if (this.#merge?.next().done === false) return true;
    this.#host.close();
    this.#failure = "";
    this.#markIntact();
    return false;
  }

  #continueVerification(): boolean {
    if (performance.now() < this.#verifyAtMs) return false;
    try {
      const state = this.#host.open();
      this.#verification ??= this.#verify(state);
      let step = this.#verification.next();
      for (let left = STEP_BYTES * (this.#isSuspect ? SUSPECT_FACTOR : 1); step.done !== true;) {
        left -= step.value;
        if (left <= 0) return true;
        step = this.#verification.next();
      }
      if (step.value === null) this.#markIntact();
      else this.#beginRepair(state, step.value);
    } catch (thrown) {
      this.#failed(thrown);
      // The file cannot be opened, so no repair is possible.
      if (isDamage(thrown))
        this.#host.notify({ kind: "damaged", id: 0, reason: thrown.message, groups: [] });
    }
    this.#verification = null;
    this.#verifyAtMs = performance.now() + this.#host.verifyPauseMs;
    return this.#repair !== null;
  }

  /** A read that has failed used the page cache, whose copy may be damaged although the disk is intact. */
  *#verify(state: StateFile): Generator<number, Finding | null, void> {
    const finding = this.#isSuspect ? yield* state.verify() : null;
    return finding ?? (yield* state.verifyDisk());
  }

  #beginRepair(state: StateFile, finding: Finding): void {
    this.#repairs += 1;
    this.#repairAtMs = 0;
    this.#isSuspect = true;
    this.#repair = new StateRepair(this.#repairs, finding);
    const groups = this.#repair.pendingGroups(state);
    this.#host.notify({ kind: "damaged", id: this.#repairs, reason: finding.reason, groups });
  }

  #markIntact(): void {
    if (this.#isSuspect) this.#host.notify({ kind: "intact" });
    this.#isSuspect = false;
    this.#verifyAtMs = performance.now() + this.#host.verifyPauseMs;
  }

  #suspect(): void {
    if (this.#isSuspect) return;
    this.#isSuspect = true;
    this.#verifyAtMs = 0;
    this.closed();
  }

  #failed(thrown: unknown): void {
    this.#merge?.return?.();
    this.#merge = null;
    if (isDamage(thrown)) {
      this.#repair = null;
      this.#suspect();
    }
    this.#repairAtMs = performance.now() + this.#host.verifyPauseMs;
    const reason = errorMessage(thrown as Error);
    if (reason !== this.#failure) this.#host.notify({ kind: "failed", reason });
    this.#failure = reason;
  }
}
