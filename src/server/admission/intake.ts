/**
 * Limits how many pipelined commands a node starts per event loop iteration, and sheds the excess under overload.
 *
 * Sockets can deliver hundreds of thousands of commands at once. Starting them all would stop heartbeats and replies
 * for seconds. Connections therefore take turns once the budget of an iteration is used up:
 *
 *     input ─┬─▶ budget left, nobody waits ─────────────────▶ commands run
 *            └─▶ queue of connections ─┬─▶ budget left ─────▶ commands run
 *                                      └─▶ waited too long ─▶ commands get TRYAGAIN
 *
 * Each iteration uses its budget before it rejects anything, so an overloaded node keeps doing useful work. A few deep
 * pipelines, such as a bulk load, are served quickly and are only slowed down. `InputLag` applies the same time
 * limit to commands that wait in other places.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import { AcceptBacklog } from "./accept-backlog.ts";
import type { LagTotal } from "./input-lag.ts";
import { STEP_MS_MAX } from "./input-lag.ts";

/** The most commands that start per event loop iteration, or in a row from one connection. They fill one log entry. */
export const INTAKE_COMMANDS_MAX = 4_096;

/** The most commands that are rejected per event loop iteration. A rejection costs a fraction of a replicated write. */
const REJECTIONS_MAX = 4 * INTAKE_COMMANDS_MAX;

/** The fraction of the request timeout for which a command may wait to start. The rest is left for replication. */
const WAIT_PART = 0.4;

/** The input that all waiting connections together may buffer. Each can buffer at least one read. */
const BUFFERED_BYTES_MAX = 64 * 1024 * 1024;

/** How often the queue is checked while uncommitted writes prevent any progress. */
const POLL_MS = 5;

/** A connection whose commands can be delayed while the node is overloaded. */
export interface IntakeClient {
  /** True while `StaleInput` holds the connection's commands. The connection keeps its place in the queue. */
  readonly isReadFirst: boolean;
  /** True if the next command may have run on another node. It is never rejected, because its client needs the result. */
  readonly isResending: boolean;
  /** Runs buffered commands for as long as {@link Intake.admits} allows. */
  resumeDispatch(): void;
}

export class Intake {
  /** Returns true while the disks or other nodes are the bottleneck, so that further commands would only time out. */
  isBacklogged = (): boolean => false;
  readonly backlog: AcceptBacklog;
  readonly lag: LagTotal;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  /** The waiting connections and since when they wait, oldest first. */
  readonly #waiting = new Map<IntakeClient, Millis>();
  /** The connections whose new input waits only for the {@link backlog}, and since when. */
  readonly #yielding = new Map<IntakeClient, Millis>();
  /** The commands admitted since the budget was last renewed. */
  #started = 0;
  #isScheduled = false;
  #servedMs: Millis = -Infinity;
  /** The connection that is being served, and how many more commands it may run or reject. */
  #current: IntakeClient | null = null;
  #left = 0;
  #isRejecting = false;

  constructor(
    ports: { readonly clock: Clock; readonly scheduler: Scheduler },
    requestTimeoutMs: Millis,
  ) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.lag = { waitMsMax: requestTimeoutMs * WAIT_PART, crowds: new Map() };
    this.backlog = new AcceptBacklog(ports, () => this.#endYield());
  }

  /** True while many connections of one tenant are behind. */
  get isOverloaded(): boolean {
    if (this.lag.crowds.size === 0) return false;
    const nowMs = this.#clock.monotonicMs();
    for (const { largeUntilMs } of this.lag.crowds.values()) if (nowMs < largeUntilMs) return true;
    return false;
  }

  /** The input after which a waiting connection stops reading its socket. */
  get bytesPerConnection(): number {
    return BUFFERED_BYTES_MAX / this.#waiting.size;
  }

  /** Returns true if the client's new input must wait for `resumeDispatch`, because the node is accepting connections. */
  postpones(client: IntakeClient): boolean {
    if (!this.backlog.isDraining) return false;
    if (!this.#yielding.has(client)) this.#yielding.set(client, this.#clock.monotonicMs());
    return true;
  }

  /** Returns true if the client may dispatch one command. Otherwise the client waits for `resumeDispatch`. */
  admits(client: IntakeClient): boolean {
    if (client === this.#current) {
      if (this.#left > 0) {
        this.#left -= 1;
        return true;
      }
    } else if (this.#waiting.size === 0 && this.#hasBudget) {
      this.#started += 1;
      // Renewing the budget only when half of it is used saves a task per iteration under light load.
      if (this.#started === INTAKE_COMMANDS_MAX / 2) this.#schedule();
      return true;
    }
    if (!this.#waiting.has(client)) this.#waiting.set(client, this.#clock.monotonicMs());
    this.#schedule();
    return false;
  }

  /** True if the command that the client is dispatching has waited too long and must be rejected. */
  rejects(client: IntakeClient): boolean {
    return this.#isRejecting && client === this.#current;
  }

  isWaiting(client: IntakeClient): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(client);
  }

  /** Removes a client from the queue. Returns how long it has waited, or null if it was not waiting. */
  leave(client: IntakeClient): Millis | null {
    const sinceMs = this.#waiting.get(client) ?? this.#yielding.get(client);
    this.#yielding.delete(client);
    this.#waiting.delete(client);
    return sinceMs === undefined ? null : this.#clock.monotonicMs() - sinceMs;
  }

  get #hasBudget(): boolean {
    return this.#started < INTAKE_COMMANDS_MAX && !this.isBacklogged();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    if (this.isBacklogged()) this.#scheduler.after(POLL_MS, this.#serve);
    else this.#scheduler.defer(this.#serve);
  }

  #endYield(): void {
    for (const client of this.#yielding.keys()) {
      this.#yielding.delete(client);
      client.resumeDispatch();
    }
    this.#serveWaiting();
    this.#schedule();
  }

  readonly #serve = (): void => {
    if (!this.backlog.isDraining) this.#serveWaiting();
    this.#isScheduled = false;
    if (this.#waiting.size > 0 || this.#started >= INTAKE_COMMANDS_MAX / 2) this.#schedule();
  };

  /** Renews the budget of commands for this event loop iteration, and spends it on the waiting connections. */
  #serveWaiting(): void {
    this.#started = 0;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#servedMs > STEP_MS_MAX) this.#discountPause(nowMs);
    this.#servedMs = nowMs;
    const lateMs = nowMs - this.lag.waitMsMax;
    let rejected = 0;
    for (const [client, sinceMs] of this.#waiting) {
      if (client.isReadFirst) continue;
      if (this.#hasBudget) this.#started += this.#serveClient(client, false);
      else if (sinceMs >= lateMs || rejected >= REJECTIONS_MAX) break;
      else if (!client.isResending) rejected += this.#serveClient(client, true);
    }
  }

  #discountPause(nowMs: Millis): void {
    for (const [client, sinceMs] of this.#waiting) {
      const pausedMs = nowMs - Math.max(sinceMs, this.#servedMs) - STEP_MS_MAX;
      if (pausedMs > 0) this.#waiting.set(client, sinceMs + pausedMs);
    }
  }

  /** Returns the number of commands that the client dispatched. */
  #serveClient(client: IntakeClient, isRejecting: boolean): number {
    const allowed = isRejecting ? REJECTIONS_MAX : INTAKE_COMMANDS_MAX;
    this.#waiting.delete(client);
    this.#current = client;
    this.#left = allowed;
    this.#isRejecting = isRejecting;
    client.resumeDispatch();
    this.#current = null;
    return allowed - this.#left;
  }
}
