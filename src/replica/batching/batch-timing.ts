/** Decides whether a leader's next batch should keep filling. */
import type { LogIndex, Millis } from "../../base/ids.ts";
import type { PaxosGroup } from "../../paxos/group.ts";
import type { Batch } from "../batch.ts";
import type { Pacer } from "./pacer.ts";
import {
  BUSY_ENTRY_OPERATIONS,
  GATHERED_OPERATIONS,
  GATHERING_ENTRY_MS_MAX,
} from "./thresholds.ts";

/** Added to the lowest observed commit latency after each entry, so that the estimate can rise again. */
const LATENCY_DECAY_MS = 0.005;

export class BatchTiming {
  readonly #pacer: Pacer;
  readonly #waiting: readonly Batch[];
  readonly #inFlight: readonly { readonly batch: Batch }[];
  #lastIndex: LogIndex = 0;
  /** The lowest recent commit latency. It reflects the network and the disks, without waits for a CPU. */
  #fastestMs = Infinity;
  /** True if the next batch can gather behind the latest proposal. Otherwise pacing would add latency. */
  #mayPace = false;

  /** The caller keeps both lists up to date, oldest first. */
  constructor(
    pacer: Pacer,
    waiting: readonly Batch[],
    inFlight: readonly { readonly batch: Batch }[],
  ) {
    this.#pacer = pacer;
    this.#waiting = waiting;
    this.#inFlight = inFlight;
  }

  /**
   * True if the waiting batch should keep filling until the entry in flight commits: it is small, and commits are fast
   * or the load is high.
   */
  get shouldGather(): boolean {
    const operations = this.#waitingOperations;
    if (this.#waiting.length > 1 || operations >= GATHERED_OPERATIONS) return false;
    if ((this.#inFlight[0]?.batch.operations.length ?? 0) >= BUSY_ENTRY_OPERATIONS) return true;
    return this.#fastestMs <= GATHERING_ENTRY_MS_MAX;
  }

  /** True if the waiting batch should keep filling although all proposals are committed: see {@link Pacer}. */
  isPaced(paxos: PaxosGroup): boolean {
    if (!this.#mayPace || this.#waiting.length !== 1 || paxos.chosenIndex < this.#lastIndex)
      return false;
    const waiting = this.#waitingOperations;
    const unapplied = this.#inFlight.at(-1);
    if (unapplied === undefined) return this.#pacer.delays(waiting);
    return this.#pacer.wouldWait(unapplied.batch.operations.length + waiting);
  }

  get #waitingOperations(): number {
    return this.#waiting[0]?.operations.length ?? 0;
  }

  proposed(paxos: PaxosGroup, index: LogIndex, sinceMs: Millis): void {
    this.#lastIndex = index;
    if (this.#mayPace) this.#pacer.proposed(sinceMs);
    this.#mayPace = paxos.expectsDecision;
  }

  /** Call it while the committed batch is still listed as in flight. */
  committed(tookMs: Millis): void {
    this.#fastestMs = Math.min(tookMs, this.#fastestMs + LATENCY_DECAY_MS);
    if (this.#mayPace) {
      let operations = this.#waitingOperations;
      for (const { batch } of this.#inFlight) operations += batch.operations.length;
      this.#pacer.committed(operations, tookMs);
    }
  }
}
