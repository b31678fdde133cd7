/**
 * The states of a client connection, and the ways to close it.
 *
 * To close gracefully, the connection replies to all commands that it has read, sends FIN and waits for the
 * client to close. {@link ConnectionLifecycle.closeIfOverdue} limits that wait.
 */
import type { Socket } from "node:net";
import type { ConnectionOutput } from "./connection-output.ts";

/** How long a closing connection waits for the client to close its side. */
const LINGER_MS = 1_000;

/** How long a closing connection waits for a client that has stopped reading its last replies. */
const LINGER_UNSENT_MS = 5_000;

interface LifecycleOwner {
  flush(): void;
  /** Releases the buffered input and output. It may be called more than once. */
  discard(): void;
  onGone: (() => void) | null;
}

interface LifecycleParts {
  readonly host: { nowMs(): number };
  readonly socket: Socket;
  readonly output: ConnectionOutput<unknown>;
}

/** Only this class may write its public fields. They are not getters, because every request reads them. */
export class ConnectionLifecycle {
  /** No more commands are read; the socket ends when the queue is empty and written. */
  isEnding = false;
  /** True once nothing more is run or written. */
  isClosed = false;
  /** True once the client has closed its side, so no more input will arrive. */
  hasInputEnded = false;
  /** True if the client closed its side while this process was paused. It may have continued on another node. */
  hasLeft = false;
  /** The monotonic time at which the client closed its side or was disconnected. */
  endedAtMs: number | null = null;
  /** The monotonic time at which the closing connection began to wait for the client to close. */
  #lingersSinceMs: number | null = null;
  readonly #owner: LifecycleOwner;
  readonly #host: LifecycleParts["host"];
  readonly #socket: Socket;
  readonly #output: LifecycleParts["output"];

  constructor(owner: LifecycleOwner, { host, socket, output }: LifecycleParts) {
    this.#owner = owner;
    this.#host = host;
    this.#socket = socket;
    this.#output = output;
  }

  /** Records that the client has closed its side. Destroys the connection if a command is blocked. */
  clientEnded(input: { readonly isBlocked: boolean; readonly isReadFirst: boolean }): void {
    this.hasInputEnded = true;
    this.endedAtMs = this.#host.nowMs();
    // As in Redis, the blocked command is cancelled, and the commands after it are not executed.
    if (input.isBlocked) {
      this.destroy();
      return;
    }
    this.#cutOffIfStuck();
    this.hasLeft = input.isReadFirst;
  }

  /** Reads no further command; closes when all replies so far are written. */
  end(): void {
    if (this.isEnding) return;
    this.isEnding = true;
    this.#cutOffIfStuck();
    this.#output.wantFlush();
  }

  /** Call this after each flush of an ending connection. Sends FIN once all replies are written. */
  continueEnding(): void {
    if (this.#output.queue.length === 0 && this.#output.writer.length === 0) {
      this.#socket.end();
      this.#gone();
    }
    // Keep reading and discarding input, to detect when the client closes. While replies are unsent, stop reading, so
    // that input does not reset the timeout of a client that reads nothing.
    if (this.#socket.writableLength === 0) this.#socket.resume();
    else this.#socket.pause();
  }

  /** Destroys a closing connection whose client has not closed in time, and then returns true. Called once per second. */
  closeIfOverdue(): boolean {
    // Pending commands are not the client's fault, and the socket timeout covers unsent replies.
    if (!this.isEnding || this.#output.queue.length > 0 || this.#output.unsentBytes() > 0)
      return false;
    const now = this.#host.nowMs();
    this.#lingersSinceMs ??= now;
    if (now - this.#lingersSinceMs < LINGER_MS) return false;
    this.destroy();
    return true;
  }

  /** For CLIENT KILL and timeouts: closes immediately, after writing the finished replies that fit in the socket buffer. */
  kill(): void {
    this.#owner.flush();
    this.isEnding = true;
    this.markClosed();
    if (this.#socket.writableLength === 0) this.#socket.destroySoon();
    else this.#socket.destroy();
  }

  /** Closes the connection immediately. */
  destroy(): void {
    this.markClosed();
    this.#socket.destroy();
  }

  /** Stops all output, and releases the connection's buffered state. */
  markClosed(): void {
    this.isClosed = true;
    this.endedAtMs ??= this.#host.nowMs();
    this.#owner.discard();
    this.#gone();
  }

  /** Starts a timeout that disconnects the client if it stops reading its replies. */
  #cutOffIfStuck(): void {
    // The socket timeout also detects progress within a single large write.
    this.#socket.setTimeout(LINGER_UNSENT_MS, () => {
      if (this.#output.unsentBytes() > 0) this.destroy();
    });
  }

  #gone(): void {
    const { onGone } = this.#owner;
    this.#owner.onGone = null;
    if (onGone !== null) onGone();
  }
}
