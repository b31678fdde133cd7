/**
 * The states of a client connection, and the ways to close it.
 *
 * To close gracefully, the connection replies to all commands that it has read, sends FIN and waits for the
 * client to close. {@link ConnectionLifecycle.closeIfOverdue} limits that wait.
 */
import type { Socket } from "node:net";
import type { ConnectionOutput, OutputOwner } from "./connection-output.ts";

/** How long a closing connection waits for the client to close its side. */
const LINGER_MS = 1_000;

/** The same for a dismissed connection, counted from the last input. */
const DISMISSED_LINGER_MS = 2_000;

/** How long a closing connection waits for a client that has stopped reading its last replies. */
const LINGER_UNSENT_MS = 5_000;

/** How long a dismissed connection waits for a client that is still sending or reading. */
const DISMISSAL_MS = 10_000;

interface LifecycleOwner {
  flush(): void;
  /** Releases the buffered input and output. It may be called more than once. */
  discard(): void;
  onGone: (() => void) | null;
}

interface LifecycleParts {
  readonly host: { nowMs(): number };
  readonly socket: Socket;
  readonly output: Pick<
    ConnectionOutput<OutputOwner>,
    "queue" | "writer" | "unsentBytes" | "wantFlush"
  >;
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
  /** The monotonic time at which a dismissed connection is closed at the latest. Null for other connections. */
  #deadlineMs: number | null = null;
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

  /**
   * Like {@link end}, for a client that may be in the middle of a pipeline. Its input is read and discarded while it keeps
   * sending, because input for a closed socket causes a TCP reset, which destroys the replies in transit.
   */
  dismiss(): void {
    if (this.isClosed) return;
    this.#deadlineMs ??= this.#host.nowMs() + DISMISSAL_MS;
    this.end();
  }

  inputDiscarded(): void {
    if (this.#deadlineMs !== null) this.#lingersSinceMs = null;
  }

  /** Call this after each flush of an ending connection. Sends FIN once all replies are written. */
  continueEnding(): void {
    if (this.#output.queue.length === 0 && this.#output.writer.length === 0) {
      this.#socket.end();
      this.#gone();
    }
    // Keep reading and discarding input, to detect when the client closes. While replies are unsent, stop reading, so
    // that input does not reset the timeout of a client that reads nothing. A dismissed client has a deadline instead.
    if (this.#socket.writableLength === 0 || this.#deadlineMs !== null) this.#socket.resume();
    else this.#socket.pause();
  }

  /** Destroys a closing connection whose client has not closed in time, and then returns true. Call it periodically. */
  closeIfOverdue(): boolean {
    if (!this.isEnding) return false;
    const now = this.#host.nowMs();
    if (now < (this.#deadlineMs ?? Infinity) || this.#isExecuting) {
      // Pending commands are not the client's fault, and the socket timeout covers unsent replies.
      if (this.#output.queue.length > 0 || this.#output.unsentBytes() > 0) return false;
      this.#lingersSinceMs ??= now;
      const lingerMs = this.#deadlineMs === null ? LINGER_MS : DISMISSED_LINGER_MS;
      if (now - this.#lingersSinceMs < lingerMs) return false;
    }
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

  get #isExecuting(): boolean {
    return this.#output.queue.length > 0 && this.#output.unsentBytes() === 0;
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
