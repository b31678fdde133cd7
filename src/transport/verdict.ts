/**
 * A *verdict* is a peer's proof that this node must never serve again with its data directory. Peers deliver it as a
 * refusal in the handshake. The node stores it and exits [D1].
 */
import type { NodeId } from "../base/ids.ts";
import type { RefusalCode } from "./handshake.ts";

export type VerdictKind = "removed" | "emptied" | "rolled-back" | "replaced" | "duplicate";

export interface Verdict {
  readonly kind: VerdictKind;
  /** The node that delivered it. */
  readonly peer: NodeId;
  /** The text of the refusal. */
  readonly reason: string;
}

/** How one handshake with another node ended, whichever side dialled. */
export type PeerAnswer =
  | { readonly kind: "accepted" }
  /** There was no answer, or none that says anything about this node's past. */
  | { readonly kind: "unknown" }
  /** A node with data has refused this one. */
  | { readonly kind: "refused"; readonly code: string; readonly reason: string };

interface Rule {
  readonly kind: VerdictKind;
  /** True if the sender must know this node's directory ID to send the refusal, so it cannot be of another cluster. */
  readonly identifiesSender: boolean;
}

const RULES: ReadonlyMap<string, Rule> = new Map<RefusalCode, Rule>([
  ["retired", { kind: "removed", identifiesSender: true }],
  ["older-state", { kind: "rolled-back", identifiesSender: true }],
  ["copy", { kind: "rolled-back", identifiesSender: true }],
  ["duplicate", { kind: "duplicate", identifiesSender: true }],
  ["incarnation", { kind: "emptied", identifiesSender: false }],
  ["replaced", { kind: "replaced", identifiesSender: false }],
]);

/** Returns null if the answer is no verdict. */
export function verdictOf(peer: NodeId, answer: PeerAnswer): Verdict | null {
  if (answer.kind !== "refused") return null;
  const kind = RULES.get(answer.code)?.kind;
  return kind === undefined ? null : { kind, peer, reason: answer.reason };
}

export function isVerdictCode(code: string): boolean {
  return RULES.has(code);
}

/** True for a refusal that can be believed whatever address it comes from. */
export function identifiesSender(answer: PeerAnswer): boolean {
  return answer.kind === "refused" && RULES.get(answer.code)?.identifiesSender === true;
}
