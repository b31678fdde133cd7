/**
 * Passes connections that open after `connectTimeoutMs` to the next caller for the same node. A slow name lookup or
 * handshake thus succeeds in the end, although no caller waits for it long enough.
 */
import type { Endpoint } from "../../base/address.ts";
import { pause, type Clock } from "../clock.ts";
import type { Connection } from "./connection.ts";
import { classify } from "../requests/failures.ts";

/** How long a late connection waits for a caller. */
const KEPT_MS = 5_000;

/** A connection that is open, or whose login was rejected. */
interface Late {
  readonly endpoint: Endpoint;
  readonly result: Promise<Connection>;
}

interface Caller {
  readonly endpoint: Endpoint;
  readonly receive: (result: Promise<Connection>) => void;
}

export class LateConnections {
  readonly #clock: Clock;
  readonly #closed: AbortSignal;
  readonly #kept = new Set<Late>();
  readonly #callers = new Set<Caller>();

  constructor(clock: Clock, closed: AbortSignal) {
    this.#clock = clock;
    this.#closed = closed;
  }

  has(endpoint: Endpoint): boolean {
    return [...this.#kept].some((late) => late.endpoint === endpoint);
  }

  take(endpoint: Endpoint): Promise<Connection> | undefined {
    return takeFirst(this.#kept, endpoint)?.result;
  }

  /** Passes the node's next late connection to `receive`. Returns a function that cancels this. */
  onNext(endpoint: Endpoint, receive: Caller["receive"]): () => void {
    const caller = { endpoint, receive };
    this.#callers.add(caller);
    return () => void this.#callers.delete(caller);
  }

  /** Takes over a connection that is still being opened. Never rejects. */
  async add(endpoint: Endpoint, result: Promise<Connection>): Promise<void> {
    let connection: Connection | undefined;
    try {
      connection = await result;
    } catch (thrown) {
      if (classify(thrown).retry !== "never") return;
    }
    const caller = takeFirst(this.#callers, endpoint);
    if (caller !== undefined) {
      caller.receive(result);
      return;
    }
    const late = { endpoint, result };
    this.#kept.add(late);
    await pause(this.#clock, KEPT_MS, connection?.ended ?? this.#closed);
    if (this.#kept.delete(late)) connection?.close("it is not needed");
  }
}

function takeFirst<T extends Late | Caller>(set: Set<T>, endpoint: Endpoint): T | undefined {
  const first = [...set].find((each) => each.endpoint === endpoint);
  if (first !== undefined) set.delete(first);
  return first;
}
