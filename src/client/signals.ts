/** Helpers for abort signals. */
import { setMaxListeners } from "node:events";

/**
 * The listeners of each signal, which has one event listener for all of them. Any number of requests may share a signal,
 * and `addEventListener` takes linear time and warns of a leak.
 */
const listenersOf = new WeakMap<AbortSignal, Set<() => void>>();

function notifyListeners(this: AbortSignal): void {
  for (const listener of listenersOf.get(this) ?? []) listener();
  listenersOf.delete(this);
}

/** Calls `listener` when `signal` is aborted, immediately if it already is. Returns a function that removes it. */
export function whenAborted(signal: AbortSignal | undefined, listener: () => void): () => void {
  const isAborted = signal?.aborted === true;
  if (isAborted) listener();
  if (isAborted || signal === undefined) return () => undefined;
  const listeners = listenersOf.get(signal) ?? new Set();
  if (listeners.size === 0) {
    listenersOf.set(signal, listeners);
    signal.addEventListener("abort", notifyListeners, { once: true });
  }
  listeners.add(listener);
  return () => {
    if (listeners.delete(listener) && listeners.size === 0)
      signal.removeEventListener("abort", notifyListeners);
  };
}

/** Settles like `work`, or rejects with the signal's reason if it is aborted first. The work is not cancelled. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const unlisten = whenAborted(signal, () => reject(signal.reason));
    work.then(unlisten, unlisten);
    work.then(resolve, reject);
  });
}

/**
 * Returns the controller's signal, modified to call `check` whenever `aborted` or `reason` is read. `check` may abort
 * the signal, so the result is correct even if a timer is overdue.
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
    reason: {
      get: (): unknown =>
        signal.aborted ? Reflect.get(AbortSignal.prototype, "reason", signal) : undefined,
    },
    throwIfAborted: {
      value: () => {
        if (signal.aborted) throw signal.reason;
      },
    },
  });
}

/** A controller that creates its signal and its reason only when they are used, because most locks never use them. */
export class LazyAbort {
  readonly #signalOf: (abort: AbortController) => AbortSignal;
  #used: { readonly abort: AbortController; readonly signal: AbortSignal } | null = null;
  #reason: (() => Error) | null = null;

  constructor(signalOf = (abort: AbortController): AbortSignal => abort.signal) {
    this.#signalOf = signalOf;
  }

  get signal(): AbortSignal {
    if (this.#used === null) {
      const abort = new AbortController();
      this.#used = { abort, signal: this.#signalOf(abort) };
      // The program may pass the signal to any number of operations.
      setMaxListeners(0, abort.signal);
      if (this.#reason !== null) abort.abort(this.#reason());
    }
    return this.#used.signal;
  }

  /** Only the first call has an effect. */
  abort(reason: () => Error): void {
    if (this.#reason !== null) return;
    this.#reason = reason;
    this.#used?.abort.abort(reason());
  }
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
