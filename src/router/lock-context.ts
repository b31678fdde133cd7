/** The context of the parts of the lock service, whose operations follow their locks from group to group. */
import type { NodeContext } from "./node-context.ts";
import type { EveryGroup } from "./every-group.ts";
import type { Router } from "./router.ts";

export interface LockContext extends NodeContext {
  readonly routing: { readonly router: Router; readonly everyGroup: EveryGroup };
}
