/** Removes the values of keys from the replies that describe locks, for a user who may not read those values. */
import type { Reply } from "../../base/reply.ts";
import { HIDDEN_OWNER, namesOwner } from "../../machine/locks/owner-names.ts";
import type { EveryGroupPlan, Plan } from "../plan.ts";

type Finish = (reply: Reply) => Reply;

/** Replaces the owner of every holder and waiter, unless a `LOCK.*` command has named it. */
function withoutValues(reply: Reply): Reply {
  if (typeof reply !== "object" || reply === null) return reply;
  if (!("kind" in reply)) return reply.map(withoutValues);
  if (reply.kind !== "map") return reply;
  const session = reply.entries.find(([name]) => name === "session")?.[1];
  const isName = typeof session === "string" && namesOwner({ session });
  const entries = reply.entries.map(([name, value]): readonly [Reply, Reply] => [
    name,
    name === "owner" && !isName ? HIDDEN_OWNER : withoutValues(value),
  ]);
  return { kind: "map", entries };
}

export function hidingValues(finish: Finish | undefined): Finish {
  return (reply) => withoutValues(finish === undefined ? reply : finish(reply));
}

export function planWithoutValues(plan: Plan): Plan {
  if (plan.kind === "every-group") return mergedWithoutValues(plan);
  if (plan.kind !== "operation" && plan.kind !== "group" && plan.kind !== "lock-watch") return plan;
  const finish = hidingValues(plan.finish);
  if (plan.kind !== "group" || plan.afterMoves === undefined) return { ...plan, finish };
  const { afterMoves } = plan;
  return { ...plan, finish, afterMoves: () => mergedWithoutValues(afterMoves()) };
}

function mergedWithoutValues(plan: EveryGroupPlan): EveryGroupPlan {
  return { ...plan, merge: (replies) => withoutValues(plan.merge(replies)) };
}
