/** If any node is ready, the Sentinel ports of the ready nodes soon name and announce a ready node. */
import type { NodeId } from "../../../src/base/ids.ts";

/** One running node. */
export interface SentinelPort {
  readonly node: NodeId;
  readonly isReady: boolean;
  /** The master that a lookup returns, or 0. Null if the node cannot know the address, because it has no link. */
  readonly named: NodeId | null;
  /** The master of a client that asked once and has followed the announcements since. Omitted without such a client. */
  readonly announced?: NodeId;
}

/** Returns the violation, or null. Call it once the faults have stopped changing. */
export function sentinelProblem(ports: readonly SentinelPort[]): string | null {
  const ready = ports.filter(({ isReady }) => isReady);
  const ids = ready.map(({ node }) => node);
  for (const { node, named, announced = named } of ready) {
    if (named === null) continue;
    if (!ids.includes(named))
      return `node ${node} names master ${named}, but nodes ${ids.join()} are ready`;
    if (announced !== named)
      return `node ${node} names master ${named}, but its subscriber uses node ${announced}`;
  }
  return null;
}
