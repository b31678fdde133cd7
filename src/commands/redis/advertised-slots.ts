/**
 * Restricts what a node reports on the Cluster port to the keys and channels in the hash slots that it
 * advertises.
 *
 * Cluster clients query every master and combine the replies, so they would otherwise count each key several
 * times. Scripts still see all keys, because a script must return the same result on every replica.
 */
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { isInRanges } from "../../base/slots/hash-slot.ts";
import type { Reply } from "../../base/reply.ts";
import type { Plan } from "../plan.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";

/** The slots that replies to a session are limited to; null for no limit. */
export function reportedSlots(
  { listener, db }: Session,
  server: ServerPort,
): readonly SlotRange[] | null {
  return listener === "cluster" ? server.routes.ownSlots(db) : null;
}

/** Keeps the keys or channels of a list that are in `ranges`. Any other reply is returned as it is. */
export function namesInRange(reply: Reply, ranges: readonly SlotRange[] | null): Reply {
  if (ranges === null || !Array.isArray(reply)) return reply;
  return (reply as readonly string[]).filter((name) => isInRanges(name, ranges));
}

/** Limits the pages of a SCAN plan to `ranges`. The cursor is unchanged, so a page may be empty, as with MATCH. */
export function pagesInRange(plan: Plan, ranges: readonly SlotRange[] | null): Plan {
  if (ranges === null) return plan;
  const filter = (page: Reply): Reply => {
    if (!Array.isArray(page)) return page;
    const [cursor = null, keys = null] = page as readonly Reply[];
    return [cursor, namesInRange(keys, ranges)];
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
