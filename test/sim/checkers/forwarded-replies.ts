/**
 * A node receives the reply that the group's replicas computed for its write, whether or not it hosts the group. Its
 * reply window stays open for as long as it belongs to the cluster [G3].
 */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { OperationOrigin } from "../../../src/machine/entry.ts";
import { STRAGGLER } from "../../../src/machine/error-replies.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";
import { sameReply } from "./same-state.ts";

interface Window {
  readonly boot: number;
  floor: number;
  /** The first reply that is not an error, by sequence number. */
  readonly replies: Map<number, Reply>;
}

export class ForwardedReplies implements Checker {
  readonly name = "every node gets the replies of the hosts [G3]";
  readonly #isLeaving: (node: NodeId) => boolean;
  readonly #highest = new Map<GroupId, number>();
  readonly #windows = new Map<string, Window>();

  /**
   * `isLeaving` is true once the operator has asked to remove the node.
   *
   * Allowed by operations.md: "The cluster orders a removed node to stop about one --request-timeout after its
   * removal."
   */
  constructor(isLeaving: (node: NodeId) => boolean) {
    this.#isLeaving = isLeaving;
  }

  readonly stepKinds = ["forward-settled", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "forward-settled") this.#settled(step);
    if (step.kind !== "applied" || step.index <= (this.#highest.get(step.group) ?? 0)) return;
    this.#highest.set(step.group, step.index);
    for (const origin of step.entry.origins) {
      this.#applied(step.group, origin, step.replies[origin.index] ?? null);
    }
  }

  #applied(group: GroupId, { node, boot, sequence, floor }: OperationOrigin, reply: Reply): void {
    let window = this.#windows.get(`${group} ${node}`);
    if (window === undefined || window.boot < boot) {
      window = { boot, floor, replies: new Map() };
      this.#windows.set(`${group} ${node}`, window);
    }
    if (boot < window.boot || sequence < window.floor) return;
    window.floor = Math.max(window.floor, floor);
    const write = `write ${sequence} of node ${node} in group ${group}`;
    if (reply === STRAGGLER && !this.#isLeaving(node)) {
      throw new Violation(this.name, `${write} finds its reply window closed`);
    }
    if (isError(reply)) return;
    const first = window.replies.get(sequence);
    if (first === undefined) window.replies.set(sequence, reply);
    else if (!sameReply(first, reply)) throw new Violation(this.name, `${write} has two replies`);
  }

  #settled(step: Extract<Step, { kind: "forward-settled" }>): void {
    // Allowed by guarantees.md: "The command may have run, or may run later."
    const { node, boot, group, sequence, reply } = step;
    if (isError(reply)) return;
    const window = this.#windows.get(`${group} ${node}`);
    const logged = window?.boot === boot ? window.replies.get(sequence) : undefined;
    if (logged !== undefined && sameReply(logged, reply)) return;
    const replies = `${JSON.stringify(reply)}, but the log has ${JSON.stringify(logged)}`;
    throw new Violation(
      this.name,
      `write ${sequence} of node ${node} in group ${group} receives ${replies}`,
    );
  }
}
