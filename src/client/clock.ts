/** The client's clock and timers. The clock is monotonic and includes time during which the machine was suspended. */
import { setMaxListeners } from "node:events";
import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { SuspendAwareClock } from "../base/suspend-aware-clock.ts";

/** Milliseconds from an arbitrary start; never steps back. */
export interface Clock {
  nowMs(): number;
}

const system = new SuspendAwareClock({
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  // Elsewhere the monotonic clock runs on while the machine is suspended.
  uptimeMs: () => (process.platform === "linux" ? uptime() * 1000 : performance.now()),
});

export const BOOTTIME: Clock = { nowMs: () => system.boottimeMs() };

/** The longest time that `setTimeout` takes; a longer one would fire at once. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** How late an alarm may ring that came due while the machine was suspended. */
const WAKE_MS_MAX = 100;

/** Those that are set. */
const alarms = new Set<Alarm>();
let wakeWatch: NodeJS.Timeout | undefined;

/** While there are alarms, sets them anew after a suspend: Node's timers leave out how long that was. */
function watchForWaking(): void {
  let beforeMs = system.suspendedMs();
  wakeWatch = setInterval(() => {
    if (alarms.size === 0) {
      clearInterval(wakeWatch);
      wakeWatch = undefined;
    }
    const suspendedMs = system.suspendedMs();
    if (suspendedMs === beforeMs) return;
    beforeMs = suspendedMs;
    // One that rings may clear others.
    for (const alarm of [...alarms]) if (alarms.has(alarm)) alarm.look();
  }, WAKE_MS_MAX).unref();
}

/** One call in the future, which can be put off, brought forward and called off. */
export class Alarm {
  readonly #clock: Clock;
  readonly #ring: () => void;
  #atMs = Infinity;
  #timer: NodeJS.Timeout | undefined;

  constructor(clock: Clock, ring: () => void) {
    this.#clock = clock;
    this.#ring = ring;
  }

  /** Rings once at `atMs`, and not when it was set for before; `Infinity` is never. */
  set(atMs: number): void {
    this.clear();
    if (atMs === Infinity) return;
    this.#atMs = atMs;
    alarms.add(this);
    if (wakeWatch === undefined) watchForWaking();
    this.#wait(atMs - this.#clock.nowMs());
  }

  clear(): void {
    clearTimeout(this.#timer);
    this.#atMs = Infinity;
    alarms.delete(this);
  }

  /** Rings if it is due. Timers may fire a fraction of a millisecond early, and a long time comes in pieces. */
  look(): void {
    const leftMs = this.#atMs - this.#clock.nowMs();
    if (leftMs > 0) {
      this.#wait(leftMs);
      return;
    }
    this.clear();
    this.#ring();
  }

  #wait(ms: number): void {
    clearTimeout(this.#timer);
    const waitMs = Math.min(Math.max(0, Math.ceil(ms)), TIMEOUT_MS_MAX);
    this.#timer = setTimeout(() => this.look(), waitMs);
  }
}

/** Settles after `ms`, at once when `signal` aborts; never rejects. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  if (ms > 0) await sleep(Math.min(ms, TIMEOUT_MS_MAX), null, { signal }).catch(() => undefined);
}

/** A queue of work: each piece begins when the one before has ended, in whatever way. */
export function oneAtATime(): (work: () => Promise<void>) => Promise<void> {
  let last = Promise.resolve();
  return async (work) => {
    const turn = last.then(work);
    last = turn.catch(() => undefined);
    return turn;
  };
}

/** Calls `listener` when `signal` is aborted, at once if it is already; returns how to stop listening. */
export function whenAborted(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted === true) listener();
  else signal?.addEventListener("abort", listener, { once: true });
  return () => signal?.removeEventListener("abort", listener);
}

/** `work`, or the rejection with `failure` after `ms`. The work goes on unseen. */
export async function within<T>(work: Promise<T>, ms: number, failure: () => Error): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const over = new Promise<never>((_, reject) => {
    if (ms <= TIMEOUT_MS_MAX) timer = setTimeout(() => reject(failure()), ms);
  });
  return Promise.race([work, over]).finally(() => clearTimeout(timer));
}

/**
 * `work`, or the rejection of `signal` with its reason if that comes first. The work goes on unseen,
 * so it must not need anybody to hear of its failure.
 */
export async function unlessAborted<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  if (signal === undefined) return work;
  let unlisten: (() => void) | undefined;
  const aborted = new Promise<never>((_, reject) => {
    unlisten = whenAborted(signal, () => reject(signal.reason));
  });
  return Promise.race([work, aborted]).finally(unlisten);
}

/**
 * The signal of a caller, who may end all that a program waits for with one: Node would take more than
 * ten that listen for a leak.
 */
export function manyMayListen(signal: AbortSignal | undefined): AbortSignal | undefined {
  // One of another realm, as test runners have, is no EventTarget of Node's.
  if (signal instanceof EventTarget) setMaxListeners(0, signal);
  return signal;
}

/**
 * The signal of `abort`, right before any timer has had its turn: whenever it is asked whether it is aborted,
 * `look` comes first and may abort it.
 */
export function signalByClock(abort: AbortController, look: () => void): AbortSignal {
  const { signal } = abort;
  const isAborted = (): boolean => Reflect.get(AbortSignal.prototype, "aborted", signal) as boolean;
  return Object.defineProperties(signal, {
    aborted: {
      get: () => {
        if (!isAborted()) look();
        return isAborted();
      },
    },
    throwIfAborted: {
      value: () => {
        if (signal.aborted) throw signal.reason;
      },
    },
  });
}

/**
 * A controller that is also aborted by the first of several signals, with its reason. The caller must call
 * {@link unlink} or {@link end}. `AbortSignal.any` has no such call: in Node 20 a source keeps an entry for
 * each signal ever made of it, and the client's own signal would grow with each request.
 */
export class LinkedAbort extends AbortController {
  readonly #unlinks: (() => void)[];

  constructor(...signals: (AbortSignal | undefined)[]) {
    super();
    this.#unlinks = signals.map((signal) => whenAborted(signal, () => this.abort(signal?.reason)));
  }

  abortAfter(ms: number, reason: Error): void {
    const timer = setTimeout(() => this.abort(reason), Math.min(ms, TIMEOUT_MS_MAX));
    this.#unlinks.push(() => clearTimeout(timer));
  }

  unlink(): void {
    for (const unlink of this.#unlinks) unlink();
  }

  /** Unlinks, and ends whatever still listens. */
  end(): void {
    this.unlink();
    this.abort();
  }
}
