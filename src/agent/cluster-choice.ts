/** Decides which cluster an agent uses. Using two clusters would give their locks two holders. */
import type { Millis } from "../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../base/limits.ts";
import type { Target } from "./target.ts";
import { TIERS } from "./target.ts";

export class ClusterChoice {
  /** At first, the cluster of the agent's earlier run, or else the first one that answers. */
  id: string | null;
  heardAtMs: Millis;
  /** The clusters that have answered while the agent's own was ready. They are never used. */
  readonly #foreign = new Set<string>();
  /** The clusters that a node of the agent's own has become part of, and when that last happened. */
  readonly #splitOff = new Map<string, Millis>();
  /** For each other cluster, the period in which it has answered without a long pause. */
  readonly #answering = new Map<string, { readonly sinceMs: Millis; readonly lastMs: Millis }>();

  constructor(id: string | null, nowMs: Millis) {
    this.id = id;
    this.heardAtMs = nowMs;
  }

  splitOff(cluster: string, nowMs: Millis): void {
    this.#splitOff.set(cluster, nowMs);
    this.#foreign.delete(cluster);
  }

  /** True if most configured addresses lead to `cluster`, and none is linked to the agent's own. */
  isConfiguredFor(cluster: string, targets: readonly Target[]): boolean {
    const configured = targets.filter(({ isConfigured }) => isConfigured);
    return shareOf(cluster, configured) > 1 / 2 && this.#ownStates(configured).length === 0;
  }

  /** Decides whether the agent leaves its cluster for another, of which a node has just answered. */
  follows(cluster: string, targets: readonly Target[], nowMs: Millis): boolean {
    const answeringMs = this.#noteAnswer(cluster, nowMs);
    const ownStates = this.#ownStates(targets.filter(({ retiredAtMs }) => retiredAtMs === null));
    const splitAtMs = this.#splitOff.get(cluster);
    // A split gives its leaving nodes a new ID, one after another.
    const isSplitting = nowMs - (splitAtMs ?? -Infinity) < AGENT_PATIENCE_MS;
    if (ownStates.includes("ready") && !isSplitting) this.#foreign.add(cluster);
    // A survivor of a lost cluster may still be running when its successor is restored.
    if (ownStates.length > 0) return false;
    const isReplaced = nowMs - this.heardAtMs >= AGENT_PATIENCE_MS && !this.#foreign.has(cluster);
    // After a split, which the agent may have missed, a silent address can belong to the old cluster.
    const configured = shareOf(
      cluster,
      targets.filter(({ isConfigured }) => isConfigured),
    );
    if (splitAtMs !== undefined) return configured === 1 || (isReplaced && configured > 1 / 2);
    const learnt = targets.filter(({ tier }) => tier === TIERS.learnt);
    if (shareOf(cluster, learnt) > 1 / 2) return isReplaced;
    // Configured addresses are not dialled while learnt ones work, so another cluster can take them unnoticed. It must
    // not win by answering first after an outage of the agent's own network.
    if (learnt.length > 0 && answeringMs < AGENT_PATIENCE_MS) return false;
    return isReplaced && configured > 1 / 2;
  }

  /** Returns for how long the cluster has been answering. */
  #noteAnswer(cluster: string, nowMs: Millis): Millis {
    const period = this.#answering.get(cluster);
    const continues = period !== undefined && nowMs - period.lastMs < AGENT_PATIENCE_MS / 2;
    const sinceMs = continues ? period.sinceMs : nowMs;
    this.#answering.set(cluster, { sinceMs, lastMs: nowMs });
    return nowMs - sinceMs;
  }

  #ownStates(targets: readonly Target[]): string[] {
    return targets.flatMap(({ link }) =>
      link?.status?.cluster === this.id ? [link.status.state] : [],
    );
  }
}

function shareOf(cluster: string, targets: readonly Target[]): number {
  return (
    targets.filter((target) => target.cluster === cluster).length / Math.max(1, targets.length)
  );
}
