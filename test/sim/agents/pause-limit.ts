/** Checks how long an application waits during a single fault. Only an observed cause allows a longer pause. */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import { decodePeerBody } from "../../../src/wire/peer-codec.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";
import type { SimNode } from "../sim-node.ts";
import { NotAlive } from "../simulation.ts";
import type { Swarm } from "../swarm.ts";

/**
 * The longest pause that one fault may cause: usually, and if a group needs an election.
 *
 * Allowed by failover.md: "Requests pause during an election"
 */
const PAUSE_MS_MAX = { usual: 500, election: 1_500 };

/** Matches the description of a wait for a subscription or a message. */
const SUBSCRIBER_WAIT = / for (p?subscribe|the message) /;

/**
 * The longest waits for a group whose events come from a silent node. A subscription must end before its node stops
 * waiting, or a source that is never replaced would pass.
 *
 * Allowed by known-limits.md: "Any frozen node can delay new or slow scripts by a second, and with placement also
 * events, Pub/Sub messages, LOCK.WATCH and LOCK.TICKET."
 * Allowed by scaling.md: "SUBSCRIBE and CLIENT TRACKING ON wait up to 2 seconds for each group"
 */
const SILENT_SOURCE_MS_MAX = { watch: 1_000, subscriptionToNewGroup: 1_900 };

/** Matches the description of a wait for a script. */
const SCRIPT_WAIT = / for (.*; )?EVAL /s;

export class PauseLimit {
  readonly #cluster: SimCluster;
  readonly #swarm: Swarm;
  /** The target of each handover that has been sent, until a leader of that group sends a heartbeat or an entry. */
  readonly #successors = new Map<GroupId, NodeId>();
  #limitMs = Infinity;
  #silentNode: NodeId | null = null;
  /** True once a peer has seen that the silent node has, or waits for, the turn to run a new script. */
  #hasSilentTurn = false;
  /** The host that each node has last asked for the events of each group. */
  readonly #sources = new Map<string, NodeId>();
  /** True once a node has depended on the silent node for the events of a group. */
  #hasSilentSource = false;
  #hasSilenceEnded = false;
  /** When the silent node sent its first message after the fault. */
  #heardAtMs = Infinity;
  /** The number of groups, and when it last grew. `isOpened` is false for the groups at the first check. */
  #newest = { groups: 0, atMs: 0, isOpened: false };

  constructor(cluster: SimCluster, swarm: Swarm) {
    this.#cluster = cluster;
    this.#swarm = swarm;
    if (swarm.agents === "single")
      cluster.network.onSend = (from, body, to) => this.#observe(from, body, to);
  }

  /** Limits all pauses from now on. `silent` is a node that is about to stop answering its peers. */
  enforce(silent: SimNode | null = null): void {
    this.#limitMs = PAUSE_MS_MAX.usual;
    if (silent === null) return;
    this.#silentNode = silent.id;
    this.#hasSilentSource = [...this.#sources.values()].includes(silent.id);
    const leads = silent.core?.replica.groups.some(({ isLeader }) => isLeader) === true;
    const isSuccessor = [...this.#successors.values()].includes(silent.id);
    if (leads || isSuccessor) this.#limitMs = PAUSE_MS_MAX.election;
  }

  /** Call this when the silent node can answer again. A later handover to it needs no election. */
  endSilence(): void {
    this.#hasSilenceEnded = true;
    if (this.#silentNode === null) this.#cluster.network.onSend = null;
  }

  check(ms: number, what: () => string): void {
    const { nowMs } = this.#cluster.events;
    const groups = Math.max(...this.#cluster.nodes.map(({ core }) => core?.groups.length ?? 0));
    if (groups > this.#newest.groups)
      this.#newest = { groups, atMs: nowMs, isOpened: this.#newest.groups > 0 };
    if (ms <= this.#limitMs) return;
    // Without a local replica, a subscriber waits for a new group's first election, and for one lease period if the
    // source of a group's events is silent.
    // Allowed by known-limits.md: "Any frozen node can delay new or slow scripts by a second, and with placement also
    // events, Pub/Sub messages"
    const hasNewGroup = nowMs - this.#newest.atMs < PAUSE_MS_MAX.election;
    const isFeedSlow =
      (this.#silentNode !== null && SUBSCRIBER_WAIT.test(what())) ||
      (hasNewGroup && / for p?subscribe /.test(what()));
    if (this.#swarm.placement !== "off" && isFeedSlow && ms <= PAUSE_MS_MAX.election) return;
    if (this.#hasSilentSource && nowMs - ms < this.#heardAtMs) {
      const { watch, subscriptionToNewGroup } = SILENT_SOURCE_MS_MAX;
      if (/ for (.*; )?LOCK\.WATCH /s.test(what()) && ms <= watch) return;
      // A subscriber waits for the first election, and then its node chooses the silent node as the source.
      const awaitedNewGroup =
        this.#newest.isOpened && nowMs - this.#newest.atMs < subscriptionToNewGroup;
      if (awaitedNewGroup && / for p?subscribe /.test(what()) && ms <= subscriptionToNewGroup)
        return;
    }
    // The peers respect the turn of a silent node until its report is one second old; see `server/admission/long-command-rota.ts`.
    // Allowed by known-limits.md: "Any frozen node can delay new or slow scripts by a second"
    if (this.#hasSilentTurn && SCRIPT_WAIT.test(what()) && ms <= PAUSE_MS_MAX.election) return;
    throw new NotAlive(`a pause is at most ${this.#limitMs} ms: ${Math.round(ms)} ms of ${what()}`);
  }

  #observe(from: NodeId, body: Uint8Array, to: NodeId): void {
    if (this.#hasSilenceEnded && from === this.#silentNode) {
      this.#heardAtMs = this.#cluster.events.nowMs;
      this.#cluster.network.onSend = null;
      return;
    }
    if (this.#silentNode !== null && from !== this.#silentNode && !this.#hasSilenceEnded) {
      const demand = this.#cluster.nodes[from - 1]?.core?.reports.tenantDemandAt(
        this.#silentNode,
        0,
      );
      this.#hasSilentTurn ||= demand?.text.includes("turn:") === true;
    }
    const messages = decodePeerBody(body);
    if (typeof messages === "string") throw new Error(messages);
    for (const sent of messages) {
      if (sent.kind === "feed-poll") {
        this.#sources.set(`${from}/${sent.group}`, to);
        this.#hasSilentSource ||= to === this.#silentNode;
      }
      if (sent.kind !== "paxos" || this.#hasSilenceEnded) continue;
      const { group, message } = sent;
      if (message.kind === "heartbeat" || message.kind === "accept") this.#successors.delete(group);
      if (message.kind !== "handover") continue;
      this.#successors.set(group, to);
      // The leader has not noticed the fault yet.
      if (to === this.#silentNode) this.#limitMs = PAUSE_MS_MAX.election;
    }
  }
}
