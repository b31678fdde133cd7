/**
 * Decides when commands yield to new connections.
 *
 * Node.js accepts only one connection per listener and event loop iteration. On a busy node, iterations are so long
 * that clients time out in the listen queue, reconnect, and keep the queue full of dead connections. Connections in two
 * consecutive iterations indicate such a backlog. Commands then wait, which makes the iterations short.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import { WarningThrottle } from "../../base/scheduling/warning-throttle.ts";

/** The waiting commands run after this many iterations, so that a flood of connections cannot starve them. */
export const YIELD_ITERATIONS_MAX = 128;

/** The waiting commands also run after this time, because replication and TLS handshakes can keep the iterations long. */
export const YIELD_MS_MAX = 100;

/** A backlog that lasts this long is reported, because many clients time out after it. */
export const BACKLOG_WARNING_MS = 2_000;

export class AcceptBacklog {
  /** True while commands must wait. */
  isDraining = false;
  /** Called at most once a minute, when a backlog has lasted for {@link BACKLOG_WARNING_MS}. */
  onPersistent = (): void => undefined;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #runCommands: () => void;
  #hasAccepted = false;
  /** The start of the current series of iterations with a new connection, or null if there is none. */
  #sinceMs: Millis | null = null;
  /** When commands last ran, and the iterations since then. */
  #ranMs: Millis = 0;
  #iterations = 0;
  readonly #warning = new WarningThrottle();

  constructor(
    ports: { readonly clock: Clock; readonly scheduler: Scheduler },
    runCommands: () => void,
  ) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.#runCommands = runCommands;
  }

  /** Call this for each connection that any listener of the process accepts. */
  readonly accepted = (): void => {
    this.#hasAccepted = true;
    if (this.#sinceMs !== null) return;
    this.#sinceMs = this.#clock.monotonicMs();
    this.#iterations = 0;
    this.#scheduler.defer(this.#endIteration);
  };

  readonly #endIteration = (): void => {
    const nowMs = this.#clock.monotonicMs();
    const continues = this.#hasAccepted;
    const wasDraining = this.isDraining;
    this.#hasAccepted = false;
    this.#iterations += 1;
    const isDue = this.#iterations >= YIELD_ITERATIONS_MAX || nowMs - this.#ranMs >= YIELD_MS_MAX;
    if (!wasDraining) this.#ranMs = nowMs;
    else if (isDue || !continues) {
      if (continues) this.#warnIfPersistent(nowMs);
      this.isDraining = false;
      this.#runCommands();
      this.#ranMs = this.#clock.monotonicMs();
      this.#iterations = 0;
    }
    this.isDraining = continues && (wasDraining || this.#iterations >= 2);
    if (continues) this.#scheduler.defer(this.#endIteration);
    else this.#sinceMs = null;
  };

  #warnIfPersistent(nowMs: Millis): void {
    const lastedMs = nowMs - (this.#sinceMs ?? nowMs);
    if (lastedMs >= BACKLOG_WARNING_MS && this.#warning.allows(nowMs)) this.onPersistent();
  }
}
