/** [S11] Lets only the links to one cluster carry streams, by the rules of {@link ClusterChoice}. */
import type { ClusterIdentity, ClusterName } from "../base/identity/cluster-identity.ts";
import { describeCluster, identitiesOf } from "../base/identity/cluster-identity.ts";
import type { Millis } from "../base/ids.ts";
import type { AddressList } from "./address-list.ts";
import type { Vote } from "./cluster-choice.ts";
import { ClusterChoice } from "./cluster-choice.ts";
import { conflictOf } from "./conflict.ts";
import type { NodeLink, LinkedStream } from "./link.ts";
import type { AgentPorts, Conflict } from "./ports.ts";
import type { Target } from "./target.ts";
import { TIERS } from "./target.ts";
import type { TargetList } from "./target-list.ts";
import { DOUBT_MS } from "./target-state.ts";

const NO_IDENTITY =
  "its cluster is below feature level 17; start all its nodes, and finish their upgrade";

const NO_MAJORITY =
  "no majority of the addresses leads to its cluster; remove the others, or set cluster-identity";

const TOO_FEW = "no majority of the addresses has answered yet to confirm its cluster";

export interface GuardOwner<Stream extends LinkedStream> {
  /** Returns the link for new streams, which stays open. */
  current(): NodeLink<Stream> | null;
  /** All further links lead to another cluster than the earlier ones. */
  clusterChanged(): void;
}

export class ClusterGuard<Stream extends LinkedStream> {
  readonly #addresses: AddressList;
  readonly #targets: TargetList<Stream>;
  readonly #ports: Pick<AgentPorts, "report">;
  readonly #owner: GuardOwner<Stream>;
  readonly #choice: ClusterChoice;
  /** The latest description of the agent's cluster from one of its nodes. */
  #described: ClusterIdentity | null = null;
  #reportedConflict: string | null = null;

  constructor(
    addresses: AddressList,
    targets: TargetList<Stream>,
    ports: Pick<AgentPorts, "report">,
    owner: GuardOwner<Stream>,
  ) {
    this.#addresses = addresses;
    this.#targets = targets;
    this.#ports = ports;
    this.#owner = owner;
    this.#choice = new ClusterChoice(addresses.firstCluster, addresses.isFirstTentative);
  }

  /** Null until the agent has chosen a cluster, or has one from its configuration or its earlier run. */
  get cluster(): ClusterName | null {
    return this.#choice.own;
  }

  /** True once a node of that cluster has answered. */
  get isReached(): boolean {
    return this.#described !== null;
  }

  get conflict(): Conflict | null {
    return conflictOf(this.#choice, this.#addresses, this.#targets.all);
  }

  /** Call this after a new configuration. A wrong identity can be corrected until a cluster has been reached. */
  configured(earlierIdentity: string): void {
    const { identity } = this.#addresses;
    if (this.isReached || [earlierIdentity, ""].includes(identity)) return this.#confirmIdentity();
    this.#choice.use({ name: "", identity });
    this.#addresses.confirmIdentity();
  }

  /** Call this for each status of a link. It may close that link. */
  check(target: Target<Stream>, link: NodeLink<Stream>): void {
    const [{ cluster, status }, choice] = [link, this.#choice];
    if (cluster === null || cluster.identity === "")
      // A node that is still joining may not know its cluster.
      return this.#reject(target, NO_IDENTITY, status?.state === "ready");
    this.#consider(target, link.heardAtMs);
    const { own } = choice;
    // A change of clusters can end the agent's last stream, and so complete its stop.
    if (own === null || target.link !== link) return;
    if (choice.isOwn(cluster)) return this.#reached(target, cluster);
    const problem = `it belongs to cluster ${describeCluster(cluster)}, but this agent uses cluster ${describeCluster(own)}`;
    this.#reject(target, problem, !choice.mayBeOwn(cluster));
  }

  /** Call this regularly while the agent has no node, because the failure of an address can decide the choice. */
  reconsider(nowMs: Millis): void {
    for (const target of this.#targets.all) this.#consider(target, nowMs);
  }

  reportConflict(): void {
    const { conflict } = this;
    if (conflict !== null && conflict.problem !== this.#reportedConflict)
      this.#ports.report({ kind: "conflict", ...conflict });
    this.#reportedConflict = conflict?.problem ?? null;
  }

  /** An unused link stays open, so that the agent notices a change. */
  #reject(target: Target<Stream>, problem: string, isCertain: boolean): void {
    target.identified(false);
    if (target.isInUse(this.#owner.current())) target.link?.fail(problem);
    else if (isCertain) this.#targets.report(target, problem);
  }

  /** Changes to the cluster of `target` if the rules say so. */
  #consider(target: Target<Stream>, nowMs: Millis): void {
    const [{ lastAnswer, link }, choice] = [target, this.#choice];
    if (lastAnswer === null || !link?.status || link.cluster !== lastAnswer.cluster) return;
    const { cluster } = lastAnswer;
    if (choice.isOwn(cluster)) return;
    const configured = this.#votes(({ isConfigured }) => isConfigured, nowMs);
    const learnt = this.#votes(({ tier }) => tier === TIERS.learnt, nowMs);
    const verdict = choice.judge(cluster, configured, learnt);
    if (verdict !== null) return this.#adopt(target, cluster, verdict);
    const isComplete = configured.every((vote) => vote.cluster !== null || vote.isAbsent);
    if (choice.own !== null || !isComplete) return;
    // An address that is only down or slow must not be removed.
    const isDisputed = configured.some(
      (vote) => vote.cluster !== null && vote.cluster.identity !== cluster.identity,
    );
    this.#targets.report(target, isDisputed ? NO_MAJORITY : TOO_FEW);
  }

  /** Returns one vote per address. An address is absent once it has failed or is silent. */
  #votes(isListed: (target: Target) => boolean, nowMs: Millis): Vote[] {
    // An address with two links votes for the agent's cluster while one of them leads there.
    const stays = ({ lastAnswer }: Target): number =>
      Number(this.#choice.isOwn(lastAnswer?.cluster ?? null));
    const voters = this.#targets.all
      .filter(isListed)
      .sort((one, other) => stays(other) - stays(one));
    const votes = new Map<string, Vote>();
    for (const { address, lastAnswer, state } of voters) {
      const isAbsent = state.failures !== null || (state.link?.silentMs(nowMs) ?? 0) >= DOUBT_MS;
      const first = votes.get(address);
      if (
        first === undefined ||
        (lastAnswer !== null && (first.cluster === null || first.isAbsent))
      )
        votes.set(address, { cluster: null, node: 0, ...lastAnswer, isAbsent });
    }
    return [...votes.values()];
  }

  #adopt(target: Target<Stream>, cluster: ClusterIdentity, verdict: "same" | "next"): void {
    const [choice, earlier] = [this.#choice, this.#choice.own];
    choice.use(cluster);
    for (const other of this.#targets.all)
      if (other.link?.status) other.identified(choice.isOwn(other.link.cluster));
    this.#reached(target, cluster);
    if (verdict === "same" || earlier === null) return;
    this.#addresses.forget();
    this.#targets.arrange();
    const [from, to] = [describeCluster(earlier), describeCluster(cluster)];
    this.#ports.report({ kind: "cluster-changed", from, to });
    this.#owner.clusterChanged();
  }

  #reached(target: Target<Stream>, cluster: ClusterIdentity): void {
    target.identified(true);
    this.#choice.use((this.#described = cluster));
    this.#confirmIdentity();
    if (target.isConfigured) this.#addresses.confirm();
    this.#targets.report(target, null);
  }

  #confirmIdentity(): void {
    const [cluster, { identity, isIdentityConfirmed }] = [this.#described, this.#addresses];
    if (cluster !== null && !isIdentityConfirmed && identitiesOf(cluster).includes(identity))
      this.#addresses.confirmIdentity();
  }
}
