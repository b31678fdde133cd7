/** The client's clock and timers. The clock is monotonic and includes time during which the machine was suspended. */
import { uptime } from "node:os";
import { SuspendAwareClock } from "../base/scheduling/suspend-aware-clock.ts";
import { whenAborted } from "./signals.ts";

export interface Clock {
  /** Milliseconds since an arbitrary start. Never decreases. */
  nowMs(): number;
  /** Calls `task` once after `ms`, not counting suspends. Returns a function that cancels the call. */
  after(ms: number, task: () => void): () => void;
  /** Calls `listener` whenever the machine resumes from a suspend. Returns a function that removes it. */
  onResume(listener: () => void): () => void;
}

const system = new SuspendAwareClock({
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  // On other systems, the monotonic clock keeps running while the machine is suspended.
  uptimeMs: () => (process.platform === "linux" ? uptime() * 1000 : performance.now()),
});

/** The longest delay of `setTimeout`. A longer one would fire immediately. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** How often the client checks whether the machine was suspended. */
const RESUME_CHECK_MS = 100;

const resumeListeners = new Set<() => void>();
let resumeCheck: NodeJS.Timeout | undefined;

function startResumeCheck(): NodeJS.Timeout {
  let beforeMs = system.suspendedMs();
  return setInterval(() => {
    if (resumeListeners.size === 0) {
      clearInterval(resumeCheck);
      resumeCheck = undefined;
    }
    const suspendedMs = system.suspendedMs();
    if (suspendedMs === beforeMs) return;
    beforeMs = suspendedMs;
    // A listener may remove other listeners.
    for (const listener of [...resumeListeners]) if (resumeListeners.has(listener)) listener();
  }, RESUME_CHECK_MS).unref();
}

export const BOOTTIME: Clock = {
  nowMs: () => system.boottimeMs(),
  after: (ms, task) => {
    const timer = setTimeout(task, Math.min(ms, TIMEOUT_MS_MAX));
    return () => clearTimeout(timer);
  },
  onResume: (listener) => {
    resumeListeners.add(listener);
    resumeCheck ??= startResumeCheck();
    return () => void resumeListeners.delete(listener);
  },
};

/** A timer for a point in time. Unlike a plain timer, it is not delayed by a suspend. */
export class Alarm {
  readonly #clock: Clock;
  readonly #ring: () => void;
  #cancel: (() => void) | undefined;

  constructor(clock: Clock, ring: () => void) {
    this.#clock = clock;
    this.#ring = ring;
  }

  /** Replaces the previous time. `Infinity` means never. */
  set(atMs: number): void {
    this.clear();
    if (atMs === Infinity) return;
    const check = (): void => {
      // A timer may fire slightly early, and a long delay takes several timers.
      if (this.#clock.nowMs() < atMs) {
        this.set(atMs);
        return;
      }
      this.clear();
      this.#ring();
    };
    const stopTimer = this.#clock.after(Math.max(0, Math.ceil(atMs - this.#clock.nowMs())), check);
    const stopListening = this.#clock.onResume(check);
    this.#cancel = () => {
      stopTimer();
      stopListening();
    };
  }

  clear(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}

/** Resolves after `ms`, or as soon as `signal` is aborted. Never rejects. */
export async function pause(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  if (ms <= 0) return;
  let cancel: (() => void) | undefined;
  let unlisten: (() => void) | undefined;
  await new Promise<void>((resolve) => {
    cancel = clock.after(ms, resolve);
    unlisten = whenAborted(signal, resolve);
  });
  cancel?.();
  unlisten?.();
}

/** Settles like `work`, or rejects with `failure` after `ms`. The work is not cancelled. */
export function within<T>(
  clock: Clock,
  work: Promise<T>,
  ms: number,
  failure: () => Error,
): Promise<T> {
  if (ms > TIMEOUT_MS_MAX) return work;
  return new Promise((resolve, reject) => {
    const cancel = clock.after(ms, () => reject(failure()));
    work.then(cancel, cancel);
    work.then(resolve, reject);
  });
}

/** Resolves with true when `work` has settled, or with false after `ms`. */
export function settlesWithin(clock: Clock, work: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = clock.after(ms, () => resolve(false));
    const onSettled = (): void => {
      cancel();
      resolve(true);
    };
    work.then(onSettled, onSettled);
  });
}
