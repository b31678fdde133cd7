/** Remembers the last failed handshake with each node, so that the status can distinguish a rejected node from one that is down. */
import type { Millis, NodeId } from "../base/ids.ts";
import type { DialOutcome } from "./dialing.ts";
import { isVerdictCode } from "./verdict.ts";

export interface Rejection {
  readonly code: string;
  readonly reason: string;
}

/** Causes which show that the process at an address is not the wanted node. */
const STRANGER_CODES: readonly string[] = ["node", "itself", "cluster", "replaced", "protocol"];

/** Returns null if the dial succeeded or nothing answered. */
export function rejectionOf(outcome: DialOutcome): Rejection | null {
  switch (outcome.kind) {
    case "refused-there":
      return { code: outcome.code, reason: outcome.reason };
    case "refused-here":
      return outcome.refusal;
    case "strange":
      return { code: outcome.code, reason: `it ${outcome.problem}` };
    case "linked":
    case "knocked":
    case "unreachable":
      return null;
  }
}

export function isFromStranger({ code }: Rejection): boolean {
  return STRANGER_CODES.includes(code);
}

export class Rejections {
  readonly #keepMs: Millis;
  readonly #nowMs: () => Millis;
  readonly #last = new Map<NodeId, Rejection & { readonly atMs: Millis }>();

  /** `keepMs` must exceed the longest wait between two dials. */
  constructor(keepMs: Millis, nowMs: () => Millis) {
    this.#keepMs = keepMs;
    this.#nowMs = nowMs;
  }

  add(node: NodeId, { code, reason }: Rejection): void {
    this.#last.set(node, { code, reason, atMs: this.#nowMs() });
  }

  clear(node: NodeId): void {
    this.#last.delete(node);
  }

  /** Call this when a node is added or gets a new address, which may have cured the cause. */
  expire(node: NodeId): void {
    const last = this.#last.get(node);
    if (last !== undefined) this.#last.set(node, { ...last, atMs: -Infinity });
  }

  /**
   * Returns the node's recent rejection, or null. A permanent rejection does not expire, because the node exits on
   * receiving it.
   */
  of(node: NodeId): Rejection | null {
    const last = this.#last.get(node);
    if (last === undefined) return null;
    const isCurrent =
      (isVerdictCode(last.code) && !isFromStranger(last)) ||
      this.#nowMs() - last.atMs < this.#keepMs;
    return isCurrent ? { code: last.code, reason: last.reason } : null;
  }
}
