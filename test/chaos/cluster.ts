/**
 * A cluster of real `paxlock serve` processes in a lab (`lab.ts`). Each node has its own address, disk and
 * wall clock, so that tests can inject machine-level faults.
 */
import { appendFileSync, mkdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readStatus, type NodeStatus } from "../../src/admin/status.ts";
import { until } from "../libraries/support.ts";
import { ManagedProcess, type Exit } from "../support/managed-process.ts";
import {
  paxlockCommand,
  runPaxlock,
  type LogLine,
  type PaxlockResult,
} from "../support/paxlock-process.ts";
import { RespClient } from "../support/resp-client.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { address, type Lab } from "./lab.ts";
import { fakeClock, shiftClock } from "./shifted-clock.ts";

export interface ClusterOptions {
  readonly nodes: number;
  readonly groups: number;
  /** The size of each node's tmpfs, or null to use a directory on the host's disk. */
  readonly diskBytes: number | null;
  /** Whether wall clocks can be moved. */
  readonly movableClocks: boolean;
  /** The nodes that have `--leader-lease`. The others confirm reads with a majority. */
  readonly leases?: readonly number[];
  /** More options of `paxlock serve`. */
  readonly args?: readonly string[];
}

export const CLIENT_PORT = 6379;
const PEER_PORT = 7379;

/** How long a start may take on a busy machine, in ms. */
const START_MS_MAX = 30_000;
/** Longer than a node's request timeout, with a margin for a busy machine. */
const REPLY_MS_MAX = 15_000;
/** Includes the leadership transfers of a graceful shutdown. */
const STOP_MS_MAX = 20_000;

/** How long the nodes may take to find one another again, in ms. */
const SETTLE_MS_MAX = 15_000;
/** Somewhat longer than the default lease period, in ms. */
const LEASE_MS = 800;

/** Where the logs of a failed run are kept, below the working directory. */
export const KEPT_LOGS = join(".tmp", "chaos");

/** Runs `body` with a cluster that accepts connections; keeps its logs if `body` fails. */
export async function withCluster<T>(
  { lab, name, ...options }: ClusterOptions & { readonly lab: Lab; readonly name: string },
  body: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  return withTemporaryDirectory(async (scratch) => {
    const cluster = new Cluster(lab, scratch, options);
    try {
      await cluster.start();
      return await body(cluster);
    } catch (error) {
      const died = cluster.nodes.filter(({ starts, awake }) => starts > 0 && !awake);
      if (died.length > 0) console.log(`not running: nodes ${died.map(({ id }) => id).join(", ")}`);
      console.log(`logs: ${cluster.keepLogs(name)}`);
      throw error;
    } finally {
      await cluster.destroy();
    }
  });
}

export class Cluster {
  readonly options: ClusterOptions;
  readonly nodes: readonly ChaosNode[];
  readonly #lab: Lab;

  constructor(lab: Lab, scratch: string, options: ClusterOptions) {
    this.#lab = lab;
    this.options = options;
    const ids = Array.from({ length: options.nodes }, (_, index) => index + 1);
    const peers = ids.map((id) => `${id}=${address(id)}:${PEER_PORT}`).join(",");
    this.nodes = ids.map((id) => new ChaosNode(lab, { id, peers, scratch, cluster: options }));
  }

  get lab(): Lab {
    return this.#lab;
  }

  get ids(): readonly number[] {
    return this.nodes.map(({ id }) => id);
  }

  node(id: number): ChaosNode {
    const found = this.nodes.find((node) => node.id === id);
    if (found === undefined) throw new Error(`there is no node ${id}`);
    return found;
  }

  /** Starts all nodes concurrently, because no node becomes ready without a majority. */
  async start(): Promise<void> {
    for (const node of this.nodes) await node.prepare();
    await Promise.all(this.nodes.map((node) => node.start()));
  }

  /** Returns each group's leader according to the node with the newest ballot, or 0 if unknown. */
  async leaders(): Promise<readonly number[]> {
    const leaders = new Array<number>(this.options.groups).fill(0);
    const rounds = new Array<number>(this.options.groups).fill(-1);
    for (const node of this.nodes.filter(({ awake }) => awake)) {
      const { groups } = await node.status();
      for (const { group, leader, ballot } of groups) {
        const round = Number(ballot.split(".")[0]);
        if (leader === 0 || !(round > (rounds[group] ?? 0))) continue;
        rounds[group] = round;
        leaders[group] = leader;
      }
    }
    return leaders;
  }

  /**
   * Waits until all nodes are connected, and then for one lease period, during which a restarted node does
   * not vote. The next fault therefore hits a fully healthy cluster. Returns the leader of each group.
   */
  async settled(): Promise<readonly number[]> {
    await until(
      "all nodes are connected",
      async () => {
        const all = await Promise.all(this.nodes.map((node) => node.status()));
        return all.every(({ nodes }) => nodes.every(({ connected }) => connected));
      },
      SETTLE_MS_MAX,
    );
    await sleep(LEASE_MS);
    let leaders: readonly number[] = [];
    await until(
      "every group has a leader",
      async () => {
        leaders = await this.leaders();
        return leaders.every((leader) => leader !== 0);
      },
      SETTLE_MS_MAX,
    );
    return leaders;
  }

  async destroy(): Promise<void> {
    for (const node of this.nodes) await node.destroy();
  }

  /** Writes the output of the nodes to files and returns the directory. */
  keepLogs(name: string): string {
    const directory = join(KEPT_LOGS, name);
    mkdirSync(directory, { recursive: true });
    for (const node of this.nodes) {
      writeFileSync(join(directory, `node-${node.id}.log`), node.output);
    }
    return directory;
  }
}

interface Place {
  readonly id: number;
  /** The value of `--peers`. */
  readonly peers: string;
  readonly scratch: string;
  readonly cluster: ClusterOptions;
}

export class ChaosNode {
  readonly id: number;
  readonly host: string;
  readonly #lab: Lab;
  readonly #place: Place;
  readonly #disk: string;
  readonly #shiftFile: string;
  #process: ManagedProcess | null = null;
  #paused = false;
  /** Output of earlier runs. */
  #before = "";
  /** How often the process was started. */
  starts = 0;

  constructor(lab: Lab, place: Place) {
    this.#lab = lab;
    this.#place = place;
    this.id = place.id;
    this.host = address(place.id);
    this.#disk = join(place.scratch, `disk-${place.id}`);
    this.#shiftFile = join(place.scratch, `shift-${place.id}`);
  }

  /** Gives the node its network, its disk and its clock. */
  async prepare(): Promise<void> {
    const { diskBytes } = this.#place.cluster;
    await this.#lab.plug(this.id);
    mkdirSync(this.#disk);
    if (diskBytes !== null) await this.#lab.mountDisk(this.#disk, diskBytes);
    this.moveClock(0);
  }

  /** Starts the process; resolves when it says that it is ready. */
  async start(): Promise<void> {
    if (this.#process?.exit === null) throw new Error(`node ${this.id} runs already`);
    this.#before = this.output;
    this.#paused = false;
    this.starts += 1;
    const process = new ManagedProcess(this.#command());
    this.#process = process;
    await process.until(
      () => (process.stdout.includes(`"msg":"ready"`) ? true : null),
      START_MS_MAX,
    );
  }

  /** The PID of the node itself, because the wrapper programs `exec` it. */
  get pid(): number {
    return this.#running().pid;
  }

  get running(): boolean {
    return this.#process?.exit === null;
  }

  /** True if the node is running and not paused. */
  get awake(): boolean {
    return this.running && !this.#paused;
  }

  /** All output of this and earlier runs. */
  get output(): string {
    const process = this.#process;
    if (process === null) return this.#before;
    const { exit } = process;
    const end = exit === null ? "" : `== ended with ${exit.signal ?? `code ${exit.code}`}\n`;
    return `${this.#before}== start ${this.starts}\n${process.stdout}${process.stderr}\n${end}`;
  }

  /** The structured log of all runs. */
  get log(): LogLine[] {
    return this.output.split("\n").flatMap((line) => {
      try {
        const parsed: unknown = JSON.parse(line);
        return typeof parsed === "object" && parsed !== null ? [parsed as LogLine] : [];
      } catch {
        return [];
      }
    });
  }

  async kill(): Promise<Exit> {
    return this.#running().end("SIGKILL");
  }

  /** Shuts the node down gracefully. Throws if the exit code is not 0. */
  async stop(): Promise<void> {
    const process = this.#running();
    const { code } = await process.end("SIGTERM", STOP_MS_MAX);
    if (code !== 0) throw new Error(`SIGTERM must end with code 0\n${process.describe()}`);
  }

  /** Freezes the process, to imitate a suspended machine or a long pause. */
  pause(): void {
    this.#running().signal("SIGSTOP");
    this.#paused = true;
  }

  resume(): void {
    this.#running().signal("SIGCONT");
    this.#paused = false;
  }

  /** Sets the wall clock, in seconds from the true time. */
  moveClock(seconds: number): void {
    shiftClock(this.#shiftFile, seconds);
  }

  /** How far the node's wall clock is from the true one, in seconds. */
  async clockShift(): Promise<number> {
    const client = await this.client();
    try {
      const [seconds] = (await client.call("TIME")) as readonly unknown[];
      return Math.round(Number(seconds) - Date.now() / 1000);
    } finally {
      client.close();
    }
  }

  /** Opens a raw RESP connection, which the caller must close. */
  async client(): Promise<RespClient> {
    return RespClient.connect({ host: this.host, port: CLIENT_PORT, timeoutMs: REPLY_MS_MAX });
  }

  /** Returns the node's parsed PAXOS.STATUS reply. */
  async status(): Promise<NodeStatus> {
    const client = await this.client();
    try {
      const status = readStatus(await client.call("PAXOS.STATUS"));
      if (status === null) throw new Error(`node ${this.id} has no status`);
      return status;
    } finally {
      client.close();
    }
  }

  /** Runs `paxlock status` against the node. */
  async runStatus(...options: readonly string[]): Promise<PaxlockResult> {
    return runPaxlock(["status", "--address", `${this.host}:${CLIENT_PORT}`, ...options]);
  }

  /** Leaves no byte free on the disk. */
  async fillDisk(): Promise<void> {
    if (this.#place.cluster.diskBytes === null) throw new Error("the disk is not the node's own");
    const piece = new Uint8Array(4096);
    const file = await open(this.#filler, "a");
    try {
      for (let left = this.freeBytes; left > 0; left = this.freeBytes) {
        appendFileSync(this.#filler, left > 1_000_000 ? new Uint8Array(1_000_000) : piece);
      }
    } catch (error) {
      if (!(error instanceof Error && "code" in error && error.code === "ENOSPC")) throw error;
    } finally {
      await file.close();
    }
  }

  freeDisk(): void {
    rmSync(this.#filler, { force: true });
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.#disk);
    return bavail * bsize;
  }

  /** Kills the process and removes its disk. */
  async destroy(): Promise<void> {
    if (this.running) {
      this.#process?.signal("SIGCONT");
      await this.kill();
    }
    await this.#lab.unmountDisk(this.#disk);
    await this.#lab.unplug(this.id);
  }

  get #filler(): string {
    return join(this.#disk, "filler");
  }

  #running(): ManagedProcess {
    if (this.#process?.exit !== null) {
      throw new Error(`node ${this.id} does not run\n${this.#process?.describe() ?? ""}`);
    }
    return this.#process;
  }

  #command(): ConstructorParameters<typeof ManagedProcess>[0] {
    const { id, peers, cluster } = this.#place;
    const args = ["--port", CLIENT_PORT, "--bind", this.host, "--protected-mode", "no"];
    const data = ["--dir", join(this.#disk, "data"), "--groups", cluster.groups];
    const alone = cluster.nodes === 1;
    const member = ["--node-id", id, "--cluster-id", "chaos", ...(alone ? [] : ["--peers", peers])];
    const lease = cluster.leases?.includes(id) === true ? ["--leader-lease", "600ms"] : [];
    const more = [...lease, ...(cluster.args ?? [])];
    const all = [...args, ...data, ...member, "--log-format", "json", ...more];
    const clock = cluster.movableClocks ? fakeClock(this.#shiftFile) : {};
    return this.#lab.inside(id, paxlockCommand(["serve", ...all.map(String)], clock));
  }
}
