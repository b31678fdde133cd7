/** Decides which cluster an agent uses [S11]. Using two clusters would give their locks two holders. */
import type { ClusterIdentity, ClusterName } from "../base/identity/cluster-identity.ts";
import type { NodeId } from "../base/ids.ts";

/** The latest reply from one listed address. The address is *absent* if it now fails or is silent. */
export interface Vote {
  readonly cluster: ClusterIdentity | null;
  readonly node: NodeId;
  readonly isAbsent: boolean;
}

export class ClusterChoice {
  /** Its identity is empty if the agent's stored file has only a name. */
  own: ClusterName | null;
  #isTentative: boolean;

  constructor(own: ClusterName | null, isTentative = false) {
    [this.own, this.#isTentative] = [own, isTentative];
  }

  /** Call this after a verdict, and whenever a node of the agent's cluster answers. */
  use(cluster: ClusterName): void {
    [this.own, this.#isTentative] = [cluster, false];
  }

  isOwn(cluster: ClusterName | null): boolean {
    return cluster !== null && cluster.identity !== "" && cluster.identity === this.own?.identity;
  }

  /** Also true for any cluster with the stored name, until the agent has chosen an identity. */
  mayBeOwn(cluster: ClusterName): boolean {
    return this.own?.identity === "" ? cluster.name === this.own.name : this.isOwn(cluster);
  }

  /** Says whether `other` is the agent's first cluster or the one with its stored name (`same`), or replaces it (`next`). */
  judge(other: ClusterIdentity, configured: Vote[], learnt: Vote[]): "same" | "next" | null {
    const { own } = this;
    const isFor = ({ cluster }: Vote): boolean =>
      cluster?.identity === other.identity && cluster.name === other.name;
    const share = (votes: readonly Vote[]): number => votes.filter(isFor).length / votes.length;
    if (own === null) {
      // Half of the addresses suffice if the others are absent, so that an agent with two survives the loss of one.
      const present = configured.filter((vote) => isFor(vote) || !vote.isAbsent);
      if (share(present) <= 1 / 2 || !configured.some(isFor)) return null;
      return share(configured) >= 1 / 2 ? "same" : null;
    }
    if (this.#isTentative && [...configured, ...learnt].every(isFor)) return "next";
    if (own.identity === "") {
      const preferred = learnt.length > 0 ? learnt : configured;
      const answered = preferred.filter(({ cluster }) => cluster !== null);
      return other.name === own.name && share(answered) > 1 / 2 ? "same" : null;
    }
    if (other.replaces.includes(own.identity)) return "next";
    if (!other.ancestors.includes(own.identity)) return null;
    // An absent node of the agent's cluster may return, unless a split has taken it.
    const mayStay = ({ cluster, node, isAbsent }: Vote): boolean =>
      isAbsent
        ? this.isOwn(cluster) && !other.founders.includes(node)
        : cluster === null || this.isOwn(cluster);
    return share(configured) > 1 / 2 && !configured.some(mayStay) ? "next" : null;
  }
}
