/** Fails the node that a `paxlock agent` uses. The agent connects with TLS, and logs in to the manual's example tenant. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import type { Fault, ROLES } from "../without-agent/node-faults.ts";
import { withAgent, type AgentProcess } from "../support/agent-process.ts";
import { FlakyNetwork } from "../support/flaky-proxy.ts";
import { addManualTenant, TENANT_LOGIN } from "../support/manual-tenant.ts";
import { followMove, taken, textOf } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { Authority } from "../transport/certificates.ts";

export interface Testbed {
  readonly cluster: PaxlockCluster;
  readonly network: FlakyNetwork;
  readonly agent: AgentProcess;
  readonly scratch: string;
}

export interface Failure {
  readonly fault: Fault;
  /** The role of the agent's node in every group. */
  readonly role: (typeof ROLES)[number];
  /** If true, the tenant's slots move back and forth between two groups throughout. */
  readonly movesSlots: boolean;
}

/** Longer than the time in which a restarted node does not vote, or a recovery counts as the agent's false alarm. */
const PHASE_MS = 1_200;
/** A tenth of the tenant's `RATE`. */
const COUNT_EVERY_MS = 20;

export interface TenantAccess {
  readonly tls: TlsFiles;
  /** The options with which an agent uses those files and logs in to the manual's tenant. */
  readonly args: readonly string[];
}

export async function withTenantAccess<T>(body: (access: TenantAccess) => Promise<T>): Promise<T> {
  return withTemporaryDirectory(async (secrets) => {
    const tls = await (await Authority.create(secrets, "cluster")).sign("node");
    const password = join(secrets, "password");
    writeFileSync(password, TENANT_LOGIN.LOCK_PASSWORD, { mode: 0o600 });
    const args = [
      ...["--tls-ca-cert-file", tls.ca, "--tls-cert-file", tls.cert, "--tls-key-file", tls.key],
      ...["--user", TENANT_LOGIN.LOCK_USER, "--requirepass-file", password],
    ];
    return body({ tls, args });
  });
}

export async function withAgentTestbed<T>(
  body: (testbed: Testbed) => Promise<T>,
  parent?: string,
): Promise<T> {
  return withTenantAccess(async ({ tls, args }) => {
    const network = new FlakyNetwork();
    const options = { network, tls, parent, args: ["--groups", "2"] };
    return withPaxlockCluster(options, async (cluster, scratch) => {
      await addManualTenant(cluster);
      const nodes = cluster.ids.map((id) => `rediss://127.0.0.1:${cluster.clientPort(id)}`);
      return withAgent({ nodes, args }, async (agent) =>
        body({ cluster, network, agent, scratch }),
      );
    });
  });
}

export function titleOf({ fault, role, movesSlots }: Failure): string {
  return `${role} ${fault}${movesSlots ? " while slots move" : ""}`;
}

/**
 * Injects the fault, waits until the agent's connections are served again, and repairs the node. Returns the longest
 * wait for a write, in ms. Throws if one of those writes fails or does not run exactly once.
 */
export async function failAgentsNode(
  testbed: Testbed,
  failure: Failure,
  onFault?: () => void,
): Promise<number> {
  const { cluster, network, agent } = testbed;
  const { victim, survivor } = await assignRole(testbed, failure.role);
  const node = cluster.node(victim);
  const counter = new Counter();
  const over = new AbortController();
  const repair = async (): Promise<void> => {
    network.healAll();
    node.signal("SIGCONT");
    if (node.exit !== null) await node.restart();
  };
  const inject = {
    killed: async () => node.kill(),
    frozen: async () => node.freeze(),
    "cut off": async () => Promise.resolve(network.isolate(victim)),
    restarted: async () => node.stop(),
  }[failure.fault];
  const play = async (): Promise<void> => {
    await sleep(PHASE_MS);
    const injected = inject();
    onFault?.();
    await injected;
    const before = counter.count;
    await until(
      "the agent works with another node",
      () => over.signal.aborted || (agent.nodePort !== node.port && counter.count > before + 10),
    );
    await sleep(PHASE_MS);
    await repair();
    await cluster.untilWell();
  };
  const admin = await cluster.node(survivor).client();
  const outcomes = await Promise.allSettled(
    [
      play(),
      counter.run(agent.port, over.signal),
      ...(failure.movesSlots ? [keepMoving(admin, over.signal)] : []),
    ].map(async (task) => task.finally(() => over.abort())),
  );
  admin.close();
  for (const outcome of outcomes) {
    if (outcome.status === "rejected")
      throw new Error(`${titleOf(failure)}: ${String(outcome.reason)}`, { cause: outcome.reason });
  }
  return counter.longestMs;
}

async function assignRole(
  { cluster, agent }: Testbed,
  role: Failure["role"],
): Promise<{ victim: number; survivor: number }> {
  return until(`the agent's node is a ${role}`, async () => {
    const port = agent.nodePort;
    const used = cluster.ids.find((id) => cluster.clientPort(id) === port);
    const victim = present(used, "the agent uses a listed node");
    const survivor = (victim % cluster.ids.length) + 1;
    const wanted = role === "leader" ? victim : survivor;
    await taken(await cluster.node(wanted).client(), "PAXOS.PREFER", "NODE", wanted);
    await cluster.until(`node ${wanted} leads`, ({ groups }) =>
      groups.every(({ leader }) => leader === wanted) ? null : "another node leads",
    );
    // The agent may have returned to a node that was repaired earlier.
    return agent.nodePort === port && { victim, survivor };
  });
}

async function keepMoving(admin: RespClient, over: AbortSignal): Promise<void> {
  let done = 0;
  for (let group = 0; !over.aborted; group = 1 - group) {
    const id = await admin.call("PAXOS.MOVE", "TENANT", "orders", "TO", group);
    // No move starts during an election.
    if (typeof id !== "number") await sleep(50);
    else if ((await followMove(admin, id)).state === "done") done += 1;
  }
  if (done < 2) throw new Error(`only ${done} slot moves have completed`);
}

let counters = 0;

/** Increments a hash field, which needs no lease. */
class Counter {
  count = 0;
  longestMs = 0;

  async run(port: number, over: AbortSignal): Promise<void> {
    const key = `counter:${(counters += 1)}`;
    const client = await RespClient.connect({ port });
    try {
      for (; !over.aborted; await sleep(COUNT_EVERY_MS)) {
        const startMs = performance.now();
        const reply = await client.call("HINCRBY", key, "count", 1);
        this.longestMs = Math.max(this.longestMs, performance.now() - startMs);
        this.count += 1;
        if (reply !== this.count) throw new Error(`increment ${this.count}: ${textOf(reply)}`);
      }
    } finally {
      client.close();
    }
  }
}
