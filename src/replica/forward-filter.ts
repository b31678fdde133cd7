/**
 * Decides whose forwarded operations a leader accepts in a cluster with placement [G3].
 *
 * A new node is admitted once the group has applied a node list that includes it. Its operations then follow the
 * Redlock vote fence of that list in the log. Until then they are rejected, and the node resends them.
 */
import type { NodeId } from "../base/ids.ts";
import type { ForwardMessage } from "../wire/peer-messages.ts";
import type { GroupState } from "./group-state.ts";
import type { ReplicaHooks } from "./options.ts";

export class ForwardFilter {
  readonly #group: GroupState;
  readonly #hooks: ReplicaHooks;
  /** The earliest rejected operation of each node. Later operations must not overtake it. */
  readonly #firstRejected = new Map<NodeId, Pick<ForwardMessage, "boot" | "sequence">>();

  constructor(group: GroupState, hooks: ReplicaHooks) {
    this.#group = group;
    this.#hooks = hooks;
  }

  admits(from: NodeId, { boot, sequence, floor }: ForwardMessage): boolean {
    const first = this.#firstRejected.get(from);
    if (first?.boot === boot && floor <= first.sequence && first.sequence < sequence) return false;
    const isListed = this.#isListed(from);
    if (!isListed) this.#firstRejected.set(from, { boot, sequence });
    else if (first !== undefined) this.#firstRejected.delete(from);
    return isListed;
  }

  #isListed(node: NodeId): boolean {
    const { machine, members } = this.#group;
    const { nodes } = machine.inspect.clusterNodes;
    if (nodes.length > 0) return nodes.includes(node);
    const member = members.find(({ id }) => id === node);
    // The group's first node list may predate a node's addition, and would then discard that node's stored replies.
    // Such a node can be a member of group 0 already, but is not promoted before that list.
    if (this.#hooks.hasPlacement()) return member?.voter === true;
    // This node may not know yet that placement is on. A former member is let through, because the state machine runs
    // none of its writes.
    return member !== undefined || machine.inspect.isRetired(node);
  }
}
