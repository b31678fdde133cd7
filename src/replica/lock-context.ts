/** The context of the parts of the lock service, whose operations follow their locks from group to group. */
import type { NodeContext } from "./node-context.ts";
import type { Routing } from "./routing/routing.ts";

export interface LockContext extends NodeContext {
  readonly routing: Routing;
}
