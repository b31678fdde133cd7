/**
 * Keeps the streams that have ended with unanswered commands, until a node has cancelled their waits. A node cannot do
 * that alone: it may have failed, or may believe that it has delivered a lock or an element.
 */
import type { EndedStream } from "../base/identity/command-name.ts";
import type { Millis } from "../base/ids.ts";
import { ENDED_STREAMS_MAX } from "../base/limits.ts";
import { CANCEL_STREAMS_MAX } from "./frames.ts";

/** A wait can still be on its way over an old link, so each stream is cancelled a second time after this long. */
const REPEAT_MS: Millis = 10_000;

export interface CancellingLink {
  readonly canCancel: boolean;
  cancel(streams: readonly EndedStream[], done: (isDone: boolean) => void): void;
}

interface Entry {
  readonly ended: EndedStream;
  /** True once a node has confirmed the first cancellation. */
  isRepeat: boolean;
  dueMs: Millis;
}

/**
 * An entry is in one of these queues until a node has confirmed it twice. Each is in the order of `dueMs`. Agents of one
 * process can share them, so that a later agent completes the work of a stopped one.
 */
export class CancelQueues {
  readonly new = new Set<Entry>();
  readonly repeated = new Set<Entry>();
  /** These take turns after the others, because one failed group makes every request fail, while the rest cancel. */
  readonly failed = new Set<Entry>();
}

export class EndedStreams {
  readonly #new: Set<Entry>;
  readonly #repeated: Set<Entry>;
  readonly #failed: Set<Entry>;
  readonly #clock: { monotonicMs(): Millis };
  readonly #currentLink: () => CancellingLink | null;
  readonly #onAnswered: () => void;

  constructor(
    clock: { monotonicMs(): Millis },
    currentLink: () => CancellingLink | null,
    queues = new CancelQueues(),
    onAnswered: () => void = () => undefined,
  ) {
    this.#new = queues.new;
    this.#repeated = queues.repeated;
    this.#failed = queues.failed;
    this.#clock = clock;
    this.#currentLink = currentLink;
    this.#onAnswered = onAnswered;
  }

  /** True if some stream awaits the reply to its first cancellation. */
  get hasNew(): boolean {
    return this.#new.size > 0;
  }

  add(ended: EndedStream): void {
    if (this.#size >= ENDED_STREAMS_MAX) {
      const [oldest] = [this.#repeated, this.#failed].find(({ size }) => size > 0) ?? this.#new;
      if (oldest !== undefined) this.#remove(oldest);
    }
    this.#new.add({ ended, isRepeat: false, dueMs: -Infinity });
    this.send();
  }

  /** Sends the next streams that are due. Call it regularly: a link that fails never replies. */
  send(): void {
    const link = this.#currentLink();
    if (this.#size === 0 || link?.canCancel !== true) return;
    const nowMs = this.#clock.monotonicMs();
    const batch: Entry[] = [];
    for (const entries of [this.#new, this.#repeated, this.#failed]) {
      for (const entry of entries) {
        if (entry.dueMs > nowMs || batch.length === CANCEL_STREAMS_MAX) break;
        batch.push(entry);
      }
    }
    if (batch.length === 0) return;
    // After a change of links, two requests can include one entry. They count as one cancellation.
    const repeats = new Set(batch.filter(({ isRepeat }) => isRepeat));
    link.cancel(
      batch.map(({ ended }) => ended),
      (isDone) => {
        for (const entry of batch)
          if (entry.isRepeat === repeats.has(entry)) this.#answered(entry, isDone);
        // Only the regular calls retry a failure.
        if (isDone || this.#new.size > 0) this.send();
        this.#onAnswered();
      },
    );
  }

  #answered(entry: Entry, isDone: boolean): void {
    if (!this.#remove(entry)) return;
    if (!isDone) this.#failed.add(entry);
    else if (!entry.isRepeat) {
      entry.isRepeat = true;
      entry.dueMs = this.#clock.monotonicMs() + REPEAT_MS;
      this.#repeated.add(entry);
    }
  }

  #remove(entry: Entry): boolean {
    return this.#new.delete(entry) || this.#repeated.delete(entry) || this.#failed.delete(entry);
  }

  get #size(): number {
    return this.#new.size + this.#repeated.size + this.#failed.size;
  }
}
