/** Learns the addresses of a cluster's nodes from the lists that they announce. */
import type { AddressList } from "./address-list.ts";
import type { NodesFrame } from "./frames.ts";
import type { NodeLink, LinkedStream } from "./link.ts";
import type { TargetList } from "./target-list.ts";

/** Prefers the list of the `current` link. Nodes notice a change at different times, so their lists are not mixed. */
export function learnAddresses<Stream extends LinkedStream>(
  addresses: AddressList,
  targets: TargetList<Stream>,
  clusterName: string,
  current: NodeLink<Stream> | null,
): void {
  if (!addresses.followsNodes) return;
  const open = targets.open();
  for (const link of open) link.requestNodes();
  const sources = open.filter(
    ({ nodes, status }) => nodes?.cluster === clusterName && status?.state !== "unready",
  );
  const nodes = (sources.find((link) => link === current) ?? sources[0])?.nodes ?? null;
  if (nodes !== null && addresses.learn(nodes)) targets.arrange();
  for (const target of targets.all) {
    const ip = sources.map((link) => ipOf(target.address, link.nodes)).find((each) => each !== "");
    if (ip !== undefined) target.announceIp(ip);
  }
}

/** A node names no IP address for itself, or for a peer that is down. */
function ipOf(address: string, nodes: NodesFrame | null): string {
  return nodes?.ips?.[nodes.addresses.indexOf(address)] ?? "";
}
