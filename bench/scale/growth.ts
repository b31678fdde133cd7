/**
 * Growth under load: one tenant outgrows three nodes, the operator adds three, and the balancer moves the keys. Both
 * tenants route by slot, and hold locks throughout. Every node has the same share of a core.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { quantile } from "../statistics.ts";
import { untilBalanced } from "./balanced.ts";
import type { GrowthReport, Period } from "./growth-results.ts";
import { TENANTS } from "./growth-results.ts";
import { Load, UNLOCK, type Counts, type Line } from "./load.ts";
import { SlotRouter } from "./slot-router.ts";
import { ask, pidsOf, Testbed, timersFor, type CapacityRun } from "./testbed.ts";

const FULL = { share: 0.15, phaseMs: 16_000, heldLocks: 10_000, rateMax: Infinity };
/** Without shares, a saturating load would leave the new nodes no CPU time. */
const SHORT = { share: 1, phaseMs: 1_000, heldLocks: 100, rateMax: 200 };
const SAMPLES_PER_PHASE = 8;
const NEW_NODES = [4, 5, 6];
const STEADY_RATE = 100;
const WORKERS = 2_400;

/** The growing tenant's demand, relative to the capacity of three nodes. */
const DEMAND = { first: 0.5, later: Infinity };

export async function measureGrowth(run: CapacityRun): Promise<GrowthReport> {
  const { share, phaseMs, heldLocks, rateMax } = run.short ? SHORT : FULL;
  return Testbed.with(run.directory, async (testbed) => {
    const cluster = await testbed.cluster(3, [
      ...[
        "--replicas",
        "3",
        "--balance-interval",
        "2000",
        ...timersFor(share, { "request-timeout": 5_000 }),
      ],
      ...["--node-capacity", String(share * 20_000)],
    ]);
    const routers = [
      await addTenant(testbed, cluster, TENANTS[0]),
      await addTenant(testbed, cluster, TENANTS[1]),
    ] as const;
    const withHeldLocks = async (command: string, ...options: string[]): Promise<string[]> =>
      Promise.all(
        Array.from({ length: heldLocks }, async (_, n) =>
          (routers[n % 2]?.route(`held:${n}`, n) as Line).call(command, `held:${n}`, ...options),
        ),
      );
    await withHeldLocks("SET", "me", "NX", "PX", "3600000");
    const growing = new Load({
      route: routers[0].route,
      workers: WORKERS,
      mayOverload: !run.short,
    });
    const steady = new Load({ route: routers[1].route, workers: WORKERS, rate: STEADY_RATE });
    const loads = [growing, steady];
    await sleep(phaseMs);
    await testbed.limit(pidsOf(cluster), share);
    growing.take();
    await sleep(phaseMs / 2);
    const saturated = growing.take();
    const demand = (factor: number): void => {
      growing.demand = {
        ...growing.demand,
        rate: Math.min(rateMax, (factor * Math.max(1, saturated.pairs)) / saturated.seconds),
      };
    };
    demand(DEMAND.first);
    await sleep(phaseMs / SAMPLES_PER_PHASE);

    for (const load of loads) load.take();
    const [phases, samples]: [Period[], Period[]] = [[], []];
    const record = async (name: string, work: Promise<unknown>): Promise<void> => {
      const taken: Counts[][] = [];
      const state = { isDone: false };
      const end = (): boolean => (state.isDone = true);
      work.then(end, end);
      while (!state.isDone) {
        await Promise.all([
          sleep(phaseMs / SAMPLES_PER_PHASE),
          ...routers.map(async (one) => one.refresh()),
        ]);
        taken.push(loads.map((load) => load.take()));
        samples.push(periodOf(name, taken.slice(-1)));
      }
      await work;
      phases.push(periodOf(name, taken));
      run.progress(`${name}: ${JSON.stringify(phases.at(-1)?.tenants)}`);
    };
    await record("three nodes", sleep(phaseMs));
    demand(DEMAND.later);
    await record("overload", sleep(phaseMs));
    await record("adding nodes", grow(testbed, cluster, share));
    await record("warm-up", sleep(2 * phaseMs));
    await record("six nodes", sleep(2 * phaseMs));
    await Promise.all(loads.map(async (load) => load.stop()));
    const lostLocks = (await withHeldLocks("DELEX", "IFEQ", "me")).filter(
      (reply) => reply !== ":1",
    ).length;
    const failures = loads.flatMap((load) => load.failures);
    if (failures.length + lostLocks > 0)
      throw new Error(
        `${lostLocks} locks were lost, and ${failures.length} requests failed: ${[...new Set(failures)].slice(0, 5).join("; ")}`,
      );
    return { phases, samples };
  });
}

async function addTenant(
  testbed: Testbed,
  cluster: PaxlockCluster,
  name: string,
): Promise<SlotRouter> {
  await ask(cluster, "TENANT", "SET", name, "RATE", 1_000_000);
  await ask(cluster, "ACL", "SETUSER", name, "on", `>${name}`, "~*", "+@all", `tenant=${name}`);
  const client = await cluster.node(1).client();
  await client.call("AUTH", name, name);
  await client.call("SCRIPT", "LOAD", UNLOCK);
  client.close();
  return new SlotRouter(testbed, cluster.doorPort(1, "cluster"), name).refresh();
}

async function grow(testbed: Testbed, cluster: PaxlockCluster, share: number): Promise<void> {
  const known = cluster.ids;
  for (const id of NEW_NODES) await cluster.startJoining(id, known);
  await testbed.limit(
    NEW_NODES.map((id) => cluster.node(id).pid),
    share,
  );
  for (const id of NEW_NODES) await ask(cluster, "PAXOS.ADDNODE", id, cluster.peerAddress(id));
  await untilBalanced(cluster);
}

function periodOf(phase: string, taken: readonly (readonly Counts[])[]): Period {
  const seconds = taken.reduce((sum, [first]) => sum + (first?.seconds ?? 0), 0);
  const tenants = TENANTS.map((_, index) => {
    const own = taken.flatMap((counts) => counts[index] ?? []);
    const timesMs = own.flatMap((counts) => counts.timesMs);
    return {
      rate: own.reduce((sum, { pairs }) => sum + pairs, 0) / seconds,
      // Without any reply, requests have waited for the whole period.
      p99Ms: timesMs.length === 0 ? 1000 * seconds : quantile(timesMs, 0.99),
    };
  });
  const rejected = taken.flat().reduce((sum, counts) => sum + counts.rejected, 0);
  return { phase, seconds, rejected, tenants };
}
