/**
 * Reports to the groups which popped elements have been delivered, so that they need not keep them. A report that is
 * lost costs only memory, until the element expires there.
 */
import type { GroupId } from "../base/ids.ts";
import { findGroup } from "../group/group.ts";
import { IGNORE_REPLY } from "../group/request.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { NodeContext } from "./node-context.ts";

export class PopDeliveries {
  readonly #context: NodeContext;
  /** The numbers of the requests that are not reported yet. */
  readonly #unsent = new Map<GroupId, number[]>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** A large element is reported at once, because a few of them use up the room of their tenant. */
  add(pop: { readonly group: GroupId; readonly number: number }, isLarge: boolean): void {
    const unsent = this.#unsent.get(pop.group);
    if (unsent === undefined) this.#unsent.set(pop.group, [pop.number]);
    else unsent.push(pop.number);
    if (isLarge) this.#context.scheduler.defer(() => this.flush());
  }

  /** Called once per tick. */
  flush(): void {
    if (this.#unsent.size === 0) return;
    const { groups, self: node, boot } = this.#context;
    const unsent = [...this.#unsent];
    this.#unsent.clear();
    for (const [id, requests] of unsent) {
      const group = findGroup(groups, id);
      if (group === undefined || group.summary.level < FEATURES.keptElements) continue;
      group.write({ kind: "pops-delivered", node, boot, requests }, IGNORE_REPLY);
    }
  }
}
