/**
 * Injects the planned faults, ends each after its duration, and heals everything at the end. It also acts as
 * the operator: it replaces a node whose disk is lost with a node that has a new id, using the real admin
 * commands.
 */
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import { isError } from "../../src/base/reply.ts";
import type { Fault } from "./faults.ts";
import type { SimNode } from "./sim-node.ts";
import { addressOf } from "./sim-node.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Network } from "./host/network.ts";
import type { Swarm } from "./swarm.ts";
import type { Tally } from "./tally.ts";
import type { TraceKind } from "./trace.ts";
import { NONE } from "./trace.ts";

/** The parts of the simulation that faults act on. */
export interface FaultyWorld {
  readonly swarm: Swarm;
  readonly events: EventQueue;
  readonly network: Network;
  readonly tally: Tally;
  /** All nodes except those that a split has taken to another cluster. */
  readonly nodes: readonly SimNode[];
  readonly machines: readonly SimNode[];
  addNode(id: NodeId): SimNode;
  boot(node: SimNode): void;
  /** Draws a clock drift that the nodes must tolerate. */
  drawPpm(random: Prng): number;
  /** Adds a line to the trace. */
  line(kind: TraceKind, node: number, group: number, a: number, b: number): void;
}

/** A change of membership that the operator keeps asking for until it is done. */
interface Errand {
  readonly args: readonly string[];
  done: boolean;
  /** Called once it is done. */
  readonly finished: () => void;
}

/** Checkers store sets of nodes as bit masks. */
const NODE_ID_MAX = 30;

export class FaultInjector {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  /** The undo functions of the active faults. Healing calls any that remain. */
  readonly #undo = new Set<() => void>();
  /** The queue of membership changes, which run one at a time. */
  readonly #errands: Errand[] = [];
  /** The nodes whose removal has been requested. */
  readonly #leaving = new Set<NodeId>();
  /** The nodes whose disks can never be started again. */
  readonly #unreadable = new Set<NodeId>();
  /** The true time before which a node is not restarted. */
  readonly #downUntilMs = new Map<NodeId, number>();
  #runningErrands = false;
  #healed = false;
  #nextId: NodeId;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#nextId = world.swarm.nodes + 1;
  }

  inject(fault: Fault): void {
    const victim = this.#victim(fault);
    if (victim === null) return;
    const { tally } = this.#world;
    switch (fault.name) {
      case "partition":
      case "asymmetric-partition":
      case "flapping-partition":
      case "clog":
        tally.add("partitions");
        this.#partition(fault, victim);
        break;
      case "break-link":
        for (const { id } of this.#others(victim)) {
          this.#world.network.breakLink(victim.id, id);
        }
        break;
      case "isolate-and-crash":
        // Isolate the victim while another voter crashes and loses its in-memory state.
        tally.add("partitions");
        this.#cut(fault, this.#pairs(victim, "both"));
        this.#others(victim)[fault.variant % 2]?.kill();
        break;
      case "slow-disk":
        tally.add("slow disks");
        this.#world.line("disk-slow", victim.id, NONE, NONE, fault.forMs);
        victim.disk.slowUntilUs = this.#world.events.nowUs + fault.forMs * 1000;
        break;
      case "full-disk":
        tally.add("failed writes");
        this.#world.line("disk-full", victim.id, NONE, NONE, fault.forMs);
        victim.disk.fullUntilUs = this.#world.events.nowUs + fault.forMs * 1000;
        break;
      case "read-error":
        victim.disk.readErrors = 1 + (fault.variant % 3);
        victim.kill();
        break;
      case "rot":
        if (!this.#spares(victim)) break;
        victim.kill();
        if (victim.up || !victim.disk.rot()) break;
        this.#world.line("rot", victim.id, NONE, 1, NONE);
        break;
      case "wall-jump": {
        const byMs = (fault.variant % 2 === 0 ? 1 : -1) * fault.forMs * fault.count * 100;
        tally.add("wall clock jumps");
        this.#world.line("clock-jump", victim.id, NONE, NONE, byMs);
        victim.clock.jump(byMs);
        break;
      }
      case "rate-change":
        tally.add("rate changes");
        victim.ppm = this.#world.drawPpm(this.#random.split(`rate ${fault.id}`));
        this.#world.line("clock-rate", victim.id, NONE, NONE, victim.ppm);
        victim.clock.drift(victim.ppm);
        break;
      case "crash":
        victim.kill();
        break;
      case "crash-inside":
        tally.add("crashes inside a turn");
        victim.process?.killAfter(fault.count);
        break;
      case "crash-all":
        for (const node of this.#world.machines) node.kill();
        break;
      case "power-loss":
        victim.losePower();
        break;
      case "power-loss-all":
        for (const node of this.#world.machines) node.losePower();
        break;
      case "pause":
        tally.add("pauses");
        this.#world.line("pause", victim.id, NONE, NONE, fault.forMs);
        victim.process?.pause(fault.forMs * 1000);
        break;
      case "stall":
        this.#world.line("stall", victim.id, NONE, NONE, fault.forMs);
        victim.process?.stallAfter(fault.count, fault.forMs * 1000);
        break;
      case "stall-in-read":
        this.#world.line("stall", victim.id, NONE, NONE, fault.forMs);
        victim.stallReadMs = fault.forMs;
        break;
      case "suspend":
        if (victim.process === null) break;
        tally.add("suspends");
        this.#world.line("suspend", victim.id, NONE, NONE, fault.forMs);
        victim.clock.suspend(fault.forMs);
        victim.process.pause(fault.forMs * 1000);
        break;
      case "handover":
        tally.add("handovers");
        this.#handOver(fault, victim);
        break;
      case "grow":
        this.grow();
        break;
      case "replace":
      case "wipe":
        this.replaceIfSpared(victim);
        break;
    }
  }

  /**
   * Call this when a leader proposes an entry after an undecided one. Its earlier messages are dropped and
   * this entry is sent. The leader is then partitioned long enough for its successor to find a gap in the
   * log.
   */
  makeHole(leader: SimNode): void {
    const { network, events, swarm, tally } = this.#world;
    tally.add("holes in a log");
    network.loseDatagramsOf(leader.id);
    events.in(swarm.turnUs + 1, () => {
      if (!this.#healed) this.#cut({ forMs: 3 * swarm.leaseMs }, this.#pairs(leader, "both"));
    });
  }

  /** Schedules the restart of a crashed node. */
  crashed(node: SimNode): void {
    if (node.retired) return;
    const heldMs = Math.ceil((this.#downUntilMs.get(node.id) ?? 0) - this.#world.events.nowMs);
    const delaysMs = [5, 50, 300, this.#world.swarm.placement === "off" ? 1_200 : 100];
    const delayMs = this.#healed ? 10 : Math.max(heldMs, this.#random.pick(delaysMs));
    this.#world.events.in(delayMs * 1000, () => {
      this.#world.boot(node);
    });
  }

  /** Cuts a node's power, and starts it again after `forMs` at the earliest. */
  keepDown(node: SimNode, forMs: number): void {
    this.#downUntilMs.set(node.id, this.#world.events.nowMs + forMs);
    node.losePower();
  }

  replaceIfSpared(node: SimNode): void {
    if (this.#spares(node)) this.replace(node);
  }

  /** Replaces a node whose disk is lost with a new node. */
  replace(node: SimNode, disk: "intact" | "unreadable" = "intact"): void {
    if (disk === "unreadable") this.#unreadable.add(node.id);
    if (node.retired) return;
    const { tally } = this.#world;
    tally.add("disks wiped");
    this.#world.line("wipe", node.id, NONE, NONE, NONE);
    node.retired = true;
    node.kill();
    this.grow();
    this.shrink(node);
  }

  /** Removes a node from the cluster, and stops it once that is done. */
  shrink(node: SimNode, removed?: () => void): void {
    this.#leaving.add(node.id);
    this.runCommand(["PAXOS.REMOVENODE", String(node.id)], () => {
      this.#reviveLater(node);
      if (removed !== undefined) this.#world.events.in(0, removed);
      if (node.retired) return;
      this.#world.tally.add("nodes drained");
      node.retired = true;
      this.#world.events.in(0, () => node.kill());
    });
  }

  /**
   * True if the node's removal was requested. Always true after a split, when every node has left one of the two
   * clusters.
   */
  isLeaving(node: NodeId): boolean {
    return this.#leaving.has(node) || this.#world.nodes.length < this.#world.machines.length;
  }

  /** With placement, half of the removed nodes are started again with their old disks, and run to the end. */
  #reviveLater(node: SimNode): void {
    const { swarm, events, tally } = this.#world;
    const random = this.#random.split(`revival of node ${node.id}`);
    if (swarm.placement === "off" || swarm.split || random.chance(1, 2)) return;
    events.in(random.between(1, 2 * swarm.leaseMs) * 1000, () => {
      if (this.#unreadable.has(node.id) || node.disk.rotten > 0 || node.up) return;
      tally.add("removed nodes restarted");
      node.isRevived = true;
      this.#world.boot(node);
    });
  }

  /** Queues an admin command, which is repeated until it succeeds. */
  runCommand(args: readonly string[], finished: () => void = () => undefined): void {
    this.#errands.push({ args, done: false, finished });
    this.#runErrands();
  }

  /** Ends all faults; processes that are down are started. */
  heal(): void {
    this.#healed = true;
    for (const undo of this.#undo) undo();
    this.#undo.clear();
    for (const node of this.#world.machines) {
      node.disk.fullUntilUs = 0;
      node.disk.slowUntilUs = 0;
      node.disk.readErrors = 0;
      node.stallReadMs = 0;
      node.clock.wake();
      node.process?.resume();
      this.#world.boot(node);
    }
  }

  /** Describes the operator's unfinished command, or returns null. */
  unrest(): string | null {
    const errand = this.#errands.find(({ done }) => !done);
    return errand === undefined ? null : `${errand.args.join(" ")} is not done`;
  }

  // ── victims ─────────────────────────────────────────────────────────────────────────────────

  #victim(fault: Fault): SimNode | null {
    const living = this.#world.machines.filter(({ retired }) => !retired);
    if (fault.leaderOf !== null) {
      const { leaderOf } = fault;
      const leader = living.find(
        ({ core }) => core?.replica.find(leaderOf)?.paxos.isLeader === true,
      );
      if (leader !== undefined) return leader;
    }
    return living[fault.place % living.length] ?? null;
  }

  #others(node: SimNode): readonly SimNode[] {
    return this.#world.machines.filter((other) => other !== node && !other.retired);
  }

  /**
   * Whether the cluster can survive the loss of this node's disk. All other nodes must be intact, running and
   * voters in every group, which implies that earlier losses have been replaced.
   */
  #spares(victim: SimNode): boolean {
    if (this.unrest() !== null || this.#world.swarm.split) return false;
    const living = this.#world.machines.filter(({ retired }) => !retired);
    if (living.length < 3) return false;
    if (living.some((node) => node !== victim && (!node.up || node.disk.rotten > 0))) return false;
    // With placement, a completed removal promises that no group depends on the removed node any more.
    if (living.some(({ core }) => core?.routes.map.placement !== undefined)) return true;
    // A group that is still being created has no majority yet.
    const wanted = living.map(({ core }) => core?.routes.map.openGroups ?? 0);
    const groups = Math.max(
      ...wanted,
      ...living.map(({ core }) => core?.replica.groups.length ?? 0),
    );
    for (let group = 0; group < groups; group += 1) {
      const leader = living.find(({ core }) => core?.replica.find(group)?.isLeader === true);
      const members = leader?.core?.replica.find(group)?.paxos.members ?? [];
      const voters = members.filter(({ voter }) => voter).map(({ id }) => id);
      if (voters.length !== living.length) return false;
      if (living.some(({ id }) => !voters.includes(id))) return false;
      // A voter that has not learned of the third one still needs the victim for a majority of two.
      const needsVictim = ({ id: self, core }: SimNode): boolean => {
        const known = core?.replica.find(group)?.paxos.members.filter(({ voter }) => voter) ?? [];
        return (
          known.length === 2 && [self, victim.id].every((id) => known.some((one) => one.id === id))
        );
      };
      if (this.#others(victim).some(needsVictim)) return false;
    }
    return true;
  }

  // ── network ─────────────────────────────────────────────────────────────────────────────────

  #partition(fault: Fault, victim: SimNode): void {
    if (fault.name === "asymmetric-partition") {
      this.#cut(fault, this.#pairs(victim, fault.variant % 2 === 0 ? "in" : "out"));
    } else if (fault.name === "flapping-partition") {
      const flapMs = 30 + (fault.variant % 200);
      for (let at = 0; at < 4; at += 1) {
        this.#cutLater(2 * at * flapMs, { ...fault, forMs: flapMs }, this.#pairs(victim, "both"));
      }
    } else if (fault.name === "clog") {
      // Go through the links in turn, one direction at a time.
      const pairs = this.#world.machines.flatMap((node) => this.#pairs(node, "in"));
      const stepMs = Math.max(1, Math.floor(fault.forMs / Math.max(1, pairs.length)));
      for (const [at, pair] of pairs.entries()) {
        this.#cutLater(at * stepMs, { ...fault, forMs: 3 * stepMs }, [pair]);
      }
    } else {
      this.#cut(fault, this.#pairs(victim, fault.variant % 3 === 0 ? "one" : "both"));
    }
  }

  #cutLater(delayMs: number, fault: Fault, pairs: readonly (readonly [NodeId, NodeId])[]): void {
    this.#world.events.in(delayMs * 1000, () => {
      if (!this.#healed) this.#cut(fault, pairs);
    });
  }

  #pairs(
    victim: SimNode,
    shape: "in" | "out" | "both" | "one",
  ): readonly (readonly [NodeId, NodeId])[] {
    const others = this.#others(victim);
    const chosen = shape === "one" ? others.slice(0, 1) : others;
    return chosen.flatMap(({ id }) => {
      const pairs: (readonly [NodeId, NodeId])[] = [];
      if (shape !== "in") pairs.push([victim.id, id]);
      if (shape !== "out") pairs.push([id, victim.id]);
      return pairs;
    });
  }

  #cut(fault: Pick<Fault, "forMs">, pairs: readonly (readonly [NodeId, NodeId])[]): void {
    const { network, events } = this.#world;
    this.#world.line("partition", NONE, NONE, pairs.length, fault.forMs);
    for (const [from, to] of pairs) network.cut(from, to);
    const undo = (): void => {
      if (!this.#undo.delete(undo)) return;
      for (const [from, to] of pairs) network.join(from, to);
    };
    this.#undo.add(undo);
    events.in(fault.forMs * 1000, undo);
  }

  // ── the operator ────────────────────────────────────────────────────────────────────────────

  #handOver(fault: Fault, victim: SimNode): void {
    const group = fault.leaderOf ?? fault.variant % this.#world.swarm.groups;
    const others = this.#others(victim);
    const to = others[fault.variant % Math.max(1, others.length)];
    if (to === undefined) return;
    this.#world.line("handover", victim.id, group, to.id, NONE);
    victim.admin(["PAXOS.HANDOVER", String(group), String(to.id)], { resolve: () => undefined });
  }

  /** Starts a new node and adds it to the cluster. */
  grow(added?: (id: NodeId) => void): void {
    const id = this.#nextId;
    if (id > NODE_ID_MAX || this.#world.swarm.split) return;
    this.#nextId += 1;
    const node = this.#world.addNode(id);
    const { swarm, nodes, events } = this.#world;
    if (swarm.turnover) node.seeds = nodes.filter(({ retired }) => !retired).map((each) => each.id);
    this.#world.boot(node);
    this.runCommand(["PAXOS.ADDNODE", String(id), addressOf(id)], () => {
      if (added !== undefined) events.in(0, () => added(id));
    });
  }

  /** With placement, a lost node is replaced first, because a drain or PAXOS.REPLICAS may have to wait for that. */
  #nextErrand(): Errand | undefined {
    const open = this.#errands.filter(({ done }) => !done);
    if (this.#world.swarm.placement === "off") return open[0];
    const named = (name: string): Errand[] => open.filter(({ args }) => args[0] === name);
    const removals = named("PAXOS.REMOVENODE");
    const lost = removals.filter(({ args }) =>
      this.#world.nodes.some(({ id, retired }) => retired && String(id) === args[1]),
    );
    return [...named("PAXOS.ADDNODE"), ...lost, ...removals, ...open][0];
  }

  /** Sends the next queued admin command to random nodes until one reports success. */
  #runErrands(): void {
    if (this.#runningErrands) return;
    const errand = this.#nextErrand();
    if (errand === undefined) return;
    this.#runningErrands = true;
    const { nodes, swarm } = this.#world;
    // In a cluster that grows from the start, most nodes are not members yet and could only refuse.
    const mayAsk = ({ core }: SimNode): boolean =>
      swarm.addedNodes === 0 || core?.membership === "member";
    const up = nodes.filter((node) => node.up && !node.retired && !node.isEmptied && mayAsk(node));
    const askAgain = (): void => {
      this.#runningErrands = false;
      this.#runErrands();
    };
    if (up.length === 0) {
      this.#world.events.in(100_000, askAgain);
      return;
    }
    const asked = this.#random.pick(up);
    this.#world.line("admin", asked.id, NONE, Number(errand.args[1]), NONE);
    asked.admin(errand.args, {
      resolve: (reply) => {
        if (errand.done || (isError(reply) && !isDone(reply.text))) return;
        errand.done = true;
        errand.finished();
      },
    });
    this.#world.events.in(swarm.errandRetryMs * 1000, askAgain);
  }
}

/** True for an error that means the change was already made, by an attempt whose reply was lost. */
function isDone(text: string): boolean {
  return !text.startsWith("CLUSTERDOWN ") && /already|is no member|is not a member/.test(text);
}
