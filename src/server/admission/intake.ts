/**
 * Limits the input that a node works on per event loop iteration.
 *
 * Sockets can deliver hundreds of thousands of commands at once. Starting them all would stop heartbeats and replies
 * for seconds. Connections and links therefore take turns once the {@link TimeBudget} is used up. Pipelines are also
 * limited by count, and wait apart, so that they do not delay a client that sends one command at a time. Overdue input
 * has a count of its own, because the gates refuse most of it, and renewals may wait behind it.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import { AcceptBacklog } from "./accept-backlog.ts";
import { SHARED_WINDOW_MS } from "./measured-work.ts";
import { Overload } from "./overload.ts";
import { TimeBudget } from "./time-budget.ts";

/** The most commands that start per event loop iteration, or in a row from one connection. They fill one log entry. */
export const INTAKE_COMMANDS_MAX = 4_096;

/** The most overdue commands per event loop iteration. A refusal costs a fraction of a replicated write. */
const OVERDUE_COMMANDS_MAX = 5 * INTAKE_COMMANDS_MAX;

/**
 * The overdue commands while other flows are active, per millisecond of the last iteration. Those flows wait for each iteration,
 * and refusals bypass the fair queue. A fixed number would fall behind a flood if the iterations are long anyway.
 */
const SHARED_OVERDUE_PER_MS = 32;

/** The input that all waiting connections together may buffer. Each can buffer at least one read. */
const BUFFERED_BYTES_MAX = 64 * 1024 * 1024;

/** How often a queue is checked while no event announces its progress. */
export const POLL_MS = 5;

/** A connection or link whose input can be delayed. */
export interface IntakeClient {
  /** Works on the buffered input for as long as the intake allows. */
  resumeDispatch(): void;
}

/** A connection whose commands are counted. */
export interface Pipeline extends IntakeClient {
  /** True while `StaleInput` holds the connection's commands. The connection keeps its place in the queue. */
  readonly isReadFirst: boolean;
  readonly isNextOverdue: boolean;
  markOverdue(nowMs: Millis): void;
}

export class Intake {
  /** Returns true while the disks or other nodes are the bottleneck, so that further commands would only time out. */
  isBacklogged = (): boolean => false;
  /** Returns true while several flows are active. */
  isShared = (): boolean => false;
  /** Delays the input of all connections if the process has just been paused; see `StaleInput`. */
  detectPause = (): void => undefined;
  readonly backlog: AcceptBacklog;
  readonly budget: TimeBudget;
  readonly overload = new Overload();
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  /** The waiting pipelines and since when they wait, oldest first. */
  readonly #waiting = new Map<Pipeline, Millis>();
  /** Likewise for the clients that wait only for the {@link budget} or the {@link backlog}. */
  readonly #yielding = new Map<IntakeClient, Millis>();
  /** The commands admitted since the budget was last renewed. */
  #started = 0;
  #overdueLeft = 0;
  #isScheduled = false;
  #scheduledAtMs: Millis = 0;
  /** The connection that is being served, and how many more commands it may run. */
  #current: Pipeline | null = null;
  #left = 0;

  constructor(ports: { readonly clock: Clock; readonly scheduler: Scheduler }) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.budget = new TimeBudget(ports);
    this.backlog = new AcceptBacklog(ports, () => this.#endYield());
  }

  /** The input after which a waiting client stops reading its socket. */
  get bytesPerClient(): number {
    return BUFFERED_BYTES_MAX / (this.#waiting.size + this.#yielding.size);
  }

  /** True while input waits for the node's CPU. */
  get isBehind(): boolean {
    return this.#yielding.size > 0 || (this.#waiting.size > 0 && !this.isBacklogged());
  }

  /** Returns true if the client must wait for `resumeDispatch`, because the time of this iteration is used up. */
  yields(client: IntakeClient): boolean {
    if (this.isYielding(client)) return true;
    if (this.budget.hasTime()) return false;
    this.#yielding.set(client, this.#clock.monotonicMs());
    this.#schedule();
    return true;
  }

  isYielding(client: IntakeClient): boolean {
    return this.#yielding.size > 0 && this.#yielding.has(client);
  }

  /** Returns true if the client's new input must wait for `resumeDispatch`, because the node is accepting connections. */
  postpones(client: IntakeClient): boolean {
    if (!this.backlog.isDraining) return false;
    if (!this.#yielding.has(client)) this.#yielding.set(client, this.#clock.monotonicMs());
    return true;
  }

  /** Returns true if the client may dispatch one command. Otherwise the client waits for `resumeDispatch`. */
  admits(client: Pipeline): boolean {
    if (this.budget.hasTime() && this.#count(client)) return true;
    if (!this.#waiting.has(client)) this.#waiting.set(client, this.#clock.monotonicMs());
    this.#schedule();
    return false;
  }

  isWaiting(client: Pipeline): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(client);
  }

  /** Removes a client from the queue. Returns how long it has waited, or null if it was not waiting. */
  leave(client: IntakeClient): Millis | null {
    const waiting: Map<IntakeClient, Millis> = this.#waiting;
    const sinceMs = waiting.get(client) ?? this.#yielding.get(client);
    this.#yielding.delete(client);
    waiting.delete(client);
    return sinceMs === undefined ? null : this.#clock.monotonicMs() - sinceMs;
  }

  /** Gives the waiting connections a turn, unless the node is accepting connections. */
  serve(): void {
    if (!this.backlog.isDraining) this.#serveWaiting();
  }

  get #hasRoom(): boolean {
    return this.#started < INTAKE_COMMANDS_MAX && !this.isBacklogged();
  }

  /** Counts a command. Returns false if the count for it is used up. */
  #count(client: Pipeline): boolean {
    if (client.isNextOverdue && this.#overdueLeft > 0) {
      this.#overdueLeft -= 1;
      this.#schedule();
      return true;
    }
    if (client === this.#current) {
      if (this.#left <= 0) return false;
      this.#left -= 1;
      return true;
    }
    if (this.#waiting.size > 0 || !this.#hasRoom || client.isNextOverdue) return false;
    this.#started += 1;
    // Renewing the count only when half of it is used saves a task per iteration under light load.
    if (this.#started === INTAKE_COMMANDS_MAX / 2) this.#schedule();
    return true;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scheduledAtMs = this.#clock.monotonicMs();
    if (this.#yielding.size === 0 && this.isBacklogged())
      this.#scheduler.after(POLL_MS, this.#serve);
    else this.#scheduler.defer(this.#serve);
  }

  #endYield(): void {
    this.#serveWaiting();
    this.#schedule();
  }

  readonly #serve = (): void => {
    this.serve();
    this.#isScheduled = false;
    const hasClients = this.#waiting.size > 0 || this.#yielding.size > 0;
    if (hasClients || this.#started >= INTAKE_COMMANDS_MAX / 2) this.#schedule();
  };

  /** Renews the counts for this event loop iteration, and gives each kind of waiting input its turn. */
  #serveWaiting(): void {
    this.detectPause();
    this.#started = 0;
    const nowMs = this.#clock.monotonicMs();
    const iterationMs = Math.max(nowMs - this.#scheduledAtMs, 2 * SHARED_WINDOW_MS);
    const sharedMax = this.isShared() ? SHARED_OVERDUE_PER_MS * iterationMs : Infinity;
    this.#overdueLeft = Math.min(sharedMax, OVERDUE_COMMANDS_MAX);
    const isOverloaded = this.overload.isOn(nowMs);
    this.budget.spend("intake", () => this.#serveYielding());
    this.budget.spend("intake", () => this.#servePipelines(isOverloaded));
    if (isOverloaded) this.budget.spend("intake", () => this.#serveOverdue(nowMs));
  }

  #serveYielding(): void {
    for (const client of this.#yielding.keys()) {
      if (!this.budget.hasTime()) break;
      this.#yielding.delete(client);
      client.resumeDispatch();
    }
  }

  #servePipelines(isOverloaded: boolean): void {
    for (const client of this.#waiting.keys()) {
      if (!this.#hasRoom || !this.budget.hasTime()) break;
      if (client.isReadFirst || (isOverloaded && client.isNextOverdue)) continue;
      this.#serveClient(client, INTAKE_COMMANDS_MAX);
    }
  }

  #serveOverdue(nowMs: Millis): void {
    for (const client of [...this.#waiting.keys()]) {
      if (this.#overdueLeft <= 0 || !this.budget.hasTime()) break;
      client.markOverdue(nowMs);
      if (client.isNextOverdue && !client.isReadFirst) this.#serveClient(client, 0);
    }
  }

  #serveClient(client: Pipeline, allowed: number): void {
    this.#waiting.delete(client);
    this.#current = client;
    this.#left = allowed;
    client.resumeDispatch();
    this.#current = null;
    this.#started += allowed - this.#left;
  }
}
