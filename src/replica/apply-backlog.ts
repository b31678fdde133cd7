/** The committed entries of a group that wait behind a partly applied entry, or behind a snapshot. */
import type { LogIndex } from "../base/ids.ts";
import { APPLY_BACKLOG_BYTES_MAX, APPLY_PATIENCE_MS_MAX } from "../base/limits.ts";
import type { PeerContext } from "../group/context.ts";
import type { Member } from "../paxos/members.ts";

/** A committed log entry. */
export interface Decided {
  readonly index: LogIndex;
  readonly value: Uint8Array;
  /** The members from the next log index on, or null if this entry does not change them. */
  readonly members: readonly Member[] | null;
}

export class ApplyBacklog {
  /** True if the node must accept no more entries of the group, because it applies them more slowly than they arrive. */
  isFull = false;
  readonly #context: PeerContext;
  readonly #entries: Decided[] = [];
  #bytes = 0;
  #busyTicks = 0;
  #lastBusyTick = -Infinity;

  constructor(context: PeerContext) {
    this.#context = context;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /**
   * The ticks that the group has recently spent on slices. They do not count towards the request timeout, because the
   * requests were waiting for work that made progress.
   */
  get graceTicks(): number {
    const { tick, requestTicks, timings } = this.#context;
    if (tick - this.#lastBusyTick >= requestTicks) return 0;
    return Math.min(this.#busyTicks, Math.floor(APPLY_PATIENCE_MS_MAX / timings.tickMs));
  }

  /** Call this in each tick in which committed operations wait for their slice. */
  countBusyTick(): void {
    this.#busyTicks = this.graceTicks + 1;
    this.#lastBusyTick = this.#context.tick;
  }

  push(decided: Decided): void {
    this.#entries.push(decided);
    this.#count(decided.value.length);
  }

  shift(): Decided | undefined {
    const decided = this.#entries.shift();
    this.#count(-(decided?.value.length ?? 0));
    return decided;
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.isFull = this.#bytes >= APPLY_BACKLOG_BYTES_MAX;
  }
}
