/** Checks that a cluster makes progress while a fault lasts. */
import type { NodeId } from "../../../src/base/ids.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import { nodeOf } from "../../../src/paxos/ballot.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";
import type { SimNode } from "../sim-node.ts";
import { NotAlive } from "../simulation.ts";
import type { Probe } from "./probes.ts";

/** How long a node may be ready, in total, after the first of a series of failed requests. */
const UNREADY_WITHIN_MS = 2 * DEFAULT_TIMINGS.healthMs;

interface Term {
  readonly ballot: number;
  readonly node: NodeId;
  readonly atMs: number;
  /** The other nodes that had campaigned with a ballot above that of the previous term. */
  readonly rivals: readonly NodeId[];
}

export class Progress {
  readonly #cluster: SimCluster;
  readonly #probes: readonly Probe[];
  /** For each group, the elections that were won. */
  readonly #terms: Term[][];
  /** For each group, the nodes that have campaigned with a ballot above that of the current leader. */
  readonly #rivals: Set<NodeId>[];

  constructor(cluster: SimCluster, probes: readonly Probe[]) {
    this.#cluster = cluster;
    this.#probes = probes;
    this.#terms = Array.from({ length: cluster.swarm.groups }, () => []);
    this.#rivals = this.#terms.map(() => new Set());
  }

  /** Call this several times per election timeout. */
  observe(): void {
    const { nodes, events, tally } = this.#cluster;
    for (const { id: node, core } of nodes) {
      for (const { id, paxos } of core?.replica.groups ?? []) {
        const terms = this.#terms[id] ?? [];
        const rivals = this.#rivals[id] ?? new Set();
        const lastBallot = terms.at(-1)?.ballot ?? 0;
        if (paxos.promised > lastBallot && nodeOf(paxos.promised) === node) rivals.add(node);
        if (!paxos.isLeader || paxos.ballot <= lastBallot) continue;
        rivals.delete(node);
        terms.push({ ballot: paxos.ballot, node, atMs: events.nowMs, rivals: [...rivals] });
        rivals.clear();
        tally.add("leader changes");
      }
    }
  }

  /** `late` is a node whose messages arrive late. It may force one election in addition to `most`. */
  checkElections(sinceMs: number, most: number, late?: SimNode): void {
    for (const [group, terms] of this.#terms.entries()) {
      const recent = terms.filter(({ atMs }) => atMs > sinceMs);
      // Allowed by reference/consistency.md: "A node that receives its votes seconds late can cause one more election
      // after the others have chosen a leader."
      const isForced = late !== undefined && recent.some(({ rivals }) => rivals.includes(late.id));
      if (recent.length <= most + (isForced ? 1 : 0)) continue;
      const list = recent.map(({ node, atMs }) => `node ${node} at ${atMs} ms`).join(", ");
      throw new NotAlive(`leadership settles: group ${group} elected ${list}`);
    }
  }

  /** Every request that was sent to `nodes` since `sinceMs` must succeed within `latencyMs`. */
  checkRequests(nodes: readonly SimNode[], sinceMs: number, latencyMs: number): void {
    for (const { node, askedMs, answeredMs, error } of this.#probes) {
      if (askedMs < sinceMs || !nodes.some(({ id }) => id === node)) continue;
      const tookMs = Math.round((answeredMs ?? this.#cluster.events.nowMs) - askedMs);
      if (error === null && tookMs <= latencyMs) continue;
      const what = error === null ? `took ${tookMs} ms, more than ${latencyMs} ms` : `got ${error}`;
      throw new NotAlive(`requests complete: one to node ${node} at ${askedMs} ms ${what}`);
    }
  }

  /** Each of `nodes` must have completed a request that was sent since `sinceMs`. */
  checkSomeRequests(nodes: readonly SimNode[], sinceMs: number): void {
    const served = this.#probes.filter(
      ({ askedMs, answeredMs, error }) =>
        askedMs >= sinceMs && answeredMs !== null && error === null,
    );
    const idle = nodes.find(({ id }) => !served.some(({ node }) => node === id));
    if (idle !== undefined)
      throw new NotAlive(`requests complete: none to node ${idle.id} since ${sinceMs} ms`);
  }

  checkStayedReady(nodes: readonly SimNode[], sinceMs: number): void {
    for (const { node, askedMs, wasReady } of this.#probes) {
      if (askedMs >= sinceMs && !wasReady && nodes.some(({ id }) => id === node))
        throw new NotAlive(`working nodes stay ready: node ${node} was not at ${askedMs} ms`);
    }
  }

  /** No node stays ready while its requests fail and those of the other nodes succeed. */
  checkReadiness(): void {
    const failing = new Map<NodeId, { sinceMs: number; lastMs: number; readyMs: number }>();
    for (const { node, askedMs, wasReady, answeredMs, error } of this.#probes) {
      if (answeredMs === null) continue;
      if (error === null) {
        failing.delete(node);
        continue;
      }
      const series = failing.get(node) ?? { sinceMs: answeredMs, lastMs: answeredMs, readyMs: 0 };
      failing.set(node, series);
      const { sinceMs, lastMs } = series;
      series.lastMs = Math.max(lastMs, askedMs);
      if (wasReady) series.readyMs += series.lastMs - lastMs;
      if (series.readyMs < UNREADY_WITHIN_MS) continue;
      const others = this.#probes.filter(
        (other) => other.node !== node && other.askedMs >= sinceMs && other.askedMs <= askedMs,
      );
      // Allowed by monitoring.md: "Equally slow nodes are not degraded, nor is a slow node that the majority needs."
      if (others.some((other) => other.error !== null)) continue;
      throw new NotAlive(
        `a ready node serves: node ${node} is ready at ${askedMs} ms, and has failed since ${sinceMs} ms`,
      );
    }
  }
}
