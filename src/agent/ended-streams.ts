/**
 * Keeps the streams that have ended with unanswered commands, until a node has cancelled their waits. A node cannot do
 * that alone: it may have failed, or may believe that it has delivered a lock or an element.
 */
import type { EndedStream } from "../base/command-name.ts";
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
  dueMs: Millis;
}

export class EndedStreams {
  /** Both are in the order in which their entries become due. An entry stays until a node has confirmed it. */
  readonly #first = new Set<Entry>();
  readonly #repeated = new Set<Entry>();
  readonly #clock: { monotonicMs(): Millis };
  readonly #currentLink: () => CancellingLink | null;

  constructor(clock: { monotonicMs(): Millis }, currentLink: () => CancellingLink | null) {
    this.#clock = clock;
    this.#currentLink = currentLink;
  }

  add(ended: EndedStream): void {
    if (this.#first.size + this.#repeated.size >= ENDED_STREAMS_MAX) {
      const entries = this.#repeated.size > 0 ? this.#repeated : this.#first;
      const [oldest] = entries;
      if (oldest !== undefined) entries.delete(oldest);
    }
    this.#first.add({ ended, dueMs: -Infinity });
    this.send();
  }

  /** Sends the next streams that are due. Call it regularly: a link that fails never replies. */
  send(): void {
    const link = this.#currentLink();
    if (this.#first.size + this.#repeated.size === 0 || link?.canCancel !== true) return;
    const nowMs = this.#clock.monotonicMs();
    const batch: Entry[] = [];
    for (const entries of [this.#first, this.#repeated]) {
      for (const entry of entries) {
        if (entry.dueMs > nowMs || batch.length === CANCEL_STREAMS_MAX) break;
        batch.push(entry);
      }
    }
    if (batch.length === 0) return;
    const firsts = new Set(batch.filter((entry) => this.#first.has(entry)));
    link.cancel(
      batch.map(({ ended }) => ended),
      (isDone) => {
        if (isDone) this.#confirmed(batch, firsts);
      },
    );
  }

  #confirmed(batch: readonly Entry[], firsts: ReadonlySet<Entry>): void {
    for (const entry of batch) {
      if (!firsts.has(entry)) this.#repeated.delete(entry);
      else if (this.#first.delete(entry)) {
        entry.dueMs = this.#clock.monotonicMs() + REPEAT_MS;
        this.#repeated.add(entry);
      }
    }
    this.send();
  }
}
