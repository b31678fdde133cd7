/** Builds the cluster of `docs/deployment.md` from its printed commands. Only the addresses and paths differ. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { readStatus } from "../../src/admin/status.ts";
import { present } from "../../src/base/assert.ts";
import { read } from "../docker/manifest.ts";
import type { Ports } from "../recipes/programs.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { findProgram } from "../support/programs.ts";
import { RespClient } from "../support/resp-client.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";
import { printed } from "./printed.ts";
import { output } from "./projects.ts";

/** Replaces the page's 10.0.0.x, so that every machine has its own address and certificate. */
const SUBNET = "127.0.10.";
export const BALANCER_HOST = `${SUBNET}10`;
const PRINTED_PORTS = [6300, 6379, 7379, 8443, 16379, 26379] as const;
const until = untilWith({ everyMs: 250 });

export interface Machine {
  readonly host: string;
  /** The ID of the machine's current node. */
  id: number;
}

export class DeployedCluster {
  readonly cwd: string;
  readonly machines: readonly Machine[] = [1, 2, 3].map((id) => ({ id, host: `${SUBNET}${id}` }));
  /** Includes those that have ended. */
  readonly processes: ManagedProcess[] = [];
  readonly #nodes = new Map<Machine, ManagedProcess>();
  readonly #ports: ReadonlyMap<number, number>;

  constructor(cwd: string, ports: ReadonlyMap<number, number>) {
    this.cwd = cwd;
    this.#ports = ports;
  }

  port(printedPort: (typeof PRINTED_PORTS)[number]): number {
    return present(this.#ports.get(printedPort), "the port is reserved");
  }

  get ports(): Ports {
    return {
      hosts: this.machines.map(({ host }) => host),
      main: this.machines.map(() => this.port(6379)),
      sentinel: this.machines.map(() => this.port(26379)),
      cluster: this.machines.map(() => this.port(7379)),
    };
  }

  node(machine: Machine): ManagedProcess {
    return present(this.#nodes.get(machine), "the node has been started");
  }

  async install(): Promise<void> {
    await this.#shell(this.#block("umask"));
    await this.issueCertificates();
    await Promise.all(this.machines.map(async (machine) => this.start(machine, "--bootstrap=yes")));
    await this.untilWell();
    await Promise.all(this.processes.map(async (node) => node.end("SIGINT")));
    await Promise.all(this.machines.map(async (machine) => this.start(machine)));
    await this.untilWell();
    assert.is(await this.#shell(this.#block("printf")), "OK\n");
  }

  async issueCertificates(): Promise<void> {
    await this.#shell(this.#block("for host"));
  }

  /** Returns the environment that `docs/failover.md` gives an application. */
  async variables(): Promise<NodeJS.ProcessEnv> {
    const [line] = printed("failover.md", /^export LOCK_.*/gm);
    const lines = (await this.#shell(`${line}; env | grep ^LOCK_`)).trim().split("\n");
    return Object.fromEntries(lines.map((each) => each.split("=") as [string, string]));
  }

  /** Starts a machine's node. A new node ID has an empty data directory. */
  async start(machine: Machine, ...args: string[]): Promise<void> {
    const { id, host } = machine;
    const text = this.#block("node-id")
      .replace(/^node-id 1\nbind .*/, `node-id ${id}\nbind ${host}`)
      .replace(/\d(?==)/g, (first) => String(this.machines[Number(first) - 1]?.id))
      .replace("/var/lib/paxlock", join(this.cwd, `data-${id}`))
      .replaceAll("/etc/paxlock", join(this.cwd, host));
    writeFileSync(this.#file(machine), id > this.machines.length ? `${text}join yes\n` : text);
    const node = new ManagedProcess(
      paxlockCommand(["serve", "--config", this.#file(machine), ...args]),
    );
    this.#nodes.set(machine, node);
    this.processes.push(node);
    await node.until(() => node.stdout.includes('"msg":"ready"'));
  }

  startBalancer(): ManagedProcess {
    const file = join(this.cwd, "haproxy.cfg");
    let global = this.#block("global").replace("/etc/haproxy", this.cwd);
    if (process.getuid?.() !== 0) global = global.replace(/^ +(user|group) .*\n/gm, "");
    writeFileSync(file, global + read("haproxy.cfg"));
    const haproxy = new ManagedProcess({
      command: findProgram("haproxy") ?? "",
      args: ["-db", "-f", file],
    });
    this.processes.push(haproxy);
    return haproxy;
  }

  /** Runs a `paxlock` command that must succeed. */
  async paxlock(machine: Machine, ...args: string[]): Promise<void> {
    await output(paxlockCommand([...args, "--config", this.#file(machine)]));
  }

  async untilWell(machine = present(this.machines[0], "there is a machine")): Promise<void> {
    const status = ["status", "--config", this.#file(machine)];
    await until("the cluster is well", async () => (await runPaxlock(status)).code === 0);
  }

  /** Sends one command as the administrator. */
  async call(
    machine: Machine,
    words: readonly (string | number)[],
    port = this.port(6379),
  ): Promise<unknown> {
    const file = (name: string): string => this.#file(machine, name);
    const tls = { ca: file("ca.pem"), cert: file("node.pem"), key: file("node.key") };
    const client = await RespClient.connect({ host: machine.host, port, tls });
    await client.call("AUTH", readFileSync(file("password"), "utf8").trim());
    return client.call(...words).finally(() => client.close());
  }

  async makeLeader(machine: Machine): Promise<void> {
    await until(
      "the preference is stored",
      async () => (await this.call(machine, ["PAXOS.PREFER", "NODE", machine.id])) === "OK",
    );
    await until(
      `node ${machine.id} leads`,
      async () =>
        readStatus(await this.call(machine, ["PAXOS.STATUS"]))?.groups[0]?.leader === machine.id,
    );
  }

  /** Returns the machine to which the Sentinel ports send clients. */
  async master(): Promise<Machine> {
    const asked = present(this.machines[0], "there is a machine");
    return until("Sentinel names a node", async () => {
      const address = await this.call(
        asked,
        ["SENTINEL", "get-master-addr-by-name", "mymaster"],
        this.port(26379),
      );
      return (
        this.machines.find(({ host }) => Array.isArray(address) && address[0] === host) ?? null
      );
    });
  }

  #file({ host }: Machine, name = "node.conf"): string {
    return join(this.cwd, host, name);
  }

  /** Returns the page's code block that starts with these words, with local addresses. */
  #block(start: string): string {
    const [text = ""] = printed("deployment.md", new RegExp(`^${start}[^\`]+`, "gm"));
    return text
      .replace(/\d+/g, (port) => String(this.#ports.get(Number(port)) ?? port))
      .replaceAll("10.0.0.", SUBNET);
  }

  async #shell(script: string): Promise<string> {
    return output({ command: "sh", args: ["-ec", script], cwd: this.cwd });
  }
}

export async function withDeployedCluster(
  body: (cluster: DeployedCluster) => Promise<unknown>,
): Promise<void> {
  await withTemporaryDirectory(async (cwd) => {
    const ports = new Map<number, number>();
    for (const port of PRINTED_PORTS) ports.set(port, await freePort());
    const cluster = new DeployedCluster(cwd, ports);
    try {
      await cluster.install();
      await body(cluster);
    } catch (thrown) {
      for (const each of cluster.processes) console.log(each.describe());
      throw thrown;
    } finally {
      await Promise.all(cluster.processes.map(async (each) => each.end("SIGKILL")));
    }
  });
}
