/**
 * Restricts what a node reports on the Cluster port to the keys and channels in the hash slots that it
 * advertises.
 *
 * Cluster clients query every master and combine the replies, so they would otherwise count each key several
 * times. Scripts still see all keys, because a script must return the same result on every replica.
 */
import type { SlotRange } from "../base/hash-slot.ts";
import { HASH_SLOTS, isInRange } from "../base/hash-slot.ts";
import type { NodeId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { ClientNode, Plan } from "./plan.ts";
import type { ServerPort } from "./server-port.ts";
import type { Session } from "./session.ts";

/** The nodes that have a Cluster port, each with an equal share of the hash slots. */
export function shareSlots(nodes: readonly ClientNode[]): (SlotRange & { node: ClientNode })[] {
  const open = nodes.filter(({ ports }) => ports.has("cluster"));
  const startOf = (index: number): number => Math.floor((index * HASH_SLOTS) / open.length);
  return open.map((node, index) => ({ node, first: startOf(index), last: startOf(index + 1) - 1 }));
}

/** The share of node `self`; null if it has all slots, or no Cluster port. */
export function shareOf(self: NodeId, nodes: readonly ClientNode[]): SlotRange | null {
  const shares = shareSlots(nodes);
  return shares.length === 1 ? null : (shares.find(({ node }) => node.node === self) ?? null);
}

/** The slots that replies to a session are limited to; null for no limit. */
export function reportedSlots({ listener }: Session, server: ServerPort): SlotRange | null {
  return listener === "cluster" ? server.advertisedSlots() : null;
}

/** Keeps the keys or channels of a list that are in `range`. Any other reply is returned as it is. */
export function namesInRange(reply: Reply, range: SlotRange | null): Reply {
  if (range === null || !Array.isArray(reply)) return reply;
  return (reply as readonly string[]).filter((name) => isInRange(name, range));
}

/** Limits the pages of a SCAN plan to `range`. The cursor is unchanged, so a page may be empty, as with MATCH. */
export function pagesInRange(plan: Plan, range: SlotRange | null): Plan {
  if (range === null) return plan;
  const filter = (page: Reply): Reply => {
    if (!Array.isArray(page)) return page;
    const [cursor = null, keys = null] = page as readonly Reply[];
    return [cursor, namesInRange(keys, range)];
  };
  if (plan.kind === "every-group")
    return { ...plan, merge: (pages: readonly Reply[]) => filter(plan.merge(pages)) };
  if (plan.kind !== "group") return plan;
  const { finish = (page: Reply) => page, afterMoves } = plan;
  const filtered = { ...plan, finish: (page: Reply) => filter(finish(page)) };
  if (afterMoves === undefined) return filtered;
  return {
    ...filtered,
    afterMoves: () => {
      const everywhere = afterMoves();
      return { ...everywhere, merge: (pages) => filter(everywhere.merge(pages)) };
    },
  };
}
