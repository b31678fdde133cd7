/**
 * Decides how many applied entries the log keeps after they have been checkpointed.
 *
 * A follower that lacks only kept entries catches up from the log. One that is further behind needs a snapshot of the
 * whole group.
 */
import type { LogIndex } from "../base/ids.ts";
import type { Weight } from "../group/in-flight-limit.ts";

export class CatchUpWindow {
  /** The size of each applied entry after the truncation point. */
  #bytes: number[] = [];
  #total = 0;
  #cut: LogIndex;

  constructor(cut: LogIndex) {
    this.#cut = cut;
  }

  /** The log index of the truncation point. */
  get cut(): LogIndex {
    return this.#cut;
  }

  /** Records the size of the next applied entry. */
  applied(bytes: number): void {
    this.#bytes.push(bytes);
    this.#total += bytes;
  }

  /** Returns the size of the kept entries after a log index. */
  bytesAfter(index: LogIndex): number {
    return this.#bytes.slice(Math.max(0, index - this.#cut)).reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Advances the truncation point until the kept entries fit into `max`, and returns its log index. */
  advance(max: Weight): LogIndex {
    let gone = 0;
    while (this.#bytes.length - gone > max.operations || this.#total > max.bytes) {
      this.#total -= this.#bytes[gone] ?? 0;
      gone += 1;
    }
    if (gone > 0) this.#bytes.splice(0, gone);
    this.#cut += gone;
    return this.#cut;
  }

  /** Empties the window after a snapshot at log index `cut` was installed. */
  restart(cut: LogIndex): void {
    this.#bytes = [];
    this.#total = 0;
    this.#cut = cut;
  }
}
