/** Opens and closes a client's connections, and switches to the next node when the current node stops responding. */
import { setMaxListeners } from "node:events";
import type { Endpoint } from "../base/address.ts";
import type { Clock } from "./clock.ts";
import { Connection } from "./connection.ts";
import type { ClientSettings } from "./options.ts";
import { RouteTable } from "./route-table.ts";

/** How long a node that did not answer is left out while there are others. */
const AVOIDED_MS = 2_000;

/** Pauses between attempts, doubling: not to flood nodes that are starting or electing. */
const PAUSE_MS = { first: 20, max: 500 } as const;

export class Dialer {
  /** These two are also those of every part that connects through it. */
  readonly settings: ClientSettings;
  readonly clock: Clock;
  /** A ring that begins with the preferred node. */
  readonly #nodes: { readonly endpoint: Endpoint; avoidedUntilMs: number }[];
  /** The nodes that have replied WRONGCLUSTER. */
  readonly #foreign = new Set<Endpoint>();
  readonly routes = new RouteTable();
  readonly #end = new AbortController();
  readonly closed: AbortSignal = this.#end.signal;

  constructor(settings: ClientSettings, clock: Clock) {
    this.settings = settings;
    this.clock = clock;
    this.#nodes = settings.endpoints.map((endpoint) => ({ endpoint, avoidedUntilMs: -Infinity }));
    // Each connection listens.
    setMaxListeners(0, this.closed);
  }

  /**
   * Returns the node to ask now: a host of `key` if one is known, otherwise the current node. If all nodes have failed
   * recently, returns the one that failed first.
   */
  choose(key?: string): Endpoint {
    const host = key === undefined ? null : this.routes.hostOf(key);
    if (host !== null) return host;
    const nowMs = this.clock.nowMs();
    const usable = this.#nodes.find((node) => node.avoidedUntilMs <= nowMs);
    if (usable === undefined) {
      return this.#nodes.reduce((a, b) => (b.avoidedUntilMs < a.avoidedUntilMs ? b : a)).endpoint;
    }
    this.#rotate(this.#nodes.indexOf(usable));
    return usable.endpoint;
  }

  /** The node did not answer, or could not do what any node can. */
  failed(endpoint: Endpoint): void {
    this.routes.exclude(endpoint, this.clock.nowMs());
    const node = this.#nodes.find((each) => each.endpoint === endpoint);
    if (node !== undefined) node.avoidedUntilMs = this.clock.nowMs() + AVOIDED_MS;
    if (node === this.#nodes[0]) this.#rotate(1);
  }

  /** How long to pause after a failed attempt: not at all until every node has been asked once. */
  pauseMs(attempt: number): number {
    const round = attempt + 1 - this.#nodes.length;
    return round < 0 ? 0 : Math.min(PAUSE_MS.max, PAUSE_MS.first * 2 ** Math.min(round, 10));
  }

  /** As {@link Connection.open}. */
  async connect(endpoint: Endpoint, giveUp?: AbortSignal): Promise<Connection> {
    const onWrongCluster = (): boolean => this.#foreign.add(endpoint).size < this.#nodes.length;
    return Connection.open(endpoint, this.settings, {
      closed: this.closed,
      giveUp,
      onWrongCluster,
    });
  }

  close(): void {
    this.#end.abort();
  }

  #rotate(steps: number): void {
    this.#nodes.push(...this.#nodes.splice(0, steps));
  }
}
