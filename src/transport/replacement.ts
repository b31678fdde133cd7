/**
 * The evidence that a restore has replaced a node's cluster [D5]. A node of the restored cluster must answer in place
 * of a member that the restored copy lists. A machine that the old cluster added later shows only that a copy was
 * restored on it once, for example in a drill.
 */
import type { NodeId } from "../base/ids.ts";
import type { Roster } from "../base/identity/roster.ts";
import { replacedDirectories } from "../base/identity/roster.ts";
import type { Identity, Refusal } from "./handshake.ts";

/** The format of a refusal can never change, so the evidence is part of its text. */
const EVIDENCE = /, whose data directory was ([^;]+)/;

/** Returns the refusal for a node of a replaced cluster that has dialled its peer `expected`, or null. */
export function refuseReplaced(
  self: Identity,
  other: Identity,
  { roster, expected }: { readonly roster: Roster; readonly expected: NodeId },
): Refusal | null {
  if (self.clusterId === other.clusterId) return null;
  const directories = replacedDirectories(roster, other.clusterId);
  if (directories === null) return null;
  // Unrelated clusters often share the default ID.
  if ((directories.get(other.node) ?? other.incarnation) !== other.incarnation) return null;
  const directory = directories.get(expected);
  if (directory === undefined && directories.size > 0 && !isInitialMember(other, expected))
    return null;
  const address = self.address === "" ? "" : ` at ${self.address}`;
  const evidence = directory === undefined ? "" : `, whose data directory was ${directory}`;
  return {
    code: "replaced",
    reason: `cluster "${other.clusterId}" was restored into cluster "${self.clusterId}", and its node ${self.node}${address} answers in place of node ${expected}${evidence}`,
  };
}

/**
 * True if the refusal that `self` received at the address of a peer concerns its own cluster. `peer.directory` is null
 * if no such peer has ever been seen. The refusal names no directory if the copy has none for the peer.
 */
export function provesReplacement(
  reason: string,
  self: Identity,
  peer: { readonly node: NodeId; readonly directory: string | null },
): boolean {
  if (peer.directory === null) return isInitialMember(self, peer.node);
  return (EVIDENCE.exec(reason)?.[1] ?? peer.directory) === peer.directory;
}

export function initialMemberIds({ initialMembers }: Identity): NodeId[] {
  return initialMembers === ""
    ? []
    : initialMembers.split(",").map((each) => Number(each.split("=")[0]));
}

function isInitialMember(identity: Identity, node: NodeId): boolean {
  return initialMemberIds(identity).includes(node);
}
