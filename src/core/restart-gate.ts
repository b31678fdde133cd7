/**
 * Keeps a restarted node out of its placed groups until its replica of group 0 is current [D4].
 *
 * A group may have been abandoned while its hosts were down. Those hosts can still form a majority of it, and only
 * group 0 says that they must not. Without placement no group can be abandoned, so the gate does not apply.
 */
import type { GroupId } from "../base/ids.ts";
import { hasLeader } from "../group/group.ts";
import type { Replica } from "../replica/replica.ts";
import { READ_VERSION, versionOf } from "../router/lock-version.ts";
import type { NodeContext } from "../router/node-context.ts";

export class RestartGate {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  #isOpen: boolean;
  #isReading = false;
  /** The version of group 0 that its leader has confirmed since this process started. */
  #version = Infinity;

  constructor(context: NodeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
    this.#isOpen = context.boot === 1;
  }

  /** True if the node must ignore the group's Paxos messages, so that it neither votes in the group nor leads it. */
  blocks(group: GroupId): boolean {
    if (this.#isOpen || group === 0) return false;
    if (this.#context.group(0).summary.lockVersion >= this.#version) this.#isOpen = true;
    return !this.#isOpen && this.#isPlaced(group);
  }

  /** Call this once per tick. */
  tick(): void {
    if (this.#isOpen || this.#isReading || this.#version !== Infinity) return;
    const first = this.#context.group(0);
    if (!hasLeader(first) || !this.#replica.groups.some(({ id }) => this.#isPlaced(id))) return;
    this.#isReading = true;
    first.read(READ_VERSION, {
      resolve: (reply) => {
        this.#isReading = false;
        this.#version = versionOf(reply) ?? Infinity;
      },
    });
  }

  /**
   * True if group 0 or the given group shows that placement is on. They are checkpointed independently, so either may
   * be behind.
   */
  #isPlaced(group: GroupId): boolean {
    if (this.#context.routes.map.placement !== undefined) return true;
    return (this.#replica.find(group)?.summary.clusterNodes.length ?? 0) > 0;
  }
}
