/**
 * Decides when this node starts each command.
 *
 * The log runs commands in arrival order, so the node keeps only a few milliseconds of estimated work unanswered, and
 * further commands wait in a {@link FairQueue}. Long commands and new kinds have queues of their own, so that they
 * never delay the start of a short command. A queue cannot interrupt a long command, so while other flows are active,
 * the flow pauses after each one. A wrong estimate changes only the order.
 */
import type { Millis } from "../../base/ids.ts";
import { SCRIPTS_KNOWN_MAX } from "../../base/limits.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import { FairQueue } from "./fair-queue.ts";
import type { Flow, Flows } from "./flows.ts";
import type { MeasuredWork } from "./measured-work.ts";
import { FIRST_RUN, NEGLIGIBLE_MS } from "./measured-work.ts";

/** The unanswered work per queue while several flows are active. A command with more work is long. */
export const SHARED_WINDOW_MS: Millis = 10;

/** The window of short commands grows by this part of the time that replies take, which a slow disk can make long. */
const LATENCY_PART = 1 / 20;

/** The window of a flow that is alone. It keeps the groups busy, and limits the first wait of a flow that joins. */
export const ALONE_WINDOW_MS: Millis = 100;

/** A flow may have this much unanswered work even in a full window, whose commands may be waiting for a failed group. */
export const RESERVED_MS: Millis = 1;

/** A command no longer counts after this long without a reply. It is waiting for something other than the CPU. */
export const OVERDUE_MS: Millis = 2_000;

/** The pause after a long command is this multiple of its work, for each node on which the flow is active. */
const PAUSE_FACTOR = 2;
export const PAUSE_MS_MAX: Millis = 2_000;

/** The work of the simplest command. */
export const COMMAND_MS: Millis = 0.01;

/** A heavy command counts as long until the flow has run one of its kind. */
const NEW_KIND_MS: Millis = 1.2 * SHARED_WINDOW_MS;

/** The size of a request or reply that a group takes a millisecond to copy, send and store. */
const BYTES_PER_MS = 64 * 1024;

/** How often waiting commands are checked if no reply arrives. */
const CHECK_MS: Millis = 5;

export interface Command {
  readonly flow: Flow;
  /** The tenant's database, or 0. */
  readonly db: number;
  /** Commands of one kind are expected to take similar work; see `workKind`. */
  readonly kind: string;
  /** True if the request does not show the work; see `isHeavy`. */
  readonly isHeavy: boolean;
  /** True for a script or transaction, which is also heavy. */
  readonly isScript: boolean;
  readonly bytes: number;
}

export interface Waiter {
  /** True if the client no longer waits, so the command must not start. */
  isGone(): boolean;
  /** False while it is unknown whether the client still waits. */
  isReady(): boolean;
  start(started: StartedCommand): void;
}

export interface StartedCommand {
  /** Call this once, when the command has its reply or begins to block. */
  finish(replyBytes: number): void;
}

interface Waiting {
  readonly command: Command;
  readonly waiter: Waiter;
  readonly sinceMs: Millis;
}

interface Running {
  readonly command: Command;
  readonly window: Window;
  readonly estimateMs: Millis;
  readonly startedAtMs: Millis;
}

class Window {
  readonly queue = new FairQueue<Flow, Waiting>();
  totalMs = 0;
  readonly unansweredMs = new Map<Flow, Millis>();
  readonly pausedUntilMs = new Map<Flow, Millis>();

  add(flow: Flow, ms: Millis): void {
    const ownMs = (this.unansweredMs.get(flow) ?? 0) + ms;
    // The sums have rounding errors.
    if (ownMs < COMMAND_MS / 2) this.unansweredMs.delete(flow);
    else this.unansweredMs.set(flow, ownMs);
    this.totalMs = this.unansweredMs.size === 0 ? 0 : this.totalMs + ms;
  }
}

export class CommandQueue {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "after" | "defer">;
  readonly #flows: Pick<Flows, "isShared" | "nodesOf">;
  readonly #measured: Pick<MeasuredWork, "of">;
  readonly #windows = { short: new Window(), new: new Window(), long: new Window() };
  /** Oldest first. */
  readonly #running = new Set<Running>();
  /** These still count until the event loop iteration ends, which also limits the commands that reply at once. */
  #finished: Running[] = [];
  /** How long the latest short command took. */
  #latencyMs = 0;
  #isDeferred = false;
  #hasTimer = false;

  constructor(
    ports: {
      readonly clock: Pick<Clock, "monotonicMs">;
      readonly scheduler: Pick<Scheduler, "after" | "defer">;
    },
    flows: Pick<Flows, "isShared" | "nodesOf">,
    measured: Pick<MeasuredWork, "of">,
  ) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.#flows = flows;
    this.#measured = measured;
  }

  /** Starts a command if it need not wait. Returns `untracked` if its reply is of no interest either. */
  tryStart(command: Command, nowMs: Millis): StartedCommand | "untracked" | "wait" {
    const estimateMs = this.#estimate(command);
    if (estimateMs <= NEGLIGIBLE_MS && !this.#flows.isShared) {
      command.flow.workMs += estimateMs;
      return "untracked";
    }
    const window = this.#windowOf(command, estimateMs);
    const { queue } = window;
    const isFirst = queue.first(command.flow) === undefined;
    if (!isFirst || !this.#hasRoom(window, command.flow, nowMs, queue.isEmpty)) return "wait";
    return this.#start({ command, window, estimateMs, startedAtMs: nowMs });
  }

  /** Queues a command for which {@link tryStart} has returned `wait`. */
  wait(command: Command, waiter: Waiter): void {
    const waiting = { command, waiter, sinceMs: this.#clock.monotonicMs() };
    this.#windowOf(command, this.#estimate(command)).queue.push(command.flow, waiting);
    command.flow.queued += 1;
    this.#serveSoon();
  }

  #estimate(command: Command): Millis {
    const { db, kind, bytes } = command;
    const workMs = Math.max(this.#ownEstimate(command), this.#measured.of(db, kind));
    return COMMAND_MS + bytes / BYTES_PER_MS + workMs;
  }

  /** A flow that generates a new script for each call is trusted only while such scripts are cheap. */
  #ownEstimate({ flow, db, kind, isHeavy, isScript }: Command): Millis {
    const knownMs = flow.estimates.get(kind);
    if (knownMs !== undefined || !isHeavy) return knownMs ?? 0;
    const isTrusted = isScript && this.#measured.of(db, FIRST_RUN) === 0;
    return (isTrusted ? flow.newScriptMs : null) ?? NEW_KIND_MS;
  }

  #windowOf({ flow, db, kind, isHeavy }: Command, estimateMs: Millis): Window {
    if (estimateMs <= SHARED_WINDOW_MS) return this.#windows.short;
    const isNew = isHeavy && !flow.estimates.has(kind) && this.#measured.of(db, kind) === 0;
    return isNew ? this.#windows.new : this.#windows.long;
  }

  /** Only a flow whose turn it is may use more than its reserve. */
  #hasRoom(window: Window, flow: Flow, nowMs: Millis, hasTurn: boolean): boolean {
    const { isShared } = this.#flows;
    if (isShared && nowMs < (window.pausedUntilMs.get(flow) ?? nowMs)) return false;
    if ((window.unansweredMs.get(flow) ?? 0) < RESERVED_MS) return true;
    const extraMs = window === this.#windows.short ? LATENCY_PART * this.#latencyMs : 0;
    return hasTurn && window.totalMs < extraMs + (isShared ? SHARED_WINDOW_MS : ALONE_WINDOW_MS);
  }

  #start(running: Running): StartedCommand {
    running.window.add(running.command.flow, running.estimateMs);
    this.#running.add(running);
    return { finish: (replyBytes) => this.#finish(running, replyBytes) };
  }

  #finish(running: Running, replyBytes: number): void {
    const { flow, db, kind, isScript, bytes } = running.command;
    const ownMs = this.#measured.of(db, kind) + replyBytes / BYTES_PER_MS;
    const workMs = COMMAND_MS + bytes / BYTES_PER_MS + ownMs;
    flow.workMs += workMs;
    // An estimate falls gradually, because a peer's measurement can arrive after the reply.
    const nextMs = Math.max(ownMs, this.#ownEstimate(running.command) / 2);
    if (!flow.estimates.has(kind)) {
      if (flow.estimates.size >= SCRIPTS_KNOWN_MAX) flow.estimates.clear();
      if (isScript) flow.newScriptMs = nextMs;
    }
    flow.estimates.set(kind, nextMs);
    if (workMs > SHARED_WINDOW_MS) {
      const pauseMs = Math.min(PAUSE_FACTOR * this.#flows.nodesOf(flow) * workMs, PAUSE_MS_MAX);
      const untilMs = this.#clock.monotonicMs() + pauseMs;
      this.#windows.long.pausedUntilMs.set(flow, untilMs);
      if (running.window === this.#windows.new) running.window.pausedUntilMs.set(flow, untilMs);
    }
    this.#finished.push(running);
    this.#serveSoon();
  }

  #serveSoon(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#scheduler.defer(() => {
      this.#isDeferred = false;
      this.#serve();
    });
  }

  #serve(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const running of this.#finished) {
      if (running.window === this.#windows.short)
        this.#latencyMs = Math.min(nowMs - running.startedAtMs, OVERDUE_MS);
      this.#release(running);
    }
    this.#finished = [];
    for (const running of this.#running) {
      if (nowMs - running.startedAtMs < OVERDUE_MS) break;
      this.#release(running);
    }
    const windows = Object.values(this.#windows);
    while (windows.some((window) => this.#startNext(window, nowMs)));
    if (this.#hasTimer || windows.every(({ queue }) => queue.isEmpty)) return;
    this.#hasTimer = true;
    this.#scheduler.after(CHECK_MS, () => {
      this.#hasTimer = false;
      this.#serveSoon();
    });
  }

  #release(running: Running): void {
    if (this.#running.delete(running))
      running.window.add(running.command.flow, -running.estimateMs);
  }

  /** Returns false if no command of the window can leave its queue. */
  #startNext(window: Window, nowMs: Millis): boolean {
    const waiting = window.queue.next(
      ({ command, waiter }) =>
        waiter.isGone() ||
        this.#windowOf(command, this.#estimate(command)) !== window ||
        (this.#hasRoom(window, command.flow, nowMs, true) && waiter.isReady()),
    );
    if (waiting === undefined) return false;
    const { command, waiter } = waiting;
    const { flow } = command;
    const estimateMs = this.#estimate(command);
    const target = waiter.isGone() ? null : this.#windowOf(command, estimateMs);
    if (target === window) window.queue.charge(flow, estimateMs);
    window.queue.shift(flow);
    if (target !== null && target !== window) {
      target.queue.push(flow, waiting);
      return true;
    }
    flow.queued -= 1;
    flow.waitedMs += Math.max(0, nowMs - waiting.sinceMs);
    if (target !== null)
      waiter.start(this.#start({ command, window, estimateMs, startedAtMs: nowMs }));
    return true;
  }
}
