/** A connection for commands that follow long work in the cluster. It reconnects, and tells transient failures from replies. */
import type { ClientReply } from "../resp/reply-parser.ts";
import { isErrorReply } from "../resp/reply-parser.ts";
import type { NodeAddress } from "./node-client.ts";
import { NodeClient, NodeUnreachable } from "./node-client.ts";

/** The reply timeout. It exceeds a node's default request timeout, so that the node's own error arrives first. */
const REPLY_TIMEOUT_MS = 10_000;
/** How long to keep following the work while no node replies, for example during a restart. */
export const RETRY_LIMIT_MS = 30_000;
/** Matches transient errors, after which the request is retried. */
export const TRANSIENT_ERROR = /^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /;

export class PatientClient {
  readonly #address: NodeAddress;
  #client: NodeClient | null = null;
  #isClosed = false;

  constructor(address: NodeAddress) {
    this.#address = address;
  }

  /** Call this before retries begin, so that a wrong address fails immediately. Rejects with `NodeUnreachable`. */
  async connect(): Promise<NodeClient> {
    if (this.#client?.isOpen !== true)
      this.#client = await NodeClient.open(this.#address, REPLY_TIMEOUT_MS);
    if (this.#isClosed) this.#client.close();
    return this.#client;
  }

  /** Returns the reply, or a string that describes a transient failure. */
  async call(...words: readonly string[]): Promise<{ readonly reply: ClientReply } | string> {
    try {
      const reply = await (await this.connect()).call(...words);
      return isErrorReply(reply) && TRANSIENT_ERROR.test(reply.text) ? reply.text : { reply };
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
