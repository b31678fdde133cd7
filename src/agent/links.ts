/**
 * Keeps links to a few nodes of one cluster. Each agent ranks the addresses at random, and links to the first ones
 * that work, so agents spread over the nodes.
 */
import { backOff } from "../base/backoff.ts";
import type { Millis } from "../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../base/limits.ts";
import type { StatusFrame } from "./frames.ts";
import type { LinkedStream } from "./link.ts";
import { Link } from "./link.ts";
import type { AgentPorts } from "./ports.ts";

/** One link is in use. The others are ready, because a TLS handshake during a failover would cost the nodes too much. */
const LINKS_WANTED = 3;

/** A link that has not answered for this long no longer counts towards {@link LINKS_WANTED}. */
const DOUBT_MS: Millis = 1_000;

/** The delay before an address is dialled again. It doubles with each failure, up to one of these factors. */
const REDIAL_MS: Millis = 100;
const REDIAL_FACTOR_MAX = { withoutNode: 2, usual: 16, olderRelease: 64 };

/** One listed address. */
interface Target<Stream extends LinkedStream> {
  readonly address: string;
  link: Link<Stream> | null;
  failures: number;
  failedAtMs: Millis;
  /** Varies the delay of the next dial, so that the agents of a restarted node do not all return at once. */
  jitter: number;
  /** The cluster that the node has last named. */
  cluster: string | null;
  /** The problem that was last reported. */
  problem: string | null;
  /** True if the node last replied that it has no links. */
  isOlderRelease: boolean;
}

export interface LinksOwner<Stream extends LinkedStream> {
  /** Called after each status, and when a node turns out to run an older release. */
  changed(): void;
  /** The link is closed. Its streams are still listed in it. */
  lost(link: Link<Stream>, problem: string): void;
  /** All further links lead to another cluster than the earlier ones. */
  clusterChanged(): void;
}

export class Links<Stream extends LinkedStream> {
  readonly #ports: AgentPorts;
  readonly #owner: LinksOwner<Stream>;
  /** In the order of preference. */
  readonly #targets: readonly Target<Stream>[];
  /** The first cluster that has answered. Using two clusters would give their locks two holders. */
  #cluster: string | null = null;
  #clusterHeardAtMs: Millis = 0;
  /** True once a cluster has had receipts. A node of an older release cannot be one of its members. */
  #hasHadReceipts = false;
  /** The clusters that have answered while {@link #cluster} was ready. They are never used. */
  readonly #foreign = new Set<string>();
  /** The clusters that a node of {@link #cluster} has become part of, and when that last happened. */
  readonly #splitOff = new Map<string, Millis>();

  constructor(addresses: readonly string[], ports: AgentPorts, owner: LinksOwner<Stream>) {
    this.#ports = ports;
    this.#owner = owner;
    // A single address may be a load balancer, through which two links can reach different nodes.
    const listed = addresses.length === 1 ? [...addresses, ...addresses] : addresses;
    this.#targets = listed
      .map((address) => ({ address, rank: ports.random() }))
      .sort((one, other) => one.rank - other.rank)
      .map(({ address }) => ({
        ...{ address, link: null, failures: 0, failedAtMs: -Infinity, jitter: 1 },
        ...{ cluster: null, problem: null, isOlderRelease: false },
      }));
  }

  /** Returns the links that can carry streams, in the order of preference. */
  open(): Link<Stream>[] {
    return this.#targets.flatMap(({ link }) =>
      link?.status?.hasReceipts === true && link.status.cluster === this.#cluster ? [link] : [],
    );
  }

  /** Returns the address of a node that serves clients, but cannot carry streams. */
  relayAddress(nowMs: Millis): string | null {
    const serves = ({ link, isOlderRelease }: Target<Stream>): boolean => {
      if (link !== null && link.silentMs(nowMs) >= DOUBT_MS) return false;
      const status = link?.status ?? null;
      if (status === null) return isOlderRelease && !this.#hasHadReceipts;
      return status.state === "ready" && !status.hasReceipts && status.cluster === this.#cluster;
    };
    return this.#targets.find(serves)?.address ?? null;
  }

  /** Makes {@link relayAddress} avoid an address until it has been checked again. */
  relayFailed(address: string, problem: string): void {
    for (const target of this.#targets) {
      if (target.address !== address) continue;
      target.isOlderRelease = false;
      target.failures = 0;
      this.#report(target, problem);
    }
  }

  /** See {@link Link.probe}. */
  probe(nowMs: Millis, urgentMs: Millis | null): void {
    for (const { link } of this.#targets) link?.probe(nowMs, urgentMs);
  }

  /** Dials and closes links. `current` stays open. Returns false if it should be called again soon. */
  maintain(nowMs: Millis, current: Link<Stream> | null): boolean {
    let working = 0;
    let isSettled = true;
    for (const target of this.#targets) {
      const { link } = target;
      if (link === null) {
        if (working >= LINKS_WANTED) continue;
        if (nowMs >= this.#dialAtMs(target, current !== null)) this.#dial(target);
        // An address that has just failed will probably fail again, so it must not displace a working link.
        if (target.link !== null && target.failures === 0) working += 1;
        if (current === null && !target.isOlderRelease) isSettled = false;
      } else if (link.silentMs(nowMs) >= AGENT_PATIENCE_MS) {
        link.fail(`no reply for ${AGENT_PATIENCE_MS / 1000} seconds`);
      } else if (working >= LINKS_WANTED && link !== current && link.streams.size === 0) {
        target.link = null;
        link.close();
      } else if (link.silentMs(nowMs) < DOUBT_MS) {
        const { status } = link;
        const isReady = status?.state === "ready" && status.cluster === this.#cluster;
        if (isReady || (status === null && target.failures === 0)) working += 1;
      }
    }
    return isSettled;
  }

  flush(): void {
    for (const { link } of this.#targets) link?.flush();
  }

  close(): void {
    for (const target of this.#targets) {
      target.link?.close();
      target.link = null;
    }
  }

  #dialAtMs(
    { failures, failedAtMs, jitter, isOlderRelease }: Target<Stream>,
    hasNode: boolean,
  ): Millis {
    const { withoutNode, usual, olderRelease } = REDIAL_FACTOR_MAX;
    const factorMax = isOlderRelease ? olderRelease : hasNode ? usual : withoutNode;
    return failedAtMs + jitter * backOff(REDIAL_MS, failures - 1, factorMax);
  }

  #dial(target: Target<Stream>): void {
    const link: Link<Stream> = new Link<Stream>(target.address, this.#ports, {
      statusCame: (previous) => {
        target.failures = 0;
        target.isOlderRelease = false;
        this.#checkCluster(target, link, previous);
        this.#owner.changed();
      },
      closed: (problem) => {
        const wasLeaving = link.status?.state === "leaving";
        target.link = null;
        target.failures += 1;
        target.failedAtMs = this.#ports.clock.monotonicMs();
        target.jitter = 0.5 + this.#ports.random();
        target.isOlderRelease = problem === null;
        if (problem === null && this.#hasHadReceipts)
          this.#report(target, "it does not support agents, so it belongs to another cluster");
        if (problem === null) return this.#owner.changed();
        if (!wasLeaving) this.#report(target, problem);
        this.#owner.lost(link, problem);
      },
    });
    target.link = link;
  }

  #checkCluster(target: Target<Stream>, link: Link<Stream>, previous: StatusFrame | null): void {
    const { cluster = "", state } = link.status ?? {};
    // A node that is still joining may not know its cluster.
    if (previous?.cluster !== this.#cluster && cluster !== this.#cluster && state !== "ready")
      return;
    const own = (this.#cluster ??= cluster);
    target.cluster = cluster;
    if (cluster !== own) {
      const hasSplit = previous?.cluster === own;
      if (hasSplit) {
        this.#splitOff.set(cluster, link.heardAtMs);
        this.#foreign.delete(cluster);
      }
      if (!this.#follows(cluster, link.heardAtMs)) {
        const problem = `it belongs to cluster ${cluster}, but this agent uses cluster ${own}`;
        if (hasSplit) link.fail(problem);
        else this.#report(target, problem);
        return;
      }
      this.#cluster = cluster;
      this.#ports.report({ kind: "cluster-changed", from: own, to: cluster });
      this.#owner.clusterChanged();
    }
    this.#clusterHeardAtMs = link.heardAtMs;
    this.#hasHadReceipts ||= link.status?.hasReceipts === true;
    target.problem = null;
  }

  /** Decides whether the agent leaves its cluster for another, of which a node has just answered. */
  #follows(cluster: string, nowMs: Millis): boolean {
    const ownStates = this.#targets.flatMap(({ link }) =>
      link?.status?.cluster === this.#cluster ? [link.status.state] : [],
    );
    const splitAtMs = this.#splitOff.get(cluster);
    // A split gives its leaving nodes a new ID, one after another.
    const isSplitting = nowMs - (splitAtMs ?? -Infinity) < AGENT_PATIENCE_MS;
    if (ownStates.includes("ready") && !isSplitting) this.#foreign.add(cluster);
    // A survivor of a lost cluster may still be running when its successor is restored.
    if (ownStates.length > 0) return false;
    const isReplaced =
      nowMs - this.#clusterHeardAtMs >= AGENT_PATIENCE_MS && !this.#foreign.has(cluster);
    // After a split, which the agent may have missed, a silent address can belong to the old cluster.
    const listed = this.#targets.filter((target) => target.cluster === cluster).length;
    const hasFollowedAll = splitAtMs !== undefined && listed === this.#targets.length;
    return hasFollowedAll || (isReplaced && 2 * listed > this.#targets.length);
  }

  #report(target: Target<Stream>, problem: string): void {
    const { address } = target;
    const isKnown = this.#targets.some(
      (other) => other.address === address && other.problem === problem,
    );
    target.problem = problem;
    if (!isKnown) this.#ports.report({ kind: "unusable", address, problem });
  }
}
