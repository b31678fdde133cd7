/**
 * Reaches the cluster while its members change. The node that the user named may itself be removed or restarted, so the
 * client addresses that the members report serve as fallbacks.
 */
import { formatEndpoint, parseEndpoint, type Endpoint } from "../../base/address.ts";
import type { NodeId } from "../../base/ids.ts";
import { viewCluster } from "../../commands/paxos/cluster-view.ts";
import type { NodeStatus } from "../../commands/paxos/paxos-status.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { readDraining } from "../admin/layout.ts";
import type { Membership } from "../admin/member-text.ts";
import type { NodeAddress } from "./node-client.ts";
import { NodeClient, NodeUnreachable } from "./node-client.ts";
import { TRANSIENT_ERROR } from "./patient-client.ts";
import { askStatus } from "../admin/status.ts";

/** It exceeds the time for which a node lets a PAXOS command wait, except during a drain. */
const REPLY_TIMEOUT_MS = 8_000;

/** The node has replied with an error that a retry cannot cure, such as a missing permission. */
export class StatusDenied extends Error {}

interface Contact {
  readonly client: NodeClient;
  readonly status: NodeStatus;
}

export class MemberClient {
  readonly #address: NodeAddress;
  /** By their text form. The user's endpoints come first. */
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #open = new Set<NodeClient>();
  #current: NodeClient | null = null;
  /** The cluster of the first member that replied. */
  #cluster: string | null = null;
  #isClosed = false;

  constructor(address: NodeAddress) {
    this.#address = address;
    for (const endpoint of [address, ...(address.fallbacks ?? [])]) this.#learn(endpoint);
  }

  /** Rejects with `NodeUnreachable` if no member replies, or with {@link StatusDenied}. */
  async membership(): Promise<Membership> {
    const { client, status } = await this.#contact();
    const others: NodeStatus[] = [];
    for (const { node, connected } of status.nodes) {
      const other = node !== status.node && connected ? await askStatus(client, node) : "";
      if (typeof other !== "string") others.push(other);
    }
    for (const other of others) this.#learnFrom(other);
    const view = viewCluster(status, others);
    const isBalanced = status.replicas !== undefined && (view.groups[0]?.leaseMs ?? 0) > 0;
    return { view, draining: isBalanced ? readDraining(await client.call("PAXOS.BALANCE")) : [] };
  }

  /** Uses a connection of its own, so that {@link membership} can report progress meanwhile. */
  async call(words: readonly string[]): Promise<ClientReply> {
    const client = await this.#connect(this.#current?.endpoint ?? this.#address);
    try {
      return await client.call(...words);
    } finally {
      this.#disconnect(client);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const client of this.#open) client.close();
  }

  /** Prefers a member that knows a leader, because a removed node may still list itself as a member. */
  async #contact(): Promise<Contact> {
    const failures = new Set<string>();
    let best: Contact | null = null;
    const current = this.#current?.isOpen === true ? [this.#current] : [];
    for (const target of [...current, ...this.#endpoints.values()]) {
      const contact = await this.#ask(target);
      if (typeof contact === "string") failures.add(contact);
      else if (best === null || hasLeader(contact)) {
        if (best !== null) this.#disconnect(best.client);
        best = contact;
        if (hasLeader(best)) break;
      } else this.#disconnect(contact.client);
    }
    if (best === null) throw new NodeUnreachable([...failures].join(" | "));
    this.#current = best.client;
    this.#cluster = best.status.cluster;
    return best;
  }

  /** Returns a string that describes the problem if the node is unreachable or not a member. */
  async #ask(target: NodeClient | Endpoint): Promise<Contact | string> {
    try {
      const client = target instanceof NodeClient ? target : await this.#connect(target);
      const status = await askStatus(client, null);
      const where = formatEndpoint(client.endpoint);
      if (typeof status === "string") {
        this.#disconnect(client);
        if (TRANSIENT_ERROR.test(status)) return `${where}: ${status}`;
        throw new StatusDenied(`${where}: ${status}`);
      }
      const isOurs = status.cluster === (this.#cluster ?? status.cluster);
      if (isOurs && isMember(status, status.node)) return { client, status };
      this.#disconnect(client);
      return `${where}: node ${status.node} is not a member of the cluster; give the address of a member`;
    } catch (thrown) {
      if (thrown instanceof NodeUnreachable) return thrown.message;
      throw thrown;
    }
  }

  async #connect({ host, port }: Endpoint): Promise<NodeClient> {
    if (this.#isClosed) throw new NodeUnreachable("the command has ended");
    const address = { ...this.#address, host, port, fallbacks: [] };
    const client = await NodeClient.open(address, REPLY_TIMEOUT_MS);
    this.#open.add(client);
    if (this.#isClosed as boolean) client.close();
    return client;
  }

  #disconnect(client: NodeClient): void {
    client.close();
    this.#open.delete(client);
  }

  #learnFrom({ node, nodes, clients }: NodeStatus): void {
    const peer = parseEndpoint(nodes.find((each) => each.node === node)?.address ?? "");
    const host = clients.host || (peer.ok ? peer.endpoint.host : "");
    const tlsPort = this.#address.tls === undefined ? undefined : clients.ports.get("tls");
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
