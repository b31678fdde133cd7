/**
 * Sees to it that time goes on in the logs of the groups this node leads: an entry when a deadline
 * comes due and nothing else carries the time, and now and then where there are leases at all.
 */
import { EXPIRY_INTERVAL_MS, TIME_CARRIED_INTERVAL_MS } from "../base/limits.ts";
import type { GroupReplica } from "./group-replica.ts";
import type { NodeContext } from "../router/node-context.ts";

export class ExpiryTimer {
  readonly #context: NodeContext;
  #atMs = Infinity;
  #cancel: () => void = () => undefined;
  #lastMs = -Infinity;
  #carriedAtMs = 0;
  #stopped = false;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** The earliest deadline of `group` may have changed, or whether this node stamps its entries. */
  watch(group: GroupReplica): void {
    if (this.#stopped) return;
    const waitMs = group.msUntilDue();
    if (waitMs === null) return;
    const now = this.#context.clock.monotonicMs();
    // A flood of keys that are due is behind its time: its entries follow one another. One that nobody
    // else accepts is no reason for haste: when it is applied, this is asked again.
    const hurries = waitMs < -EXPIRY_INTERVAL_MS && !group.proposes;
    const earliestMs = hurries ? now : this.#lastMs + EXPIRY_INTERVAL_MS;
    const atMs = Math.max(now + waitMs, earliestMs);
    if (atMs >= this.#atMs) return;
    this.#atMs = atMs;
    this.#cancel();
    this.#cancel = this.#context.options.scheduler.after(Math.max(0, Math.ceil(atMs - now)), () => {
      this.#expire();
    });
  }

  /**
   * Group time goes on from the last applied stamp after a restart, so what was not stamped is given
   * to every lease once more. Groups with leases therefore stamp now and then, also without traffic.
   */
  proposeTimeAdvanceIfDue(): void {
    if (this.#context.clock.monotonicMs() - this.#carriedAtMs >= TIME_CARRIED_INTERVAL_MS)
      this.proposeTimeAdvance();
  }

  /** Stamps the time in every group with leases. */
  proposeTimeAdvance(): void {
    this.#carriedAtMs = this.#context.clock.monotonicMs();
    for (const group of this.#context.groups) {
      if (group.msUntilDue() === null) continue;
      group.proposeTimeAdvance();
      this.#context.wake(group.id);
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  /** Lets an entry carry the time forward in each group where something is due. */
  #expire(): void {
    this.#atMs = Infinity;
    this.#lastMs = this.#context.clock.monotonicMs();
    for (const group of this.#context.groups) {
      const waitMs = group.msUntilDue();
      if (waitMs === null) continue;
      if (waitMs <= 0) {
        group.proposeTimeAdvance();
        this.#context.wake(group.id);
      }
      this.watch(group);
    }
  }
}
