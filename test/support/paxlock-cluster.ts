/** Several `paxlock serve` processes that form a cluster on loopback, on free ports. */
import { join } from "node:path";
import { viewCluster, type ClusterView } from "../../src/commands/paxos/cluster-view.ts";
import { readStatus, type NodeStatus } from "../../src/admin/status.ts";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import type { FlakyNetwork } from "./flaky-proxy.ts";
import { Paxlock } from "./paxlock-process.ts";
import { freePort } from "./ports.ts";
import { RespClient } from "./resp-client.ts";
import { RespError } from "./resp3-reader.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";
import { untilWith } from "./until.ts";

export interface ClusterOptions {
  /** @default 3 */
  readonly nodes?: number;
  /** The IDs of the nodes. @default 1 to `nodes` */
  readonly ids?: readonly number[];
  /** More options of `paxlock serve` for every node. */
  readonly args?: readonly string[];
  /** Additional environment variables for every node. */
  readonly env?: Readonly<Record<string, string>>;
  /** Additional kinds of client ports to open on every node. */
  readonly doors?: readonly Door[];
  /** Makes the client ports TLS-only; see `PaxlockOptions`. */
  readonly tls?: TlsFiles | undefined;
  /** Proxies the peer connections, which are otherwise direct. It is closed with the cluster. */
  readonly network?: FlakyNetwork;
  /** The loopback address of the peer ports. @default "127.0.0.1" */
  readonly peerHost?: string;
  /** The checkout of another release, which the nodes run. */
  readonly root?: URL | undefined;
  /** Where the scratch directory with the nodes' data is created. @default the system's temporary directory */
  readonly parent?: string | undefined;
}

type Door = "redlock" | "sentinel" | "cluster" | "http" | "tls";

/** A probe connects to every node, which takes over 10 ms of CPU time, so it runs less often than usual. */
const until = untilWith({ everyMs: 50, slowestMs: 200 });

/** Runs `body` with a settled cluster (see {@link PaxlockCluster.startAll}), then destroys the cluster. */
export async function withPaxlockCluster<T>(
  options: ClusterOptions,
  body: (cluster: PaxlockCluster, scratch: string) => Promise<T>,
): Promise<T> {
  return withUnstartedCluster(options, async (cluster, scratch) => {
    await cluster.startAll();
    return body(cluster, scratch);
  });
}

/** Like {@link withPaxlockCluster}, but `body` starts the nodes. */
export async function withUnstartedCluster<T>(
  options: ClusterOptions,
  body: (cluster: PaxlockCluster, scratch: string) => Promise<T>,
): Promise<T> {
  return withTemporaryDirectory(async (scratch) => {
    const cluster = await PaxlockCluster.prepare(options, scratch);
    try {
      return await body(cluster, scratch);
    } finally {
      await cluster.destroy();
    }
  }, options.parent);
}

interface Ports {
  readonly client: number;
  readonly peer: number;
  /** The port on which the node listens for peers. */
  readonly peerBind: number;
  readonly doors: ReadonlyMap<Door, number>;
}

export class PaxlockCluster {
  readonly #options: ClusterOptions;
  readonly #scratch: string;
  readonly #ports = new Map<number, Ports>();
  readonly #nodes = new Map<number, Paxlock>();

  private constructor(options: ClusterOptions, scratch: string) {
    this.#options = options;
    this.#scratch = scratch;
  }

  /** Chooses ports; starts nothing. `scratch` is a folder that the caller removes. */
  static async prepare(options: ClusterOptions, scratch: string): Promise<PaxlockCluster> {
    const cluster = new PaxlockCluster(options, scratch);
    const { nodes = 3, ids = Array.from({ length: nodes }, (_, index) => index + 1) } = options;
    for (const id of ids) await cluster.#choosePorts(id);
    return cluster;
  }

  /** The ids of the nodes that were started and not removed, running or not, in ascending order. */
  get ids(): readonly number[] {
    return [...this.#nodes.keys()].sort((left, right) => left - right);
  }

  node(id: number): Paxlock {
    const node = this.#nodes.get(id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  clientPort(id: number): number {
    return this.#portsOf(id).client;
  }

  doorPort(id: number, door: Door): number {
    return this.#portsOf(id).doors.get(door) ?? 0;
  }

  /** Where its peers reach the node. */
  peerAddress(id: number): string {
    return `${this.#options.peerHost ?? "127.0.0.1"}:${this.#portsOf(id).peer}`;
  }

  /** The data folder of a node. */
  directory(id: number): string {
    return join(this.#scratch, `node-${id}`);
  }

  /** The value of `--peers` for these nodes. */
  peers(ids: readonly number[] = [...this.#ports.keys()]): string {
    return ids.map((id) => `${id}=${this.peerAddress(id)}`).join(",");
  }

  /** The command line of an initial member, with the default `--bootstrap-wait` and no other options. */
  serveArgs(id: number, initial: readonly number[]): string[] {
    return [
      ...["serve", "--node-id", String(id), "--port", String(this.clientPort(id))],
      ...["--dir", this.directory(id), "--peers", this.peers(initial)],
    ];
  }

  /** Starts initial members, without waiting for an election. `firstArgs` do not apply to their restarts. */
  async start(ids: readonly number[], firstArgs: readonly string[] = []): Promise<void> {
    const starts = ids.map(async (id) => this.#start(id, ["--peers", this.peers()], firstArgs));
    // If one start fails, the others must finish first, so that `destroy` finds their processes.
    await Promise.allSettled(starts);
    await Promise.all(starts);
  }

  /**
   * Starts all nodes, and waits until the cluster has settled: the Redlock ports are open, every node has applied the
   * feature level in every group, and no leader is about to hand its group back. Earlier releases need a write to reach
   * their level, so a cluster with a `root` is only well.
   */
  async startAll(): Promise<void> {
    const ids = [...this.#ports.keys()];
    await this.start(ids);
    if (this.#options.root === undefined) {
      for (const id of ids) await this.#untilAtLevel(id);
      // With placement, the preferred leaders follow the balancer.
      if (!this.#options.args?.includes("--replicas")) await this.#settleLeaders();
    }
    await this.untilWell();
    for (const id of ids) {
      if (this.#options.doors?.includes("redlock")) await this.#untilRedlockOpens(id);
      if (this.#options.doors?.includes("cluster")) await this.#untilAdvertisesAll(id);
    }
  }

  /** Starts an empty node that waits to be added, with the `known` nodes as its peers. */
  async startJoining(id: number, known: readonly number[]): Promise<Paxlock> {
    await this.#choosePorts(id);
    return this.#start(id, ["--peers", this.peers([...known, id]), "--join", "yes"]);
  }

  /** Returns a node's status, or null if it does not reply. */
  async status(id: number): Promise<NodeStatus | null> {
    let client: RespClient | null = null;
    try {
      const { tls } = this.#options;
      client = await RespClient.connect({ port: this.clientPort(id), timeoutMs: 2_000, tls });
      return readStatus(await client.call("PAXOS.STATUS"));
    } catch {
      return null;
    } finally {
      client?.close();
    }
  }

  /** Combines the status of the given nodes (by default, all running nodes) into a cluster view. */
  async view(ids: readonly number[] = this.#running()): Promise<ClusterView | null> {
    const said = await Promise.all(ids.map(async (id) => this.status(id)));
    const [asked, ...others] = said.filter((status) => status !== null);
    return asked === undefined ? null : viewCluster(asked, others);
  }

  /** Waits until all members are up and connected to each other, every group has a confirmed leader, and nobody is behind. */
  async untilWell(): Promise<void> {
    const { nodes } = await this.until("all is well", (view) => {
      const late = view.groups.find(({ members }) => members.some(({ behind }) => behind !== 0));
      if (late !== undefined) return `group ${late.group} has members that are behind`;
      return view.problems[0] ?? null;
    });
    // The view queries each node directly, so it can look healthy before a new node has all its links, or
    // before a follower has heard from a new leader.
    for (const { node } of nodes) {
      await until(`node ${node} is connected to all members and knows the leaders`, async () => {
        const status = await this.status(node);
        return (
          status?.nodes.every(({ connected }) => connected) === true &&
          status.groups.every(({ leader }) => leader !== 0)
        );
      });
    }
  }

  /** Waits until group 0 has a leader, and returns its ID. */
  async leader(): Promise<number> {
    return until("a node leads", async () => (await this.view())?.groups[0]?.leader || null);
  }

  /** Waits until `missing` returns null. On timeout, the error includes its last result. */
  async until(what: string, missing: (view: ClusterView) => string | null): Promise<ClusterView> {
    let view: ClusterView | null = null;
    let problem: string | null = null;
    return until(
      () => `${what}: ${problem}\n${JSON.stringify(view, null, 1)}`,
      async () => {
        view = await this.view();
        problem = view === null ? "no node answers" : missing(view);
        return problem === null && view;
      },
    );
  }

  /** Kills the remaining nodes and closes the network. */
  async destroy(): Promise<void> {
    for (const node of this.#nodes.values()) await node.destroy();
    await this.#options.network?.close();
  }

  async #untilAtLevel(id: number): Promise<void> {
    await until(`node ${id} uses the feature level that all nodes allow`, async () => {
      const status = await this.status(id);
      if (status?.nodes.every(({ connected }) => connected) !== true) return false;
      const level = Math.min(...status.nodes.map((one) => one.featureLevel));
      return status.groups.every((group) => group.hosted === false || group.featureLevel >= level);
    });
  }

  /** Transfers each group to its preferred leader. The nodes would do so after five seconds, in the middle of a test. */
  async #settleLeaders(): Promise<void> {
    const { ids } = this;
    const preferred = (group: number): number => ids[group % ids.length] ?? 0;
    for (const id of ids) {
      await until(`node ${id} follows the preferred leaders`, async () => {
        const status = await this.status(id);
        if (status === null) return false;
        const misplaced = status.groups.filter(({ group, leader }) => leader !== preferred(group));
        await Promise.all(misplaced.map(({ group }) => this.#tryHandOver(group, preferred(group))));
        return misplaced.length === 0;
      });
    }
  }

  async #tryHandOver(group: number, to: number): Promise<void> {
    const client = await this.node(to).client();
    // The caller checks the outcome, and tries again after an error or a timeout.
    await client.call("PAXOS.HANDOVER", group, to).catch(() => null);
    client.close();
  }

  /** A node's slot table omits its peers until their first status has shown them to be ready. */
  async #untilAdvertisesAll(id: number): Promise<void> {
    const { tls, args } = this.#options;
    // With placement, a node may have no slots.
    if (args?.includes("--replicas")) return;
    const client = await RespClient.connect({ port: this.doorPort(id, "cluster"), tls });
    try {
      await until(`node ${id} advertises every node`, async () => {
        const slots = JSON.stringify(await client.call("CLUSTER", "SLOTS"));
        return this.ids.every((each) => slots.includes(`,${this.doorPort(each, "cluster")},`));
      });
    } finally {
      client.close();
    }
  }

  /**
   * Waits until a node's Redlock port stops replying TRYAGAIN. In a new cluster, reaching the required feature level
   * takes up to a second.
   */
  async #untilRedlockOpens(id: number): Promise<void> {
    const { tls } = this.#options;
    const client = await RespClient.connect({ port: this.doorPort(id, "redlock"), tls });
    try {
      await until(`the Redlock port of node ${id} opens`, async () => {
        const reply = await client.call("PING");
        return !(reply instanceof RespError && reply.message.startsWith("TRYAGAIN"));
      });
    } finally {
      client.close();
    }
  }

  #running(): number[] {
    return [...this.#nodes].filter(([, node]) => node.exit === null).map(([id]) => id);
  }

  async #start(
    id: number,
    own: readonly string[],
    firstArgs: readonly string[] = [],
  ): Promise<Paxlock> {
    const doors = [...this.#portsOf(id).doors].flatMap(([door, port]) => [
      `--${door}-port`,
      String(port),
    ]);
    const { network, tls, root, env = {}, args: common = [] } = this.#options;
    const bind = `127.0.0.1:${this.#portsOf(id).peerBind}`;
    const behind = network === undefined ? [] : ["--peer-bind", bind];
    const args = ["--node-id", String(id), ...behind, ...own, ...doors, ...common];
    const options = { args, directory: this.directory(id), port: this.clientPort(id), tls, root };
    const node = await Paxlock.start({ ...options, env, firstArgs }, this.#scratch);
    this.#nodes.set(id, node);
    return node;
  }

  async #choosePorts(id: number): Promise<void> {
    const doors = new Map<Door, number>();
    for (const door of this.#options.doors ?? []) doors.set(door, await freePort());
    const peerBind = await freePort();
    const { network } = this.#options;
    const peer = (await network?.add(id, { host: "127.0.0.1", port: peerBind })) ?? peerBind;
    this.#ports.set(id, { client: await freePort(), peer, peerBind, doors });
  }

  #portsOf(id: number): Ports {
    const ports = this.#ports.get(id);
    if (ports === undefined) throw new Error(`there is no node ${id}`);
    return ports;
  }
}
