/** Offers three times the capacity from 5,000 connections through three agents, and then kills a node under load. */
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import { generatedDeployment } from "../deployments/generated.ts";
import { NO_INSTRUMENTS, Testbed } from "../faults/testbed.ts";
import { PeakLoad } from "../peak/load.ts";
import { loadScripts, LOCKS } from "../peak/locks.ts";
import { startLimiter, type CapacityRun } from "../scale/testbed.ts";
import { quantile } from "../statistics.ts";
import { Holders } from "./holders.ts";
import type { FleetPeriod, FleetReport } from "./results.ts";
import { fleetCells } from "./results.ts";

const FULL = {
  connections: 5_000,
  /** The part of a core that each node's main thread gets, so that the load generator is not the limit. */
  share: 0.3,
  warmUpMs: 15_000,
  capacityMs: 8_000,
  periods: 4,
  periodMs: 15_000,
  recoveryMs: 5_000,
  holders: 9,
  /** The node of each agent. The first carries the holders and uses the leader, which is later killed. */
  placement: [1, 2, 3, 2],
};
const SHORT: typeof FULL = {
  connections: 30,
  share: 1,
  warmUpMs: 200,
  capacityMs: 500,
  periods: 1,
  periodMs: 500,
  recoveryMs: 200,
  holders: 1,
  placement: [],
};

/** The offered loads, as multiples of the capacity. */
const LOAD = { normal: 0.5, flood: 3, failure: 0.8 };

const FLOOD = { holdMs: 100, tickMs: 5 };
const NEIGHBOUR = { connections: 4, holdMs: 100, tickMs: 5, rate: 20 };

export async function measureFleet(run: CapacityRun): Promise<FleetReport> {
  const shape = run.short ? SHORT : FULL;
  const { connections, share, periodMs, recoveryMs } = shape;
  await using holders = await Holders.install();
  const tenants = ["shop", "shop", "shop", "mail"];
  const servers = generatedDeployment({ placement: shape.placement, tenants });
  await using testbed = new Testbed(servers, run.directory, NO_INSTRUMENTS);
  await testbed.startAll();
  const { agents, members } = testbed;
  const ports = agents.map(({ port }) => port);
  for (const port of ports) await loadScripts(port, [LOCKS.simple]);
  using flood = new PeakLoad(ports.slice(0, -1), { ...FLOOD, connections });
  using neighbour = new PeakLoad(ports.slice(-1), NEIGHBOUR);
  await Promise.all([flood.open(), neighbour.open()]);
  await holders.start(present(ports[0], "there is an agent"), flood.connections, shape.holders);
  neighbour.offer({ lock: "simple", rate: NEIGHBOUR.rate });
  const saturate = (forMs: number): Promise<void> =>
    flood.saturate(LOCKS.simple, connections / 10, forMs);
  await saturate(shape.warmUpMs);
  const pids = members.map((member) => testbed.server(member).pid);
  await using _limiter = await startLimiter(pids, share);
  await saturate(shape.capacityMs);
  // The cold start may have caused an overload, in which refusals would lower the capacity.
  await sleep(recoveryMs);

  const periods: FleetPeriod[] = [];
  const switches = (): number[] => agents.map((agent) => agent.switches.length);
  const terms = async (): Promise<unknown[]> => {
    const states = await Promise.all(members.map((one) => servers.state(one).catch(() => null)));
    return states.flatMap((state) => state?.leader ?? []);
  };
  let [rate, earlierTerms] = [0, await terms()];
  const offer = (wanted: number): void => {
    rate = Math.round(wanted);
    flood.offer({ lock: "simple", rate });
  };
  const observe = async (name: string, load: () => Promise<unknown>): Promise<FleetPeriod> => {
    const [before, failures, startMs] = [switches(), holders.failures, performance.now()];
    await load();
    const [own, other] = [flood.take(), neighbour.take()];
    const seconds = (performance.now() - startMs) / 1_000;
    const [knownTerms, laterTerms] = [earlierTerms, await terms()];
    earlierTerms = laterTerms;
    const period = {
      name,
      offered: rate,
      served: own.grantsMs.length / seconds,
      p99Ms: own.repliesMs.length === 0 ? null : quantile(own.repliesMs, 0.99),
      errors: own.errors,
      otherMaxMs: other.repliesMs.length === 0 ? null : quantile(other.repliesMs, 1),
      otherErrors: other.errors,
      switches: switches().map((count, index) => count - (before[index] ?? 0)),
      holderFailures: holders.failures - failures,
      hasNewLeader: laterTerms.some((term) => !knownTerms.includes(term)),
    };
    periods.push(period);
    run.progress(fleetCells(period).join(" | "));
    for (const [index, agent] of agents.entries())
      for (const message of agent.switches.slice(before[index])) run.progress(message);
    return period;
  };

  for (const load of [flood, neighbour]) load.take();
  const capacity = (await observe("capacity", () => saturate(shape.capacityMs))).served;
  if (capacity === 0) throw new Error("no lock was granted");
  offer(LOAD.normal * capacity);
  await observe("before", () => sleep(recoveryMs));
  offer(LOAD.flood * capacity);
  for (let number = 1; number <= shape.periods; number += 1)
    await observe(`flood, to ${(number * periodMs) / 1_000} s`, () => sleep(periodMs));
  offer(LOAD.normal * capacity);
  await observe("recovery", () => sleep(recoveryMs));
  await observe("after", () => sleep(recoveryMs));

  offer(LOAD.failure * capacity);
  await observe("high load", () => sleep(recoveryMs));
  const nodePorts = agents.map(({ nodePort }) => nodePort);
  const victim = members.find(({ clientPort }) => clientPort === nodePorts[0]);
  await observe("a node is killed", async () => {
    testbed.server(present(victim, "the first agent uses a node")).signal("SIGKILL");
    await sleep(periodMs);
  });
  // A limited node that counts as degraded hands its leadership over.
  for (const member of members)
    for (const [line] of testbed.server(member).stdout.matchAll(/node \d is degraded[^"]*/g))
      run.progress(line);
  holders.releaseAll();
  await flood.drain();
  const orphans = nodePorts.filter((port) => port === nodePorts[0]).length;
  const nodes = new Set(nodePorts.slice(0, -1)).size;
  return { connections, share, nodes, orphans, periods, holders: await holders.results() };
}
