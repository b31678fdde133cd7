/** Measures how long the applications of agents wait when their node fails. */
import { setTimeout as sleep } from "node:timers/promises";
import { failAgentsNode, titleOf, withAgentTestbed } from "../../test/agent/node-failures.ts";
import { FAULTS, ROLES } from "../../test/without-agent/node-faults.ts";
import { AgentProcess } from "../../test/support/agent-process.ts";
import { taken, textOf } from "../../test/support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { freePort } from "../../test/support/ports.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { thousands } from "../report.ts";
import { runPairs } from "./pairs.ts";
import type { AgentRun } from "./results.ts";

const VICTIM = 1;
/** A new agent uses the first node that answers, and changes to its preferred one within this time. */
const CHOICE_MS = 400;

export async function measurePauses({ directory, rounds, short, record }: AgentRun): Promise<void> {
  const failures = FAULTS.slice(0, short ? 1 : undefined).flatMap((fault) =>
    ROLES.map((role) => ({ fault, role, movesSlots: false })),
  );
  await withAgentTestbed(async (testbed) => {
    for (let round = 0; round < rounds; round += 1) {
      for (const failure of failures) {
        const needsElection = failure.role === "leader" && /frozen|cut off/.test(failure.fault);
        const pauseMs = await failAgentsNode(testbed, failure);
        record(`longest pause, ${titleOf(failure)}`, pauseMs, "ms", needsElection ? 1_500 : 500);
      }
    }
  }, directory);
}

/** Kills the leader, which all agents use, and then sends one write on every connection. */
export async function measureResumption(run: AgentRun): Promise<void> {
  const [agents, connections] = run.short ? [2, 100] : [10, 5_000];
  const name = `${thousands(connections)} connections of ${agents} agents served after a kill`;
  await withPaxlockCluster({ parent: run.directory }, async (cluster) => {
    await taken(await cluster.node(VICTIM).client(), "PAXOS.PREFER", "NODE", VICTIM);
    const ports = cluster.ids.map((id) => cluster.clientPort(id));
    for (let round = 0; round < run.rounds; round += 1) {
      await runPairs({ ports, connections: 100, pipeline: 1, forMs: run.short ? 0 : 2_000 });
      await cluster.until("the victim leads", ({ groups }) =>
        groups[0]?.leader === VICTIM ? null : "another node leads",
      );
      run.record(name, await resumeOnce(cluster, agents, connections), "ms", 2_000);
      await cluster.node(VICTIM).restart();
      await cluster.untilWell();
    }
  });
}

async function resumeOnce(
  cluster: PaxlockCluster,
  agentCount: number,
  connections: number,
): Promise<number> {
  const victim = cluster.node(VICTIM);
  const nodes = cluster.ids.map((id) => cluster.clientPort(id));
  const agents: AgentProcess[] = [];
  const clients: RespClient[] = [];
  const increment = async (expected: number): Promise<unknown> =>
    Promise.all(
      clients.map(async (client, index) => {
        const reply = await client.call("INCR", `${victim.pid}:${index}`);
        if (reply !== expected) throw new Error(`increment ${expected}: ${textOf(reply)}`);
      }),
    );
  try {
    // An agent chooses its node at random.
    while (agents.length < agentCount) {
      const agent = new AgentProcess({ nodes }, await freePort());
      await agent.until(() => agent.nodePort);
      await sleep(CHOICE_MS);
      if (agent.nodePort === victim.port) agents.push(agent);
      else await agent.end("SIGKILL");
    }
    for (const { port } of agents) {
      const length = connections / agentCount;
      const opened = Array.from({ length }, async () => RespClient.connect({ port }));
      clients.push(...(await Promise.all(opened)));
    }
    await increment(1);
    const switched = agents.find(({ nodePort }) => nodePort !== victim.port);
    if (switched !== undefined)
      throw new Error(`an agent has ${switched.switches.at(-1)}, before the kill`);
    const startMs = performance.now();
    victim.signal("SIGKILL");
    await increment(2);
    const tookMs = performance.now() - startMs;
    await victim.kill();
    return tookMs;
  } finally {
    for (const client of clients) client.close();
    await Promise.all(agents.map(async (agent) => agent.end("SIGKILL")));
  }
}
