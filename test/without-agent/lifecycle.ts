/** Takes the secure deployment of `docs/deployment.md` through its maintenance, two faults and a restore, while recipes use it. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import {
  BALANCER_HOST,
  withDeployedCluster,
  type DeployedCluster,
  type Machine,
} from "../sdk/deployed-cluster.ts";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { until } from "../support/until.ts";
import { keepAcquiring } from "./node-faults.ts";
import {
  acquire,
  acquireAtEachNode,
  balancedRecipes,
  withVariables,
  type Build,
} from "./programs.ts";
import { Workload } from "./workload.ts";

/** Visits each machine once, if possible while the Sentinel clients use it. */
async function inOrder(
  cluster: DeployedCluster,
  visit: (machine: Machine) => Promise<void>,
): Promise<void> {
  const remaining = [...cluster.machines];
  while (remaining.length > 0) {
    const [machine] = remaining.splice(Math.max(0, remaining.indexOf(await cluster.master())), 1);
    assert.ok(machine);
    await cluster.paxlock(machine, "status", "--before-stop");
    assert.is((await cluster.node(machine).end("SIGTERM")).code, 0);
    await visit(machine);
    await cluster.untilWell(machine);
  }
}

const PLANNED_WORK: Readonly<Record<string, (cluster: DeployedCluster) => Promise<void>>> = {
  async handover(cluster) {
    for (const machine of cluster.machines.toReversed()) await cluster.makeLeader(machine);
  },

  async restart(cluster) {
    await inOrder(cluster, async (machine) => cluster.start(machine));
  },

  async renewal(cluster) {
    await cluster.renewCertificates();
    for (const { id, host } of cluster.machines) {
      const [ca, cert, key] = ["ca.pem", "node.pem", "node.key"].map((name) =>
        readFileSync(join(cluster.cwd, `node-${id}`, name)),
      );
      for (const port of [6379, 7379, 26379, 8443, 16379] as const) {
        await until(`port ${port} of ${host} has the new certificate`, async () => {
          const socket = connect({ host, port: cluster.port(port), ca, cert, key });
          await once(socket, "secureConnect");
          const { serialNumber } = socket.getPeerCertificate();
          socket.destroy();
          return serialNumber === new X509Certificate(cert ?? "").serialNumber;
        });
      }
    }
  },

  async replacement(cluster) {
    await inOrder(cluster, async (machine) => {
      await cluster.replace(machine);
      await cluster.makeLeader(machine);
    });
  },
};

/** Fails the node that leads and serves the Sentinel clients, and then repairs it. */
async function recover(
  cluster: DeployedCluster,
  drivers: readonly Driver[],
  fault: "killed" | "frozen",
): Promise<void> {
  const victim = await cluster.master();
  await cluster.makeLeader(victim);
  cluster.node(victim).signal(fault === "killed" ? "SIGKILL" : "SIGSTOP");
  // Every acquisition must complete before the node is repaired.
  await Promise.all(drivers.map(keepAcquiring));
  if (fault === "killed") await cluster.start(victim);
  else cluster.node(victim).signal("SIGCONT");
  await cluster.untilWell(victim);
}

async function live(
  cluster: DeployedCluster,
  drivers: readonly Driver[],
  observer: Redis,
): Promise<void> {
  // Starting programs can starve the nodes, so the checks begin once all of them work.
  await Promise.all(drivers.map(async (driver) => (await acquire(driver)).job.end()));
  const holders = await acquireAtEachNode(drivers);
  const tokens = async () =>
    Promise.all(holders.map(async ({ key }) => observer.call("LOCK.TOKEN", key)));
  const before = await tokens();
  assert.not.ok(before.includes(null));
  const workload = new Workload(drivers, observer);
  const problems: string[] = [];
  const check = async (step: string, found: readonly string[]): Promise<void> => {
    console.log(`${step} ended at ${new Date().toISOString()}`, found);
    problems.push(...found.map((problem) => `${step}: ${problem}`));
    assert.equal(await tokens(), before, `${step}: the holders keep their locks`);
  };

  for (const [step, work] of Object.entries(PLANNED_WORK)) {
    await check(step, await workload.duringPlannedWork(async () => work(cluster)));
  }
  for (const fault of ["killed", "frozen"] as const) {
    await check(fault, await workload.duringFault(async () => recover(cluster, drivers, fault)));
  }
  assert.equal(problems, []);
  for (const { job, key } of holders) {
    assert.equal([await job.end(), await observer.exists(key)], ["released", 0], key);
  }
}

/** Every initial member has been replaced, so the backup names other nodes than the first `peers` did. */
async function restore(cluster: DeployedCluster, observer: Redis): Promise<void> {
  await observer.set("in-backup", "kept");
  const tokenOf = async (key: string): Promise<bigint> => {
    await observer.set(key, "me", "PX", 600_000, "NX");
    const token = BigInt(String(await observer.call("LOCK.TOKEN", key)));
    await observer.del(key);
    return token;
  };
  const before = await tokenOf("job");

  await cluster.restore("1s --force-hold");
  await cluster.untilWell();

  await until(
    "the hold has ended",
    async () => (await observer.get("in-backup").catch(() => null)) === "kept",
  );
  assert.ok((await tokenOf("job")) > before);
  for (const { host } of cluster.machines) {
    const files = readdirSync(cluster.site.path(host, "var/lib/paxlock"));
    assert.equal(
      files.filter((name) => name.endsWith(".signal")),
      [],
    );
  }
}

/** Starts the agent that `paxlock app create` has configured, and returns its URL. */
async function startAgent({ cwd, site }: DeployedCluster): Promise<string> {
  const args = ["agent", "--config", join(cwd, "app-billing/agent.conf")];
  site.processes.push(new ManagedProcess(paxlockCommand(args)));
  assert.is((await runPaxlock([...args, "--ready", "--wait", "20s"])).stderr, "");
  return readFileSync(join(cwd, "app-billing/url"), "utf8").trim();
}

/** Runs the recipes of `build`, and with `isBalanced` also the one behind HAProxy. With `hasAgent`, the drivers use the application's agent instead of the printed connections. */
export async function playLifecycle(
  build: Build,
  { isBalanced = false, hasAgent = false } = {},
): Promise<void> {
  await withDeployedCluster(async (cluster) => {
    const { cwd, ports } = cluster;
    const programs = {
      ...(await build(cwd, ports)),
      ...(isBalanced && (await balancedRecipes(cwd, cluster.port(6300), BALANCER_HOST))),
    };
    cluster.startBalancer();
    const variables = await cluster.variables();
    const { LOCK_CA = "", LOCK_USER, LOCK_PASSWORD } = variables;
    // The observer's requests are idempotent, so it can resend everything.
    const observer = new Redis(
      `rediss://${LOCK_USER}:${LOCK_PASSWORD}@${BALANCER_HOST}:${cluster.port(6300)}`,
      {
        tls: { ca: readFileSync(LOCK_CA) },
        reconnectOnError: ({ message }) => /^(TRYAGAIN|CLUSTERDOWN|UNKNOWN)/.test(message) && 2,
      },
    ).on("error", () => undefined);
    try {
      const own = hasAgent ? { LOCK_URL: await startAgent(cluster) } : variables;
      await withPrograms(withVariables(programs, own), async (drivers) =>
        live(cluster, drivers, observer),
      );
      await restore(cluster, observer);
    } finally {
      observer.disconnect();
    }
    for (const { stdout } of cluster.processes) assert.not.match(stdout, /not encrypted/);
  });
}
