/**
 * Checks that a node delivers the grants that it knows of. If it has applied a grant or received it in a
 * snapshot, and all the locks are still held, it must not report an unknown outcome or ask the client to
 * retry. A lagging node may reply that the outcome is in doubt.
 */
import type { GroupId, LogIndex, NodeId } from "../../../src/base/ids.ts";
import { GRANT_UNCONFIRMED } from "../../../src/group/error-replies.ts";
import type { LockCall } from "../lock-history.ts";
import { claimOf } from "../lock-history.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import { requestName } from "./acknowledged.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

interface Grant {
  readonly group: GroupId;
  readonly index: LogIndex;
  readonly key: string;
}

const placeOf = (node: NodeId, group: GroupId): number => node * 65_536 + group;

export class LockDelivered implements Checker {
  readonly name = "what is granted is told";
  readonly #twins: () => readonly LockMachineTwin[];
  /** The grant that ended each owner's wait. */
  readonly #grants = new Map<string, Grant>();
  readonly #requests = new Map<string, { readonly owner: string; readonly key: string }>();
  /** The number of requests per owner. With more than one, a grant cannot be matched to its request. */
  readonly #asked = new Map<string, number>();
  /** The last known log index, by node and group. */
  readonly #reached = new Map<number, LogIndex>();

  constructor(twins: () => readonly LockMachineTwin[]) {
    this.#twins = twins;
  }

  readonly stepKinds = ["applied", "restored", "asked", "told"] as const;

  onStep(step: Step): void {
    if (step.kind === "applied") {
      this.#reached.set(placeOf(step.node, step.group), step.index);
      for (const operation of step.entry.operations) {
        const isSole = operation.kind === "lock-acquire";
        if (!isSole && operation.kind !== "lock-acquire-all") continue;
        const key = isSole ? operation.key : (operation.keys[0] ?? "");
        this.#requests.set(requestName(operation), { owner: operation.owner, key });
      }
      for (const outcome of step.outcomes) {
        const asked = this.#requests.get(requestName(outcome));
        if (asked === undefined || outcome.ticket !== 0 || !Array.isArray(outcome.reply)) continue;
        this.#grants.set(asked.owner, { group: step.group, index: step.index, key: asked.key });
      }
    } else if (step.kind === "restored") {
      this.#reached.set(placeOf(step.node, step.group), step.appliedIndex);
    } else if (step.kind === "asked") {
      const owner = claimOf(step.call)?.owner;
      if (owner !== undefined) this.#asked.set(owner, (this.#asked.get(owner) ?? 0) + 1);
    } else if (step.kind === "told") {
      this.#told(step.call);
    }
  }

  #told(call: LockCall): void {
    const { ask, outcome, reply, node, interrupted } = call;
    // A missing reply means that the connection broke, so the grant could not be delivered.
    if (ask.kind !== "lock-wait" || interrupted || reply === null || outcome === "answered") return;
    // Allowed by locks.md: "So does a call whose node cannot confirm a late grant."
    if (reply === GRANT_UNCONFIRMED) return;
    const { owner } = ask.operation;
    const keys = ask.operation.kind === "lock-acquire" ? [ask.operation.key] : ask.operation.keys;
    const grant = this.#grants.get(owner);
    if (grant === undefined || this.#asked.get(owner) !== 1) return;
    if ((this.#reached.get(placeOf(node, grant.group)) ?? 0) < grant.index) return;
    // A grant of several locks is delivered only if all of them are still held.
    const isHeld = (key: string): boolean =>
      this.#twins()
        .flatMap((twin) => twin.find(0, key)?.holders ?? [])
        .some((holder) => holder.owner === owner && holder.request !== 0);
    if (!keys.every(isHeld)) return;
    throw new Violation(
      this.name,
      `${owner} is told ${JSON.stringify(reply)}, while node ${node} knows that it holds ${grant.key}`,
    );
  }
}
