/**
 * Discards requests from clients that disconnected while this process was paused.
 *
 * During a pause, a client may time out, close its connection and continue on another node. Running its old
 * request afterwards could release a lock that the client has since acquired. After a pause, the node
 * therefore reads its sockets for three event loop iterations before it runs any command, and rejects the
 * input of connections that turn out to be closed (`Connection.hasLeft`).
 */
import type { Millis } from "../base/ids.ts";
import type { Clock, Scheduler } from "../base/ports.ts";

/** After so many turns the end of a client is read that was there before the first. */
const TURNS = 3;

/** A connection whose commands can wait. */
export interface HeldConnection {
  /** Begins no command until {@link goOn}, and reads on. */
  readFirst(): void;
  goOn(): void;
}

export class StaleInput<T extends HeldConnection> {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #patienceMs: Millis;
  readonly #connections: () => Iterable<T>;
  /** When this process is known to have run. */
  #ranMs: Millis;
  /** Turns of the event loop, as far as somebody was held. */
  #turn = 0;
  /** Connections whose commands wait, and since which turn. */
  readonly #held = new Map<T, number>();
  /** When the last client was accepted: those behind it may have called long before. */
  #acceptedTurn = 0;
  #isLooking = false;

  constructor(
    ports: { readonly clock: Clock; readonly scheduler: Scheduler },
    options: {
      /** After such a pause clients may have gone on elsewhere; {@link look} is called more often. */
      readonly patienceMs: Millis;
      readonly connections: () => Iterable<T>;
    },
  ) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.#patienceMs = options.patienceMs;
    this.#connections = options.connections;
    this.#ranMs = ports.clock.boottimeMs();
  }

  /** Notices a stall: called before input is worked on, and with each tick. */
  look(): void {
    const nowMs = this.#clock.boottimeMs();
    const ranMs = this.#ranMs;
    this.#ranMs = nowMs;
    if (nowMs - ranMs > this.#patienceMs) this.hold();
  }

  /** All that lies in the sockets may be old. */
  hold(): void {
    // Connections that are held already are not held for longer: a node whose every turn is slow serves them, too.
    for (const connection of this.#connections()) this.#holdOne(connection);
    this.#acceptedTurn = this.#turn;
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#lookNextTurn();
  }

  /** A client was accepted, and nothing of it is read yet. */
  accepted(connection: T): void {
    this.look();
    if (!this.#isLooking) return;
    this.#acceptedTurn = this.#turn;
    this.#holdOne(connection);
  }

  /** Nothing more comes from a client. */
  ended(connection: T): void {
    if (this.#held.delete(connection)) connection.goOn();
  }

  #holdOne(connection: T): void {
    if (this.#held.has(connection)) return;
    this.#held.set(connection, this.#turn);
    connection.readFirst();
  }

  #lookNextTurn(): void {
    this.#scheduler.defer(() => {
      this.#turn += 1;
      const lastTurn = this.#turn - TURNS;
      for (const [connection, turn] of this.#held) if (turn <= lastTurn) this.ended(connection);
      this.#isLooking = this.#held.size > 0 || this.#acceptedTurn > lastTurn;
      if (this.#isLooking) this.#lookNextTurn();
    });
  }
}
