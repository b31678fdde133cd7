/**
 * Moves the clients off a node that stops or is being removed, so that each request is either answered or never run.
 *
 * Open connections get their outstanding replies and are closed. The ports stay open for health checks, because a load
 * balancer cuts the connections of a node that fails them. Other commands wait without running until their client leaves.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock } from "../../base/ports.ts";
import { lookup } from "../../commands/table.ts";
import { isAllowed } from "../../commands/traits.ts";
import type { Release } from "./connection-input.ts";
import type { Connection, ConnectionHost } from "./connection.ts";

/** The time for a client to read its last reply. Closing proves that sooner, but pools do not watch idle connections. */
const READ_MS: Millis = 100;

/** How long a client that reads slowly may delay the move of all other clients. */
const SLOW_READER_MS: Millis = 1_000;

export class Evacuation {
  readonly #clock: Clock;
  readonly #requestTimeoutMs: Millis;
  readonly #startedAtMs: Millis;
  /** The closing connections whose replies the evacuation waits for. */
  readonly #closing = new Set<Connection>();
  /** The connections with a command that waits. */
  readonly #delayed = new Map<Connection, Release>();
  /** When a reply was last seen to be outstanding. */
  #owedAtMs: Millis;

  constructor(clock: Clock, requestTimeoutMs: Millis) {
    this.#clock = clock;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#startedAtMs = clock.monotonicMs();
    this.#owedAtMs = this.#startedAtMs;
  }

  /** Closes a connection after its outstanding replies. Before a removal, the connections of administrators stay open. */
  close(connection: Connection, isStopping: boolean): void {
    const { listener, lastCommand, usesData, lockSession, blocked } = connection.session;
    if (listener === "sentinel") return;
    // The outstanding command may be the removal itself.
    const isAdministering = lastCommand.startsWith("paxos.");
    const isInUse = !isAdministering && (usesData || connection.pendingReplies > 0);
    if (isInUse) this.#closing.add(connection);
    // A command that CLIENT PAUSE has blocked would otherwise start later.
    if (isInUse || isStopping || blocked || lockSession !== null) connection.dismiss();
  }

  /** Returns true if the command must not run now. {@link cancel} then passes it to `host`. */
  delays(
    args: readonly string[],
    connection: Connection,
    host: Pick<ConnectionHost, "dispatch">,
  ): boolean {
    const spec = lookup(args)?.root;
    if (spec === undefined || connection.session.listener === "sentinel") return false;
    if (spec.name.startsWith("paxos.") || isAllowed(spec, "evacuation")) return false;
    const release = connection.holdBack(() => host.dispatch(args, connection));
    this.#delayed.set(connection, release);
    return true;
  }

  /** Drops the waiting commands of a client that has disconnected, because it may resend them to another node. */
  clientLeft(connection: Connection): void {
    if (this.#delayed.delete(connection)) connection.dismiss();
  }

  /** Returns true once the replies are delivered. It then also closes the connections that have arrived meanwhile. */
  finish(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#startedAtMs;
    for (const connection of this.#closing) {
      const limitMs = SLOW_READER_MS + (connection.isIdle ? 0 : this.#requestTimeoutMs);
      if (connection.lifecycle.isClosed) this.#closing.delete(connection);
      else if (connection.owesReplies && elapsedMs < limitMs) this.#owedAtMs = nowMs;
    }
    if (this.#closing.size > 0 && nowMs - this.#owedAtMs < READ_MS) return false;
    for (const connection of this.#delayed.keys()) this.clientLeft(connection);
    return true;
  }

  /** Runs the waiting commands. */
  cancel(): void {
    for (const release of this.#delayed.values()) release();
  }
}
