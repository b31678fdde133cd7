/** Asks the groups whether the holds of a late grant still exist. A token identifies a hold, whichever request made it. */
import type { Reply } from "../base/reply.ts";
import { gather } from "../base/scheduling/gather.ts";
import type { NodeContext } from "./node-context.ts";

type Hold = readonly [key: string, token: string];

/** `ended` applies to all holds, and `lost` to some of them. */
export type GrantState = "held" | "ended" | "lost" | "unknown";

/** `key` is the request's first key. */
export function holdsOf(key: string, [granted = null]: readonly Reply[]): readonly Hold[] {
  return (Array.isArray(granted) ? granted : [[key, granted]]) as readonly Hold[];
}

export function checkHolds(
  { routes, router }: NodeContext,
  db: number,
  holds: readonly Hold[],
  done: (state: GrantState) => void,
): void {
  const check = ([key, token]: Hold, resolve: (reply: Reply) => void): void => {
    const operation = { kind: "lock-check", db, key, token } as const;
    router.send(routes.groupOf(db, key), operation, "read", { resolve });
  };
  gather(holds, check, (replies) => {
    if (replies.every((reply) => reply === 1)) done("held");
    else if (replies.every((reply) => reply === 0)) done("ended");
    else done(replies.includes(0) ? "lost" : "unknown");
  });
}
