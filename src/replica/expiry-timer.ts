/**
 * Advances group time in the idle groups that this node leads. Keys and waits expire only when an entry is applied, so
 * the timer proposes an empty entry when a deadline passes.
 */
import { EXPIRY_INTERVAL_MS, TIME_CARRIED_INTERVAL_MS } from "../base/limits.ts";
import type { PeerContext } from "../group/context.ts";
import type { GroupReplica } from "./group-replica.ts";

export class ExpiryTimer {
  readonly #context: PeerContext;
  readonly #groups: readonly GroupReplica[];
  #atMs = Infinity;
  #cancel: () => void = () => undefined;
  #lastMs = -Infinity;
  #advancedAtMs = 0;
  #stopped = false;

  constructor(context: PeerContext, groups: readonly GroupReplica[]) {
    this.#groups = groups;
    this.#context = context;
  }

  /** Reschedules the timer. Call it when the group's earliest deadline or its leader may have changed. */
  watch(group: GroupReplica): void {
    if (this.#stopped) return;
    const waitMs = group.proposer.msUntilDue();
    if (waitMs === null) return;
    const now = this.#context.clock.monotonicMs();
    // If a backlog of expired keys has built up, entries follow each other without a pause. That does not apply while
    // an entry is still in flight: this method is called again when it has been applied.
    const hasBacklog = waitMs < -EXPIRY_INTERVAL_MS && !group.proposer.isBusy;
    const earliestMs = hasBacklog ? now : this.#lastMs + EXPIRY_INTERVAL_MS;
    const atMs = Math.max(now + waitMs, earliestMs);
    if (atMs >= this.#atMs) return;
    this.#atMs = atMs;
    this.#cancel();
    this.#cancel = this.#context.scheduler.after(Math.max(0, Math.ceil(atMs - now)), () => {
      this.#expire();
    });
  }

  /**
   * Calls {@link advanceTime} periodically. After a restart, group time resumes from the last logged timestamp,
   * so unlogged time would extend every lease.
   */
  advanceTimeIfDue(): void {
    if (this.#context.clock.monotonicMs() - this.#advancedAtMs >= TIME_CARRIED_INTERVAL_MS)
      this.advanceTime();
  }

  /** Proposes an entry in every group that has a deadline. */
  advanceTime(): void {
    this.#advancedAtMs = this.#context.clock.monotonicMs();
    for (const group of this.#groups) {
      if (group.proposer.msUntilDue() === null) continue;
      group.proposer.advanceTime();
      this.#context.wake(group.id);
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  /** Proposes an entry in every group whose earliest deadline has passed. */
  #expire(): void {
    this.#atMs = Infinity;
    this.#lastMs = this.#context.clock.monotonicMs();
    for (const group of this.#groups) {
      const waitMs = group.proposer.msUntilDue();
      if (waitMs === null) continue;
      if (waitMs <= 0) {
        group.proposer.advanceTime();
        this.#context.wake(group.id);
      }
      this.watch(group);
    }
  }
}
