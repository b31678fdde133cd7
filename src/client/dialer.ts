/** Opens and closes a client's connections, and switches to the next node when the current node stops responding. */
import { setMaxListeners } from "node:events";
import type { Endpoint } from "../base/address.ts";
import type { Clock } from "./clock.ts";
import { Connection } from "./connection.ts";
import type { Failure } from "./failures.ts";
import type { ClientSettings } from "./options.ts";
import type { Platform } from "./platform.ts";
import { RouteTable } from "./route-table.ts";

/** How long a failed node is avoided while others are available. */
const AVOIDED_MS = 2_000;

/** The pause doubles with each attempt, so that nodes are not flooded during a restart or an election. */
const PAUSE_MS = { first: 20, max: 500 } as const;

export class Dialer {
  readonly settings: ClientSettings;
  readonly clock: Clock;
  /** The preferred node comes first. */
  readonly #nodes: { readonly endpoint: Endpoint; avoidedUntilMs: number }[];
  /** The nodes that have replied WRONGCLUSTER. */
  readonly #foreign = new Set<Endpoint>();
  readonly #platform: Platform;
  readonly routes = new RouteTable();
  readonly #end = new AbortController();
  readonly closed: AbortSignal = this.#end.signal;

  constructor(settings: ClientSettings, platform: Platform) {
    this.settings = settings;
    this.clock = platform.clock;
    this.#platform = platform;
    this.#nodes = settings.endpoints.map((endpoint) => ({ endpoint, avoidedUntilMs: -Infinity }));
    // Every connection adds a listener.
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

  /** Avoids a node that did not reply or could not serve a request. */
  failed(endpoint: Endpoint): void {
    this.routes.exclude(endpoint, this.clock.nowMs());
    const node = this.#nodes.find((each) => each.endpoint === endpoint);
    if (node !== undefined) node.avoidedUntilMs = this.clock.nowMs() + AVOIDED_MS;
    if (node === this.#nodes[0]) this.#rotate(1);
  }

  /** Returns the pause before the next attempt. There is none until every node has been tried once. */
  pauseMs(attempt: number, failure?: Failure): number {
    if (failure?.retry === "now") return 0;
    // The server's estimate can be too long, because the tenant's share of each node changes.
    if (failure?.retry === "later") return Math.min(PAUSE_MS.max, failure.afterMs);
    const round = attempt + 1 - this.#nodes.length;
    return round < 0 ? 0 : Math.min(PAUSE_MS.max, PAUSE_MS.first * 2 ** Math.min(round, 10));
  }

  async connect(endpoint: Endpoint, giveUp?: AbortSignal): Promise<Connection> {
    const onWrongCluster = (): boolean => this.#foreign.add(endpoint).size < this.#nodes.length;
    return Connection.open(endpoint, this.settings, {
      closed: this.closed,
      platform: this.#platform,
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
