/**
 * The fault "a node restarts with an empty disk": same id, same options, one or several nodes at once.
 * The production `BootstrapCheck` and handshake rules decide what the node does.
 *
 * The original disk is mounted again afterwards, as after a volume that failed to attach. That allows
 * emptying a majority and still demanding recovery. The "wipe" fault covers disks that are lost for good.
 *
 * No node can detect the loss while all nodes that knew it are unreachable. If the check passes in that
 * situation, the node is stopped, as `--bootstrap no` would do. In any other situation it runs on, so
 * that the checkers can show the damage, and the run fails.
 */
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import { Violation } from "./checkers/checker.ts";
import type { SimDisk } from "./host/disk.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import type { SimNode } from "./sim-node.ts";
import { NONE } from "./trace.ts";

/** `--bootstrap-wait`. As in production, it outlasts the time that a peer needs to notice a dead link. */
const WAIT_MS = 1_800;
/** The original disk comes back after this time at the latest. */
const EMPTY_MS_MAX = 3_500;
/** How often the reachability of the other nodes is sampled. */
const SAMPLE_MS = 2;

export interface EmptyDiskWorld extends FaultyWorld {
  readonly cluster: { readonly founders: readonly NodeId[] };
  newDisk(id: NodeId, random: Prng): SimDisk;
}

export class EmptyDisks {
  readonly #world: EmptyDiskWorld;
  readonly #random: Prng;
  /** One function per emptied node, which mounts its original disk. */
  readonly #undo = new Set<() => void>();
  #disks = 0;
  #healed = false;

  constructor(world: EmptyDiskWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  start(): void {
    const mostMs = this.#world.swarm.placement === "off" ? 1_600 : 800;
    this.#world.events.in(this.#random.between(400, mostMs) * 1000, () => {
      if (this.#healed) return;
      this.#strike();
      this.start();
    });
  }

  heal(): void {
    this.#healed = true;
    for (const undo of this.#undo) undo();
  }

  /** Prefers the initial members, because only they can bootstrap. */
  #strike(): void {
    const { nodes, cluster, tally } = this.#world;
    const up = nodes.filter((node) => node.up && !node.retired && !node.isEmptied);
    // One node keeps its disk. If no node could report the loss, the fault would only be a slow restart.
    const witness = up.length === 0 ? null : this.#random.pick(up);
    const known = up.filter(({ id }) => witness?.disk.peers.has(id) === true);
    const victims = this.#random.chance(3, 4)
      ? known.filter(({ id }) => cluster.founders.includes(id) && this.#random.chance(3, 4))
      : known.filter(() => this.#random.chance(1, 3));
    const founders = victims.filter(({ id }) => cluster.founders.includes(id));
    if (2 * founders.length > cluster.founders.length) tally.add("emptied majorities");
    for (const victim of victims) this.#empty(victim);
  }

  #empty(node: SimNode): void {
    const { events, tally, nodes, cluster } = this.#world;
    const original = node.disk;
    const joins = !cluster.founders.includes(node.id);
    const listed = joins
      ? nodes.map(({ id }) => id).filter((id) => id < node.id)
      : cluster.founders;
    const peers = listed.filter((id) => id !== node.id);
    /** The nodes that could have reported the loss at every moment since the process started. */
    let witnesses: readonly SimNode[] = [];
    let ignored: SimNode | undefined;
    const undo = (): void => {
      if (!this.#undo.delete(undo)) return;
      if (ignored !== undefined) {
        const what = `node ${node.id} took part although node ${ignored.id} knew its earlier disk`;
        throw new Violation("an emptied node stays out", what);
      }
      node.mount(original, null);
      this.#world.boot(node);
    };
    const sample = (): void => {
      if (!this.#undo.has(undo)) return;
      witnesses = witnesses.filter((other) => this.#canReport(other, node, { peers, joins }));
      events.in(SAMPLE_MS * 1000, sample);
    };
    this.#undo.add(undo);
    this.#disks += 1;
    tally.add("disks emptied");
    this.#world.line("empty-disk", node.id, NONE, NONE, NONE);
    node.mount(this.#world.newDisk(node.id, this.#random.split(`disk ${this.#disks}`)), {
      ...{ kind: "emptied", peers, waitMs: WAIT_MS },
      started: () => {
        witnesses = nodes.filter((other) => this.#canReport(other, node, { peers, joins }));
      },
      stopped: () => {
        events.in(0, undo);
      },
      passed: () => {
        ignored ??= witnesses.find((other) => this.#canReport(other, node, { peers, joins }));
        if (ignored === undefined) events.in(0, undo);
        return ignored !== undefined;
      },
    });
    sample();
    events.in(EMPTY_MS_MAX * 1000, undo);
  }

  /** True if `other` knows an earlier disk of `node`, and a handshake between them is due and possible. */
  #canReport(
    other: SimNode,
    node: SimNode,
    { peers, joins }: { readonly peers: readonly NodeId[]; readonly joins: boolean },
  ): boolean {
    const { network } = this.#world;
    if (other.process?.running !== true || !other.disk.peers.has(node.id)) return false;
    if (network.isCut(node.id, other.id) || network.isCut(other.id, node.id)) return false;
    return peers.includes(other.id) || (!joins && network.isDialling(other.id, node.id));
  }
}
