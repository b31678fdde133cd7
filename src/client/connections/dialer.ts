/** Opens and closes a client's connections, and switches to the next node when the current node stops responding. */
import { formatEndpoint, type Endpoint } from "../../base/address.ts";
import type { Clock } from "../clock.ts";
import { Connection } from "./connection.ts";
import { isTlsRejection, TimedOut, type Failure } from "../requests/failures.ts";
import { LateConnections } from "./late-connections.ts";
import type { ClientSettings } from "../options.ts";
import type { Platform } from "../platform.ts";
import { RouteTable } from "./route-table.ts";
import { LinkedAbort } from "../signals.ts";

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
  /** The nodes whose last TLS handshake was rejected by either side. */
  readonly #rejectingTls = new Set<Endpoint>();
  #hasConnected = false;
  readonly #late: LateConnections;
  readonly #platform: Platform;
  readonly routes = new RouteTable();
  readonly #end = new AbortController();
  readonly closed: AbortSignal = this.#end.signal;

  constructor(settings: ClientSettings, platform: Platform) {
    this.settings = settings;
    this.clock = platform.clock;
    this.#platform = platform;
    this.#late = new LateConnections(this.clock, this.closed);
    this.#nodes = settings.endpoints.map((endpoint) => ({ endpoint, avoidedUntilMs: -Infinity }));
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
    if (node !== this.#nodes[0]) return;
    // If connecting is slow everywhere, only a node with a late connection can be used in time.
    const ready = this.#nodes.find((each) => each !== node && this.#late.has(each.endpoint));
    if (ready !== undefined) ready.avoidedUntilMs = -Infinity;
    this.#rotate(ready === undefined ? 1 : this.#nodes.indexOf(ready));
  }

  /** Returns the pause before the next attempt. There is none until every node has been tried once. */
  pauseMs(attempt: number, failure?: Failure): number {
    if (failure?.retry === "now") return 0;
    // The server's estimate can be too long, because the tenant's share of each node changes.
    if (failure?.retry === "later") return Math.min(PAUSE_MS.max, failure.afterMs);
    const round = attempt + 1 - this.#nodes.length;
    return round < 0 ? 0 : Math.min(PAUSE_MS.max, PAUSE_MS.first * 2 ** Math.min(round, 10));
  }

  /**
   * True if a request should fail now, because TLS has failed at every address and has never worked. A client that has
   * connected before keeps trying, because the certificates may be in the middle of a rotation.
   */
  isMisconfigured(attempt: number): boolean {
    const { length } = this.#nodes;
    return !this.#hasConnected && this.#rejectingTls.size === length && attempt + 1 >= length;
  }

  /** Returns a new connection within `connectTimeoutMs`. Rejects with `NoAnswer` or `ServerError`. */
  async connect(endpoint: Endpoint, giveUp?: AbortSignal): Promise<Connection> {
    const kept = this.#late.take(endpoint);
    if (kept !== undefined) return kept;
    const { connectTimeoutMs } = this.settings;
    const stop = new LinkedAbort(giveUp);
    const opening = this.#open(endpoint, stop.signal);
    return new Promise((resolve) => {
      let isWaiting = true;
      const finish = (result: Promise<Connection>): void => {
        if (!isWaiting) return;
        isWaiting = false;
        cancelTimer();
        cancelLate();
        stop.unlink();
        if (result !== opening) void this.#late.add(endpoint, opening);
        resolve(result);
      };
      const cancelLate = this.#late.onNext(endpoint, finish);
      const cancelTimer = this.clock.after(connectTimeoutMs, () => {
        const text = `${formatEndpoint(endpoint)}: no handshake reply within ${connectTimeoutMs} ms`;
        finish(Promise.reject(new TimedOut(text, false)));
      });
      const onSettled = (): void => finish(opening);
      opening.then(onSettled, onSettled);
    });
  }

  close(): void {
    this.#end.abort();
  }

  /** Returns a dialer for the same nodes, which is open even if this one is closed. */
  replacement(): Dialer {
    const dialer = new Dialer(this.settings, this.#platform);
    dialer.#nodes.splice(0, Infinity, ...this.#nodes);
    return dialer;
  }

  async #open(endpoint: Endpoint, giveUp: AbortSignal): Promise<Connection> {
    const onWrongCluster = (): boolean => this.#foreign.add(endpoint).size < this.#nodes.length;
    const options = { closed: this.closed, platform: this.#platform, giveUp, onWrongCluster };
    try {
      const connection = await Connection.open(endpoint, this.settings, options);
      this.#hasConnected = true;
      return connection;
    } catch (thrown) {
      if (isTlsRejection(thrown)) this.#rejectingTls.add(endpoint);
      else this.#rejectingTls.delete(endpoint);
      throw thrown;
    }
  }

  #rotate(steps: number): void {
    this.#nodes.push(...this.#nodes.splice(0, steps));
  }
}
