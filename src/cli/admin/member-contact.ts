/**
 * Reaches the cluster while its members change. The node that the user named may itself be removed or restarted, so the
 * client addresses that the members report serve as fallbacks.
 */
import { formatEndpoint, parseEndpoint, type Endpoint } from "../../base/address.ts";
import type { NodeId } from "../../base/ids.ts";
import { viewCluster } from "../../commands/paxos/cluster-view.ts";
import type { NodeStatus } from "../../admin/status.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { type ClusterClient, failureOf } from "../connection/cluster-client.ts";
import { NodeClient, NodeUnreachable } from "../connection/node-client.ts";
import { askPeers, askStatus, askStranded } from "../connection/node-status.ts";
import { Unavailable } from "../output/complain.ts";
import { readDraining } from "./layout.ts";
import type { Membership } from "./member-text.ts";

interface Contact {
  readonly client: NodeClient;
  readonly status: NodeStatus;
}

export class MemberContact {
  readonly #cluster: ClusterClient;
  /** Keyed by `host:port`. The user's endpoints come first. */
  readonly #endpoints = new Map<string, Endpoint>();
  #current: NodeClient | null = null;
  /** The cluster of the first member that replied. */
  #clusterId: string | null = null;

  constructor(cluster: ClusterClient) {
    this.#cluster = cluster;
    const { address } = cluster;
    for (const endpoint of [address, ...(address.fallbacks ?? [])]) this.#learn(endpoint);
  }

  /** Rejects with `NodeUnreachable` if no member replies, or with `CommandFailed` if a retry cannot help. */
  async membership(): Promise<Membership> {
    const { client, status } = await this.#contact();
    const others = await askPeers(client, status);
    for (const other of others) this.#learnFrom(other);
    const view = viewCluster(status, others);
    const isBalanced = status.replicas !== undefined && (view.groups[0]?.leaseMs ?? 0) > 0;
    const draining = isBalanced ? readDraining(await client.call("PAXOS.BALANCE")) : [];
    return { view, statuses: [status, ...others], draining };
  }

  /** Returns warnings about the agents that depend on the running nodes `leaving`. */
  async stranded(leaving: readonly NodeId[]): Promise<string[]> {
    return askStranded(this.#current ?? (await this.#contact()).client, leaving);
  }

  /** Sends a command once, on a connection of its own, so that {@link membership} can report progress meanwhile. */
  async attempt(words: readonly string[]): Promise<ClientReply | Unavailable> {
    try {
      const client = await this.#cluster.connectTo(
        this.#current?.endpoint ?? this.#cluster.address,
      );
      return await client.call(...words).finally(() => client.close());
    } catch (thrown) {
      if (thrown instanceof Unavailable) return thrown;
      throw thrown;
    }
  }

  /** Connects to a member, preferably one that knows a leader, because a removed node may still list itself as a member. */
  async #contact(): Promise<Contact> {
    const failures = new Set<string>();
    let best: Contact | null = null;
    const current = this.#current?.isOpen === true ? [this.#current] : [];
    for (const target of [...current, ...this.#endpoints.values()]) {
      const contact = await this.#ask(target);
      if (typeof contact === "string") failures.add(contact);
      else if (best === null || hasLeader(contact)) {
        if (best !== null) best.client.close();
        best = contact;
        if (hasLeader(best)) break;
      } else contact.client.close();
    }
    if (best === null) throw new NodeUnreachable([...failures].join(" | "));
    this.#current = best.client;
    this.#clusterId = best.status.cluster;
    return best;
  }

  /** Returns a string that describes the problem if the node is unreachable or not a member. */
  async #ask(target: NodeClient | Endpoint): Promise<Contact | string> {
    try {
      const client = target instanceof NodeClient ? target : await this.#cluster.connectTo(target);
      const status = await askStatus(client, null);
      const where = formatEndpoint(client.endpoint);
      if (typeof status === "string") {
        client.close();
        throw failureOf({ text: status }, `${where}: ${status}`);
      }
      const isOurs = status.cluster === (this.#clusterId ?? status.cluster);
      if (isOurs && isMember(status, status.node)) return { client, status };
      client.close();
      return `${where}: node ${status.node} is not a member of the cluster; give the address of a member`;
    } catch (thrown) {
      if (thrown instanceof Unavailable) return thrown.message;
      throw thrown;
    }
  }

  #learnFrom({ node, nodes, clients }: NodeStatus): void {
    const peer = parseEndpoint(nodes.find((each) => each.node === node)?.address ?? "");
    const host = clients.host || (peer.ok ? peer.endpoint.host : "");
    const tlsPort = this.#cluster.address.tls === undefined ? undefined : clients.ports.get("tls");
    const port = tlsPort ?? clients.ports.get("plain");
    if (host !== "" && port !== undefined) this.#learn({ host, port });
  }

  #learn({ host, port }: Endpoint): void {
    this.#endpoints.set(formatEndpoint({ host, port }), { host, port });
  }
}

function isMember({ nodes }: NodeStatus, id: NodeId): boolean {
  return nodes.some(({ node }) => node === id);
}

function hasLeader({ status }: Contact): boolean {
  return (status.groups[0]?.leader ?? 0) !== 0;
}
