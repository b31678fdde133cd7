/** Fetches the status of nodes. */
import { readStatus, type NodeStatus } from "../../admin/status.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { NodeClient } from "./node-client.ts";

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
