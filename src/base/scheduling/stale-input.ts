/**
 * Discards requests from clients that disconnected while this process was paused.
 *
 * During a pause, a client may time out, close its connection and continue on another node. Running its old
 * request afterwards could release a lock that the client has since acquired. After a pause, a node or an agent
 * therefore reads its sockets for three event loop iterations before it runs any command, and rejects the
 * input of connections that turn out to be closed.
 */
import type { Millis } from "../ids.ts";
import { RATE_BURST_MS } from "../limits.ts";
import type { Clock, Scheduler } from "../ports.ts";

/** The number of event loop iterations after which an earlier disconnect has certainly been read. */
const ITERATIONS = 3;

/** A connection whose commands can wait. */
export interface HeldConnection {
  /** Delays all commands until {@link goOn}, but keeps reading input. */
  readFirst(): void;
  goOn(): void;
}

export class StaleInput<T extends HeldConnection> {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #patienceMs: Millis;
  readonly #connections: () => Iterable<T>;
  readonly #paused: (ms: Millis) => void;
  readonly #released: (() => void) | undefined;
  /** The last time at which this process is known to have been running. */
  #ranMs: Millis;
  /** Counts the event loop iterations during which connections were held. */
  #iteration = 0;
  /** The held connections, each with the iteration in which its wait began. */
  readonly #held = new Map<T, number>();
  /** The iteration of the last accept. Clients that are still in the listen queue may have connected long ago. */
  #acceptedIteration = 0;
  #isLooking = false;
  #isReleasing = false;

  constructor(
    ports: { readonly clock: Clock; readonly scheduler: Scheduler },
    options: {
      /** After a pause of this length, clients may have moved to another node. Call {@link look} at shorter intervals. */
      readonly patienceMs: Millis;
      readonly connections: () => Iterable<T>;
      readonly paused: (ms: Millis) => void;
      /** Starts the commands that the released connections have queued elsewhere, before they can be held again. */
      readonly released?: () => void;
    },
  ) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.#patienceMs = options.patienceMs;
    this.#connections = options.connections;
    this.#paused = options.paused;
    this.#released = options.released;
    this.#ranMs = ports.clock.boottimeMs();
  }

  /** True while the input that is being read may have arrived during a pause. */
  get isLooking(): boolean {
    return this.#isLooking;
  }

  /** Detects a pause of the process. Call it before processing input, and on every tick. */
  look(): void {
    if (this.#isReleasing) return;
    const nowMs = this.#clock.boottimeMs();
    const ranMs = this.#ranMs;
    this.#ranMs = nowMs;
    if (nowMs - ranMs > this.#patienceMs) this.hold();
    if (nowMs - ranMs > RATE_BURST_MS) this.#paused(nowMs - ranMs);
  }

  /** Delays the commands of all connections, because their pending input may be stale. */
  hold(): void {
    // An existing delay is not extended, so a node whose iterations are all slow still serves its clients.
    for (const connection of this.#connections()) this.#holdOne(connection);
    this.#acceptedIteration = this.#iteration;
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#lookNextIteration();
  }

  /** Call this for a new connection, before reading its input. */
  accepted(connection: T): void {
    this.look();
    if (!this.#isLooking) return;
    this.#acceptedIteration = this.#iteration;
    this.#holdOne(connection);
  }

  /** Call this when a connection's input has ended. */
  ended(connection: T): void {
    if (this.#held.delete(connection)) connection.goOn();
  }

  #holdOne(connection: T): void {
    if (this.#held.has(connection)) return;
    this.#held.set(connection, this.#iteration);
    connection.readFirst();
  }

  #lookNextIteration(): void {
    this.#scheduler.defer(() => {
      this.#iteration += 1;
      this.look();
      const lastIteration = this.#iteration - ITERATIONS;
      const due = [...this.#held].filter(([, iteration]) => iteration <= lastIteration);
      this.#isReleasing = true;
      for (const [connection] of due) this.ended(connection);
      if (due.length > 0) this.#released?.();
      this.#isReleasing = false;
      this.#isLooking = this.#held.size > 0 || this.#acceptedIteration > lastIteration;
      if (this.#isLooking) this.#lookNextIteration();
    });
  }
}
