/** One cluster of a recovery run, with its own network, faults and slot moves. A restore replaces it with another. */
import { assert } from "../../../src/base/assert.ts";
import type { GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { ClusterMap } from "../../../src/machine/cluster/cluster-map.ts";
import { decodeMap } from "../../../src/machine/cluster/cluster-map.ts";
import type { Machine } from "../../../src/machine/machine.ts";
import { foundingOwnership } from "../../../src/machine/moves/ownership.ts";
import { ownGroups } from "../../../src/machine/split/sides.ts";
import { decodeGroupMeta } from "../../../src/wire/state-codec.ts";
import { Violation } from "../checkers/checker.ts";
import { DiskFault, SimDisk } from "../host/disk.ts";
import type { EventQueue } from "../event-queue.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import { FaultInjector } from "../fault-injector.ts";
import { Network } from "../host/network.ts";
import { Operator } from "../operator.ts";
import type { NodeWitness, World } from "../sim-node.ts";
import { SimNode } from "../sim-node.ts";
import type { Swarm } from "../swarm.ts";
import { groupsMaxOf } from "../swarm.ts";
import type { Tally } from "../tally.ts";
import type { Trace, TraceKind } from "../trace.ts";
import { NONE } from "../trace.ts";
import { DISASTER_KEYS } from "./lease-clients.ts";

export interface SharedParts {
  readonly events: EventQueue;
  readonly tally: Tally;
  readonly trace: Trace;
}

/** The newest state of a group that any replica has reached. */
interface NewestState {
  readonly slots: KeySlots;
  /** The group to which this group is currently sending slots, or null. */
  readonly sendsTo: GroupId | null;
  /** The true time at which each log index was first applied. */
  readonly appliedMs: number[];
}

const ignore = (): void => undefined;

export class SimCluster implements World, FaultyWorld {
  readonly swarm: Swarm;
  readonly events: EventQueue;
  readonly tally: Tally;
  readonly network: Network;
  readonly cluster: World["cluster"];
  readonly nodes: SimNode[] = [];
  readonly machines = this.nodes;
  readonly injector: FaultInjector;
  readonly operator: Operator;
  /** The newest cluster map that any replica has reached. */
  map: ClusterMap;
  frontEnd: World["frontEnd"];
  /** True if no node may run the older release. */
  readonly #isUpgraded: boolean;
  readonly #trace: Trace;
  readonly #random: Prng;
  readonly #newest = new Map<GroupId, NewestState>();

  constructor(
    { events, tally, trace }: SharedParts,
    swarm: Swarm,
    random: Prng,
    {
      keys = DISASTER_KEYS,
      name = "sim-0",
      timings,
      scripts,
      isUpgraded = false,
    }: Pick<World["cluster"], "timings" | "scripts"> & {
      keys?: readonly string[];
      name?: string;
      isUpgraded?: boolean;
    } = {},
  ) {
    this.#isUpgraded = isUpgraded;
    this.swarm = swarm;
    this.events = events;
    this.tally = tally;
    this.#trace = trace;
    this.#random = random;
    const { mode, lateOdds, lossOdds, doubleOdds } = swarm;
    this.network = new Network(events, random.split("network"), {
      options: {
        ...{ mode, lateOdds, lossOdds, doubleOdds, leastUs: 50, mostUs: swarm.delayUsMost },
        ...{ lateUs: 400_000, patienceUs: swarm.linkPatienceMs * 1000, redialUs: 30_000 },
        checksMembers: !swarm.split,
      },
      ...{ tally, trace },
    });
    const founders = Array.from({ length: swarm.nodes }, (_, index) => index + 1);
    this.cluster = { swarm, founders, id: name, scripts, ...(timings && { timings }) };
    this.map = decodeMap("", swarm.groups);
    this.injector = new FaultInjector(this, random.split("injector"));
    this.operator = new Operator(this, random.split("operator"), () => keys);
    for (const id of founders) this.addNode(id);
  }

  /** The nodes that have not been destroyed. */
  get living(): readonly SimNode[] {
    return this.nodes.filter(({ retired }) => !retired);
  }

  get olderOdds(): number {
    return this.#isUpgraded ? 2 ** 31 : 4;
  }

  start(): void {
    for (const node of this.nodes) this.boot(node);
  }

  newestOf(group: GroupId): NewestState {
    const newest = this.#newest.get(group);
    if (newest !== undefined) return newest;
    const { slots } = foundingOwnership(group, this.swarm.groups);
    return { slots, sendsTo: null, appliedMs: [] };
  }

  /** The node stays down for good, unless the run starts it again by itself. */
  destroy(node: SimNode): void {
    this.line("wipe", node.id, NONE, NONE, NONE);
    node.retired = true;
    node.losePower();
  }

  newDisk(random: Prng): SimDisk {
    const { diskUsMost, slowDiskOdds } = this.swarm;
    return new SimDisk({
      groups: groupsMaxOf(this.swarm),
      random,
      timing: { leastUs: 50, mostUs: diskUsMost, slowOdds: slowDiskOdds, slowUs: 150_000 },
      witness: { durable: ignore, checkpointed: ignore, dropped: ignore },
      checkMeta: (meta) => decodeGroupMeta(meta) !== null,
    });
  }

  addNode(id: NodeId): SimNode {
    const random = this.#random.split(`node ${id}`);
    const disk = this.newDisk(random.split("disk"));
    const witness: NodeWitness = {
      ...{ created: ignore, restored: ignore, powerLost: ignore, event: ignore },
      ...{ proposed: ignore, effect: ignore, needsAllEvents: () => false },
      applied: (group, index, { machine }) => {
        this.line("apply", id, group, index, NONE);
        this.#applied(group, index, machine);
      },
      killed: () => {
        this.tally.add("crashes");
        this.line("crash", id, NONE, NONE, NONE);
        this.injector.crashed(node);
      },
    };
    const ppm = this.drawPpm(random.split("rate"));
    const node = new SimNode(this, { id, disk, random: random.split("machine"), ppm, witness });
    this.nodes.push(node);
    return node;
  }

  boot(node: SimNode): void {
    if (!node.mayBoot) return;
    try {
      node.boot();
      this.line("start", node.id, NONE, node.disk.boot, NONE);
    } catch (thrown) {
      if (!(thrown instanceof DiskFault)) throw thrown;
      assert(thrown.transient, `node ${node.id} can read its disk: ${thrown.message}`);
      this.events.in(20_000, () => this.boot(node));
    }
  }

  drawPpm(random: Prng): number {
    const { driftPpm } = this.swarm;
    return driftPpm === 0 ? 0 : random.between(0, 2 * driftPpm) - driftPpm;
  }

  line(kind: TraceKind, node: number, group: number, a: number, b: number): void {
    this.#trace.line(kind, this.events.nowUs, node, group, a, b);
  }

  #applied(group: GroupId, index: LogIndex, { inspect }: Machine): void {
    const before = this.newestOf(group);
    const { appliedMs } = before;
    if (index < appliedMs.length) return;
    appliedMs[index] = this.events.nowMs;
    const { slots, facts } = inspect.ownership;
    this.#newest.set(group, { slots, sendsTo: facts.outgoing?.to ?? null, appliedMs });
    if (group === 0) this.map = decodeMap(inspect.document("cluster-map"), this.swarm.groups);
    if (slots !== before.slots) this.#checkOwners();
  }

  #checkOwners(): void {
    let owned = KeySlots.NONE;
    for (const group of ownGroups(this.map)) {
      const { slots } = this.newestOf(group);
      const { first } = owned.intersection(slots);
      if (first !== undefined) {
        const what = `slot ${first} is in group ${group} and in another live group`;
        throw new Violation("a slot has at most one owner [M1]", what);
      }
      owned = owned.union(slots);
    }
  }
}
