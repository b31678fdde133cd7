/**
 * Divides the hash slots of one namespace among the nodes, for the Cluster port.
 *
 * Groups with the same hosts form a pool, and each host advertises an equal share of the pool's slots. Sending all
 * clients to a leader would only make the busiest node busier. Without placement there is one pool, so each node
 * advertises one range. Nodes compute the table independently, and agree once they know the same routes.
 */
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { HASH_SLOTS } from "../../base/slots/hash-slot.ts";
import type { NodeId } from "../../base/ids.ts";

/**
 * A block of slots is routed to the group that owns most of it. Multi-key commands move single slots all the time, and
 * each such move would otherwise change the table and add two ranges to it.
 */
const BLOCK_SLOTS = 64;

/** A share of the hash slots is assigned to a leader only if that node leads at least this fraction of them. */
const LED_FRACTION_MIN = 0.75;

export interface GroupRoute {
  /** The hash slots that the group owns. */
  readonly ranges: readonly SlotRange[];
  /** Empty if every node hosts the group. */
  readonly hosts: readonly NodeId[];
  /** The preferred leader, or 0 for none. The actual leader would change the table at each failover. */
  readonly leader: NodeId;
}

export interface AdvertisedRange extends SlotRange {
  readonly node: NodeId;
}

/** Returns ranges that cover all hash slots, in ascending order. `nodes` must be sorted by id. */
export function slotTable(
  groups: readonly GroupRoute[],
  nodes: readonly NodeId[],
): AdvertisedRange[] {
  const owners = blockOwners(groups);
  const pools = new Map<string, { readonly hosts: readonly NodeId[]; readonly blocks: number[] }>();
  for (const [block, owner] of owners.entries()) {
    const reachable = nodes.filter((node) => owner?.hosts.includes(node));
    const hosts = reachable.length > 0 ? reachable : nodes;
    const pool = pools.get(hosts.join()) ?? { hosts, blocks: [] };
    pool.blocks.push(block);
    pools.set(hosts.join(), pool);
  }
  const ranges = [...pools.values()].flatMap(({ hosts, blocks }) => {
    const shares = hosts.map((_, index) => shareOf(blocks, index, hosts.length));
    const leaders = shares.map((share) => mainLeader(share, owners));
    const order = hosts.every((host) => leaders.includes(host)) ? leaders : hosts;
    return order.flatMap((node, index) =>
      (shares[index] ?? []).map((range) => ({ ...range, node })),
    );
  });
  return joinAdjacent(ranges.sort((a, b) => a.first - b.first));
}

/**
 * Gives each range of an absent node to the node of the range before it, wrapping around. Returns no ranges if all
 * nodes of the table are absent.
 *
 * Redisson finds its connections to a node by the first slot of one of the node's ranges. If a returning node takes
 * that slot while the node gains others, Redisson routes those wrongly for good. So ranges are extended, and not divided.
 */
export function withoutAbsent(
  table: readonly AdvertisedRange[],
  present: readonly NodeId[],
): AdvertisedRange[] {
  const last = table.findLast(({ node }) => present.includes(node));
  if (last === undefined) return [];
  let { node } = last;
  return joinAdjacent(
    table.map((range) => {
      if (present.includes(range.node)) ({ node } = range);
      return { ...range, node };
    }),
  );
}

/** Returns the main owner of each block. A block that is entirely in transit counts as part of the block before it. */
function blockOwners(groups: readonly GroupRoute[]): (GroupRoute | undefined)[] {
  const best = Array.from({ length: HASH_SLOTS / BLOCK_SLOTS }, () => ({ slots: 0, group: -1 }));
  for (const [group, { ranges }] of groups.entries()) {
    const owned = new Map<number, number>();
    for (const { first, last } of ranges) {
      for (let block = blockOf(first); block <= blockOf(last); block += 1) {
        const start = block * BLOCK_SLOTS;
        const slots = Math.min(last + 1, start + BLOCK_SLOTS) - Math.max(first, start);
        owned.set(block, (owned.get(block) ?? 0) + slots);
      }
    }
    for (const [block, slots] of owned) {
      if (slots > (best[block]?.slots ?? 0)) best[block] = { slots, group };
    }
  }
  let previous: GroupRoute | undefined;
  return best.map(({ group }) => (previous = groups[group] ?? previous));
}

function blockOf(slot: number): number {
  return Math.floor(slot / BLOCK_SLOTS);
}

/** Returns share number `index` of `count` equal shares of the blocks, as ranges that each lie within one block. */
function shareOf(blocks: readonly number[], index: number, count: number): SlotRange[] {
  const slots = blocks.length * BLOCK_SLOTS;
  const start = Math.floor((index * slots) / count);
  const end = Math.floor(((index + 1) * slots) / count);
  return blocks.flatMap((block, position) => {
    const from = Math.max(start - position * BLOCK_SLOTS, 0);
    const to = Math.min(end - position * BLOCK_SLOTS, BLOCK_SLOTS);
    const base = block * BLOCK_SLOTS;
    return from < to ? [{ first: base + from, last: base + to - 1 }] : [];
  });
}

/** Returns the node that leads most of a share, or 0 if there is none. */
function mainLeader(
  share: readonly SlotRange[],
  owners: readonly (GroupRoute | undefined)[],
): NodeId {
  const leaders = share.map(({ first }) => owners[blockOf(first)]?.leader ?? 0);
  const isMain = (node: NodeId): boolean =>
    leaders.filter((leader) => leader === node).length >= LED_FRACTION_MIN * leaders.length;
  return [...new Set(leaders)].find(isMain) ?? 0;
}

function joinAdjacent(ranges: readonly AdvertisedRange[]): AdvertisedRange[] {
  const joined: AdvertisedRange[] = [];
  for (const range of ranges) {
    const previous = joined.at(-1);
    if (previous?.node !== range.node) joined.push(range);
    else joined[joined.length - 1] = { ...previous, last: range.last };
  }
  return joined;
}
