/** Tells clients which nodes host a hash slot. Routes only save a hop, because any node can serve any key. */
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { HASH_SLOTS } from "../../base/slots/hash-slot.ts";
import type { HashSlot, Millis } from "../../base/ids.ts";
import { namespaceOf } from "../../base/slots/key-slots.ts";
import { preferredLeader } from "../../cluster/leaders/leadership-policy.ts";
import type { ClientNode } from "../../commands/plan.ts";
import type { ClientRoutesPort, NodeRange } from "../../commands/server-port.ts";
import { findGroup } from "../../group/group.ts";
import { hostsOf, placementVersion } from "../../machine/cluster/placement.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { preferReady } from "./client-nodes.ts";
import type { AdvertisedRange, GroupRoute } from "./slot-table.ts";
import { slotTable, withoutAbsent } from "./slot-table.ts";

/**
 * No client is redirected until the table has been unchanged for this many leader leases. By then every node either has
 * the same routes or considers a group leaderless. A long move also causes one refresh per client, instead of hundreds.
 */
const SETTLED_LEASES = 4;

interface Table {
  readonly ranges: readonly NodeRange[];
  /** The ranges of this node; null if it has no Cluster port. */
  readonly own: readonly SlotRange[] | null;
  /** When the ranges last changed. */
  readonly sinceMs: Millis;
  /** The version of the inputs that the table was computed for. */
  readonly version: string;
}

export class ClientRoutes implements ClientRoutesPort {
  readonly #context: NodeContext;
  readonly redirects: boolean;
  /** The ready nodes that have a Cluster port. */
  #nodes: readonly ClientNode[] = [];
  #refreshes = 0;
  /** By namespace. Computed on demand. */
  readonly #tables = new Map<number, Table>();

  constructor(context: NodeContext, { redirects }: { readonly redirects: boolean }) {
    this.#context = context;
    this.redirects = redirects;
  }

  /** Call this regularly with the reachable nodes, sorted by id, if this node has a Cluster port. */
  setNodes(nodes: readonly ClientNode[]): void {
    this.#nodes = preferReady(nodes.filter(({ ports }) => ports.has("cluster")));
    this.#refreshes += 1;
  }

  groups(db: number): readonly GroupRoute[] {
    const { groups, routes } = this.#context;
    const namespace = namespaceOf(db);
    const base = namespace * HASH_SLOTS;
    const usesLeaders = routes.map.placement === undefined;
    return groups.map(({ id, hosted }) => ({
      ranges: Array.from(routes.ownedBy(id).inNamespace(namespace).ranges(), ([from, to]) => ({
        first: from - base,
        last: to - base - 1,
      })),
      hosts: hostsOf(routes.map, id),
      leader: usesLeaders && hosted !== null ? preferredLeader(hosted) : 0,
    }));
  }

  peerAddresses(): readonly string[] {
    return [...this.#context.members].sort((a, b) => a.id - b.id).map(({ address }) => address);
  }

  table(db: number): readonly NodeRange[] {
    return this.#table(db).ranges;
  }

  ownSlots(db: number): readonly SlotRange[] | null {
    return this.#nodes.length < 2 ? null : this.#table(db).own;
  }

  /**
   * Returns the node to name in a MOVED reply, or null. Redirects cannot loop: only a node without a replica sends one,
   * and only to a node that has a replica.
   */
  redirectTarget(db: number, slot: HashSlot): ClientNode | null {
    if (!this.redirects) return null;
    const { routes, groups, clock, self } = this.#context;
    const group = findGroup(groups, routes.groupOfSlot(namespaceOf(db) * HASH_SLOTS + slot));
    if (group === undefined || group.hosted !== null) return null;
    const { leaderless, leaseMs, members } = group.summary;
    const { ranges, sinceMs } = this.#table(db);
    if (leaderless || clock.monotonicMs() - sinceMs < SETTLED_LEASES * leaseMs) return null;
    const target = ranges.find(({ last }) => slot <= last)?.node;
    if (target === undefined || target.node === self || target.host === "") return null;
    return members.some(({ id, voter }) => voter && id === target.node) ? target : null;
  }

  /** Changes when an input of the tables may have changed. Rare changes, as of members, wait for `setNodes`. */
  get #version(): string {
    const { routes } = this.#context;
    return `${routes.version} ${placementVersion(routes.map)} ${this.#refreshes}`;
  }

  #divide(groups: readonly GroupRoute[]): readonly AdvertisedRange[] {
    const ready = this.#nodes.map(({ node }) => node);
    const members = this.#context.members.map(({ id }) => id).sort((a, b) => a - b);
    const table = withoutAbsent(slotTable(groups, members), ready);
    return table.length > 0 ? table : slotTable(groups, ready);
  }

  #table(db: number): Table {
    const { self, clock } = this.#context;
    const version = this.#version;
    const known = this.#tables.get(namespaceOf(db));
    if (known?.version === version) return known;
    const byId = new Map(this.#nodes.map((node) => [node.node, node]));
    const ranges = this.#divide(this.groups(db)).flatMap((range) => {
      const node = byId.get(range.node);
      return node === undefined ? [] : [{ ...range, node }];
    });
    const own = ranges.filter(({ node }) => node.node === self);
    const isSame = known !== undefined && outline(known.ranges) === outline(ranges);
    const table = {
      ranges,
      own: byId.has(self) ? own.map(({ first, last }) => ({ first, last })) : null,
      sinceMs: isSame ? known.sinceMs : clock.monotonicMs(),
      version,
    };
    this.#tables.set(namespaceOf(db), table);
    return table;
  }
}

function outline(ranges: readonly NodeRange[]): string {
  return ranges.map(({ last, node }) => `${last}:${node.node}`).join();
}
