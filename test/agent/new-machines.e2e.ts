/** A generated cluster moves to new machines and grows, while nobody touches the application's machine. */
// runner: timed (six nodes under load must reply within the libraries' timeouts)
// runner: release
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { INIT_PORTS } from "../../src/cli/commands/init.ts";
import { agentConnector } from "../../src/client/index.ts";
import { withPrograms } from "../sdk/driver.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { acquire, withVariables } from "../without-agent/programs.ts";
import { Workload } from "../without-agent/workload.ts";
import { nodeDefaults } from "./default-clients.ts";

const ADMIN = "--config admin/paxlock.conf";
const [FIRST, LAST] = [
  [1, 2, 3],
  [4, 5, 6, 7, 8, 9],
];

const hostOf = (id: number): string => `127.0.12.${id}`;

class Machines {
  readonly cwd: string;
  readonly processes: ManagedProcess[] = [];
  readonly #nodes = new Map<number, ManagedProcess>();
  readonly #ports = new Map<string, number>();

  constructor(cwd: string) {
    this.cwd = cwd;
  }

  addresses(ids: readonly number[], port = "tls-port"): string[] {
    return ids.map((id) => `${hostOf(id)}:${this.#ports.get(port)}`);
  }

  /** Reads a file of the application's machine. */
  read(name: string): string {
    return readFileSync(join(this.cwd, "application", name), "utf8").trim();
  }

  async install(agentPort: number): Promise<void> {
    for (const name of Object.keys(INIT_PORTS)) this.#ports.set(name, await freePort());
    const ports = [...this.#ports].map(([name, port]) => `--${name}=${port}`);
    await this.#run(["init", ...FIRST.map(hostOf), ...ports].join(" "));
    await Promise.all(FIRST.map(async (id) => this.#startNode(id, " --bootstrap yes")));
    await until(
      "the cluster is well",
      async () => (await this.#start(`status ${ADMIN}`).waitForExit(60_000)).code === 0,
    );
    await this.#run(`app create billing --agent-port ${agentPort} ${ADMIN}`);
    cpSync(join(this.cwd, "app-billing"), join(this.cwd, "application"), { recursive: true });
  }

  async startAgent(): Promise<ManagedProcess> {
    const agent = this.#start("agent --config application/agent.conf");
    await agent.until(() => agent.stdout.includes("ready, using"));
    return agent;
  }

  async add(id: number): Promise<void> {
    await this.#run(`init --add ${hostOf(id)}`);
    await this.#startNode(id);
    await this.#run(`member add ${id} ${this.addresses([id], "peer-port").join()} ${ADMIN}`);
  }

  async remove(id: number): Promise<void> {
    await this.#run(`init --remove ${id}`);
    await this.#run(`member remove ${id} ${ADMIN}`);
    await present(this.#nodes.get(id), "the node has started").end("SIGKILL");
  }

  async #startNode(id: number, options = ""): Promise<void> {
    const node = this.#start(`serve --config node-${id}/node.conf --dir data-${id}${options}`);
    this.#nodes.set(id, node);
    await node.until(() => node.stdout.includes('"msg":"ready"'));
  }

  async #run(line: string): Promise<void> {
    const command = this.#start(line);
    assert.is((await command.waitForExit(120_000)).code, 0, command.describe());
  }

  #start(line: string): ManagedProcess {
    const started = new ManagedProcess(
      paxlockCommand(line.split(" "), { STATE_DIRECTORY: "" }, this.cwd),
    );
    this.processes.push(started);
    return started;
  }
}

async function moveUnderLoad(
  machines: Machines,
  agentPort: number,
  connected: Redis,
): Promise<void> {
  const unused = FIRST.map(() => agentPort);
  const programs = await nodeDefaults(machines.cwd, { main: unused, sentinel: unused });
  const LOCK_URL = machines.read("url");
  await withPrograms(withVariables(programs, { LOCK_URL }), async (drivers) => {
    // Starting programs can starve the nodes, so the checks begin once all of them work.
    await Promise.all(drivers.map(async (driver) => (await acquire(driver)).job.end()));
    const holders = await Promise.all(drivers.map(acquire));
    const problems = await new Workload(drivers, connected).duringPlannedWork(async () => {
      for (const [index, id] of LAST.entries()) {
        await machines.add(id);
        if (index < FIRST.length) await machines.remove(index + 1);
      }
    });
    assert.equal(problems, []);
    for (const { job, key } of holders) assert.is(await job.end(), "released", key);
    for (const { stderr, language } of drivers) assert.not.match(stderr, /WARN|ERROR/, language);
  });
}

async function followCluster(machines: Machines): Promise<void> {
  const agentPort = await freePort();
  await machines.install(agentPort);
  const agent = await machines.startAgent();
  const connected = new Redis({
    Connector: agentConnector(machines.addresses(FIRST), { followNodes: true }),
    ...{
      username: "billing",
      password: machines.read("password"),
      tls: { ca: machines.read("ca.pem") },
    },
  });
  const later = [
    new Redis(machines.read("url"), { lazyConnect: true }),
    connected.duplicate({ lazyConnect: true }),
  ];
  let closings = 0;
  connected.on("close", () => (closings += 1));
  try {
    await moveUnderLoad(machines, agentPort, connected);
    assert.equal([closings, agent.stdout.match(/"msg":"closed .*/g)], [0, null]);
    const members = `"nodes":${JSON.stringify(machines.addresses(LAST))}`;
    await until("the agent has stored the six nodes", () =>
      machines.read("known-nodes.json").includes(members),
    );

    await connected.quit();
    await agent.end("SIGKILL");
    await machines.startAgent();
    for (const [index, client] of later.entries())
      assert.is(await client.incr("restarts"), index + 1);
  } catch (thrown) {
    console.log(agent.describe());
    throw thrown;
  } finally {
    for (const client of [connected, ...later]) client.disconnect();
  }
}

suite(
  "agent/new-machines",
  (test) => {
    test("the agent and the connector follow a cluster that replaces its three machines and grows to six", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const machines = new Machines(cwd);
        await followCluster(machines).finally(async () =>
          Promise.all(machines.processes.map(async (each) => each.end("SIGKILL"))),
        );
      });
    });
  },
  { timeoutMs: 600_000 },
);
