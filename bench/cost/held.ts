/** Compares the CPU time per pair of this checkout and of an earlier commit, as deployed and with locks that are held. */
import { readFileSync } from "node:fs";
import { LAST_RELEASE } from "../../test/upgrade/released-build.ts";
import { generatedDeployment } from "../deployments/generated.ts";
import { recordRedisson, type Recording } from "../deployments/redisson.ts";
import { earlierBuild } from "../earlier-build.ts";
import type { Servers } from "../faults/systems.ts";
import { NO_INSTRUMENTS, Testbed } from "../faults/testbed.ts";
import { PeakLoad } from "../peak/load.ts";
import { loadScripts, LOCKS, redissonLock, type Lock } from "../peak/locks.ts";
import { usageOf } from "../peers/usage.ts";
import type { CostRun } from "./cost.ts";
import { summarizeCosts, type CostSample, type DeployedCost } from "./deployed-results.ts";

/**
 * The loop is closed, because a node with time to spare spends it on smaller batches. At a fixed rate, the CPU time
 * would hardly depend on the cost of a request.
 */
const FULL = {
  connections: 5_000,
  outstanding: 500,
  holdMs: 2_000,
  forMs: 4_000,
  warmUpMs: 12_000,
};
const SHORT = { connections: 30, outstanding: 10, holdMs: 20, forMs: 500, warmUpMs: 0 };

interface Side {
  readonly testbed: Testbed<Servers>;
  readonly load: PeakLoad;
}

interface Case extends Pick<DeployedCost, "name" | "reference"> {
  readonly side: Side;
  readonly samples: CostSample[];
}

export async function measureHeldCost(run: CostRun): Promise<DeployedCost[]> {
  const { connections, outstanding, holdMs, forMs, warmUpMs } = run.short ? SHORT : FULL;
  const recording = JSON.parse(readFileSync(await recordRedisson(), "utf8")) as Recording;
  const locks = { simple: LOCKS.simple, Redisson: redissonLock(recording), Lua: LOCKS.Lua };
  const { name: commit, root } = await earlierBuild(run.commit ?? LAST_RELEASE.commit);
  const start = async (testbed: Testbed<Servers>): Promise<PeakLoad> => {
    await testbed.startAll();
    const ports = testbed.members.map((member) => testbed.applicationPort(member));
    for (const port of ports) await loadScripts(port, Object.values(locks));
    return new PeakLoad(ports, { connections, holdMs });
  };
  await using earlier = new Testbed(generatedDeployment({ root }), run.directory, NO_INSTRUMENTS);
  await using current = new Testbed(generatedDeployment(), run.directory, NO_INSTRUMENTS);
  using earlierLoad = await start(earlier);
  using currentLoad = await start(current);
  await Promise.all([earlierLoad.open(), currentLoad.open()]);

  const before = { testbed: earlier, load: earlierLoad };
  const after = { testbed: current, load: currentLoad };
  const cases: Case[] = [];
  for (const [kind, lock] of Object.entries(locks)) {
    const both: Case[] = [
      { name: `${kind} lock, commit ${commit}`, side: before, reference: null, samples: [] },
      { name: `${kind} lock`, side: after, reference: cases.length, samples: [] },
    ];
    for (const { side } of both) await side.load.saturate(lock, outstanding, warmUpMs);
    for (let round = 1; round <= run.rounds; round += 1) {
      // The order alternates, so that a drift in the machine's speed favours no case.
      for (const { name, side, samples } of round % 2 ? both : both.toReversed()) {
        const sample = await measure(side, lock, { outstanding, forMs });
        samples.push(sample);
        const micros = Math.round((1e6 * sample.serverCpuSeconds) / sample.completed);
        run.progress(`${name}, round ${round}: ${micros} µs`);
      }
    }
    cases.push(...both);
  }
  return summarizeCosts(cases);
}

/** A round starts and ends without locks, so it contains whole pairs. */
async function measure(
  { testbed, load }: Side,
  lock: Lock,
  { outstanding, forMs }: Pick<typeof FULL, "outstanding" | "forMs">,
): Promise<CostSample> {
  const meter = (processes: readonly { readonly pid: number }[]): (() => number) => {
    const pids = processes.map(({ pid }) => pid);
    const before = usageOf(pids, null).processorSeconds;
    return () => usageOf(pids, null).processorSeconds - before;
  };
  const leader = meter([testbed.server(await testbed.leader())]);
  const servers = meter(testbed.members.map((member) => testbed.server(member)));
  const agents = meter(testbed.agents);
  load.take();
  const startMs = performance.now();
  await load.saturate(lock, outstanding, forMs);
  const { grantsMs, errors } = load.take();
  if (Object.keys(errors).length > 0) throw new Error(`requests failed: ${JSON.stringify(errors)}`);
  return {
    completed: grantsMs.length,
    seconds: (performance.now() - startMs) / 1_000,
    serverCpuSeconds: servers(),
    leaderCpuSeconds: leader(),
    agentCpuSeconds: agents(),
  };
}
