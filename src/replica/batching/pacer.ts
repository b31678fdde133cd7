/**
 * Lets a busy leader wait for the clients that it has just answered, so that their next requests share one log entry.
 *
 * Most clients send their next request as soon as they get a reply. A leader that fills a batch while an entry is in
 * flight therefore splits them into two halves that take turns, and each request takes two commit times:
 *
 *     unpaced  │ commit A │ commit B │ commit A │ commit B │
 *     paced    │ commit A+B │ wait │ commit A+B │ wait │
 *
 * Pacing halves the number of entries and fsyncs. If waits often time out, the clients are slow or do not depend on
 * replies, and pacing pauses.
 */
import type { Millis } from "../../base/ids.ts";
import { PACED_COMMIT_MS_MAX, PACED_OPERATIONS_MAX, PACED_OPERATIONS_MIN } from "./thresholds.ts";
import type { PeerContext } from "../../group/context.ts";

/** A wait ends with this part of the expected operations, so that a few slow clients do not delay the others. */
export const COMPLETE_PART = 0.9;

/**
 * The longest wait, in commit times. Up to one costs these clients nothing. The rest allows for applying the entry and
 * sending its replies, which are part of the wait.
 */
const WAIT_COMMITS = 1.5;

/** The weight of a new sample in the average commit time. */
const SAMPLE_WEIGHT = 1 / 4;

/** The load must last for this many entries before pacing begins, so that a single burst delays no later request. */
const STEADY_ENTRIES = 8;

/** A wait that ends in time earns one credit, and a timeout costs one. Pacing pauses when no credit is left. */
const CREDIT_FIRST = 3;
const CREDIT_MAX = 16;

/** The length of a pause, which doubles until pacing has earned its full credit again. */
const PAUSE_ENTRIES_MIN = 32;
const PAUSE_ENTRIES_MAX = 2_048;

interface Wait {
  readonly operations: number;
  readonly untilMs: Millis;
}

export class Pacer {
  readonly #context: Pick<PeerContext, "clock" | "scheduler">;
  readonly #wake: () => void;
  #commitMs: Millis = 0;
  /** The number of entries that will still be followed by no wait. */
  #unpacedEntries = STEADY_ENTRIES;
  #pauseEntries = PAUSE_ENTRIES_MIN;
  #credit = CREDIT_FIRST;
  #wait: Wait | null = null;
  #cancelTimer: (() => void) | null = null;

  /** `wake` is called when a wait times out. */
  constructor(context: Pick<PeerContext, "clock" | "scheduler">, wake: () => void) {
    this.#context = context;
    this.#wake = wake;
  }

  /** True if {@link committed} would start a wait for this many operations. */
  wouldWait(operations: number): boolean {
    return this.#unpacedEntries === 0 && this.#suits(operations);
  }

  /** Records a commit. `operations` counts those of the entry and those of later batches. */
  committed(operations: number, tookMs: Millis): void {
    this.#wait = null;
    const sampleMs = Math.min(tookMs, 2 * PACED_COMMIT_MS_MAX);
    this.#commitMs += (sampleMs - this.#commitMs) * SAMPLE_WEIGHT;
    // If requests arrive independently of replies, each wait makes the next entry larger.
    if (this.#unpacedEntries === 0 && operations > PACED_OPERATIONS_MAX) this.#pause();
    if (!this.#suits(operations)) {
      this.#unpacedEntries = Math.max(this.#unpacedEntries, STEADY_ENTRIES);
    } else if (this.#unpacedEntries > 0) {
      this.#unpacedEntries -= 1;
    } else {
      const untilMs = this.#context.clock.monotonicMs() + WAIT_COMMITS * this.#commitMs;
      this.#wait = { operations: COMPLETE_PART * operations, untilMs };
    }
  }

  /** Returns true if a batch with this many operations should keep filling. In that case, `wake` is scheduled. */
  delays(operations: number): boolean {
    const wait = this.#wait;
    if (wait === null || operations >= wait.operations) return false;
    const leftMs = wait.untilMs - this.#context.clock.monotonicMs();
    if (leftMs <= 0) return false;
    this.#cancelTimer ??= this.#context.scheduler.after(Math.ceil(leftMs), () => {
      this.#cancelTimer = null;
      this.#wake();
    });
    return true;
  }

  /** Ends the current wait, if there is one. */
  proposed(nowMs: Millis): void {
    if (this.#wait === null) return;
    this.#updateCredit(nowMs < this.#wait.untilMs);
    this.#wait = null;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
  }

  #suits(operations: number): boolean {
    if (operations < PACED_OPERATIONS_MIN || operations > PACED_OPERATIONS_MAX) return false;
    return this.#commitMs <= PACED_COMMIT_MS_MAX;
  }

  #updateCredit(isInTime: boolean): void {
    this.#credit = Math.min(CREDIT_MAX, this.#credit + (isInTime ? 1 : -1));
    if (this.#credit === CREDIT_MAX) this.#pauseEntries = PAUSE_ENTRIES_MIN;
    if (this.#credit === 0) this.#pause();
  }

  #pause(): void {
    this.#credit = CREDIT_FIRST;
    this.#unpacedEntries = this.#pauseEntries;
    this.#pauseEntries = Math.min(2 * this.#pauseEntries, PAUSE_ENTRIES_MAX);
  }
}
