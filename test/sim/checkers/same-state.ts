/**
 * Checks that replicas at the same log index have the same timestamp, replies and digest, including replicas
 * restored from a checkpoint or snapshot. A digest reads every key, so digests are compared only periodically
 * and at the end.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Checker, Step, WorldView } from "./checker.ts";
import { Violation } from "./checker.ts";

/** Log indexes between two digests of a group. */
const DIGEST_EVERY = 16;

interface Facts {
  readonly nowMs: number;
  readonly replies: readonly Reply[];
  readonly digest: string | null;
}

/** Compares two replies by value. */
export function sameReply(one: Reply, other: Reply): boolean {
  if (one === other) return true;
  if (typeof one !== "object" || typeof other !== "object") return false;
  if (one === null || other === null) return false;
  if (Array.isArray(one)) {
    const others = other as readonly Reply[];
    return (
      Array.isArray(other) &&
      one.length === others.length &&
      one.every((item: Reply, position) => sameReply(item, others[position] ?? null))
    );
  }
  if (!("kind" in one) || !("kind" in other) || one.kind !== other.kind) return false;
  if ("text" in one && "text" in other) return one.text === other.text;
  return !("text" in one || "text" in other);
}

export class SameState implements Checker {
  readonly name = "replicas are equal";
  readonly #facts: Map<LogIndex, Facts>[];
  /** How many digests were compared with an earlier one. */
  compared = 0;

  constructor(groups: number) {
    this.#facts = Array.from({ length: groups }, () => new Map<LogIndex, Facts>());
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied") return;
    const { group, index, entry, replies, machine, node } = step;
    const facts = this.#of(group);
    const known = facts.get(index);
    const digest = index % DIGEST_EVERY === 0 ? machine.digest() : null;
    if (known === undefined) {
      facts.set(index, { nowMs: entry.nowMs, replies, digest });
      return;
    }
    const same =
      known.nowMs === entry.nowMs &&
      known.replies.length === replies.length &&
      known.replies.every((reply, position) => sameReply(reply, replies[position] ?? null));
    if (!same) {
      throw new Violation(
        this.name,
        `node ${node} answers log index ${index} of group ${group} otherwise`,
      );
    }
    if (digest === null) return;
    this.compared += 1;
    if (digest !== known.digest) {
      throw new Violation(
        this.name,
        `node ${node} has digest ${digest} after log index ${index} of group ${group}, another had ${known.digest ?? "none"}`,
      );
    }
  }

  /** Compares the replicas that are currently at the same log index. */
  onState(world: WorldView): void {
    const digests = new Map<string, { readonly node: number; readonly digest: string }>();
    for (const node of world.nodes) {
      for (const { id, machine } of node.groups) {
        if (machine.isMidEntry === true) continue;
        const place = `group ${id} log index ${machine.appliedIndex}`;
        const digest = machine.digest();
        const known = digests.get(place);
        if (known === undefined) {
          digests.set(place, { node: node.id, digest });
          continue;
        }
        this.compared += 1;
        if (known.digest !== digest) {
          throw new Violation(
            this.name,
            `${place} is ${digest} on node ${node.id} and ${known.digest} on node ${known.node}`,
          );
        }
      }
    }
  }

  #of(group: GroupId): Map<LogIndex, Facts> {
    return this.#facts[group] ?? new Map<LogIndex, Facts>();
  }
}
