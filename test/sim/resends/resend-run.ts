/** The streams of a run with `--resends`, which submit the same named commands through several nodes. */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { slotsOf } from "../../../src/machine/operations/table.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import { Stream } from "./stream.ts";

const STREAMS = 4;

export class ResendRun {
  readonly #world: FaultyWorld;
  readonly #streams: readonly Stream[];

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#streams = Array.from(
      { length: world.swarm.resends ? STREAMS : 0 },
      (_, id) => new Stream(world, random.split(`stream ${id}`), id),
    );
  }

  /** The keys that are worth moving. */
  get keys(): readonly string[] {
    return this.#streams.flatMap(({ workload }) => workload.keys);
  }

  get isBusy(): boolean {
    return this.#streams.some(({ isBusy }) => isBusy);
  }

  start(): void {
    for (const stream of this.#streams) stream.start();
  }

  stop(): void {
    for (const stream of this.#streams) stream.isStopped = true;
  }

  /** Call this when the cluster is at rest. */
  check(): void {
    this.checkRepeats();
    for (const { workload } of this.#streams) workload.checkEffects((read) => this.#inspect(read));
  }

  /** Like {@link check}, for a run that may have lost acknowledged writes. */
  checkRepeats(): void {
    for (const { workload } of this.#streams) workload.checkRepeats((read) => this.#inspect(read));
  }

  /** Reads the newest replica that owns the key. */
  #inspect(operation: Operation): Reply {
    const [slot = 0] = slotsOf(operation);
    const [machine] = this.#world.nodes
      .flatMap(({ core, retired }) => (retired ? [] : (core?.replica.groups ?? [])))
      .map((group) => group.machine)
      .filter(({ inspect }) => inspect.ownership.slots.has(slot))
      .sort((one, other) => other.appliedIndex - one.appliedIndex);
    return machine?.read(operation, { nowMs: 0, wallMs: 0 }) ?? null;
  }
}
