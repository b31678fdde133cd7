/**
 * Collects the client addresses of all nodes, for Sentinel and Cluster discovery.
 *
 * Each node reports its ports through PAXOS.STATUS. A node that does not reply in time is omitted, so clients
 * are not sent to it.
 */
import { parseEndpoint } from "../base/address.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import type { Clock, Scheduler } from "../base/ports.ts";
import type { NodeStatus } from "../commands/paxos-status.ts";
import { readStatus } from "../commands/paxos-status.ts";
import type { ClientNode } from "../commands/plan.ts";
import { masterOf } from "../commands/sentinel.ts";
import type { NodeCore } from "../core/node-core.ts";

/** Longer than a node that works takes to answer. */
const ANSWER_MS: Millis = 500;
/** Clients ask often, and all at once when a node has gone. */
const KEPT_MS: Millis = 250;
/** How often it is looked whether clients of Sentinel are to go elsewhere. */
const WATCH_MS: Millis = 1_000;

/** How often a node with a Cluster port checks whether a link to a peer has come or gone. No peer is asked for that. */
const LINKS_CHECK_MS: Millis = 50;

type Told = (nodes: readonly ClientNode[]) => void;

export class ClientNodes {
  readonly #node: NodeCore;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  #known: { readonly atMs: Millis; readonly statuses: readonly NodeStatus[] } | null = null;
  /** Those who wait for the answers that are on their way; null while nobody is asked. */
  #waiting: (() => void)[] | null = null;
  #onKnown: Told | null = null;

  constructor(parts: {
    readonly node: NodeCore;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
  }) {
    this.#node = parts.node;
    this.#clock = parts.clock;
    this.#scheduler = parts.scheduler;
  }

  /** Tells `told` of all nodes that answer, by ascending id; `own` is the host by which a client has come here. */
  ask(own: string, told: Told): void {
    const known = this.#known;
    if (known !== null && this.#clock.monotonicMs() - known.atMs < KEPT_MS) {
      told(this.#nodes(known.statuses, own));
      return;
    }
    const tell = (): void => {
      told(this.#nodes(this.#known?.statuses ?? [], own));
    };
    if (this.#waiting !== null) this.#waiting.push(tell);
    else {
      this.#waiting = [tell];
      this.#askAll();
    }
  }

  /** Calls `switched` with `old-host old-port new-host new-port` whenever another node becomes the master. */
  watchMaster(switched: (addresses: string) => void): void {
    let before: string | null = null;
    const look = (): void => {
      this.ask("", (nodes) => {
        const master = masterOf(nodes);
        if (master?.leads === true && master.host !== "") {
          const address = `${master.host} ${master.ports.get("plain") ?? 0}`;
          if (before !== null && before !== address) switched(`${before} ${address}`);
          before = address;
        }
        this.#scheduler.after(WATCH_MS, look);
      });
    };
    look();
  }

  /** Keeps the list of nodes current, and calls `listener` with each new list. Commands report the same list. */
  watchNodes(listener: Told): void {
    this.#onKnown = listener;
    let askedLinks = "";
    const check = (): void => {
      const { members, outbound } = this.#node;
      const links = members.map(({ id }) => (outbound.isConnected(id) ? id : 0)).join();
      const ageMs = this.#clock.monotonicMs() - (this.#known?.atMs ?? -Infinity);
      if (this.#waiting === null && (links !== askedLinks || ageMs >= WATCH_MS)) {
        askedLinks = links;
        this.#waiting = [];
        this.#askAll();
      }
      this.#scheduler.after(LINKS_CHECK_MS, check);
    };
    check();
  }

  #askAll(): void {
    const own = this.#node.status();
    const statuses: NodeStatus[] = [own];
    const others = own.nodes.filter(({ node, connected }) => connected && node !== own.node);
    let missing = others.length;
    let cancel = (): void => undefined;
    const done = (): void => {
      const waiting = this.#waiting ?? [];
      this.#waiting = null;
      this.#known = { atMs: this.#clock.monotonicMs(), statuses: [...statuses] };
      missing = -1;
      cancel();
      this.#onKnown?.(this.#nodes(statuses, ""));
      for (const tell of waiting) tell();
    };
    if (missing === 0) {
      done();
      return;
    }
    cancel = this.#scheduler.after(ANSWER_MS, done);
    for (const { node } of others) {
      this.#node.admin.request(["paxos.status", String(node)], {
        resolve: (reply) => {
          if (missing <= 0) return;
          const status = readStatus(reply);
          if (status !== null) statuses.push(status);
          missing -= 1;
          if (missing === 0) done();
        },
      });
    }
  }

  #nodes(statuses: readonly NodeStatus[], own: string): ClientNode[] {
    const [self] = statuses;
    const leader = self?.groups[0]?.leader ?? 0;
    return statuses
      .map(({ node, clients }): ClientNode => {
        const host = clients.host === "" ? this.#hostOf(node, self) : clients.host;
        return {
          node,
          // A socket that listens on both address families reports an IPv4 address as a mapped one.
          host: host === "" ? own.replace(/^::ffff:(?=[0-9]+\.)/, "") : host,
          ports: clients.ports,
          leads: node === leader,
        };
      })
      .sort((a, b) => a.node - b.node);
  }

  /** Where its peers reach a node. */
  #hostOf(node: NodeId, self: NodeStatus | undefined): string {
    const address = self?.nodes.find((member) => member.node === node)?.address ?? "";
    const parsed = parseEndpoint(address);
    return parsed.ok ? parsed.endpoint.host : "";
  }
}
