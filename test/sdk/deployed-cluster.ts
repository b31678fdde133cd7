/** Builds and maintains the cluster of `docs/deployment.md` with its printed commands. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readStatus } from "../../src/admin/status.ts";
import { present } from "../../src/base/assert.ts";
import { block, local, withSite, type PrintedPort, type Site } from "../deployment/site.ts";
import { read } from "../docker/manifest.ts";
import type { Ports } from "../without-agent/programs.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { findProgram } from "../support/programs.ts";
import { RespClient } from "../support/resp-client.ts";
import { untilWith } from "../support/until.ts";
import { printed } from "./printed.ts";

export const BALANCER_HOST = local("10.0.0.10");
const until = untilWith({ everyMs: 250 });

export interface Machine {
  readonly host: string;
  /** The ID of the machine's current node. */
  id: number;
}

export class DeployedCluster {
  readonly site: Site;
  readonly machines: readonly Machine[] = [1, 2, 3].map((id) => ({
    id,
    host: local(`10.0.0.${id}`),
  }));

  constructor(site: Site) {
    this.site = site;
  }

  /** The administrator's directory. */
  get cwd(): string {
    return this.site.cwd;
  }

  /** Includes those that have ended. */
  get processes(): readonly ManagedProcess[] {
    return this.site.processes;
  }

  port(printedPort: PrintedPort): number {
    return this.site.port(printedPort);
  }

  get ports(): Ports {
    return {
      hosts: this.machines.map(({ host }) => host),
      main: this.machines.map(() => this.port(6379)),
      sentinel: this.machines.map(() => this.port(26379)),
      cluster: this.machines.map(() => this.port(7379)),
    };
  }

  node({ host }: Machine): ManagedProcess {
    return this.site.service(host);
  }

  /** Creates the cluster and the application `billing`, without its agent. */
  async install(): Promise<void> {
    const [create = ""] = block("paxlock app create").split("\n");
    const extended = block("paxlock init 10").replace("\n", ` --extra-hosts ${BALANCER_HOST}\n`);
    await this.site.run(`${extended}${create}`);
    await this.untilWell();
  }

  /** Works only until a machine has been replaced. */
  async renewCertificates(): Promise<void> {
    await this.site.run(block("--renew"));
  }

  /** Erases the machine, whose node must have stopped, and gives it a new node. */
  async replace(machine: Machine): Promise<void> {
    const id = Math.max(...this.machines.map((each) => each.id)) + 1;
    const script = block("--replace")
      .replaceAll(/(?<=replace )1|(?<=node-|replace 1 )4/g, (first) =>
        String(first === "1" ? machine.id : id),
      )
      .replaceAll("10.0.0.1", machine.host);
    rmSync(this.site.path(machine.host, "/"), { recursive: true });
    await this.site.run(script);
    machine.id = id;
  }

  /** Replaces the cluster with one that is restored from a new backup of the first machine's timer. */
  async restore(hold: string): Promise<void> {
    const { host } = present(this.machines[0], "there is a machine");
    const file = present((await this.site.fireBackupTimer(host)).at(-1), "there is a backup");
    await this.site.run(block("systemctl stop"));
    await this.site.run(block("--restore").replace("FILE", file).replace("60s", hold));
    for (const [index, machine] of this.machines.entries()) machine.id = index + 1;
  }

  /** Returns the environment that `docs/without-an-agent.md` gives an application without an agent. */
  async variables(): Promise<NodeJS.ProcessEnv> {
    const [line] = printed("without-an-agent.md", /^export LOCK_.*/gm);
    const lines = (await this.site.run(`${line}; env | grep ^LOCK_`)).trim().split("\n");
    return Object.fromEntries(lines.map((each) => each.split("=") as [string, string]));
  }

  async start({ host }: Machine): Promise<void> {
    await this.site.start(host);
  }

  startBalancer(): ManagedProcess {
    const file = join(this.cwd, "haproxy.cfg");
    const [section = ""] = printed("without-an-agent.md", /^global[^`]+/gm);
    let global = this.site.localise(section).replace("/etc/haproxy", join(this.cwd, "admin"));
    if (process.getuid?.() !== 0) global = global.replace(/^ +(user|group) .*\n/gm, "");
    writeFileSync(file, global + read("haproxy.cfg"));
    const haproxy = new ManagedProcess({
      command: findProgram("haproxy") ?? "",
      args: ["-db", "-f", file],
    });
    this.site.processes.push(haproxy);
    return haproxy;
  }

  /** Runs a `paxlock` command that must succeed, against one machine. */
  async paxlock({ host }: Machine, ...args: string[]): Promise<void> {
    await this.site.run(`paxlock ${args.join(" ")} --host ${host}`);
  }

  async untilWell({ host } = present(this.machines[0], "there is a machine")): Promise<void> {
    const status = `paxlock status --host ${host}`;
    await until(
      "the cluster is well",
      async () => (await this.site.attempt(status)).exit?.code === 0,
    );
  }

  /** Sends one command as the administrator. */
  async call(
    machine: Machine,
    words: readonly (string | number)[],
    port = this.port(6379),
  ): Promise<unknown> {
    const file = (name: string): string => this.site.path(machine.host, `etc/paxlock/${name}`);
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
}

export async function withDeployedCluster(
  body: (cluster: DeployedCluster) => Promise<unknown>,
): Promise<void> {
  await withSite(async (site) => {
    site.linkCheckout();
    const cluster = new DeployedCluster(site);
    await cluster.install();
    await body(cluster);
  });
}
