/**
 * Compares Paxlock with other lock services, in one run on one machine.
 *
 * All services stay up for the whole run, and one at a time is under load. Each round runs all workloads. The systems
 * take turns at each workload, and each round starts with a different system. One client process runs all steps for one
 * system and kind of workload.
 */
import { etcdProgram } from "../go-programs.ts";
import { findDevice } from "./device.ts";
import { measureFailover, type FailoverContender } from "./failover.ts";
import { measureFresh } from "./fresh.ts";
import { measureGroupGrowth, measureLockGrowth } from "./growth.ts";
import { measureMillion } from "./million.ts";
import type { Step, StepResult } from "./order.ts";
import { REDIS_PART, type Part } from "./parts.ts";
import { peerRow, type Failure, type PeersReport, type Workload } from "./results.ts";
import { runSteps } from "./run-client.ts";
import { FULL_SCALE, SHORT_SCALE, type PeersScale } from "./scale.ts";
import type { Cluster, ServiceId } from "./servers/contract.ts";
import { missingSentences, Services, serviceTitle, untilQuiet } from "./services.ts";
import { idOf, titleOf } from "./step-names.ts";
import { serviceOf, SYSTEMS, type System } from "./systems.ts";
import { targetRows } from "./targets.ts";
import type { Settling } from "./warm-up.ts";

export interface PeersRun {
  /** An empty directory for the data of all services. */
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly parts: readonly Part[];
  readonly progress: (line: string) => void;
}

/** Clusters whose leader is killed, each with the client that takes locks meanwhile. */
const KILLED: readonly Omit<FailoverContender, "cluster">[] = [
  { system: "paxlock", title: "Paxlock", client: "redis-script" },
  { system: "etcd", title: "etcd", client: "etcd-transaction" },
  { system: "zookeeper", title: "ZooKeeper", client: "zookeeper" },
];

/** The services whose servers get faster during their first seconds under load. */
const JIT_SERVICES: readonly ServiceId[] = ["paxlock", "zookeeper"];

/** The steps that one client process runs, and the systems that take part. */
interface Batch {
  readonly part: Part;
  readonly kind: Workload["kind"];
  readonly steps: readonly Step[];
  readonly takesPart: (system: System) => boolean;
}

function batchesFor(parts: readonly Part[], { pairs, contended, held }: PeersScale): Batch[] {
  const batches: Batch[] = [
    { part: "throughput", kind: "pairs", steps: pairs, takesPart: () => true },
    {
      part: "redis",
      kind: "pairs",
      steps: pairs.filter(({ workers }) => REDIS_PART.workers.includes(workers)),
      takesPart: ({ id }) => REDIS_PART.systems.includes(id),
    },
    { part: "contention", kind: "contended", steps: contended, takesPart: (each) => each.contends },
    { part: "connections", kind: "held", steps: held, takesPart: (each) => each.crowds },
  ];
  const covered = parts.includes("throughput") ? "redis" : null;
  return batches.filter(({ part }) => parts.includes(part) && part !== covered);
}

/** Returns the shared services that the parts need. The other parts start their own clusters. */
function servicesFor(parts: readonly Part[], scale: PeersScale): ServiceId[] {
  const systems = batchesFor(parts, scale).flatMap(({ takesPart }) => SYSTEMS.filter(takesPart));
  const needed = new Set<string>([
    ...systems.map(({ service }) => service),
    ...(parts.includes("failover") ? KILLED.map(({ system }) => system) : []),
  ]);
  return [...new Set(SYSTEMS.map(({ service }) => service))].filter((id) => needed.has(id));
}

/** Measures the selected parts. A failure is recorded in the report, and the other parts still run. */
export async function measurePeers(run: PeersRun): Promise<PeersReport> {
  const beganMs = performance.now();
  const { short, directory, rounds, parts } = run;
  const progress = (line: string): void => {
    run.progress(`${((performance.now() - beganMs) / 1000).toFixed(0).padStart(4)} s  ${line}`);
  };
  const scale = short ? SHORT_SCALE : FULL_SCALE;
  const offered = servicesFor(parts, scale).map(serviceOf);
  const installed = offered.filter((service) => service.missing().length === 0);
  const missing = missingSentences(offered);
  for (const sentence of missing) progress(sentence);
  const failures: Failure[] = [];
  const failed = (failure: Failure): void => {
    progress(`${failure.system}: ${failure.workload} FAILED: ${failure.message}`);
    failures.push(failure);
  };

  if (installed.some(({ id }) => id === "etcd")) etcdProgram();
  progress("starting the services");
  const services = await Services.start(installed, {
    directory,
    atOnce: short,
    failed: (system, thrown) => {
      failed({ system, workload: "start", message: messageOf(thrown) });
    },
  });
  /** Returns null if the part is not selected or fails. */
  const measure = async <T>(part: Part, body: () => Promise<T>): Promise<T | null> => {
    try {
      return parts.includes(part) ? await body() : null;
    } catch (thrown) {
      failed({ system: "paxlock", workload: part, message: messageOf(thrown) });
      return null;
    }
  };
  try {
    const idleShare = await untilQuiet(services.all);
    progress(`all services idle: ${(idleShare * 100).toFixed(0)} % of one core`);
    // All services share the device, so its writes can be attributed only if one service at a time is under load.
    const device = scale.clientsAtOnce === 1 ? findDevice(directory) : null;
    const bench = new Bench({ services, scale, parts, device, progress, failed });
    await bench.warmUp();
    for (let round = 1; round <= rounds; round += 1) await bench.round(round);
    const workloads = bench.workloads();
    const contenders = parts.includes("failover") ? contendersOf(services) : [];
    const failLeaders = async (fault: "killed" | "frozen") =>
      measureFailover({
        ...scale.failover,
        trials: scale.failover.trials[fault],
        fault,
        contenders,
        progress,
        failed,
      });
    const failover = await failLeaders("killed");
    const frozenFailover = await failLeaders("frozen");
    await services.stop();
    const fresh = await measure("fresh", () => measureFresh(directory, scale.fresh));
    const growthRun = {
      directory,
      rounds,
      growth: scale.growth,
      settling: scale.settling.growth,
      progress,
    };
    const growth = {
      locks: await measure("locks", () => measureLockGrowth(growthRun)),
      groups: await measure("groups", () => measureGroupGrowth(growthRun)),
    };
    const million = await measure("million", () => measureMillion({ ...run, progress }));
    return {
      services: installed.map(serviceTitle),
      missing,
      idleShare,
      device,
      workloads,
      fresh: fresh ?? [],
      failover,
      frozenFailover,
      growth: [growth.locks, growth.groups].filter((each) => each !== null),
      million,
      targets: targetRows({
        million,
        workloads,
        failover,
        growth,
        judged: !short,
      }),
      failures,
      seconds: (performance.now() - beganMs) / 1000,
    };
  } finally {
    await services.stop();
  }
}

function contendersOf(services: Services): FailoverContender[] {
  return KILLED.flatMap((contender) => {
    const cluster = services.get(contender.system as ServiceId);
    return cluster === null ? [] : [{ ...contender, cluster: cluster as Cluster }];
  });
}

function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

interface BenchSetup {
  readonly services: Services;
  readonly scale: PeersScale;
  readonly parts: readonly Part[];
  readonly device: string | null;
  readonly progress: (line: string) => void;
  readonly failed: (failure: Failure) => void;
}

/** The workloads of the rounds. */
class Bench {
  readonly #setup: BenchSetup;
  readonly #batches: readonly Batch[];
  readonly #systems: readonly System[];
  /** By workload and system. */
  readonly #results = new Map<string, Map<System, StepResult[]>>();

  constructor(setup: BenchSetup) {
    this.#setup = setup;
    const { services, scale, parts } = setup;
    this.#systems = SYSTEMS.filter(({ service }) => services.get(service) !== null);
    this.#batches = batchesFor(parts, scale);
  }

  async warmUp(): Promise<void> {
    const { warmUp } = this.#setup.scale;
    if (warmUp === null) return;
    for (const system of this.#systems) {
      const steps = [{ ...warmUp, settling: this.#settling(system, "pairs") }];
      const [result] = await this.#run(system, { steps, round: 0, name: "warm-up" });
      if (result !== undefined) this.#setup.progress(`warm-up: ${describe(system, result)}`);
    }
  }

  async round(round: number): Promise<void> {
    for (const batch of this.#batches) {
      const takers = this.#systems.filter(batch.takesPart);
      const first = (round - 1) % Math.max(1, takers.length);
      const turns = [...takers.slice(first), ...takers.slice(0, first)];
      const next = async (): Promise<void> => {
        for (let taker = turns.shift(); taker !== undefined; taker = turns.shift()) {
          await this.#take(taker, batch, round);
        }
      };
      await Promise.all(Array.from({ length: this.#setup.scale.clientsAtOnce }, next));
    }
  }

  workloads(): Workload[] {
    return this.#batches.flatMap(({ kind, steps }) =>
      steps.map((step) => ({
        id: idOf(step),
        title: titleOf(step),
        kind,
        rows: this.#systems.flatMap((system) => {
          const results = this.#results.get(idOf(step))?.get(system);
          return results === undefined ? [] : [peerRow(system, results)];
        }),
      })),
    );
  }

  #settling({ service }: System, kind: keyof PeersScale["settling"]): Settling {
    return this.#setup.scale.settling[JIT_SERVICES.includes(service) ? kind : "brief"];
  }

  async #take(system: System, batch: Batch, round: number): Promise<void> {
    const { kind } = batch;
    // Contention warms up within its first step, because draining the queues of a separate run takes many seconds.
    const settling = this.#settling(system, round === 1 ? "contended" : "brief");
    const steps = batch.steps.map((step, index) =>
      kind === "contended" && index === 0 ? { ...step, settling } : step,
    );
    const results = await this.#run(system, { steps, round, name: kind });
    for (const [index, result] of results.entries()) {
      const step = steps[index];
      if (step === undefined) continue;
      const id = idOf(step);
      if (result.pairs === 0) {
        const message = "no lock was taken and freed in the time measured";
        this.#setup.failed({ system: system.id, workload: titleOf(step), message });
        continue;
      }
      const bySystem = this.#results.get(id) ?? new Map<System, StepResult[]>();
      this.#results.set(id, bySystem);
      bySystem.set(system, [...(bySystem.get(system) ?? []), result]);
      this.#setup.progress(`round ${round}: ${titleOf(step)}: ${describe(system, result)}`);
    }
  }

  /** Returns the results of the steps, or none if the client failed. */
  async #run(
    system: System,
    { steps, round, name }: { steps: readonly Step[]; round: number; name: string },
  ): Promise<StepResult[]> {
    const { services, device, failed } = this.#setup;
    try {
      const service = services.get(system.service);
      if (service === null) throw new Error("it does not run");
      const targets =
        system.connects === "all" ? [service.ports] : service.ports.map((port) => [port]);
      return await runSteps({
        client: system.client,
        targets,
        firstTarget: round % targets.length,
        serverPids: service.pids(),
        device,
        name: `${system.id}-${name}-${round}`,
        steps,
      });
    } catch (thrown) {
      const workload = `${name}, round ${round}`;
      failed({ system: system.id, workload, message: messageOf(thrown) });
      return [];
    }
  }
}

function describe({ id }: System, { pairs, seconds, acquire, wasRising }: StepResult): string {
  const { p50Ms, p99Ms } = acquire;
  const rate = (pairs / seconds).toFixed(0);
  const note = wasRising ? " (still rising after the warm-up)" : "";
  return `${id} ${rate} pairs/s${note}, p50 ${p50Ms.toFixed(3)} ms, p99 ${p99Ms.toFixed(3)} ms`;
}
