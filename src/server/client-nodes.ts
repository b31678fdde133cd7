/**
 * Collects the client addresses of all nodes, for Sentinel and Cluster discovery.
 *
 * Each node reports its ports through PAXOS.STATUS. A node that does not reply in time is omitted, so clients
 * are not sent to it.
 */
import { parseEndpoint } from "../base/address.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import type { Task } from "../base/task.ts";
import { all, run } from "../base/task.ts";
import type { NodeStatus } from "../admin/status.ts";
import { readStatus } from "../admin/status.ts";
import type { ClientNode } from "../commands/plan.ts";
import type { NodeCore } from "../core/node-core.ts";
import { hasLeader } from "../group/group.ts";

/** How long to wait for other nodes. A healthy node replies much sooner. */
const STATUS_TIMEOUT_MS: Millis = 500;
/** How long the node list is cached. Clients request it often, and all at once after a node fails. */
const CACHE_MS: Millis = 250;
/** How often the node list is refreshed in the background, to detect nodes that no longer reply. */
const WATCH_MS: Millis = 1_000;

/** How often a node checks whether its links or the leader have changed. The check is local. */
const CHECK_MS: Millis = 50;

type NodesListener = (nodes: readonly ClientNode[]) => void;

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
  /** The callbacks that wait for the refresh in progress, or null if there is none. */
  #waiting: (() => void)[] | null = null;
  #onRefresh: NodesListener | null = null;
  #onSwitch: ((addresses: string) => void) | null = null;
  #isWatching = false;
  /** The leader at the last check that found one. */
  #leader: ClientNode | null = null;
  /** The addresses that clients may be using as the master: `#leader`, and any node reported since that check. */
  readonly #masters = new Set<string>();

  constructor(node: NodeCore) {
    this.#node = node;
  }

  /** Passes the reachable nodes, sorted by id, to `done`. `own` is the address that the client connected to. */
  ask(own: string, done: NodesListener): void {
    const cached = this.#cached;
    if (cached !== null && this.#node.clock.monotonicMs() - cached.atMs < CACHE_MS) {
      done(this.#nodes(cached.statuses, own));
      return;
    }
    const notify = (): void => {
      done(this.#nodes(this.#cached?.statuses ?? [], own));
    };
    if (this.#waiting !== null) this.#waiting.push(notify);
    else {
      this.#waiting = [notify];
      run(this.#refresh());
    }
  }

  /**
   * Like {@link ask}, but uses the list that {@link watchMaster} maintains, once a leader is known. Sentinel clients
   * ask when a node has failed, and waiting for that node's status would use up their timeout.
   */
  lookUp(own: string, done: NodesListener): void {
    if (this.#leader === null) this.ask(own, done);
    else done(this.#linkedNodes(own));
  }

  /**
   * Returns the node to report as the master: the current leader, or the previous one during an election. Falls back to
   * the first reachable node if there was no previous leader, or if this node reaches a majority but not that leader.
   * A former leader that knows no successor may be cut off, so it returns null and its clients ask another node.
   *
   * Call it only for a reply that contains the result. Reporting any node but the leader causes an announcement, and
   * some clients then reconnect and lose their bound locks.
   */
  reportMaster(nodes: readonly ClientNode[]): ClientNode | null {
    const { members, outbound, self } = this.#node;
    const last = this.#leader;
    const reached = members
      .map(({ id }) => id)
      .filter((id) => id === self || outbound.isConnected(id));
    const isGone =
      last === null || (!reached.includes(last.node) && 2 * reached.length > members.length);
    const previous = last?.node === self ? null : last;
    const master =
      nodes.find(({ leads }) => leads) ?? (isGone ? preferReady(nodes)[0] : previous) ?? null;
    if (master !== null) this.#masters.add(addressOf(master));
    return master;
  }

  /**
   * Calls `switched` with `old-host old-port new-host new-port` whenever clients may be using a master other than
   * the leader. That includes a node that was reported during an election or only between two checks, because its
   * clients would not be notified if it failed.
   */
  watchMaster(switched: (addresses: string) => void): void {
    this.#onSwitch = switched;
    this.#watch();
  }

  /** Keeps the list of nodes current, and calls `listener` with each new list. Commands report the same list. */
  watchNodes(listener: NodesListener): void {
    this.#onRefresh = listener;
    if (this.#cached !== null) listener(this.#nodes(this.#cached.statuses, ""));
    this.#watch();
  }

  #watch(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    let askedLinks = "";
    const check = (): void => {
      const { members, outbound } = this.#node;
      const links = members.map(({ id }) => (outbound.isConnected(id) ? id : 0)).join();
      const ageMs = this.#node.clock.monotonicMs() - (this.#cached?.atMs ?? -Infinity);
      if (this.#waiting === null && (links !== askedLinks || ageMs >= WATCH_MS)) {
        askedLinks = links;
        this.#waiting = [];
        run(this.#refresh());
      }
      if (this.#onSwitch !== null) this.#announceLeader(this.#onSwitch);
      this.#node.scheduler.after(CHECK_MS, check);
    };
    check();
  }

  #announceLeader(switched: (addresses: string) => void): void {
    const leader = this.#linkedNodes("").find(({ leads }) => leads);
    if (leader === undefined || leader.host === "") return;
    const address = addressOf(leader);
    const before = [...this.#masters].find((other) => other !== address);
    this.#leader = leader;
    this.#masters.clear();
    this.#masters.add(address);
    if (before !== undefined) switched(`${before} ${address}`);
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
    this.#onRefresh?.(this.#nodes(statuses, ""));
    for (const notify of waiting) notify();
  }

  #nodes(statuses: readonly NodeStatus[], own: string): ClientNode[] {
    const [self] = statuses;
    const group = this.#node.group(0);
    const leader = hasLeader(group) ? group.summary.leader : 0;
    return statuses
      .map(({ node, clients, degraded }): ClientNode => {
        const host = clients.host === "" ? this.#hostOf(node, self) : clients.host;
        return {
          node,
          // A socket that listens on both address families reports an IPv4 address as a mapped one.
          host: host === "" ? own.replace(/^::ffff:(?=[0-9]+\.)/, "") : host,
          ports: clients.ports,
          leads: node === leader,
          ...(degraded?.isReady === false ? { isUnready: true } : {}),
        };
      })
      .sort((a, b) => a.node - b.node);
  }

  /** Returns the host of a node's peer address. */
  #hostOf(node: NodeId, self: NodeStatus | undefined): string {
    const address = self?.nodes.find((member) => member.node === node)?.address ?? "";
    const parsed = parseEndpoint(address);
    return parsed.ok ? parsed.endpoint.host : "";
  }
}
