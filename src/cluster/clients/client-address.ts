/** The addresses at which clients reach this node. */
import { formatEndpoint, parseEndpoint } from "../../base/address.ts";
import type { NodeContext } from "../../router/node-context.ts";

export function clientAddress(
  { self, members, options: { clients } }: NodeContext,
  port: number,
): string {
  const peer = parseEndpoint(members.find(({ id }) => id === self)?.address ?? "");
  const host = clients?.host || (peer.ok ? peer.endpoint.host : "");
  return formatEndpoint({ host, port });
}

/** Returns an empty string if the node has no TLS port. */
export function tlsAddress(context: NodeContext): string {
  const port = context.options.clients?.ports.get("tls");
  return port === undefined ? "" : clientAddress(context, port);
}
