/** Offers three times the capacity through one agent, while lock libraries hold locks and another tenant works. */
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import { generatedDeployment } from "../deployments/generated.ts";
import { NO_INSTRUMENTS, Testbed } from "../faults/testbed.ts";
import { PeakLoad } from "../peak/load.ts";
import { loadScripts, LOCKS } from "../peak/locks.ts";
import { residentBytes } from "../peers/usage.ts";
import type { CapacityRun } from "../scale/testbed.ts";
import { quantile } from "../statistics.ts";
import { Holders } from "./holders.ts";
import type { OverloadReport, Period } from "./results.ts";
import { periodCells } from "./results.ts";

const FULL = { warmUpMs: 20_000, capacityMs: 8_000, periods: 6, periodMs: 15_000, holders: 18 };
const SHORT: typeof FULL = {
  warmUpMs: 200,
  capacityMs: 500,
  periods: 2,
  periodMs: 500,
  holders: 2,
};

const LOAD_FACTOR = 3;

/** Each connection stands for one process. A long tick lets the generator write several commands at once. */
const FLOOD = { connections: 48, holdMs: 100, tickMs: 20 };

/** The outstanding acquisitions that saturate the nodes, without a queue so long that they shed any. */
const SATURATING = 8 * FLOOD.connections;

const NEIGHBOUR = { connections: 4, holdMs: 100, tickMs: 5, rate: 100 };

export async function measureOverload(run: CapacityRun): Promise<OverloadReport> {
  const {
    warmUpMs,
    capacityMs,
    periods: count,
    periodMs,
    holders: each,
  } = run.short ? SHORT : FULL;
  await using holders = await Holders.install();
  const servers = generatedDeployment({ alwaysChoose: true, tenants: ["shop", "mail", "mail"] });
  await using testbed = new Testbed(servers, run.directory, NO_INSTRUMENTS);
  await testbed.startAll();
  const agent = present(testbed.agents[0], "the first tenant has an agent");
  const otherPorts = testbed.agents.slice(1).map(({ port }) => port);
  for (const { port } of testbed.agents) await loadScripts(port, Object.values(LOCKS));
  using flood = new PeakLoad([agent.port], FLOOD);
  using neighbour = new PeakLoad(otherPorts, NEIGHBOUR);
  await Promise.all([flood.open(), neighbour.open()]);
  await holders.start(agent.port, flood.connections, each);
  neighbour.offer({ lock: "simple", rate: NEIGHBOUR.rate });

  const nodePids = testbed.members.map((member) => testbed.server(member).pid);
  const observe = async (name: string, forMs: number, load: Promise<void>): Promise<Period> => {
    await load;
    const [own, other] = [flood.take(), neighbour.take()];
    const period = {
      name,
      served: (1_000 * own.grantsMs.length) / forMs,
      p99Ms: own.grantsMs.length === 0 ? null : quantile(own.grantsMs, 0.99),
      errors: own.errors,
      unanswered: flood.connections.reduce((sum, { unanswered }) => sum + unanswered, 0),
      otherP99Ms: other.grantsMs.length === 0 ? null : quantile(other.grantsMs, 0.99),
      otherErrors: other.errors,
      nodeBytes: residentBytes(nodePids),
      agentBytes: residentBytes([agent.pid]),
    };
    run.progress(periodCells(period).join(" | "));
    return period;
  };

  const saturate = (name: string, forMs: number): Promise<Period> =>
    observe(name, forMs, flood.saturate(LOCKS.Lua, SATURATING, forMs));
  await saturate("warm-up", warmUpMs);
  const capacity = await saturate("capacity", capacityMs);
  if (capacity.served === 0) throw new Error("no lock was granted");
  const offered = Math.round(LOAD_FACTOR * capacity.served);
  const switchesBefore = agent.switches.length;
  const periods: Period[] = [];
  flood.offer({ lock: "Lua", rate: offered });
  for (let number = 1; number <= count; number += 1)
    periods.push(await observe(`to ${(number * periodMs) / 1_000} s`, periodMs, sleep(periodMs)));
  // The last releases are still part of the overload.
  holders.releaseAll();
  await sleep(periodMs / 5);
  await flood.drain();
  const node = testbed.members.find(({ clientPort }) => clientPort === agent.nodePort);
  return {
    offered,
    isAtLeader: node === (await testbed.leader()),
    switches: agent.switches.length - switchesBefore,
    capacity,
    periods,
    holders: await holders.results(),
  };
}
