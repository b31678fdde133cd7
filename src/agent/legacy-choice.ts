/**
 * Decides when an agent leaves a cluster that has no identity, because it is below feature level 17. Such a cluster
 * has only a name, so these rules rely on shares of the addresses and on time. They must match those of 0.13.0.
 */
import type { ClusterIdentity, ClusterName } from "../base/cluster-identity.ts";
import type { Millis } from "../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../base/limits.ts";
import { isDescendantOf } from "../base/lineage.ts";
import type { Target } from "./target.ts";
import { TIERS } from "./target.ts";

/** The agent's cluster, and another one of which a node has just answered. */
export interface Encounter {
  readonly own: ClusterName;
  readonly other: ClusterIdentity;
  readonly targets: readonly Target[];
}

/** True if the rules of this file decide. A cluster with an identity must also name or descend from the agent's. */
export function isLegacy({ own, other }: Encounter, configuredIdentity: string): boolean {
  if (own.identity !== "" || other.name === own.name) return false;
  if (other.identity === "") return configuredIdentity === "";
  return other.replaces.includes(own.name) || isDescendantOf(other.name, own.name);
}

/** True if most configured addresses lead to the other cluster, and none is linked to the agent's own. */
export function isConfiguredForOther({ own, other, targets }: Encounter): boolean {
  const configured = targets.filter(({ isConfigured }) => isConfigured);
  return shareOf(other, configured) > 1 / 2 && statesOf(own, configured).length === 0;
}

export class LegacyChoice {
  /** When a node of the agent's cluster last answered. */
  heardAtMs: Millis;
  /** The clusters that have answered while the agent's own was ready. */
  readonly #foreign = new Set<string>();
  /** The clusters that a node of the agent's own has become part of, and when that last happened. */
  readonly #splitOff = new Map<string, Millis>();
  /** For each other cluster, the period in which it has answered without a long pause. */
  readonly #answering = new Map<string, { readonly sinceMs: Millis; readonly lastMs: Millis }>();

  constructor(nowMs: Millis) {
    this.heardAtMs = nowMs;
  }

  splitOff(name: string, nowMs: Millis): void {
    this.#splitOff.set(name, nowMs);
    this.#foreign.delete(name);
  }

  /** Decides whether the agent changes to the other cluster. Call this for each of its answers, if {@link isLegacy}. */
  follows({ own, other, targets }: Encounter, nowMs: Millis): boolean {
    const answeringMs = this.#noteAnswer(other.name, nowMs);
    const ownStates = statesOf(
      own,
      targets.filter(({ retiredAtMs }) => retiredAtMs === null),
    );
    const splitAtMs = this.#splitOff.get(other.name);
    // A split gives its leaving nodes a new name, one after another.
    const isSplitting = nowMs - (splitAtMs ?? -Infinity) < AGENT_PATIENCE_MS;
    if (ownStates.includes("ready") && !isSplitting) this.#foreign.add(other.name);
    // A survivor of a lost cluster may still be running when its successor is restored.
    if (ownStates.length > 0) return false;
    const isForeign = this.#foreign.has(other.name) && !other.replaces.includes(own.name);
    const isReplaced = nowMs - this.heardAtMs >= AGENT_PATIENCE_MS && !isForeign;
    // After a split, which the agent may have missed, a silent address can belong to the old cluster.
    const configured = shareOf(
      other,
      targets.filter(({ isConfigured }) => isConfigured),
    );
    if (splitAtMs !== undefined) return configured === 1 || (isReplaced && configured > 1 / 2);
    const learnt = targets.filter(({ tier }) => tier === TIERS.learnt);
    if (shareOf(other, learnt) > 1 / 2) return isReplaced;
    // Configured addresses are not dialled while learnt ones work, so another cluster can take them unnoticed. It must
    // not win by answering first after an outage of the agent's own network.
    if (learnt.length > 0 && answeringMs < AGENT_PATIENCE_MS) return false;
    return isReplaced && configured > 1 / 2;
  }

  /** Returns for how long the cluster has been answering. */
  #noteAnswer(name: string, nowMs: Millis): Millis {
    const period = this.#answering.get(name);
    const continues = period !== undefined && nowMs - period.lastMs < AGENT_PATIENCE_MS / 2;
    const sinceMs = continues ? period.sinceMs : nowMs;
    this.#answering.set(name, { sinceMs, lastMs: nowMs });
    return nowMs - sinceMs;
  }
}

/** Returns the states of the linked nodes of the agent's cluster. In an upgrade, some already have an identity. */
function statesOf(own: ClusterName, targets: readonly Target[]): string[] {
  return targets.flatMap(({ link, isOwn }) =>
    link?.status?.cluster === own.name && (isOwn || link.cluster?.identity === "")
      ? [link.status.state]
      : [],
  );
}

function shareOf({ name, identity }: ClusterName, targets: readonly Target[]): number {
  const leading = targets.filter(
    ({ cluster }) => cluster?.name === name && cluster.identity === identity,
  );
  return leading.length / Math.max(1, targets.length);
}
