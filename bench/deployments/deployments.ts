/** Compares Paxlock with etcd and ZooKeeper on one machine, in three zones and in three regions. */
import { Testbed } from "../faults/testbed.ts";
import { buildGo } from "../go-programs.ts";
import { Hosts } from "./hosts.ts";
import { delayLinks } from "./links.ts";
import { runLoad, type Sample, type Settings } from "./load.ts";
import { closedLoad, DELAYS, readPlan, type Load, type Plan } from "./plan.ts";
import { recordRedisson } from "./redisson.ts";
import { loadName, summarizeSamples, type DeploymentsReport } from "./results.ts";
import { prepareCommit, prepareSubject, takesLock, type Subject } from "./systems.ts";
import { warmUp, warmUpWithDelays } from "./warm-up.ts";

interface Options {
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly plan?: Plan;
  /** An earlier commit that takes part as another system. */
  readonly commit?: string;
  readonly progress: (line: string) => void;
}

interface Run extends Options, Settings {
  readonly report: DeploymentsReport;
}

export async function measureDeployments(options: Options): Promise<DeploymentsReport> {
  const { systems, stages, seconds } = options.plan ?? readPlan({ short: options.short });
  options.progress("building the Go programs, which takes minutes the first time");
  const subjects = await Promise.all(systems.map(prepareSubject));
  if (options.commit !== undefined) subjects.push(await prepareCommit(options.commit));
  const report: DeploymentsReport = {
    titles: subjects.map(({ title }) => title),
    rows: [],
    proxyReason: null,
    stillRising: [],
    failures: [],
  };
  const replays = stages.some(({ loads }) => loads.some(({ lock }) => lock === "Redisson"));
  const run = {
    ...options,
    generator: buildGo("load", "."),
    ...(replays && { recording: await recordRedisson() }),
    seconds,
    report,
  };
  for (const stage of stages) {
    const { roundTripMs, fsyncMs } = DELAYS[stage.topology];
    const created = roundTripMs > 0 ? await Hosts.create(options.directory, roundTripMs) : null;
    await using hosts = created instanceof Hosts ? created : null;
    const linkProxy = typeof created === "string";
    if (linkProxy) {
      report.proxyReason = created;
      options.progress(`${stage.topology}: using a proxy instead of delaying packets: ${created}`);
    }
    const instruments = {
      linkProxy,
      fsyncFilter: fsyncMs > 0,
      fileLimit: false,
      ...(hosts && { hosts }),
    };
    const testbeds = subjects.map((one) => new Testbed(one, options.directory, instruments));
    try {
      await measureStage(stage, testbeds, run);
    } finally {
      for (const testbed of testbeds) await testbed[Symbol.asyncDispose]();
    }
  }
  return report;
}

async function measureStage(
  { topology, loads }: Plan["stages"][number],
  testbeds: readonly Testbed<Subject>[],
  run: Run,
): Promise<void> {
  const { roundTripMs, fsyncMs } = DELAYS[topology];
  const working = new Set(testbeds);
  /** A system that fails leaves the stage, so that the other results are not lost. */
  const inOrder = async (
    takers: readonly Testbed<Subject>[],
    step: string,
    first: number,
    action: (testbed: Testbed<Subject>) => Promise<void>,
  ): Promise<void> => {
    const order = takers.filter((one) => working.has(one));
    for (const testbed of [...order.splice(first % order.length), ...order]) {
      const name = `${topology}, ${testbed.system.name}, ${step}`;
      run.progress(name);
      await action(testbed).catch((thrown: unknown) => {
        working.delete(testbed);
        run.report.failures.push(`${name}: ${String(thrown)}`);
        run.progress(String(thrown));
      });
    }
  };

  const hasDelays = roundTripMs > 0 || fsyncMs > 0;
  const cold = new Set(run.short ? [] : loads.map(({ lock }) => lock));
  await inOrder(testbeds, "start", 0, async (testbed) => {
    // Paxlock would remember short round trips, so the links are delayed from the start.
    delayLinks(testbed.network, roundTripMs);
    await testbed.startAll();
    for (const member of testbed.members) testbed.setFsync(member, fsyncMs);
  });
  for (const load of loads) {
    const takers = testbeds.filter(({ system }) => takesLock(system, load.lock));
    // Idle servers get slower again, so a warm-up directly precedes its loads.
    if (cold.delete(load.lock)) {
      await inOrder(takers, "warm-up", 0, async (testbed) => {
        if (hasDelays) await warmUpWithDelays(testbed, run);
        else if (!(await warmUp(testbed, closedLoad(load.lock), run)))
          run.report.stillRising.push(`${topology}, ${testbed.system.name}, ${load.lock} lock`);
      });
      await inOrder(takers, "uncounted round", 0, async (testbed) => {
        await measure(testbed, hasDelays ? load : closedLoad(load.lock), run);
      });
    }
    const samples = new Map(takers.map((testbed) => [testbed, [] as Sample[]]));
    for (let round = 1; round <= run.rounds; round += 1) {
      await inOrder(takers, `${loadName(load)}, round ${round}`, round, async (testbed) => {
        const sample = await measure(testbed, load, { ...run, seed: round, roundTripMs });
        samples.get(testbed)?.push(sample);
      });
    }
    for (const [testbed, own] of samples) {
      if (working.has(testbed))
        run.report.rows.push({
          topology,
          load,
          system: testbed.system.name,
          ...summarizeSamples(own),
        });
    }
  }
}

/** Reads are measured while the followers take locks at the same rate, which is their worst case in Paxlock. */
async function measure(testbed: Testbed<Subject>, load: Load, settings: Settings): Promise<Sample> {
  if (!("readRate" in load)) return runLoad(testbed, load, settings);
  const writes = { lock: load.lock, at: "followers", rate: load.readRate } as const;
  const [sample] = await Promise.all([
    runLoad(testbed, load, settings),
    runLoad(testbed, writes, { ...settings, seed: -1 - (settings.seed ?? 0), roundTripMs: 0 }),
  ]);
  return sample;
}
