/** Three servers of one system, whose disks, links and processes can be made slow or broken. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { present } from "../../src/base/assert.ts";
import type { AgentProcess } from "../../test/support/agent-process.ts";
import { FlakyNetwork } from "../../test/support/flaky-proxy.ts";
import { ManagedProcess, type SpawnOptions } from "../../test/support/managed-process.ts";
import { freePort } from "../../test/support/ports.ts";
import { untilWith } from "../../test/support/until.ts";
import { HOST_ADDRESSES, type Hosts } from "../deployments/hosts.ts";
import { LOOPBACK, type Member, type Servers, type System } from "./systems.ts";

/** The traditional limit, which is below the default `maxclients`. */
export const OPEN_FILES = 1_024;

const STATE_LIMIT_MS = 5_000;
const until = untilWith({ everyMs: 250 });

/** The means of injecting faults. The proxy and the filter cost time even while they inject none. */
interface Instruments {
  readonly linkProxy: boolean;
  readonly fsyncFilter: boolean;
  readonly fileLimit: boolean;
  /** Gives each member a host. Excludes `linkProxy`. */
  readonly hosts?: Hosts;
}

export const NO_INSTRUMENTS: Instruments = {
  linkProxy: false,
  fsyncFilter: false,
  fileLimit: false,
};

const ALL_INSTRUMENTS: Instruments = { linkProxy: true, fsyncFilter: true, fileLimit: true };

export class Testbed<S extends Servers = System> {
  readonly system: S;
  readonly members: Member[] = [];
  /** In the order of the members. Empty if clients connect directly. */
  readonly agents: AgentProcess[] = [];
  readonly network: FlakyNetwork;
  readonly #directory: string;
  readonly #instruments: Instruments;
  readonly #launcher: string;
  readonly #servers = new Map<Member, ManagedProcess>();

  constructor(system: S, parent: string, instruments = ALL_INSTRUMENTS) {
    this.#instruments = instruments;
    this.system = system;
    this.network = new FlakyNetwork(
      system.callerOf && ((bytes) => system.callerOf?.(bytes, this.members)),
    );
    this.#directory = mkdtempSync(join(parent, "faults-"));
    this.#launcher = join(parent, "faulty-disk");
    if (!instruments.fsyncFilter || existsSync(this.#launcher)) return;
    const source = fileURLToPath(new URL("faulty-disk.c", import.meta.url));
    execFileSync("cc", ["-O2", "-pthread", "-o", this.#launcher, source]);
  }

  get hosts(): Hosts | undefined {
    return this.#instruments.hosts;
  }

  readonly onHostOf = ({ id }: Member, launch: SpawnOptions): SpawnOptions =>
    this.hosts?.on(id, launch) ?? launch;

  /** Without `linkProxy`, `proxyOf` may start another proxy in front of each peer port. */
  async startAll(proxyOf?: (peerPort: number) => Promise<number>): Promise<void> {
    for (const id of [1, 2, 3]) {
      const [clientPort, peerPort] = [await freePort(), await freePort()];
      const proxyPort = this.#instruments.linkProxy
        ? await this.network.add(id, { host: "127.0.0.1", port: peerPort })
        : ((await proxyOf?.(peerPort)) ?? peerPort);
      const directory = join(this.#directory, `${id}`);
      const host = (this.hosts && HOST_ADDRESSES[id - 1]) ?? LOOPBACK;
      const member = { id, directory, host, clientPort, peerPort, proxyPort };
      this.members.push(member);
      for (const port of new Set([clientPort, this.system.statePort?.(member) ?? clientPort]))
        await this.hosts?.forward(id, port);
    }
    await this.system.prepare?.(this.members, this.#directory);
    for (const member of this.members) this.start(member);
    await until("the preferred member leads", async () => {
      const { id } = await this.leader();
      return id === (this.system.preferredLeader ?? id);
    });
    this.agents.push(
      ...((await this.system.admitClients?.(this.members, this.#directory, this.onHostOf)) ?? []),
    );
    for (const agent of this.agents) await agent.until(() => agent.nodePort);
  }

  /** The port that an application on the member's host uses. */
  applicationPort(member: Member): number {
    return this.agents[this.members.indexOf(member)]?.port ?? member.clientPort;
  }

  start(member: Member): void {
    let launch = this.system.command(member, this.members);
    const wrap = (command: string, argument: string): void => {
      launch = { ...launch, command, args: [argument, launch.command, ...launch.args] };
    };
    if (this.#instruments.fileLimit) wrap("prlimit", `--nofile=${OPEN_FILES}`);
    if (this.#instruments.fsyncFilter) wrap(this.#launcher, `${member.directory}.fsync`);
    this.#servers.set(member, new ManagedProcess(this.onHostOf(member, launch)));
  }

  server(member: Member): ManagedProcess {
    return present(this.#servers.get(member), "the member has been started");
  }

  /** Waits until all members agree on a leader. */
  async leader(): Promise<Member> {
    const logs = (): string => this.members.map((one) => this.server(one).describe()).join("\n");
    return until(logs, async () => {
      const states = await Promise.all(this.members.map((one) => this.#stateOf(one)));
      if (new Set(states.map((state) => state?.leader)).size > 1) return null;
      return this.members.find((_, index) => states[index]?.leads) ?? null;
    });
  }

  /** A request that is aborted on a busy machine may never settle, which would hang the whole run. */
  async #stateOf(member: Member): ReturnType<Servers["state"]> {
    return Promise.race([this.system.state(member), sleep(STATE_LIMIT_MS, null, { ref: false })]);
  }

  setFsync(member: Member, delayMs: number | "fails"): void {
    writeFileSync(`${member.directory}.fsync`, `${delayMs === "fails" ? -1 : delayMs}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.agents, ...this.#servers.values()].map((one) => one.end("SIGKILL")));
    await this.network.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
