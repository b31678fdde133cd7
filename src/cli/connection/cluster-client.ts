/**
 * The connection of a CLI command to its cluster. It reconnects and fails over, but never sends a request twice: a
 * command repeats its idempotent requests with `retry.ts`.
 */
import { classify } from "../../admin/errors.ts";
import type { Endpoint } from "../../base/address.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { CommandFailed, Unavailable } from "../output/complain.ts";
import { NodeClient, NodeUnreachable, rotated, type NodeAddress } from "./node-client.ts";

/** Exceeds a node's default request timeout, so that the node's own error arrives first. */
const REPLY_TIMEOUT_MS = 10_000;

/** Runs `use` with a client, and then closes it. A wrong address or login fails at once, before any retries begin. */
export async function withCluster<Result>(
  address: NodeAddress,
  use: (cluster: ClusterClient) => Promise<Result>,
  replyTimeoutMs?: number,
): Promise<Result> {
  const cluster = new ClusterClient(address, replyTimeoutMs);
  try {
    await cluster.connect();
    return await use(cluster);
  } finally {
    cluster.close();
  }
}

/** Like {@link withCluster}, for requests that must all go to the same node. */
export function withNode<Result>(
  address: NodeAddress,
  use: (node: NodeClient) => Promise<Result>,
  replyTimeoutMs?: number,
): Promise<Result> {
  return withCluster(address, async (cluster) => use(await cluster.connect()), replyTimeoutMs);
}

/** Converts an error reply into `Unavailable` if another node may serve the request, and else into `CommandFailed`. */
export function failureOf(reply: { readonly text: string }, message = reply.text): CommandFailed {
  const isTransient = classify(reply).retry === "elsewhere";
  return isTransient ? new Unavailable(message) : new CommandFailed(message);
}

export class ClusterClient {
  readonly #replyTimeoutMs: number;
  #address: NodeAddress;
  #connections: NodeClient[] = [];
  #current: NodeClient | null = null;
  /** Concurrent requests share one attempt to connect. */
  #opening: Promise<NodeClient> | null = null;
  #isClosed = false;

  constructor(address: NodeAddress, replyTimeoutMs = REPLY_TIMEOUT_MS) {
    this.#address = address;
    this.#replyTimeoutMs = replyTimeoutMs;
  }

  /** The endpoints are in the order in which the next connection tries them. */
  get address(): NodeAddress {
    return this.#address;
  }

  /** Returns the current connection, or opens one to the first node that replies. Rejects with `NodeUnreachable`. */
  async connect(): Promise<NodeClient> {
    if (this.#current?.isOpen === true) return this.#current;
    try {
      this.#current = await (this.#opening ??= this.#open(this.#address));
      return this.#current;
    } finally {
      this.#opening = null;
    }
  }

  /** Opens an additional connection, with the same login. It is closed with this client at the latest. */
  connectTo({ host, port }: Endpoint): Promise<NodeClient> {
    return this.#open({ ...this.#address, host, port, fallbacks: [] });
  }

  /** Returns a successful reply. Rejects with `Unavailable` after a transient failure, and else with `CommandFailed`. */
  async request(...words: readonly string[]): Promise<ClientReply> {
    const reply = await this.attempt(...words);
    if (reply instanceof Unavailable) throw reply;
    if (isErrorReply(reply)) throw failureOf(reply);
    return reply;
  }

  /** Like {@link request}, but returns a transient failure or any other error reply as a value. */
  async attempt(...words: readonly string[]): Promise<ClientReply | Unavailable> {
    try {
      const node = await this.connect();
      const reply = await node.call(...words);
      const failure = isErrorReply(reply) ? failureOf(reply) : null;
      if (!(failure instanceof Unavailable)) return reply;
      // Concurrent requests that fail on one connection must not skip several addresses.
      if (node.isOpen) this.failOver();
      return failure;
    } catch (thrown) {
      if (thrown instanceof NodeUnreachable) return thrown;
      throw thrown;
    }
  }

  /** Switches to the next address, if there is one. Reconnecting is not enough: a node that is cut off still replies. */
  failOver(): void {
    if ((this.#address.fallbacks ?? []).length === 0) return;
    this.#current?.close();
    this.#address = rotated(this.#address);
  }

  /** Fails all pending and later requests. */
  close(): void {
    this.#isClosed = true;
    for (const node of this.#connections) node.close();
  }

  async #open(address: NodeAddress): Promise<NodeClient> {
    if (this.#isClosed) throw new NodeUnreachable("the command has ended");
    const node = await NodeClient.open(address, this.#replyTimeoutMs);
    this.#connections = [...this.#connections.filter(({ isOpen }) => isOpen), node];
    if (this.#isClosed as boolean) node.close();
    return node;
  }
}
