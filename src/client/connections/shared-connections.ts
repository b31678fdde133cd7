/** The connections that non-blocking requests share: one per node, plus those that only await overdue replies. */
import type { Endpoint } from "../../base/address.ts";
import type { Connection } from "./connection.ts";
import type { Dialer } from "./dialer.ts";
import type { RawReply } from "./link.ts";

export class SharedConnections {
  readonly #dialer: Dialer;
  readonly #current = new Map<Endpoint, Connection>();
  readonly #opening = new Map<Endpoint, Promise<Connection>>();
  /** The number of attempts that wait for a reply on each connection. */
  readonly #attempts = new WeakMap<Connection, number>();

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** Returns the open connection for a new request, if there is one. */
  find(endpoint: Endpoint): Connection | null {
    const current = this.#current.get(endpoint);
    return current?.isOpen === true ? current : null;
  }

  /** Like {@link find}, but connects if necessary. Rejects with `NoAnswer` or `ServerError`. */
  async open(endpoint: Endpoint): Promise<Connection> {
    const current = this.find(endpoint);
    if (current !== null) return current;
    const opening = this.#opening.get(endpoint) ?? this.#connect(endpoint);
    this.#opening.set(endpoint, opening);
    return opening;
  }

  /** Keeps the connection open until `attempt` settles. */
  async use(connection: Connection, attempt: Promise<RawReply>): Promise<RawReply> {
    this.#count(connection, 1);
    try {
      const reply = await attempt;
      // A retired connection that replies was only slow, and its replacement may be slow to open.
      this.#adopt(connection);
      return reply;
    } finally {
      this.#count(connection, -1);
    }
  }

  /** Sends no more requests on a connection with an overdue reply, because a gateway may have dropped it. */
  retire(connection: Connection): void {
    if (this.#isCurrent(connection)) this.#current.delete(connection.endpoint);
  }

  async #connect(endpoint: Endpoint): Promise<Connection> {
    try {
      const connection = await this.#dialer.connect(endpoint);
      const current = this.#adopt(connection);
      if (current !== connection) connection.close("it is not needed");
      return current;
    } finally {
      this.#opening.delete(endpoint);
    }
  }

  /** Uses the connection for new requests, unless its node already has one. Returns the one in use. */
  #adopt(connection: Connection): Connection {
    const current = this.find(connection.endpoint);
    if (current !== null) return current;
    this.#current.set(connection.endpoint, connection);
    return connection;
  }

  #count(connection: Connection, change: number): void {
    const attempts = (this.#attempts.get(connection) ?? 0) + change;
    this.#attempts.set(connection, attempts);
    if (attempts === 0 && !this.#isCurrent(connection)) connection.close("a reply was overdue");
  }

  #isCurrent(connection: Connection): boolean {
    return this.#current.get(connection.endpoint) === connection;
  }
}
