/**
 * Shares the HTTP port's limits on connections and waiting requests among tenants.
 *
 * At {@link HTTP_CONNECTIONS_MAX}, each new connection evicts an old one, so that health probes always get
 * through. The evicted connection is the least recently used one of the tenant with the most connections.
 * Connections that are waiting for a lock are never evicted; they have a separate limit.
 */
import type { Server, Socket } from "node:net";
import { isWithinShare } from "../base/fair-share.ts";
import { HTTP_CONNECTIONS_MAX, HTTP_WAITS_MAX, RESERVED_CLIENTS_MAX } from "../base/limits.ts";

/** Identifies a connection. A request's TLS socket is a different object from the accepted socket. */
type Ends = Pick<Socket, "remoteAddress" | "remotePort" | "localAddress" | "localPort">;

const ANONYMOUS = Symbol("not authenticated");

/** A tenant's name, null for all users without a tenant, or {@link ANONYMOUS} before the first accepted request. */
type Party = string | null | typeof ANONYMOUS;

interface Connection {
  readonly name: string;
  readonly socket: Socket;
  party: Party;
  /** Requests that wait for locks; pipelining allows several. */
  waits: number;
}

export class HttpConnections {
  readonly #byName = new Map<string, Connection>();
  /** The connections without waits, least recently used first. No set is empty. */
  readonly #evictable = new Map<Party, Set<Connection>>();
  /** The tenant of each waiting request. */
  readonly #waits: (string | null)[] = [];

  /** Starts tracking the connections of a listener. */
  watch(listener: Server): void {
    // Without a handler, a failed accept would crash the process.
    listener.on("error", () => undefined);
    listener.on("connection", (socket: Socket) => {
      if (this.#byName.size >= HTTP_CONNECTIONS_MAX) this.#evict();
      const connection: Connection = { name: nameOf(socket), socket, party: ANONYMOUS, waits: 0 };
      this.#byName.set(connection.name, connection);
      this.#link(connection);
      socket.once("close", () => {
        this.#forget(connection);
      });
    });
  }

  /** Records a request. With `tenant`, the request was authenticated and the connection counts for that tenant. */
  used(ends: Ends, tenant?: string | null): void {
    const connection = this.#byName.get(nameOf(ends));
    if (connection === undefined) return;
    this.#unlink(connection);
    if (tenant !== undefined) connection.party = tenant;
    this.#link(connection);
  }

  /** True if the tenant may start another wait. The last places are reserved for users without a tenant. */
  hasRoomFor(tenant: string): boolean {
    const free = HTTP_WAITS_MAX - this.#waits.length;
    const held = this.#waits.filter((other) => other === tenant).length;
    return free > RESERVED_CLIENTS_MAX && isWithinShare(held, free);
  }

  /** Protects the connection of a waiting request until the returned function is called. Null if too many wait. */
  wait(ends: Ends, tenant: string | null): (() => void) | null {
    if (this.#waits.length >= HTTP_WAITS_MAX) return null;
    const connection = this.#byName.get(nameOf(ends));
    const count = (change: number): void => {
      if (connection === undefined) return;
      this.#unlink(connection);
      connection.waits += change;
      this.#link(connection);
    };
    this.#waits.push(tenant);
    count(1);
    return () => {
      this.#waits.splice(this.#waits.indexOf(tenant), 1);
      count(-1);
    };
  }

  #evict(): void {
    let largest = new Set<Connection>();
    for (const each of this.#evictable.values()) if (each.size > largest.size) largest = each;
    const [oldest] = largest;
    if (oldest === undefined) return;
    this.#forget(oldest);
    oldest.socket.destroy();
  }

  #forget(connection: Connection): void {
    this.#unlink(connection);
    if (this.#byName.get(connection.name) === connection) this.#byName.delete(connection.name);
  }

  #link(connection: Connection): void {
    const { name, party, waits } = connection;
    if (waits > 0 || this.#byName.get(name) !== connection) return;
    this.#evictable.set(
      party,
      (this.#evictable.get(party) ?? new Set<Connection>()).add(connection),
    );
  }

  #unlink(connection: Connection): void {
    const connections = this.#evictable.get(connection.party);
    connections?.delete(connection);
    if (connections?.size === 0) this.#evictable.delete(connection.party);
  }
}

function nameOf({ remoteAddress, remotePort, localAddress, localPort }: Ends): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
