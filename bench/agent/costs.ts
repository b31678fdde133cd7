/** Compares connections through agents with direct ones, without faults. */
import { withTenantAccess, type TenantAccess } from "../../test/agent/node-failures.ts";
import { withAgent, withAgents } from "../../test/support/agent-process.ts";
import { addManualTenant } from "../../test/support/manual-tenant.ts";
import { taken, textOf } from "../../test/support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { residentBytes, usageOf } from "../peers/usage.ts";
import { median, quantile } from "../statistics.ts";
import { runPairs, withPairs, type PairsCount } from "./pairs.ts";
import type { AgentRun } from "./results.ts";

const CONNECTIONS = 100;
const SATURATING_PIPELINE = 200;
/** V8 still compiles the request path during these rounds. */
const WARM_UP_ROUNDS = 5;
export const MEGABYTE = 1024 * 1024;
export const MEMORY_MB_MAX = 70;

/** Runs both measurements, and starts with the other one in each round. */
export async function inOrder<T>(
  round: number,
  direct: () => Promise<T>,
  throughAgent: () => Promise<T>,
): Promise<[direct: T, throughAgent: T]> {
  if (round % 2 === 0) return [await direct(), await throughAgent()];
  const second = await throughAgent();
  return [await direct(), second];
}

export async function measureSaturation(run: AgentRun): Promise<void> {
  const { directory: parent, rounds, short, record } = run;
  await withPaxlockCluster({ parent }, async (cluster) => {
    const nodes = cluster.ids.map((id) => cluster.clientPort(id));
    const forMs = short ? 0 : 4_000;
    const pipeline = short ? 10 : SATURATING_PIPELINE;
    const saturate = (ports: readonly number[]) => async () =>
      (await runPairs({ ports, connections: CONNECTIONS, pipeline, forMs })).failed;
    await saturate(nodes)();
    await withAgents([{ nodes }, { nodes }, { nodes }], async (agents) => {
      const switches = (): number => agents.flatMap((agent) => agent.switches).length;
      const ports = agents.map(({ port }) => port);
      for (let round = 0; round < rounds; round += 1) {
        const before = switches();
        const [direct, failed] = await inOrder(round, saturate(nodes), saturate(ports));
        record("saturated, direct: failed pairs", direct, "count");
        record("saturated, three agents: failed pairs", failed, "count");
        record("saturated, three agents: additional failed pairs", failed - direct, "count", 0);
        record("saturated, three agents: switches", switches() - before, "count");
      }
    });
  });
}

export async function measureCpu(run: AgentRun): Promise<void> {
  const { directory: parent } = run;
  await withTenantAccess(async (access) => {
    await withPaxlockCluster({ parent, tls: access.tls }, async (cluster) => {
      await addManualTenant(cluster);
      await taken(await cluster.node(1).client(), "TENANT", "SET", "orders", "RATE", 0);
      await compareCpu(cluster, run, access);
    });
  });
  await withPaxlockCluster({ parent }, async (cluster) => compareCpu(cluster, run, null));
}

async function compareCpu(
  cluster: PaxlockCluster,
  { rounds, short, record }: AgentRun,
  access: TenantAccess | null,
): Promise<void> {
  const pids = cluster.ids.map((id) => cluster.node(id).pid);
  const leader = await cluster.leader();
  const follower = (leader % cluster.ids.length) + 1;
  const load = { connections: CONNECTIONS, pipeline: 1, forMs: short ? 500 : 1_500 };
  for (const [role, id] of Object.entries({ leader, follower })) {
    const port = cluster.clientPort(id);
    const place = `at the ${role}, ${access === null ? "without" : "with"} TLS`;
    const nodes = [access === null ? port : `rediss://127.0.0.1:${port}`];
    await withAgent({ nodes, args: access?.args ?? [] }, async (agent) => {
      const seconds = () => [pids, [agent.pid]].map((of) => usageOf(of, null).processorSeconds);
      const microsPerPair = (run: () => Promise<PairsCount>) => async () => {
        const before = seconds();
        const { pairs, failed } = await run();
        if (failed > 0) throw new Error(`${failed} pairs have failed`);
        return seconds().map((after, index) => ((after - (before[index] ?? NaN)) * 1e6) / pairs);
      };
      await withPairs({ ...load, ports: [port], tls: access?.tls }, async (runDirect) =>
        withPairs({ ...load, ports: [agent.port] }, async (runAgent) => {
          for (let round = short ? 0 : -WARM_UP_ROUNDS; round < rounds; round += 1) {
            const [[direct = NaN], [all = NaN, own = NaN]] = await inOrder(
              round,
              microsPerPair(runDirect),
              microsPerPair(runAgent),
            );
            if (round < 0) continue;
            record(
              `nodes' CPU time relative to direct clients, ${place}`,
              all / direct,
              "times",
              1,
            );
            record("agent's CPU time per pair", own, "µs");
            const megabytes = residentBytes([agent.pid]) / MEGABYTE;
            record("agent's memory under full load", megabytes, "MB", MEMORY_MB_MAX);
          }
        }),
      );
    });
  }
}

export async function measureOverhead(run: AgentRun): Promise<void> {
  const { directory: parent, rounds, short, record } = run;
  const latencies = (port: number) => async () => {
    const client = await RespClient.connect({ port });
    const timesMs: number[] = [];
    while (timesMs.length < (short ? 20 : 1_000)) {
      const startMs = performance.now();
      const reply = await client.call("SET", "lock", "owner", "PX", 10_000);
      timesMs.push(performance.now() - startMs);
      if (reply !== "OK") throw new Error(textOf(reply));
    }
    client.close();
    return timesMs;
  };
  await withPaxlockCluster({ parent }, async (cluster) => {
    const nodes = cluster.ids.map((id) => cluster.clientPort(id));
    for (let round = 0; round < rounds; round += 1) {
      const startMs = performance.now();
      await withAgent({ nodes }, async (agent) => {
        record("agent's start until it is ready", performance.now() - startMs, "ms", 500);
        await latencies(agent.port)();
        const node = agent.nodePort ?? NaN;
        const [direct, slower] = await inOrder(round, latencies(node), latencies(agent.port));
        record("agent's added median latency", median(slower) - median(direct), "ms", 0.5);
        record("agent's added p99 latency", quantile(slower, 0.99) - quantile(direct, 0.99), "ms");
        const megabytes = residentBytes([agent.pid]) / MEGABYTE;
        record("agent's memory with one connection", megabytes, "MB", MEMORY_MB_MAX);
      });
    }
  });
}
