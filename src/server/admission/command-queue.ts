/**
 * Decides when this node starts each command.
 *
 * The log runs commands in arrival order, so the node keeps only a few milliseconds of estimated work unanswered, and
 * further commands wait in a {@link FairQueue}. Long commands and new kinds have queues of their own, so that they
 * never delay the start of a short command. A queue cannot interrupt a long command, so while other flows are active,
 * the flow pauses after each one, and its nodes take turns for the longest ({@link LongCommandRota}). A wrong estimate
 * changes only the order.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import type { Overload } from "./overload.ts";
import { WAIT_MS_MAX } from "./overload.ts";
import type { Command, Estimates } from "./estimates.ts";
import { COMMAND_MS } from "./estimates.ts";
import { FairQueue } from "./fair-queue.ts";
import type { Flow, Flows } from "./flows.ts";
import { POLL_MS } from "./intake.ts";
import { CHEAP_MS, NEGLIGIBLE_MS, SCANS, SHARED_WINDOW_MS } from "./measured-work.ts";
import type { LongCommandRota } from "./long-command-rota.ts";
import type { TimeBudget } from "./time-budget.ts";

/**
 * The window of short commands grows by this part of the time that replies take while the node is idle, which a slow disk
 * can make long. On a busy node, a larger window would only move the queue into the log, where flows take no turns.
 */
const LATENCY_PART = 1 / 20;
const LATENCY_DECAY = 0.9;
const IDLE_SAMPLE_MS: Millis = 100;

/** The window of a flow that is alone. It keeps the groups busy, and limits the first wait of a flow that joins. */
export const ALONE_WINDOW_MS: Millis = 100;

/** The longest that one command delays its flow, by a pause or unanswered. By then it is not waiting for the CPU. */
export const DELAY_MS_MAX: Millis = 2_000;

/** The pause after a long command is this multiple of its work, for each node on which the flow is active. */
const PAUSE_FACTOR = 2;

/** A command with more work, or a new script or scan, waits until this node is first in the rota. */
export const VERY_LONG_MS: Millis = 5 * SHARED_WINDOW_MS;

/** The slowest scripts take this many times as long as their steps suggest. */
const SLOWNESS_MAX = 5;

export interface QueuePorts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Pick<Scheduler, "after" | "defer">;
  readonly budget: TimeBudget;
  readonly busyMs?: () => Millis;
  readonly isLogLong?: () => boolean;
  readonly overload?: Pick<Overload, "isOn">;
}

export interface Waiter {
  /** True if the command may renew or release a lock. It goes before its flow's other commands. */
  readonly isUrgent: boolean;
  /** True if the client no longer waits, so the command must not start. */
  isGone(): boolean;
  /** True if the command must leave the queue unless it can start now. */
  isOverdue(nowMs: Millis): boolean;
  /** False while it is unknown whether the client still waits. */
  isReady(): boolean;
  /** `started` is null if the command has left the queue without starting. */
  dequeued(started: StartedCommand | null): void;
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
  readonly isFirst: boolean;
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
  readonly #ports: QueuePorts & { readonly readReports: () => void };
  readonly #flows: Pick<Flows, "isShared" | "nodesOf">;
  readonly #estimates: Estimates;
  readonly #rota: LongCommandRota;
  readonly #windows = { short: new Window(), new: new Window(), long: new Window() };
  /** Oldest first. */
  readonly #running = new Set<Running>();
  /** These still count until the event loop iteration ends, which also limits the commands that reply at once. */
  #finished: Running[] = [];
  /** The longest time that recent short commands took. */
  #latencyMs = 0;
  /** The part of the time up to `atMs` in which the event loop was idle. */
  #idle = { part: 1, atMs: 0, busyMs: 0 };
  #isDeferred = false;
  #hasTimer = false;

  constructor(
    ports: QueuePorts & { readonly readReports: () => void },
    flows: Pick<Flows, "isShared" | "nodesOf">,
    estimates: Estimates,
    rota: LongCommandRota,
  ) {
    this.#ports = ports;
    this.#flows = flows;
    this.#estimates = estimates;
    this.#rota = rota;
  }

  /** Starts a command if it need not wait. Returns `untracked` if its reply is of no interest either. */
  tryStart(command: Command, nowMs: Millis): StartedCommand | "untracked" | "wait" {
    const estimateMs = this.#estimates.of(command);
    if (estimateMs <= NEGLIGIBLE_MS && !this.#isContended && !this.#isOverloaded(nowMs)) {
      command.flow.workMs += estimateMs;
      return "untracked";
    }
    const window = this.#windowOf(command, estimateMs);
    const { queue } = window;
    const isFirst = queue.first(command.flow) === undefined;
    if (!isFirst || !this.#hasRoom(window, command.flow, nowMs, queue.isEmpty)) return "wait";
    return this.#isFirst(command, window, nowMs)
      ? this.#start(command, window, estimateMs, nowMs)
      : "wait";
  }

  /** Queues a command for which {@link tryStart} has returned `wait`. */
  wait(command: Command, waiter: Waiter): void {
    const waiting = { command, waiter, sinceMs: this.#ports.clock.monotonicMs() };
    this.#windowOf(command, this.#estimates.of(command)).queue.push(
      command.flow,
      waiting,
      waiter.isUrgent,
    );
    if (command.flow.queued === 0) command.flow.queuedSinceMs = waiting.sinceMs;
    command.flow.queued += 1;
    this.#serveSoon();
  }

  /** True if the command waits for its flow's turn among the nodes, which takes long however small the load is. */
  takesTurns(command: Command): boolean {
    return this.#needsRota(command, this.#windowOf(command, this.#estimates.of(command)));
  }

  /** True if the log must stay short, because other flows or the flow's own renewals would wait in it. */
  get #isContended(): boolean {
    return this.#flows.isShared || this.#ports.isLogLong?.() === true;
  }

  #isOverloaded(nowMs: Millis): boolean {
    return this.#ports.overload?.isOn(nowMs) === true;
  }

  #windowOf(command: Command, estimateMs: Millis): Window {
    if (estimateMs <= SHARED_WINDOW_MS) return this.#windows.short;
    return this.#estimates.isNew(command) ? this.#windows.new : this.#windows.long;
  }

  /** Only the flow that is next in the queue may use more than its reserve. */
  #hasRoom(window: Window, flow: Flow, nowMs: Millis, isNext: boolean): boolean {
    const { isShared } = this.#flows;
    if (isShared && nowMs < (window.pausedUntilMs.get(flow) ?? nowMs)) return false;
    // Each flow has a reserve, because the commands that fill the window may be waiting for a failed group.
    if ((window.unansweredMs.get(flow) ?? 0) < CHEAP_MS) return true;
    const idleMs = window === this.#windows.short ? this.#idle.part * this.#latencyMs : 0;
    const extraMs = LATENCY_PART * idleMs;
    // In an overload, late replies show that the estimates are too low, and that renewals wait in the log.
    const scale = this.#isOverloaded(nowMs) ? Math.min(1, WAIT_MS_MAX / this.#latencyMs) : 1;
    const sizeMs = scale * (this.#isContended ? SHARED_WINDOW_MS : ALONE_WINDOW_MS);
    return isNext && window.totalMs < extraMs + sizeMs;
  }

  #needsRota(command: Command, window: Window): boolean {
    if (window === this.#windows.short || !this.#flows.isShared) return false;
    const isUnknown = window === this.#windows.new && mayRunLong(command);
    return isUnknown || this.#estimates.of(command) > VERY_LONG_MS;
  }

  #isFirst(command: Command, window: Window, nowMs: Millis): boolean {
    return !this.#needsRota(command, window) || this.#rota.ask(command.flow, nowMs, this.#noticeMs);
  }

  /** A peer's report takes as long as a reply, and may wait for that node's window of work. */
  get #noticeMs(): Millis {
    return Math.min(SHARED_WINDOW_MS + this.#latencyMs, ALONE_WINDOW_MS);
  }

  #start(command: Command, window: Window, estimateMs: Millis, nowMs: Millis): StartedCommand {
    const isFirst = this.#needsRota(command, window);
    if (isFirst) {
      this.#rota.hold(command.flow, nowMs, nowMs + DELAY_MS_MAX);
      this.#serveSoon();
    }
    const running = { command, window, estimateMs, startedAtMs: nowMs, isFirst };
    window.add(command.flow, estimateMs);
    command.flow.commandStarts(nowMs);
    this.#running.add(running);
    return {
      finish: (replyBytes) => {
        // The first measurement can arrive after its reply.
        if (isFirst && mayRunLong(command) && !this.#estimates.isMeasured(command))
          this.#ports.scheduler.after(Math.ceil(this.#noticeMs), () =>
            this.#finish(running, replyBytes),
          );
        else this.#finish(running, replyBytes);
      },
    };
  }

  #finish(running: Running, replyBytes: number): void {
    if (running.isFirst) this.#ports.readReports();
    const workMs = this.#estimates.learn(running, replyBytes, this.#ports.clock.monotonicMs());
    running.command.flow.workMs += workMs;
    if (running.isFirst || workMs > SHARED_WINDOW_MS) this.#pause(running, workMs);
    this.#finished.push(running);
    this.#serveSoon();
  }

  #pause({ command: { flow }, window, startedAtMs, isFirst }: Running, workMs: Millis): void {
    const nowMs = this.#ports.clock.monotonicMs();
    if (isFirst && workMs > VERY_LONG_MS) {
      const tookMs = Math.min(nowMs - startedAtMs, SLOWNESS_MAX * workMs);
      this.#rota.hold(flow, nowMs, nowMs + Math.min(PAUSE_FACTOR * tookMs, DELAY_MS_MAX));
      return;
    }
    if (isFirst) this.#rota.hold(flow, nowMs, nowMs);
    if (workMs <= SHARED_WINDOW_MS) return;
    const pauseMs = Math.min(PAUSE_FACTOR * this.#flows.nodesOf(flow) * workMs, DELAY_MS_MAX);
    this.#windows.long.pausedUntilMs.set(flow, nowMs + pauseMs);
    if (window === this.#windows.new) window.pausedUntilMs.set(flow, nowMs + pauseMs);
  }

  #serveSoon(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#ports.scheduler.defer(() => {
      this.#isDeferred = false;
      this.serve();
    });
  }

  /** Starts the commands that may start now. */
  serve(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    if (nowMs - this.#idle.atMs >= IDLE_SAMPLE_MS) {
      const busyMs = this.#ports.busyMs?.() ?? 0;
      const busyPart = (busyMs - this.#idle.busyMs) / (nowMs - this.#idle.atMs);
      this.#idle = { part: Math.max(0, 1 - busyPart), atMs: nowMs, busyMs };
    }
    for (const running of this.#finished) {
      const tookMs = Math.min(nowMs - running.startedAtMs, DELAY_MS_MAX);
      if (running.window === this.#windows.short)
        this.#latencyMs = Math.max(tookMs, LATENCY_DECAY * this.#latencyMs);
      this.#release(running);
    }
    this.#finished = [];
    for (const running of this.#running) {
      if (nowMs - running.startedAtMs < DELAY_MS_MAX) break;
      this.#release(running);
    }
    const windows = Object.values(this.#windows);
    const { budget } = this.#ports;
    budget.spend("fair", () => {
      while (windows.some((window) => this.#startNext(window, nowMs)))
        if (!budget.hasTime()) return this.#serveSoon();
    });
    this.#rota.check(nowMs);
    const isIdle = this.#rota.isEmpty && windows.every(({ queue }) => queue.isEmpty);
    if (this.#hasTimer || isIdle) return;
    this.#hasTimer = true;
    this.#ports.scheduler.after(POLL_MS, () => {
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
    const mayGoOn = ({ command, waiter }: Waiting): boolean =>
      this.#windowOf(command, this.#estimates.of(command)) !== window ||
      (this.#hasRoom(window, command.flow, nowMs, true) &&
        this.#isFirst(command, window, nowMs) &&
        waiter.isReady());
    const waiting = window.queue.next(
      (one) => one.waiter.isGone() || mayGoOn(one) || one.waiter.isOverdue(nowMs),
    );
    if (waiting === undefined) return this.#shedNext(window, nowMs);
    const { command, waiter } = waiting;
    const { flow } = command;
    const estimateMs = this.#estimates.of(command);
    const target =
      waiter.isGone() || !mayGoOn(waiting) ? null : this.#windowOf(command, estimateMs);
    if (target === window) window.queue.charge(flow, estimateMs);
    window.queue.shift(flow);
    if (target !== null && target !== window) {
      target.queue.push(flow, waiting, waiter.isUrgent);
      return true;
    }
    const started = target === null ? null : this.#start(command, window, estimateMs, nowMs);
    dequeue(waiting, started, nowMs);
    return true;
  }

  /** A steady flow of releases must not keep overdue commands, and the renewals on their connections, from leaving. */
  #shedNext({ queue }: Window, nowMs: Millis): boolean {
    const waiting = queue.takeBehindUrgent(({ waiter }) => waiter.isOverdue(nowMs));
    if (waiting !== undefined) dequeue(waiting, null, nowMs);
    return waiting !== undefined;
  }
}

function dequeue(
  { command: { flow }, waiter, sinceMs }: Waiting,
  started: StartedCommand | null,
  nowMs: Millis,
): void {
  flow.queued -= 1;
  flow.waitedMs += Math.max(0, nowMs - sinceMs);
  waiter.dequeued(started);
}

function mayRunLong({ isScript, kind }: Command): boolean {
  return isScript || SCANS.has(kind);
}
