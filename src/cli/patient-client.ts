/** A connection for commands that follow long work in the cluster. It reconnects, and tells transient failures from replies. */
import type { ClientReply } from "../resp/reply-parser.ts";
import { isErrorReply } from "../resp/reply-parser.ts";
import type { NodeAddress } from "./node-client.ts";
import { NodeClient, NodeUnreachable, rotated } from "./node-client.ts";

/** The reply timeout. It exceeds a node's default request timeout, so that the node's own error arrives first. */
const REPLY_TIMEOUT_MS = 10_000;
/** How long to keep following the work while no node replies, for example during a restart. */
export const RETRY_LIMIT_MS = 30_000;
/** Matches transient errors, after which the request is retried. */
export const TRANSIENT_ERROR = /^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /;

export class PatientClient {
  #address: NodeAddress;
  #client: NodeClient | null = null;
  /** Concurrent requests share one attempt to connect. */
  #opening: Promise<NodeClient> | null = null;
  #isClosed = false;

  constructor(address: NodeAddress) {
    this.#address = address;
  }

  /** Call this before retries begin, so that a wrong address fails immediately. Rejects with `NodeUnreachable`. */
  async connect(): Promise<NodeClient> {
    if (this.#client?.isOpen !== true) {
      this.#opening ??= NodeClient.open(this.#address, REPLY_TIMEOUT_MS);
      try {
        this.#client = await this.#opening;
      } finally {
        this.#opening = null;
      }
    }
    if (this.#isClosed) this.#client.close();
    return this.#client;
  }

  /** Returns the reply, or a string that describes a transient failure. After a transient error, the next address is used. */
  async call(...words: readonly string[]): Promise<{ readonly reply: ClientReply } | string> {
    try {
      const client = await this.connect();
      const reply = await client.call(...words);
      if (!isErrorReply(reply) || !TRANSIENT_ERROR.test(reply.text)) return { reply };
      if (client.isOpen && (this.#address.fallbacks ?? []).length > 0) {
        client.close();
        this.#address = rotated(this.#address);
      }
      return reply.text;
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      return thrown.message;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#client?.close();
  }
}
