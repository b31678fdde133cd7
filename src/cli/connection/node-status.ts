/** Fetches the status of nodes. */
import { readStatus, type NodeStatus } from "../../admin/status.ts";
import type { NodeId } from "../../base/ids.ts";
import { fleetOf, strandingWarnings, type Fleet } from "../../commands/paxos/fleet.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { NodeUnreachable, type NodeClient } from "./node-client.ts";

/** Gets a node's status through the connected node. Returns a string that describes the problem if that fails. */
export async function askStatus(
  client: NodeClient,
  node: number | null,
): Promise<NodeStatus | string> {
  const reply = await client.call("PAXOS.STATUS", ...(node === null ? [] : [String(node)]));
  if (isErrorReply(reply)) return reply.text;
  return readStatus(reply) ?? "this version cannot parse the reply to PAXOS.STATUS";
}

/** Gets the status of the connected node's peers. A peer that does not reply is left out, so a view shows it as down. */
export async function askPeers(client: NodeClient, own: NodeStatus): Promise<NodeStatus[]> {
  const peers: NodeStatus[] = [];
  for (const { node, connected } of own.nodes) {
    if (node === own.node || !connected) continue;
    const status = await askStatus(client, node);
    if (typeof status !== "string") peers.push(status);
  }
  return peers;
}

/** Gets the agents of `nodes` through the connected node. */
export async function askFleet(client: NodeClient, nodes: readonly NodeId[]): Promise<Fleet> {
  const replies = new Map<NodeId, unknown>();
  for (const node of nodes)
    replies.set(node, await client.call("PAXOS.STATUS", "AGENTS", String(node)));
  return fleetOf(replies);
}

/** Returns warnings about the agents that depend on the running nodes `leaving`. A failed check is a warning too. */
export async function askStranded(
  client: NodeClient,
  leaving: readonly NodeId[],
): Promise<string[]> {
  try {
    // An agent reports to the node that it uses, so the other nodes list no agent that depends on these.
    return strandingWarnings(await askFleet(client, leaving), leaving);
  } catch (thrown) {
    return uncheckedAgents(thrown);
  }
}

export function uncheckedAgents(thrown: unknown): string[] {
  if (!(thrown instanceof NodeUnreachable)) throw thrown;
  return [`the agents could not be checked: ${thrown.message}`];
}
