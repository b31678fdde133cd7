/**
 * Ends the blocked `--nx-wait` attempts for several keys whose node has gone silent. Such an attempt reserves its free
 * keys, and has no turn to miss until all of them are free, so it would keep them until the session timeout.
 *
 * A false suspicion is safe: the place stays, and its node repeats the attempt after its next status check.
 */
import type { Millis, NodeId } from "../base/ids.ts";
import type { LockCleanups } from "./lock-cleanups.ts";
import type { NodeContext } from "./node-context.ts";
import { promptMs } from "./staleness-guard.ts";

const SILENCE_MS_LEAST: Millis = 300;

export class NxOrphans {
  readonly #context: NodeContext;
  readonly #cleanups: LockCleanups;
  /** The tick of each peer's last message. Ticks do not advance while this node is paused. */
  readonly #heardTick = new Map<NodeId, number>();

  constructor(context: NodeContext, cleanups: LockCleanups) {
    this.#context = context;
    this.#cleanups = cleanups;
  }

  heard(node: NodeId): void {
    this.#heardTick.set(node, this.#context.tick);
  }

  tick(): void {
    const { tick, timings } = this.#context;
    const silenceMs = Math.max(SILENCE_MS_LEAST, promptMs(this.#context));
    const silenceTicks = Math.ceil(silenceMs / timings.tickMs) + 1;
    for (const [node, heardTick] of this.#heardTick) {
      // The check is repeated, because this node may become a leader later.
      if (tick > heardTick && (tick - heardTick) % silenceTicks === 0) this.#endAttempts(node);
    }
  }

  #endAttempts(node: NodeId): void {
    for (const group of this.#context.hosted) {
      if (!group.leads || group.summary.waiterCount === 0) continue;
      // Only members acknowledge heartbeats, so the silence of another node means nothing.
      if (!group.summary.members.some(({ id }) => id === node)) continue;
      for (const attempt of group.places.multiKeyAttempts(node)) {
        const withdrawal = { kind: "lock-withdraw", ...attempt } as const;
        this.#cleanups.send(group.id, withdrawal, { name: `orphan ${withdrawal.session}` });
      }
    }
  }
}
