/**
 * A *verdict* is a peer's proof that this node must never serve again with its data directory. Peers deliver it as a
 * refusal in the handshake. The node stores it and exits [D1].
 */
import type { NodeId } from "../base/ids.ts";
import type { RefusalCode } from "./handshake.ts";

export type VerdictKind = "removed" | "emptied" | "rolled-back" | "replaced" | "duplicate";

export interface Verdict {
  readonly kind: VerdictKind;
  /** The peer that rejected this node. */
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

/** Returns the permanent rejection that a peer's answer contains, or null. */
export function verdictOf(peer: NodeId, answer: PeerAnswer): Verdict | null {
  if (answer.kind !== "refused") return null;
  const kind = RULES.get(answer.code)?.kind;
  return kind === undefined ? null : { kind, peer, reason: answer.reason };
}

export function isVerdictCode(code: string): boolean {
  return RULES.has(code);
}

/** The known facts about the sender of a handshake reply. A rejection does not identify its sender. */
export type Sender =
  /** The sender opened the connection, and this node has accepted its identity. */
  | { readonly kind: "caller"; readonly isEmpty: boolean; readonly isServing: boolean }
  /** The sender replied at a peer's address, which a node of another cluster may have taken over. */
  | {
      readonly kind: "address";
      readonly isInMemberList: boolean;
      /** True if no other address is known for the peer. */
      readonly isOnlyAddress: boolean;
      readonly hasMetPeer: boolean;
    };

export interface Listener {
  /** True until the bootstrap check has passed. */
  readonly isEmpty: boolean;
  /** True if this node's own roster lists its data directory, and lacks no initial member that is still a peer. */
  readonly isInRoster: boolean;
}

/**
 * False for an answer that may come from another cluster with the same ID, because a mistaken permanent rejection
 * causes an outage.
 */
export function isCredible(answer: PeerAnswer, sender: Sender, self: Listener): boolean {
  const code = answer.kind === "refused" ? answer.code : "";
  if (RULES.get(code)?.identifiesSender === true) return true;
  // A node in the roster was emptied only if it has bootstrapped a second cluster. The first one then still has a leader,
  // unlike a node that is left over from an earlier cluster.
  const isContradicted = code === "incarnation" && self.isInRoster;
  if (sender.kind === "caller") return !sender.isEmpty && (!isContradicted || sender.isServing);
  if (self.isEmpty) return true;
  // A previously connected peer knows this data directory. If it has since recorded another one, it reports
  // the mismatch when it dials this node.
  if (isContradicted || (code === "incarnation" && sender.hasMetPeer)) return false;
  return code === "replaced" ? sender.isInMemberList : sender.isOnlyAddress;
}
