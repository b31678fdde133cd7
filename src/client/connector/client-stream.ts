/** The stream that ioredis uses instead of a socket. Its other end is an agent in the same process. */
import { Duplex } from "node:stream";
import type { Agent } from "../../agent/agent.ts";
import type { PipeEvents } from "../../agent/ports.ts";

const LONGEST_TIMER_MS = 2 ** 31 - 1;

/**
 * A client's writes per event loop iteration that leave at once despite TLS. A TLS socket of its own would send one.
 * Later ones are encrypted together, which keeps bursts fast.
 */
const IMMEDIATE_TLS_WRITES = 2;

export interface ClientStreamOwner {
  /** Called when the agent closes the connection. */
  onClosing(): void;
  flushTls(): void;
}

/**
 * A write reaches the node's socket during the call, because programs renew a lease before synchronous work, and unlock
 * in exit handlers. Everything else happens in a later tick, so that the client never runs inside a call of the agent.
 */
export class ClientStream extends Duplex {
  readonly #agent: Agent;
  readonly #owner: ClientStreamOwner;
  readonly #events: PipeEvents;
  /** Keeps the process alive as a socket would. The agent's own sockets and timers do not. */
  readonly #keepAlive = setInterval(() => undefined, LONGEST_TIMER_MS);
  #isPaused = false;
  /** Completes the client's write once the agent reads again. */
  #onResumed: (() => void) | null = null;
  #isFull = false;
  #writesInIteration = 0;

  constructor(agent: Agent, owner: ClientStreamOwner) {
    super({ allowHalfOpen: false });
    const end = (): void => process.nextTick(() => this.push(null));
    const resume = (): void => {
      this.#isPaused = false;
      if (this.#onResumed !== null) process.nextTick(this.#onResumed);
      this.#onResumed = null;
    };
    this.#agent = agent;
    this.#owner = owner;
    this.#events = agent.accept(
      {
        write: (bytes) => this.#deliver(bytes),
        end,
        close: () => {
          owner.onClosing();
          resume();
          end();
        },
        destroy: () => process.nextTick(() => this.destroy()),
        pause: () => void (this.#isPaused = true),
        resume,
      },
      0,
    );
  }

  ref(): this {
    this.#keepAlive.ref();
    return this;
  }

  unref(): this {
    this.#keepAlive.unref();
    return this;
  }

  /** ioredis calls this method and the next on every stream. They mean nothing without a network. */
  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  override _read(): void {
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#events.drained();
  }

  override _writev(chunks: readonly { readonly chunk: Uint8Array }[], done: () => void): void {
    // The agent keeps the bytes, and the client may reuse its buffers.
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
    if (bytes.length > 0) this.#events.data(bytes);
    this.#agent.flush();
    this.#writesInIteration += 1;
    if (this.#writesInIteration === 1) setImmediate(() => (this.#writesInIteration = 0));
    if (this.#writesInIteration <= IMMEDIATE_TLS_WRITES) this.#owner.flushTls();
    if (this.#isPaused) this.#onResumed = done;
    else done();
  }

  override _final(done: () => void): void {
    this.#events.ended();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearInterval(this.#keepAlive);
    this.#events.failed("the connection was closed");
    done(error);
  }

  #deliver(bytes: Uint8Array): boolean {
    if (this.destroyed) return true;
    process.nextTick(() => this.destroyed || this.push(bytes));
    this.#isFull ||= this.readableLength >= this.readableHighWaterMark;
    return !this.#isFull;
  }
}
