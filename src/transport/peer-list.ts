/**
 * Decides which nodes to dial, and which to reject as removed.
 *
 * A node that catches up passes through old member lists, which lack the newer members and perhaps the leader. Absence
 * from a list therefore proves a removal only if an earlier list had both that node and this one [D6].
 *
 * This class does no I/O, so the simulator runs the same code.
 */
import type { NodeId } from "../base/ids.ts";
import type { PeerAddress } from "../base/ports.ts";

export class PeerList {
  readonly #self: NodeId;
  readonly #seeds = new Map<NodeId, string>();
  /** The nodes that have been in a member list together with this node. */
  readonly #listedWithSelf = new Set<NodeId>();
  #addresses = new Map<NodeId, string>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  /** The address of each node to dial, and of this node if it is listed. */
  get addresses(): ReadonlyMap<NodeId, string> {
    return this.#addresses;
  }

  isRemoved(node: NodeId): boolean {
    return this.#listedWithSelf.has(node) && !this.#addresses.has(node);
  }

  /** Adds *seeds*: nodes that may be members. They are dialled until the next member list that includes this node. */
  addSeeds(seeds: readonly PeerAddress[]): void {
    for (const { id, address } of seeds) {
      this.#seeds.set(id, address);
      this.#addresses.set(id, address);
    }
  }

  /** `others` are dialled too. Their groups may be ahead of `members` or behind it, so they prove no removal. */
  setMembers(members: readonly PeerAddress[], others: readonly PeerAddress[] = []): void {
    if (members.some(({ id }) => id === this.#self)) {
      this.#seeds.clear();
      for (const { id } of members) this.#listedWithSelf.add(id);
    }
    this.#addresses = new Map(this.#seeds);
    for (const { id, address } of members) this.#addresses.set(id, address);
    for (const { id, address } of others)
      if (!this.#addresses.has(id)) this.#addresses.set(id, address);
  }
}
