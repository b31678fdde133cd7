/** Compares the CPU time per pair of the generated deployment with that of direct connections. */
import { LAST_RELEASE } from "../../test/upgrade/released-build.ts";
import { runLoad, type Sample } from "../deployments/load.ts";
import type { Load } from "../deployments/plan.ts";
import { recordRedisson } from "../deployments/redisson.ts";
import { prepareCommit, prepareSubject, type Subject } from "../deployments/systems.ts";
import { warmUp } from "../deployments/warm-up.ts";
import { NO_INSTRUMENTS, Testbed } from "../faults/testbed.ts";
import { buildGo } from "../go-programs.ts";
import type { CostRun } from "./cost.ts";
import { summarizeCosts, type DeployedCost } from "./deployed-results.ts";

const FULL = { workers: 100, seconds: 2 };
const SHORT = { workers: 6, seconds: 1 };

export async function measureDeployedCost(run: CostRun): Promise<DeployedCost[]> {
  const { workers, seconds } = run.short ? SHORT : FULL;
  const settings = {
    generator: buildGo("load", "."),
    recording: await recordRedisson(),
    seconds,
    progress: run.progress,
  };
  const testbedOf = (subject: Subject) => new Testbed(subject, run.directory, NO_INSTRUMENTS);
  const earlier = testbedOf(await prepareCommit(run.commit ?? LAST_RELEASE.commit));
  const direct = testbedOf(await prepareSubject("paxlock"));
  const deployed = testbedOf(await prepareSubject("paxlock-deployed"));
  const caseOf = (
    name: string,
    testbed: Testbed<Subject>,
    lock: Load["lock"],
    reference: number | null,
  ) => {
    const load: Load = { lock, at: "all", workers, ownConnections: lock === "simple" };
    return { name, testbed, load, reference, samples: [] as Sample[] };
  };
  const cases = [
    caseOf(`direct, simple lock, commit ${earlier.system.name}`, earlier, "simple", null),
    caseOf("direct, simple lock", direct, "simple", 0),
    caseOf("deployed, simple lock", deployed, "simple", 1),
    caseOf("deployed, Redisson lock", deployed, "Redisson", 2),
    caseOf("deployed, Lua lock", deployed, "Lua", 2),
  ];
  try {
    for (const testbed of [earlier, direct, deployed]) await testbed.startAll();
    for (const { name, testbed, load } of run.short ? [] : cases) {
      run.progress(`${name}: warm-up`);
      if (!(await warmUp(testbed, load, settings)))
        throw new Error(`${name}: the throughput was still rising after the warm-up`);
    }
    for (let round = 1; round <= run.rounds; round += 1) {
      // The order alternates, so that a drift in the machine's speed favours no case.
      for (const { name, testbed, load, samples } of round % 2 ? cases : cases.toReversed()) {
        const sample = await runLoad(testbed, load, settings);
        if (sample.error !== "") throw new Error(`${name}: ${sample.error}`);
        if (sample.completed === 0) throw new Error(`${name}: no pair was completed`);
        samples.push(sample);
        const micros = Math.round((1e6 * sample.serverCpuSeconds) / sample.completed);
        run.progress(`${name}, round ${round}: ${micros} µs`);
      }
    }
    return summarizeCosts(cases);
  } finally {
    for (const testbed of [earlier, direct, deployed]) await testbed[Symbol.asyncDispose]();
  }
}
