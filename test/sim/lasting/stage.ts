/** A running cluster under a light load, with the actions from which the scenes are built. */
import { present } from "../../../src/base/assert.ts";
import type { GroupId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { IGNORE_REPLY } from "../../../src/group/request.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";
import type { SimNode } from "../sim-node.ts";
import { NotAlive } from "../simulation.ts";
import { Probes, setOperation } from "./probes.ts";
import { Progress } from "./progress.ts";

const STEP_MS = 50;
const LOAD_INTERVAL_MS = 200;

export class Stage {
  readonly cluster: SimCluster;
  readonly random: Prng;
  readonly progress: Progress;
  /** The drawn parameters of the fault, for the report. */
  readonly notes: string[] = [];
  /** The size of all values that {@link write} has sent. */
  writtenBytes = 0;
  readonly #probes: Probes;

  constructor(cluster: SimCluster, random: Prng) {
    this.cluster = cluster;
    this.random = random;
    this.#probes = new Probes(cluster, random.split("probes"));
    this.progress = new Progress(cluster, this.#probes.all);
  }

  get nowMs(): number {
    return this.cluster.events.nowMs;
  }

  /** Starts the cluster, and waits until each group is at its preferred leader. */
  start(): void {
    const { nodes } = this.cluster;
    this.cluster.start();
    this.until("the leaders are spread", 15_000, () =>
      this.groups.every((group) => this.leaderOf(group) === nodes[group % nodes.length]),
    );
    this.#probes.start();
    this.pass(this.random.between(500, 1_500));
    this.notes.push(`the fault begins at ${this.nowMs} ms`);
  }

  get groups(): readonly GroupId[] {
    return Array.from({ length: this.cluster.swarm.groups }, (_, group) => group);
  }

  leaderOf(group: GroupId): SimNode | undefined {
    return this.cluster.nodes.find(({ core }) => core?.replica.find(group)?.leads === true);
  }

  node(id: number): SimNode {
    return present(this.cluster.nodes[id - 1], "the node exists");
  }

  /** Picks the leader of group 0 in half of the runs, and otherwise the last node. */
  pickVictim(): SimNode {
    const id = this.random.pick([1, this.cluster.nodes.length]);
    this.notes.push(`victim: node ${id}`);
    return this.node(id);
  }

  allBut(node: SimNode): readonly SimNode[] {
    return this.cluster.living.filter((other) => other !== node);
  }

  /** Draws a whole number, with the same chance for each doubling, so that a series meets every threshold. */
  sweep(name: string, least: number, most: number): number {
    const steps = [];
    for (let value = least; value <= most; value *= 1.02) steps.push(Math.round(value));
    const value = this.random.pick(steps);
    this.notes.push(`${name}: ${value}`);
    return value;
  }

  pass(ms: number): void {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      const { events } = this.cluster;
      events.runUntil(events.nowUs + STEP_MS * 1000);
      this.progress.observe();
    }
  }

  until(what: string, withinMs: number, isDone: () => boolean): void {
    for (const endMs = this.nowMs + withinMs; !isDone(); this.pass(STEP_MS)) {
      if (this.nowMs > endMs) throw new NotAlive(`${what}: not within ${Math.round(withinMs)} ms`);
    }
  }

  /** Runs `task` now, and then at each interval until the run ends. */
  every(ms: number, task: () => void): void {
    task();
    this.cluster.events.in(ms * 1000, () => this.every(ms, task));
  }

  write(node: SimNode, key: string, bytes: number): void {
    const operation = setOperation(key, "v".repeat(bytes));
    this.writtenBytes += bytes;
    node.request([{ ask: { kind: "operation", operation }, sink: IGNORE_REPLY }]);
  }

  /** Writes to the log at this rate until the run ends, without growing the state. */
  load(node: SimNode, kilobits: number): void {
    const bytes = Math.ceil((kilobits * LOAD_INTERVAL_MS) / 8);
    this.every(LOAD_INTERVAL_MS, () => this.write(node, "load", bytes));
  }

  /** Stops the node for a part of each period, as a CPU quota does. */
  throttle(node: SimNode, periodMs: number, runningPercent: number): void {
    this.every(periodMs, () => node.process?.pause(periodMs * (100 - runningPercent) * 10));
  }

  /** Cuts the node off, and returns the function that reconnects it. */
  isolate(node: SimNode): () => void {
    const { network } = this.cluster;
    const pairs = this.allBut(node).flatMap(({ id }) => [
      [id, node.id] as const,
      [node.id, id] as const,
    ]);
    for (const pair of pairs) network.cut(...pair);
    return () => {
      for (const pair of pairs) network.join(...pair);
    };
  }
}
