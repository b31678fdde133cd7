/**
 * Hides stalls of the test process from the code that runs in it. The client and the fake cluster share this process,
 * so without this a stall would end short leases and time out requests.
 */
import { syncBuiltinESMExports } from "node:module";
import timerPromises from "node:timers/promises";

/** The most that the clock advances between two ticks, which are normally a millisecond apart. */
const STEP_MS_MAX = 5;

/** Node replaces a longer delay with one millisecond. */
const DELAY_MS_MAX = 2 ** 31 - 1;

const pending = new Set<Timer>();

class Timer {
  readonly dueMs: number;
  readonly callback: () => void;
  keepsProcessAlive = true;

  constructor(callback: () => void, delayMs: number) {
    this.dueMs = performance.now() + (delayMs >= 1 && delayMs <= DELAY_MS_MAX ? delayMs : 1);
    this.callback = callback;
  }

  unref(): this {
    this.keepsProcessAlive = false;
    return this;
  }
}

/**
 * Replaces `performance.now` and both forms of `setTimeout` for the rest of the process. A client must be given
 * `performance.now` as its clock, because its default clock would treat the hidden time as a suspend.
 */
export function hideStalls(): void {
  const realNow = performance.now.bind(performance);
  let realTickMs = realNow();
  let tickMs = realTickMs;
  performance.now = () => tickMs + Math.min(realNow() - realTickMs, STEP_MS_MAX);

  const ticker = setInterval(() => {
    const realMs = realNow();
    tickMs += Math.min(realMs - realTickMs, STEP_MS_MAX);
    realTickMs = realMs;
    const timers = [...pending];
    if (!timers.some(({ keepsProcessAlive }) => keepsProcessAlive)) ticker.unref();
    const due = timers.filter(({ dueMs }) => dueMs <= tickMs);
    for (const timer of due.sort((one, other) => one.dueMs - other.dueMs)) {
      // As with real timers, promises settle between two callbacks.
      setImmediate(() => {
        if (pending.delete(timer)) timer.callback();
      });
    }
  }, 1).unref();

  const clearRealTimeout = clearTimeout;
  Object.assign(globalThis, {
    setTimeout(callback: (...args: unknown[]) => void, delayMs = 0, ...args: unknown[]): Timer {
      const timer = new Timer(() => callback(...args), delayMs);
      pending.add(timer);
      ticker.ref();
      return timer;
    },
    clearTimeout(timer: Timer | NodeJS.Timeout | undefined): void {
      if (timer instanceof Timer) pending.delete(timer);
      else clearRealTimeout(timer);
    },
  });
  Object.assign(timerPromises, { setTimeout: sleep });
  syncBuiltinESMExports();
}

async function sleep<T>(
  delayMs: number,
  value: T,
  { signal }: { readonly signal?: AbortSignal } = {},
): Promise<T> {
  signal?.throwIfAborted();
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    }, delayMs);
    const abort = (): void => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    signal?.addEventListener("abort", abort, { once: true });
  });
}
