/** Helpers for abort signals. */
import { setMaxListeners } from "node:events";

/** Calls `listener` when `signal` is aborted, immediately if it already is. Returns a function that removes it. */
export function whenAborted(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted === true) listener();
  else signal?.addEventListener("abort", listener, { once: true });
  return () => signal?.removeEventListener("abort", listener);
}

/** Settles like `work`, or rejects with the signal's reason if it is aborted first. The work is not cancelled. */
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

/** Turns off Node's listener leak warning, because a program may use one signal for any number of requests. */
export function manyMayListen(signal: AbortSignal | undefined): AbortSignal | undefined {
  // Test runners may pass a signal from another realm, which `setMaxListeners` rejects.
  if (signal instanceof EventTarget) setMaxListeners(0, signal);
  return signal;
}

/**
 * Returns the controller's signal, modified to call `check` whenever `aborted` is read. `check` may abort the signal,
 * so the result is correct even if a timer is overdue.
 */
export function signalByClock(abort: AbortController, check: () => void): AbortSignal {
  const { signal } = abort;
  const isAborted = (): boolean => Reflect.get(AbortSignal.prototype, "aborted", signal) as boolean;
  return Object.defineProperties(signal, {
    aborted: {
      get: () => {
        if (!isAborted()) check();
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
 * A controller that is also aborted by any of the given signals, with its reason. The caller must call {@link unlink}
 * or {@link end}. `AbortSignal.any` cannot be unlinked, so in Node 20 it would leak memory with every request.
 */
export class LinkedAbort extends AbortController {
  readonly #unlinks: (() => void)[];

  constructor(...signals: (AbortSignal | undefined)[]) {
    super();
    this.#unlinks = signals.map((signal) => whenAborted(signal, () => this.abort(signal?.reason)));
  }

  unlink(): void {
    for (const unlink of this.#unlinks) unlink();
  }

  /** Unlinks and aborts the signal. */
  end(): void {
    this.unlink();
    this.abort();
  }
}
