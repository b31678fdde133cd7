/** The addresses that an agent may dial: those of its configuration, and those that it has learnt from its cluster. */
import type { NodesFrame } from "./frames.ts";

/** What an agent keeps across its restart. */
export interface KnownNodes {
  readonly cluster: string;
  /** The configured addresses that have led to the cluster. With others, the operator may mean another cluster. */
  readonly configured: readonly string[];
  readonly nodes: readonly string[];
}

export interface Following {
  /** Learns the nodes' TLS addresses from the cluster. Every dial must then verify the node's certificate. */
  readonly followsNodes?: boolean;
  /** From the last `nodes-learnt` event of an earlier run. */
  readonly known?: KnownNodes | null;
}

export class AddressList {
  configured: readonly string[];
  learnt: readonly string[] = [];
  followsNodes: boolean;
  /** The cluster of the earlier run, if its nodes are used. */
  readonly knownCluster: string | null = null;
  /** The last configured addresses of which one has led to the agent's cluster. */
  #confirmed: readonly string[];
  #splitClusters: readonly string[] = [];
  #hasNews = false;

  constructor(configured: readonly string[], { followsNodes = false, known = null }: Following) {
    this.configured = configured;
    this.#confirmed = configured;
    this.followsNodes = followsNodes;
    if (!followsNodes || known === null || !areSame(known.configured, configured)) return;
    this.learnt = known.nodes;
    this.knownCluster = known.cluster;
  }

  /** True if the configured addresses may lead to another cluster, and must be dialled although learnt ones work. */
  get doubtsConfigured(): boolean {
    const hasReason = this.#confirmed !== this.configured || this.#splitClusters.length > 0;
    return hasReason && !this.#listsMember;
  }

  /** False after a change of the configured addresses, until one of them has led to the agent's cluster. */
  get isConfirmed(): boolean {
    return areSame(this.#confirmed, this.configured);
  }

  /** True if a split may have taken the configured nodes to `cluster`. */
  mayHaveLeftFor(cluster: string): boolean {
    return this.#splitClusters.includes(cluster) && !this.#listsMember;
  }

  configure(addresses: readonly string[], followsNodes: boolean): void {
    if (!areSame(addresses, this.configured)) this.configured = addresses;
    this.followsNodes = followsNodes;
    if (!followsNodes) this.forget();
    else if (this.#listsMember) this.confirm();
  }

  /** Call this when a configured address has led to the agent's cluster. */
  confirm(): void {
    this.#hasNews ||= this.#confirmed !== this.configured;
    this.#confirmed = this.configured;
  }

  /** Returns true if the addresses have changed. */
  learn({ addresses, splitClusters }: NodesFrame): boolean {
    const hasChanged = !areSame(addresses, this.learnt);
    this.learnt = addresses;
    this.#splitClusters = splitClusters;
    this.#hasNews ||= hasChanged;
    if (hasChanged && this.#listsMember) this.confirm();
    return hasChanged;
  }

  forget(): void {
    this.learnt = [];
    this.#splitClusters = [];
  }

  /** Returns what the agent should store, once after each change. */
  takeNews(cluster: string): KnownNodes | null {
    if (!this.#hasNews || this.learnt.length === 0) return null;
    this.#hasNews = false;
    return { cluster, configured: this.#confirmed, nodes: this.learnt };
  }

  get #listsMember(): boolean {
    return this.configured.some((address) => this.learnt.includes(address));
  }
}

function areSame(one: readonly string[], other: readonly string[]): boolean {
  return one === other || [...one].sort().join() === [...other].sort().join();
}
