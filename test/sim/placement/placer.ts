/**
 * An operator who keeps changing where groups run, and the failures that only a cluster with placement has. Edits of
 * the map are not retried: one that is rejected or lost does not matter.
 */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { isError } from "../../../src/base/reply.ts";
import type { ClusterMap } from "../../../src/machine/cluster/cluster-map.ts";
import { foundedGroups } from "../../../src/machine/cluster/cluster-map.ts";
import { placementOperation } from "../../../src/machine/moves/map-operations.ts";
import type { PlacementEdit } from "../../../src/machine/cluster/placement.ts";
import { hostsOf, isBalancing } from "../../../src/machine/cluster/placement.ts";
import type { FaultInjector, FaultyWorld } from "../fault-injector.ts";
import type { SimNode } from "../sim-node.ts";
import { addressOf } from "../sim-node.ts";
import { operatorGroupsMaxOf, PLACED_NODES_MAX, zoneOfNode } from "../swarm.ts";
import type { Count } from "../tally.ts";

/** A node that is up, and what it knows about the cluster. */
interface View {
  readonly node: SimNode;
  readonly map: ClusterMap;
  /** The members that may become hosts. */
  readonly candidates: readonly NodeId[];
}

/** One in this many replica drops and joins is interrupted by a crash or a power cut. */
const INTERRUPT_ODDS = 6;

export class Placer {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #injector: FaultInjector;
  /** The group that was moved last, and its hosts before that. */
  #last: { readonly group: GroupId; readonly hosts: readonly NodeId[] } | null = null;
  /** The highest replica count that was ever requested. The cluster keeps at least that many nodes. */
  #replicasMost: number;
  stopped = false;

  constructor(world: FaultyWorld, random: Prng, injector: FaultInjector) {
    this.#world = world;
    this.#random = random;
    this.#injector = injector;
    this.#replicasMost = world.swarm.replicas;
  }

  start(): void {
    const { events, swarm } = this.#world;
    if (swarm.placement === "later") {
      events.in(this.#random.below(Math.ceil(swarm.ticks / 3)) * 1000, () => {
        this.#injector.runCommand(["PAXOS.REPLICAS", String(swarm.replicas)]);
      });
    }
    this.#actLater();
  }

  /** Called when a node starts a disk write that deletes or creates a replica. */
  replicaChanges(node: SimNode, count: Count): void {
    const { events, swarm, tally } = this.#world;
    const random = this.#random;
    if (this.stopped || !swarm.faults.includes("crash")) return;
    if (!random.chance(1, INTERRUPT_ODDS)) return;
    const losesPower = random.chance(1, 2);
    events.in(random.below(random.pick([1, 4]) * swarm.diskUsMost), () => {
      if (this.stopped) return;
      tally.add(count);
      if (losesPower) node.losePower();
      else node.kill();
    });
  }

  #actLater(): void {
    const { events, swarm } = this.#world;
    events.in(this.#random.between(1, 2 * swarm.placeEveryMs) * 1000, () => {
      if (this.stopped) return;
      const view = this.#view();
      if (view !== null) this.#act(view);
      this.#actLater();
    });
  }

  #view(node: SimNode = this.#random.pick(this.#living)): View | null {
    const { core } = node;
    if (core?.routes.map.placement === undefined) return null;
    const members = core.members.map(({ id }) => id);
    const candidates = members.filter((id) => !this.#injector.isLeaving(id));
    return { node, map: core.routes.map, candidates };
  }

  #act(view: View): void {
    const drawn = this.#random.below(100);
    // A run with a split keeps its nodes and its replica count.
    if (this.#world.swarm.split && drawn >= 64 && drawn < 86) return;
    if (drawn < 35) this.#moveReplicas(view);
    else if (drawn < 55) this.#moveBack(view);
    else if (drawn < 60) this.#openGroup(view);
    else if (drawn < 64) this.#switchBalancing(view);
    else if (drawn < 67) this.#changeReplicaCount(view);
    else if (drawn < 73) this.#addNode();
    else if (drawn < 80) this.#removeNode();
    else if (drawn < 86) this.#loseNode();
    else if (drawn < 95) this.#replaceWhileDown(view);
    else this.#failZone();
  }

  #moveReplicas(view: View): void {
    // Group 0 is chosen less often, because only its voters change.
    const draw = (): GroupId => this.#random.below(foundedGroups(view.map));
    const group = draw() || draw();
    const before = hostsOf(view.map, group);
    const kept = this.#some(before, before.length - this.#random.pick([1, 1, 2, before.length]));
    this.#last = { group, hosts: before };
    this.#setHosts(view, group, kept, "replica moves");
  }

  #moveBack(view: View): void {
    if (this.#last === null) return;
    const { group, hosts } = this.#last;
    this.#last = { group, hosts: hostsOf(view.map, group) };
    this.#setHosts(view, group, hosts, "replica moves back");
  }

  /** Keeps the `kept` hosts, and fills the list with nodes that are not hosts yet if there are enough. */
  #setHosts(view: View, group: GroupId, kept: readonly NodeId[], count: Count): void {
    const before = hostsOf(view.map, group);
    const usable = this.#some(view.candidates, Infinity);
    const hosts = new Set([
      ...kept.filter((id) => usable.includes(id)),
      ...usable.filter((id) => !before.includes(id)),
      ...usable,
    ]);
    this.#edit(view, { kind: "hosts", group, hosts: [...hosts].slice(0, before.length) }, count);
  }

  #openGroup(view: View): void {
    if (view.map.openGroups >= operatorGroupsMaxOf(this.#world.swarm)) return;
    const ids = this.#some(view.candidates, hostsOf(view.map, 0).length);
    const hosts = ids.map((id) => ({ id, address: addressOf(id) }));
    this.#edit(view, { kind: "open", hosts }, "openings");
  }

  #switchBalancing(view: View): void {
    this.#edit(view, { kind: "balancing", on: !isBalancing(view.map) }, "balancing switched");
  }

  #changeReplicaCount({ node, map }: View): void {
    const count = map.placement?.replicas === 3 ? 5 : 3;
    if (this.#injector.unrest() !== null || this.#living.length < count) return;
    this.#replicasMost = Math.max(this.#replicasMost, count);
    node.admin(["PAXOS.REPLICAS", String(count)], {
      resolve: (reply) => {
        if (!isError(reply)) this.#world.tally.add("replica counts changed");
      },
    });
  }

  #addNode(): void {
    if (this.#injector.unrest() === null && this.#living.length < PLACED_NODES_MAX) {
      this.#injector.grow();
    }
  }

  #removeNode(): void {
    if (this.#injector.unrest() === null && this.#living.length > this.#replicasMost) {
      this.#injector.shrink(this.#random.pick(this.#living));
    }
  }

  #loseNode(): void {
    if (this.#world.swarm.faults.includes("members")) {
      this.#injector.replaceIfSpared(this.#random.pick(this.#living));
    }
  }

  /** Stops a node and moves its replicas away, so that it returns with replicas that the groups no longer list. */
  #replaceWhileDown(view: View): void {
    const { swarm, tally } = this.#world;
    const victim = this.#random.pick(this.#living);
    if (!swarm.faults.includes("crash") || victim === view.node) return;
    tally.add("long outages");
    this.#injector.keepDown(victim, this.#random.between(4, 10) * swarm.leaseMs);
    // The balancer replaces the node by itself.
    if (isBalancing(view.map) && this.#random.chance(1, 2)) return;
    const others = { ...view, candidates: view.candidates.filter((id) => id !== victim.id) };
    for (let group = 0; group < foundedGroups(view.map); group += 1) {
      const hosts = hostsOf(view.map, group);
      if (hosts.includes(victim.id)) this.#setHosts(others, group, hosts, "replica moves");
    }
  }

  #failZone(): void {
    const { swarm, tally } = this.#world;
    if (swarm.zones === 0 || !swarm.faults.includes("crash")) return;
    tally.add("zone outages");
    const zone = zoneOfNode(swarm, this.#random.pick(this.#living).id);
    const forMs = this.#random.between(1, 8) * swarm.leaseMs;
    for (const node of this.#living) {
      if (zoneOfNode(swarm, node.id) === zone) this.#injector.keepDown(node, forMs);
    }
  }

  #edit({ node }: View, edit: PlacementEdit, count: Count): void {
    node.request([
      {
        ask: { kind: "group", group: 0, operation: placementOperation(edit) },
        sink: {
          resolve: (reply) => {
            if (!isError(reply)) this.#world.tally.add(count);
            if (edit.kind === "hosts") this.#replaceRemovedHosts(edit.group, edit.hosts);
          },
        },
      },
    ]);
  }

  /**
   * The balancer's edits name the version that they expect, but these do not. A delayed one can therefore list a node
   * that has been removed in the meantime, and must be corrected.
   */
  #replaceRemovedHosts(group: GroupId, hosts: readonly NodeId[]): void {
    const leader = this.#living.find(({ core }) => core?.replica.find(0)?.leads === true);
    const view = leader === undefined ? null : this.#view(leader);
    if (view === null) return;
    const isRemoved = (host: NodeId): boolean =>
      this.#injector.isLeaving(host) &&
      view.node.core?.members.some(({ id }) => id === host) === false;
    if (!hosts.some(isRemoved)) return;
    this.#world.events.in(0, () => this.#setHosts(view, group, hosts, "replica moves"));
  }

  get #living(): readonly SimNode[] {
    return this.#world.nodes.filter(({ retired }) => !retired);
  }

  /** Returns up to `count` of the nodes, in random order. */
  #some(nodes: readonly NodeId[], count: number): readonly NodeId[] {
    const left = [...nodes];
    const chosen: NodeId[] = [];
    while (chosen.length < count && left.length > 0) {
      chosen.push(...left.splice(this.#random.below(left.length), 1));
    }
    return chosen;
  }
}
