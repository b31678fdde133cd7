/** A run in which one fault never ends: `--lasting`. It has the production timings, whose thresholds it explores. */
import { CATCH_UP_ENTRIES_MAX, CHECKPOINT_LOG_BYTES } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import { SimCluster } from "../disaster/sim-cluster.ts";
import { EventQueue } from "../event-queue.ts";
import type { Fault } from "../faults.ts";
import type { RunOptions } from "../simulation.ts";
import type { LastingKind, Swarm } from "../swarm.ts";
import { drawSwarm, LASTING_KINDS } from "../swarm.ts";
import { Tally } from "../tally.ts";
import { Trace } from "../trace.ts";
import { SCENES } from "./scenes.ts";
import { Stage } from "./stage.ts";

export class LastingRun {
  readonly swarm: Swarm;
  readonly events = new EventQueue();
  readonly tally = new Tally();
  readonly trace: Trace;
  readonly faults: readonly Fault[] = [];
  readonly #kind: LastingKind;
  readonly #stage: Stage;

  constructor({ seed, given, trace, write }: RunOptions) {
    const root = new Prng(seed);
    const { lasting = "any" } = given;
    this.#kind = lasting === "any" ? root.split("kind").pick(LASTING_KINDS) : lasting;
    const shape = drawShape(root.split("shape"), this.#kind);
    this.swarm = drawSwarm(root.split("swarm"), { ...shape, ...given, lasting: this.#kind });
    this.trace = new Trace(trace, write);
    const cluster = new SimCluster(this, this.swarm, root.split("cluster"), {
      timings: DEFAULT_TIMINGS,
    });
    this.#stage = new Stage(cluster, root.split("stage"));
  }

  run(): Tally {
    this.#stage.start();
    SCENES[this.#kind](this.#stage);
    this.#stage.progress.checkReadiness();
    this.tally.add("events", this.events.ran);
    return this.tally;
  }

  describe(): readonly string[] {
    const { cluster, notes } = this.#stage;
    return [
      `  scene ${this.#kind}; ${notes.join("; ")}`,
      ...cluster.living.flatMap(({ id, core }) => [
        `  node ${id}  ${core?.health.degradation?.detail ?? "healthy"}`,
        ...(core?.replica.groups ?? []).map(
          (one) => `    group ${one.id}  ${one.paxos.describe()}`,
        ),
      ]),
    ];
  }
}

function drawShape(random: Prng, kind: LastingKind): Partial<Swarm> {
  return {
    ...{
      nodes: random.chance(1, 6) ? 5 : 3,
      groups: random.chance(1, 5) && kind !== "burst" ? 2 : 1,
    },
    ...{ faults: [], placement: "off", moves: false, emptyDisks: false, redlock: false },
    ...{ leaseMs: 600, pageEntries: 1_024, linkPatienceMs: 2_500 },
    ...{ delayUsMost: 1_000, diskUsMost: 1_000 },
    ...(kind === "snapshot"
      ? { checkpointBytes: 200_000, keptEntries: 2 }
      : { checkpointBytes: CHECKPOINT_LOG_BYTES, keptEntries: CATCH_UP_ENTRIES_MAX }),
  };
}
