/**
 * The rules for probes. A probe is a handshake in which the dialer presents itself as empty, so that neither node
 * stores anything, opens a link or dials back.
 */
import type { NodeId } from "../base/ids.ts";
import type { ProbeResult } from "../base/ports.ts";
import type { DialOutcome } from "./dialing.ts";
import type { Identity, Refusal } from "./handshake.ts";
import { rejectionOf } from "./rejections.ts";

/** A node that rejects a working member for one of these causes has met other nodes under the same ids. */
const FOREIGN_DATA_CODES: readonly string[] = ["incarnation", "older-state", "copy", "unknown"];

/** Checks a node that `self` has never met. The ordinary handshake cannot tell it from a member that joined earlier. */
export function refuseNewcomer(self: Identity, other: Identity): Refusal | null {
  if (other.isServing === true) return { code: "cluster", reason: foreignData(other.node) };
  const bootstraps = other.isEmpty === true && other.initialMembers !== "";
  if (!bootstraps || other.initialMembers === self.initialMembers) return null;
  return {
    code: "peers",
    reason: `node ${other.node} is bootstrapping a new cluster; start it with an empty data directory and --join yes`,
  };
}

export function probeResult(node: NodeId, outcome: DialOutcome): ProbeResult {
  if (outcome.kind === "unreachable") return { kind: "unreachable", reason: outcome.problem };
  const rejection = rejectionOf(outcome);
  if (rejection === null) return { kind: "reached" };
  const isForeign = outcome.kind === "refused-there" && FOREIGN_DATA_CODES.includes(outcome.code);
  return { kind: "rejected", reason: isForeign ? foreignData(node) : rejection.reason };
}

function foreignData(node: NodeId): string {
  return `node ${node} has the data of another cluster with the same --cluster-id; correct the address, or start the node with an empty data directory and --join yes`;
}
