/**
 * Collects the client addresses of all nodes, for Sentinel and Cluster discovery.
 *
 * Each node reports its ports through PAXOS.STATUS. A node that does not reply in time is omitted, so clients
 * are not sent to it.
 */
import { parseEndpoint } from "../../base/address.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { Task } from "../../base/scheduling/task.ts";
import { all, run } from "../../base/scheduling/task.ts";
import type { NodeStatus } from "../../admin/status.ts";
import { readStatus } from "../../admin/status.ts";
import type { ClientNode } from "../../commands/plan.ts";
import type { NodeCore } from "../../core/node-core.ts";

/** How long to wait for other nodes. A healthy node replies much sooner. */
const STATUS_TIMEOUT_MS: Millis = 500;
/** How often the node list is refreshed in the background, to detect nodes that no longer reply. */
const WATCH_MS: Millis = 1_000;

/** How often a node checks whether its links or their readiness have changed. The check is local. */
const CHECK_MS: Millis = 50;

/** How long a Sentinel lookup waits for a new master. Clients give up on a Sentinel port after about twice this time. */
const LOOKUP_WAIT_MS: Millis = 200;

type NodesListener = (nodes: readonly ClientNode[]) => void;

/** A connection to the Sentinel port. */
export interface SentinelClient {
  readonly session: object;
  readonly isSubscribed: boolean;
  readonly lifecycle: { readonly isClosed: boolean };
}

export interface MasterWatcher {
  /** Publishes `old-host old-port new-host new-port` to the given sessions, or else to all subscribers. */
  announce(addresses: string, sessions?: ReadonlySet<object>): void;
  /** True while lookups find no master, because this node's view may be outdated. */
  isCutOff(): boolean;
}

function addressOf({ host, ports }: ClientNode): string {
  return `${host} ${ports.get("plain") ?? 0}`;
}

/** Omits the nodes that are not ready, unless no other node remains. */
export function preferReady(nodes: readonly ClientNode[]): readonly ClientNode[] {
  const ready = nodes.filter(({ isUnready }) => isUnready !== true);
  return ready.length > 0 ? ready : nodes;
}

export class ClientNodes {
  readonly #node: NodeCore;
  #cached: { readonly atMs: Millis; readonly statuses: readonly NodeStatus[] } | null = null;
  /** The nodes that the Cluster port reports. */
  #advertised: readonly NodeStatus[] | null = null;
  /** The callbacks that wait for the refresh in progress, or null if there is none. */
  #waiting: (() => void)[] | null = null;
  #onRefresh: NodesListener | null = null;
  #watcher: MasterWatcher | null = null;
  #isWatching = false;
  /** The latest status of each node. The master keeps its address while it is slow to reply. */
  readonly #known = new Map<NodeId, NodeStatus>();
  /** The address of the master, as subscribers know it. */
  #announced = "";
  /** The Sentinel lookups that wait for a new master. */
  #lookups: { readonly untilMs: Millis; readonly reply: () => void }[] = [];
  /** The connections whose lookup has found no master. */
  readonly #uninformed = new Set<SentinelClient>();

  constructor(node: NodeCore) {
    this.#node = node;
  }

  /**
   * Passes the nodes for the Cluster port, sorted by id, to `done`. `own` is the address that the client connected to.
   * Only the first list is waited for: clients ask when a node has failed, and waiting for that node's status would use
   * up their timeout at every other node.
   */
  ask(own: string, done: NodesListener): void {
    this.#watch();
    const notify = (): void => done(this.#nodes(this.#advertised ?? [], own));
    if (this.#advertised === null) this.#waiting?.push(notify);
    else notify();
  }

  /**
   * Like {@link ask}, for the Sentinel port. The lookup waits briefly for a new master,
   * because clients back off after they have tried the old one.
   */
  lookUp(own: string, done: NodesListener): void {
    const reply = (): void => done(this.#linkedNodes(own));
    if (this.#isMasterSettled) reply();
    else this.#lookups.push({ untilMs: this.#node.clock.monotonicMs() + LOOKUP_WAIT_MS, reply });
  }

  /** Returns the node to report as the master, or null if clients must ask another node. */
  master(own: string): ClientNode | null {
    const status = this.#known.get(this.#node.master.node);
    return status === undefined ? null : this.#describe(status, own);
  }

  /**
   * Announces the master to a client whose lookup has found none, once one is known and the client has subscribed. Jedis
   * asks only once. Other subscribers are not told, because ioredis drops its connection at every announcement.
   */
  awaitMaster(client: SentinelClient): void {
    if (this.#watcher !== null) this.#uninformed.add(client);
  }

  /** Announces every change of the master through `watcher`. */
  watchMaster(watcher: MasterWatcher): void {
    this.#watcher = watcher;
    this.#node.master.onSwitch = () => this.#node.scheduler.defer(() => this.#followMaster());
    this.#watch();
  }

  /** Keeps the list of nodes current, and calls `listener` with each new list. Commands report the same list. */
  watchNodes(listener: NodesListener): void {
    this.#onRefresh = listener;
    if (this.#advertised !== null) listener(this.#nodes(this.#advertised, ""));
    this.#watch();
  }

  #watch(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    let askedLinks = "";
    const check = (): void => {
      const { members, outbound } = this.#node;
      const links = members
        .map(({ id }) => outbound.isConnected(id) && [id, this.#isUnready(id)])
        .join();
      const ageMs = this.#node.clock.monotonicMs() - (this.#cached?.atMs ?? -Infinity);
      if (this.#waiting === null && (links !== askedLinks || ageMs >= WATCH_MS)) {
        askedLinks = links;
        this.#waiting = [];
        run(this.#refresh());
      }
      this.#followMaster();
      this.#node.scheduler.after(CHECK_MS, check);
    };
    check();
  }

  get #isMasterSettled(): boolean {
    const { node, isChanging } = this.#node.master;
    return !isChanging && (node === 0 || this.#known.has(node));
  }

  /** Announces a new master, and answers the lookups that need not wait any longer. */
  #followMaster(): void {
    const watcher = this.#watcher;
    if (watcher === null) return;
    const [master, before] = [this.master(""), this.#announced];
    const isKnown = master !== null && master.host !== "";
    if (isKnown) this.#announced = addressOf(master);
    if (before !== "" && before !== this.#announced)
      watcher.announce(`${before} ${this.#announced}`);
    if (this.#uninformed.size > 0) this.#inform(watcher, isKnown);
    const lookups = this.#lookups;
    if (lookups.length === 0) return;
    const dueMs = this.#isMasterSettled ? Infinity : this.#node.clock.monotonicMs();
    this.#lookups = lookups.filter(({ untilMs }) => untilMs > dueMs);
    for (const { untilMs, reply } of lookups) if (untilMs <= dueMs) reply();
  }

  #inform(watcher: MasterWatcher, isKnown: boolean): void {
    const clients = [...this.#uninformed];
    for (const client of clients) if (client.lifecycle.isClosed) this.#uninformed.delete(client);
    const subscribed = clients.filter(({ isSubscribed }) => isSubscribed);
    if (subscribed.length === 0 || !isKnown || watcher.isCutOff()) return;
    for (const client of subscribed) this.#uninformed.delete(client);
    const sessions = new Set(subscribed.map(({ session }) => session));
    watcher.announce(`${this.#announced} ${this.#announced}`, sessions);
  }

  /** The nodes of the last refresh that are still connected. */
  #linkedNodes(own: string): ClientNode[] {
    const { outbound, self } = this.#node;
    const nodes = this.#nodes(this.#cached?.statuses ?? [], own);
    return nodes.filter(({ node }) => node === self || outbound.isConnected(node));
  }

  *#refresh(): Task {
    const { admin, scheduler, clock } = this.#node;
    const own = this.#node.status();
    const others = own.nodes.filter(({ node, connected }) => connected && node !== own.node);
    const requests = others.map(({ node }) => admin.ask(["paxos.status", String(node)]));
    const replies = yield* all(requests, { scheduler, ms: STATUS_TIMEOUT_MS });
    const statuses = [own, ...replies.flatMap((reply) => readStatus(reply) ?? [])];
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    this.#cached = { atMs: clock.monotonicMs(), statuses };
    for (const status of statuses) this.#known.set(status.node, status);
    this.#followMaster();
    if (this.#advertised === null || !this.#isMinority(statuses)) this.#advertised = statuses;
    this.#onRefresh?.(this.#nodes(this.#advertised, ""));
    for (const notify of waiting) notify();
  }

  /**
   * True if these nodes may be cut off from a working cluster. They must not divide the hash slots among themselves,
   * because Cluster clients forget every node that has no slots, and would never ask the majority again.
   */
  #isMinority(statuses: readonly NodeStatus[]): boolean {
    const voters = this.#node.members.filter(({ voter }) => voter);
    const heard = voters.filter(({ id }) => statuses.some(({ node }) => node === id));
    return 2 * heard.length <= voters.length && !this.#node.outages.failedGroups().has(0);
  }

  #nodes(statuses: readonly NodeStatus[], own: string): ClientNode[] {
    return statuses.map((status) => this.#describe(status, own)).sort((a, b) => a.node - b.node);
  }

  #describe(status: NodeStatus, own: string): ClientNode {
    const { node, clients, degraded } = status;
    const host = clients.host === "" ? this.#hostOf(status) : clients.host;
    const isUnready = this.#isUnready(node) || degraded?.isReady === false;
    return {
      node,
      // A socket that listens on both address families reports an IPv4 address as a mapped one.
      host: host === "" ? own.replace(/^::ffff:(?=[0-9]+\.)/, "") : host,
      ports: clients.ports,
      ...(isUnready ? { isUnready } : {}),
    };
  }

  #isUnready(node: NodeId): boolean {
    const state = this.#node.clients.stateOf(node);
    return state === "unready" || state === "evacuated";
  }

  /** Returns the host of a node's peer address. A node that has just been removed is listed only in its own status. */
  #hostOf({ node, nodes }: NodeStatus): string {
    const member = this.#node.members.find(({ id }) => id === node);
    const address = (member ?? nodes.find((each) => each.node === node))?.address ?? "";
    const parsed = parseEndpoint(address);
    return parsed.ok ? parsed.endpoint.host : "";
  }
}
