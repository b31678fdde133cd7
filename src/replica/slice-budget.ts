/** Limits the time and the reply bytes that heavy operations take in one turn of the replica loop. */
import type { Millis } from "../base/ids.ts";
import { REPLY_BYTES_MAX } from "../base/limits.ts";
import type { Clock } from "../base/ports.ts";
import type { Reply } from "../base/reply.ts";
import type { Budget } from "../machine/machine.ts";
import { replyBytes } from "../resp/reply-size.ts";

export interface SliceLimits {
  /** With Infinity, the clock is never read. */
  readonly ms: Millis;
  readonly bytes: number;
}

export class SliceBudget implements Budget {
  isSpent = false;
  readonly #clock: Clock | null;
  readonly #limits: SliceLimits;
  #startedMs = 0;
  #ms = 0;
  #bytes = 0;

  constructor(clock: Clock, limits: SliceLimits) {
    this.#clock = limits.ms === Infinity ? null : clock;
    this.#limits = limits;
  }

  get isHalfSpent(): boolean {
    return 2 * this.#ms >= this.#limits.ms || 2 * this.#bytes >= this.#limits.bytes;
  }

  /** Starts a new turn. If `isWithheld`, no heavy operation may run in it. */
  renew(isWithheld: boolean): void {
    this.#ms = 0;
    this.#bytes = 0;
    this.isSpent = isWithheld;
  }

  start(): void {
    if (this.#clock !== null) this.#startedMs = this.#clock.monotonicMs();
  }

  charge(reply: Reply): void {
    if (this.#clock !== null) this.#ms += this.#clock.monotonicMs() - this.#startedMs;
    this.#bytes += replyBytes(reply, REPLY_BYTES_MAX);
    this.isSpent ||= this.#ms >= this.#limits.ms || this.#bytes >= this.#limits.bytes;
  }
}
