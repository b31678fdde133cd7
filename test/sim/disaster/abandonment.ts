/**
 * Destroys the majority of a group, if possible while keys are in transit to or from it. An operator then abandons
 * every lost group and removes the destroyed nodes. Some of those nodes come back with their disks.
 */
import type { GroupId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { REMOVE_SEVERAL } from "../../../src/commands/paxos/paxos-members.ts";
import { pendingAbandons } from "../../../src/machine/abandon/records.ts";
import { hostsOf } from "../../../src/machine/cluster/placement.ts";
import { ownGroups } from "../../../src/machine/split/sides.ts";
import type { RestoredLocks } from "../checkers/restored-locks.ts";
import { Operator } from "../operator.ts";
import type { SimNode } from "../sim-node.ts";
import { AbandonOperator } from "./abandon-operator.ts";
import type { Disaster } from "./disaster.ts";
import type { SimCluster } from "./sim-cluster.ts";

const OPERATOR_INTERVAL_MS = 100;

/** How long to wait for keys to be in transit before destroying a group anyway. */
const AIM_MS = 500;

/** For this long, clients use the lost nodes that come back. It is enough for an election and some grants. */
const RETURN_MS = 700;

export class Abandonment implements Disaster {
  readonly cluster: SimCluster;
  struckMs = Infinity;
  readonly #random: Prng;
  readonly #locks: RestoredLocks;
  readonly #operator: AbandonOperator;
  readonly #lost = new Set<GroupId>();
  #isCleaningUp = false;
  /** True once the clients have stopped trying the nodes that came back. */
  #isOver = false;

  constructor(cluster: SimCluster, random: Prng, locks: RestoredLocks) {
    this.cluster = cluster;
    this.#random = random;
    this.#locks = locks;
    this.#operator = new AbandonOperator(cluster, random.split("operator"), locks);
  }

  get stoppedUntilMs(): number {
    return this.#operator.stoppedUntilMs;
  }

  get servers(): readonly SimNode[] {
    return this.cluster.nodes.filter(({ retired, up }) => !retired || (up && !this.#isOver));
  }

  start(): void {
    const { events, swarm } = this.cluster;
    this.#operator.start();
    const atMs = this.#random.between(swarm.ticks / 4, swarm.ticks / 2);
    events.in(atMs * 1000, () => this.#aim(swarm.moves ? atMs + AIM_MS : 0));
  }

  unrest(): string | null {
    const { map, living, injector } = this.cluster;
    if (this.struckMs === Infinity) return "no group could be destroyed";
    this.#operator.checkRecords(this.#lost);
    if (!this.#isCleaningUp) {
      const replies = living.map(({ core }) => core?.policies.abandon.detail ?? "");
      return `the slots are not recovered: ${this.#operator.error}; ${replies.join("")}`;
    }
    if (!this.#isOver) return "the lost nodes are still in use";
    for (const node of living) {
      const kept = map.abandoned?.find(({ group }) => node.disk.state(group) !== undefined);
      if (kept !== undefined) return `node ${node.id} still stores group ${kept.group}`;
    }
    return injector.unrest() ?? living.map(Operator.unrest).find((why) => why !== null) ?? null;
  }

  #aim(untilMs: number): void {
    const { events, map } = this.cluster;
    const groups = ownGroups(map);
    const inTransit = groups.flatMap((from) => {
      const { sendsTo } = this.cluster.newestOf(from);
      return sendsTo === null ? [] : [from, sendsTo];
    });
    const owners = groups.filter((group) => this.cluster.newestOf(group).slots.size > 0);
    const isLate = events.nowMs > untilMs;
    const hasGivenUp = events.nowMs > untilMs + 2 * this.cluster.swarm.ticks;
    if (!this.#strike(hasGivenUp ? groups : isLate ? owners : inTransit)) {
      events.in(this.#random.between(200, 2_000), () => this.#aim(untilMs));
      return;
    }
    if (!isLate) this.cluster.tally.add("groups lost during a move");
    this.cluster.tally.add("leases across a recovery", this.#locks.heldAt(events.nowMs));
    this.#operate();
  }

  /**
   * Tries to destroy the majority of one candidate group. Group 0 must keep its majority. The members must be settled,
   * because an operator who abandons a group that can still elect a leader is outside of what Paxlock guarantees.
   *
   * Allowed by backup.md: "a node that is only cut off is indistinguishable from a lost one, and may still serve
   * clients"
   */
  #strike(candidates: readonly GroupId[]): boolean {
    const { cluster } = this;
    const { map, living } = cluster;
    if (candidates.length === 0 || !this.#isSettled()) return false;
    const hosts = hostsOf(map, this.#random.pick(candidates));
    const spared = this.#random.chance(2, 3) ? this.#random.pick(hosts) : 0;
    const victims = living.filter(({ id }) => hosts.includes(id) && id !== spared);
    const isAllowed = !this.#hasLostMajority(0, victims) && living.length - victims.length >= 3;
    if (victims.length === 0 || !isAllowed) return false;
    for (const node of victims) cluster.destroy(node);
    this.#noteLostGroups();
    this.struckMs = cluster.events.nowMs;
    return true;
  }

  #hasLostMajority(group: GroupId, victims: readonly SimNode[] = []): boolean {
    const { map, nodes } = this.cluster;
    const dead = nodes.filter((node) => node.retired || victims.includes(node));
    return dead.filter(({ id }) => hostsOf(map, group).includes(id)).length >= 2;
  }

  /** A group can also be created on nodes whose loss has not been noticed yet. */
  #noteLostGroups(): void {
    for (const group of ownGroups(this.cluster.map)) {
      if (this.#hasLostMajority(group)) this.#lost.add(group);
    }
  }

  #isSettled(): boolean {
    const { map, living } = this.cluster;
    if (map.placement === undefined || map.openGroups > ownGroups(map).length + this.#lost.size) {
      return false;
    }
    const groups = ownGroups(map).filter((group) => !this.#lost.has(group));
    return living.every(({ core }) => {
      if (core?.routes.map.placement?.version !== map.placement?.version) return false;
      return groups.every((id) => {
        const { members = [] } = core?.groups.find((group) => group.id === id)?.summary ?? {};
        const voters = members.filter(({ voter }) => voter || id !== 0).map((one) => one.id);
        return voters.join() === hostsOf(map, id).join();
      });
    });
  }

  #operate(): void {
    const { events, map, tally } = this.cluster;
    this.#noteLostGroups();
    this.#operator.checkRecords(this.#lost);
    const open = [...this.#lost].filter((group) => !this.#operator.isDone(group));
    if (open.length === 0) {
      for (const { survivor } of map.abandoned ?? []) {
        tally.add(survivor === 0 ? "groups abandoned empty" : "groups loaded from a survivor");
      }
      this.#cleanUp();
      return;
    }
    // A second disaster may hit the survivor, or the group that takes the slots.
    if (pendingAbandons(map).length > 0 && this.#random.chance(1, 3)) {
      if (this.#strike(ownGroups(map))) tally.add("groups lost during a recovery");
    }
    for (const group of open) this.#operator.abandon(group);
    this.#operator.makeMistake(this.#lost);
    events.in(OPERATOR_INTERVAL_MS * 1000, () => this.#operate());
  }

  /**
   * The lost nodes may come back before or after their removal, form a majority of a lost group, and have clients. They may
   * also reach only one another.
   */
  #cleanUp(): void {
    const { cluster } = this;
    const { events, network, living, injector, tally } = cluster;
    const lost = cluster.nodes.filter(({ retired }) => retired);
    this.#isCleaningUp = true;
    const returns = this.#random.chance(2, 3);
    const removeMs = returns ? this.#random.pick([0, RETURN_MS]) : 0;
    events.in(removeMs * 1000, () => {
      // As `paxlock member remove` does. The removal of one lost node may need that of another.
      const ids = lost.map(({ id }) => String(id));
      injector.runCommand([REMOVE_SEVERAL, "drain", ...ids], () => {
        for (const id of ids) injector.runCommand(["PAXOS.REMOVENODE", id]);
      });
    });
    events.in(returns ? RETURN_MS * 1000 : 0, () => (this.#isOver = true));
    if (!returns) return;
    const unreached = this.#random.chance(1, 2) ? living : [];
    for (const node of lost) {
      for (const { id } of unreached) network.cutForGood(node.id, id);
      tally.add("lost nodes restarted");
      node.isRevived = true;
      cluster.boot(node);
    }
  }
}
