/** The state of one peer: its link and its candidate addresses. */
import { performance } from "node:perf_hooks";
import { formatEndpoint, parseEndpoint } from "../base/address.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import type { PeerLink } from "./link.ts";
import type { RouteHost, RouteSource } from "./route.ts";
import { isDialable, needsDns, Route } from "./route.ts";

export interface DialTarget {
  /** TLS verifies its host name. */
  readonly address: string;
  /** Replaces the lookup of that name. */
  readonly ip?: string;
}

export interface PeerHost {
  /** This node's own address in the member list. */
  ownAddress(): string;
  /** The address in `--peers`, if it may be dialled. */
  configuredAddress(node: NodeId): string | undefined;
  routeHost(peer: Peer): RouteHost;
}

export class Peer {
  readonly id: NodeId;
  /** Null for a node that is not among the peers yet. It is dialled only when it asks to be dialled back. */
  address: string | null;
  link: PeerLink | null = null;
  /** The address that the peer listed for itself in its last accepted handshake. */
  announced = "";
  /** The route to `address` comes first. All routes are idle while there is a link. */
  routes: Route[] = [];
  /** The peer's IP address on the last link, which may have been before this node's restart. */
  ip: string | undefined = undefined;
  /** Leads to that IP address, in case DNS has an older one. A stranger may answer there, so it is not among `routes`. */
  #remembered: Route | null = null;
  /** The first knock of the peer's process since the last link. */
  knock: { readonly session: string; readonly atMs: Millis } | null = null;
  /** The knocks that were answered with `link`, and are still in their handshake. The routes are idle meanwhile. */
  offers = 0;
  /** The time since which there has been no link. */
  downSinceMs = performance.now();
  /** Why there is no link, until a route has a problem of its own. */
  problem = "not connected yet";
  dropped = 0;
  /** True once the full queue has been logged. */
  full = false;
  readonly #host: PeerHost;

  constructor(id: NodeId, address: string | null, host: PeerHost) {
    this.id = id;
    this.address = address;
    this.#host = host;
  }

  /** Returns null unless the peer has announced an address that can be dialled. */
  announcedAddress(): string | null {
    const { announced, address } = this;
    const known = address ?? this.#host.ownAddress();
    return isDialable(announced, known) ? announced : null;
  }

  /** Keeps one route for each known address, and stops the other routes. */
  updateRoutes(): void {
    const sources = new Map<string, RouteSource>();
    if (this.address !== null) sources.set(this.address, "recorded");
    const announced = this.announcedAddress();
    if (announced !== null && !sources.has(announced)) sources.set(announced, "announced");
    const configured = this.#host.configuredAddress(this.id);
    if (configured !== undefined && !sources.has(configured)) sources.set(configured, "configured");
    for (const route of this.routes) if (!sources.has(route.address)) route.stop();
    this.routes = [...sources].map(([address, source]) => {
      const route =
        this.routes.find((each) => each.address === address) ??
        new Route(address, source, this.#host.routeHost(this));
      route.source = source;
      return route;
    });
    const address = this.#rememberedAddress();
    if (address === (this.#remembered?.address ?? null)) return;
    this.#remembered?.stop();
    this.#remembered =
      address === null ? null : new Route(address, "remembered", this.#host.routeHost(this));
  }

  get allRoutes(): readonly Route[] {
    return this.#remembered === null ? this.routes : [...this.routes, this.#remembered];
  }

  targetOf({ address, source }: Pick<Route, "address" | "source">): DialTarget {
    if (source !== "remembered" || this.ip === undefined) return { address };
    return { address: this.address ?? address, ip: this.ip };
  }

  #rememberedAddress(): string | null {
    const { address, ip } = this;
    if (address === null || ip === undefined || !needsDns(address)) return null;
    const parsed = parseEndpoint(address);
    return parsed.ok ? formatEndpoint({ host: ip, port: parsed.endpoint.port }) : null;
  }

  stopDialing(): void {
    for (const route of this.allRoutes) route.stop();
  }

  /** Describes why there is no link. */
  problemText(): string {
    const { routes, problem } = this;
    const failed = routes.filter((route) => route.problem !== "");
    if (routes.length === 1 || failed.length === 0) return failed[0]?.problem ?? problem;
    return failed.map((route) => `at ${route.address}: ${route.problem}`).join(" | ");
  }
}
