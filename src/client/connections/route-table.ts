/**
 * Maps keys to the configured addresses whose nodes host them.
 *
 * A route is only a preference, because any node serves any key. An address is used only while the client has an open
 * connection on which the node has identified itself, so a request never waits for an unreachable address.
 */
import type { Endpoint } from "../../base/address.ts";
import { hashSlot } from "../../base/slots/hash-slot.ts";
import type { Connection } from "./connection.ts";
import type { Routes } from "../requests/replies.ts";

/** How long a node gets no routed requests after a failure. Each new try may cost some requests a timeout. */
const EXCLUDED_MS = 30_000;

const NONE: readonly Endpoint[] = [];

interface Range {
  readonly first: number;
  readonly last: number;
  readonly hosts: readonly number[];
}

export class RouteTable {
  #cluster = "";
  /** In ascending order. Empty without placement. */
  #ranges: readonly Range[] = [];
  /** The node behind each address. Behind a load balancer, that is known only for one connection. */
  readonly #nodes = new Map<
    Endpoint,
    Pick<Routes, "cluster" | "node"> & { readonly connection: Connection }
  >();
  readonly #excludedUntilMs = new Map<Endpoint, number>();

  get isEmpty(): boolean {
    return this.#ranges.length === 0;
  }

  /** Returns the usable addresses that host the key. Addresses that lead to another cluster are never among them. */
  hostsOf(key: string): readonly Endpoint[] {
    return this.isEmpty ? NONE : this.#hostsOfSlot(slotOf(key));
  }

  /** Spreads keys over their hosts, but always picks the same one for a key. Returns null if no host is usable. */
  hostOf(key: string): Endpoint | null {
    if (this.isEmpty) return null;
    const slot = slotOf(key);
    const hosts = this.#hostsOfSlot(slot);
    return hosts[slot % hosts.length] ?? null;
  }

  replace({ cluster, routes }: Pick<Routes, "cluster" | "routes">): void {
    this.#cluster = cluster;
    this.#ranges = routes
      .flatMap(({ hosts, ranges }) => ranges.map(([first, last]) => ({ first, last, hosts })))
      .sort((a, b) => a.first - b.first);
  }

  /** True if the address should be asked which node it leads to. */
  needsIdentity(endpoint: Endpoint, nowMs: number): boolean {
    const known = this.#nodes.get(endpoint);
    const isKnown = known?.connection.isOpen === true && known.cluster === this.#cluster;
    return !isKnown && !this.#isExcluded(endpoint, nowMs);
  }

  identified(connection: Connection, { cluster, node }: Routes, nowMs: number): void {
    const { endpoint } = connection;
    if (!this.#isExcluded(endpoint, nowMs))
      this.#nodes.set(endpoint, { cluster, node, connection });
  }

  exclude(endpoint: Endpoint, nowMs: number): void {
    this.#nodes.delete(endpoint);
    this.#excludedUntilMs.set(endpoint, nowMs + EXCLUDED_MS);
  }

  #isExcluded(endpoint: Endpoint, nowMs: number): boolean {
    return nowMs < (this.#excludedUntilMs.get(endpoint) ?? -Infinity);
  }

  #hostsOfSlot(slot: number): readonly Endpoint[] {
    const hosts = this.#rangeOf(slot)?.hosts ?? [];
    const usable: Endpoint[] = [];
    for (const [endpoint, { cluster, node, connection }] of this.#nodes) {
      if (connection.isOpen && cluster === this.#cluster && hosts.includes(node))
        usable.push(endpoint);
    }
    return usable;
  }

  /** Returns undefined for a slot that was in transit. */
  #rangeOf(slot: number): Range | undefined {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#ranges[middle]?.first ?? 0) <= slot) low = middle + 1;
      else high = middle;
    }
    const range = this.#ranges[low - 1];
    return range !== undefined && slot <= range.last ? range : undefined;
  }
}

/** The server hashes the UTF-8 bytes of a key. */
function slotOf(key: string): number {
  const isAscii = Buffer.byteLength(key) === key.length;
  return hashSlot(isAscii ? key : Buffer.from(key).toString("latin1"));
}
