/** A connection for commands that follow long work in the cluster. It reconnects, and tells transient failures from replies. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { complain, EXIT } from "../output/complain.ts";
import type { NodeAddress } from "./node-client.ts";
import { NodeClient, NodeUnreachable, rotated } from "./node-client.ts";
import { stopSignal, unlessStopped } from "../unless-stopped.ts";

/** The reply timeout. It exceeds a node's default request timeout, so that the node's own error arrives first. */
const REPLY_TIMEOUT_MS = 10_000;
/** How long to keep following the work while no node replies, for example during a restart. */
export const RETRY_LIMIT_MS = 30_000;
/** Matches transient errors, after which the request is retried. */
export const TRANSIENT_ERROR = /^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /;

interface Following {
  readonly pollMs: number;
  /** Tells the user how to continue. */
  readonly hint: string;
  /** The message after Ctrl-C. */
  readonly interrupted?: string;
}

/** Repeats `step` until it returns true, or the user interrupts it, or it returns transient failures for too long. */
export async function follow(
  step: () => Promise<boolean | string>,
  { pollMs, hint, interrupted = `interrupted; ${hint}` }: Following,
): Promise<void> {
  const stop = stopSignal();
  let heardMs = performance.now();
  while (!stop.aborted) {
    const outcome = await unlessStopped(step(), stop);
    if (outcome === null) break;
    if (outcome === true) return;
    if (outcome === false) heardMs = performance.now();
    else if (performance.now() - heardMs > RETRY_LIMIT_MS) {
      complain(`${outcome}; ${hint}`, EXIT.unavailable);
      return;
    }
    await sleep(pollMs, null, { signal: stop }).catch(() => null);
  }
  complain(interrupted, EXIT.interrupted);
}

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
