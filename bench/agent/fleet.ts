/** Measures what a fleet of idle agents costs the nodes. Each agent has a subscriber, and uses TLS as a tenant. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createSecureContext } from "node:tls";
import { withTenantAccess, type TenantAccess } from "../../test/agent/node-failures.ts";
import { withAgent } from "../../test/support/agent-process.ts";
import { IdleAgents } from "../../test/support/idle-agents.ts";
import { addManualTenant, TENANT_LOGIN } from "../../test/support/manual-tenant.ts";
import { taken } from "../../test/support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { freePort } from "../../test/support/ports.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { residentBytes, usageOf } from "../peers/usage.ts";
import { thousands } from "../report.ts";
import { MEGABYTE, MEMORY_MB_MAX } from "./costs.ts";
import type { AgentRun } from "./results.ts";

/** An agent probes a new link more often during `settleMs`. */
const SIZES = {
  full: { agents: 2_000, settleMs: 15_000, seconds: 5 },
  short: { agents: 10, settleMs: 0, seconds: 1 },
};

const CPU_PERCENT_MAX = 25;

export async function measureFleet(run: AgentRun): Promise<void> {
  await withTenantAccess(async (access) =>
    withPaxlockCluster({ parent: run.directory, tls: access.tls }, async (cluster) => {
      await addManualTenant(cluster);
      const nodes = cluster.ids.map((id) => `rediss://127.0.0.1:${cluster.clientPort(id)}`);
      const metrics = `127.0.0.1:${await freePort()}`;
      await withAgent(
        { nodes, args: [...access.args, "--metrics-address", metrics] },
        async ({ port, pid }) => {
          const subscriber = await RespClient.connect({ port });
          const fleet = new IdleAgents();
          try {
            await taken(subscriber, "SUBSCRIBE", "unlocks");
            await (await fetch(`http://${metrics}/metrics`)).text();
            await measureNodes(cluster, access, fleet, run);
            run.record(
              "idle agents: memory of one, with its metrics port",
              residentBytes([pid]) / MEGABYTE,
              "MB",
              MEMORY_MB_MAX,
            );
          } finally {
            subscriber.close();
            fleet.destroy();
          }
        },
      );
    }),
  );
}

async function measureNodes(
  cluster: PaxlockCluster,
  access: TenantAccess,
  fleet: IdleAgents,
  { rounds, short, record }: AgentRun,
): Promise<void> {
  const { agents, settleMs, seconds } = SIZES[short ? "short" : "full"];
  const [ca, cert, key] = [access.tls.ca, access.tls.cert, access.tls.key].map((path) =>
    readFileSync(path),
  );
  await fleet.addMany(agents, {
    ports: cluster.ids.map((id) => cluster.clientPort(id)),
    login: { user: TENANT_LOGIN.LOCK_USER, password: TENANT_LOGIN.LOCK_PASSWORD },
    tls: { secureContext: createSecureContext({ ca, cert, key }) },
  });
  await sleep(settleMs);
  const writer = await cluster.node(1).client();
  const cpuSeconds = (): number[] =>
    cluster.ids.map((id) => usageOf([cluster.node(id).pid], null).processorSeconds);
  for (let round = 0; round < rounds; round += 1) {
    const [before, writes, startMs] = [cpuSeconds(), fleet.writes, performance.now()];
    for (let second = 0; second < seconds; second += 1) {
      // While the log advances, the nodes also refresh the cursor of every subscriber.
      await taken(writer, "INCR", "ticks");
      await sleep(1_000);
    }
    const elapsed = (performance.now() - startMs) / 1_000;
    const busiest = Math.max(...cpuSeconds().map((after, index) => after - (before[index] ?? NaN)));
    const { closed } = fleet;
    if (closed.length > 0)
      throw new Error(
        `${closed.length} subscribers were closed: ${[...new Set(closed)].join("; ")}`,
      );
    record(
      `idle agents: share of a core that the busiest node needs for ${thousands(agents)}`,
      (100 * busiest) / elapsed,
      "%",
      CPU_PERCENT_MAX,
    );
    record(
      "idle agents: messages that each sends per minute",
      (60 * (fleet.writes - writes)) / agents / elapsed,
      "count",
    );
  }
}
