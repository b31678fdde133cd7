/** Keeps data up to date by polling, and tracks when it has become stale. */
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "./api.ts";

export const FAST_MS = 2_000;
export const SLOW_MS = 5_000;

/** Data is stale when its refresh is this late, even if a longer pause is the reason. */
const PATIENCE_MS = 3_000;
/** The pause after a request is at least this multiple of its duration, so that a busy node is asked less often. */
const PAUSE_FACTOR = 4;
const PAUSE_MS_MAX = 30_000;

interface Result<T> {
  /** The latest successful result; undefined before the first. */
  readonly data: T | undefined;
  readonly updatedMs: number;
  /** The error of the latest attempt. */
  readonly error: ApiError | null;
  /** True if the latest attempt failed, or the next result is overdue. */
  readonly isStale: boolean;
}

export interface Polled<T> extends Result<T> {
  readonly refresh: () => void;
}

const NOTHING = { data: undefined, updatedMs: 0, error: null, isStale: false } as const;

/**
 * Calls `load` repeatedly while the page is visible, or never if it is null. When `subject` changes, the old data is
 * dropped at once, so that it cannot be mistaken for the new subject's. `everyMs` may return null to stop polling.
 */
export function usePoll<T>(
  subject: string,
  load: ((signal: AbortSignal) => Promise<T>) | null,
  everyMs: number | ((data: T) => number | null),
): Polled<T> {
  const key = load === null ? null : subject;
  const [result, setResult] = useState<Result<T> & { readonly key: string | null }>({
    ...NOTHING,
    key,
  });
  const [round, setRound] = useState(0);
  const latest = useRef({ load, everyMs });
  latest.current = { load, everyMs };

  useEffect(() => {
    const stopped = new AbortController();
    const { signal } = stopped;
    let [next, overdue] = [0, 0];
    const update = (change: Partial<Result<T>>): void => {
      setResult((old) => ({ ...(old.key === key ? old : NOTHING), ...change, key }));
    };
    const expectIn = (ms: number): void => {
      overdue = window.setTimeout(update, ms + PATIENCE_MS, { isStale: true });
    };
    const run = async (): Promise<void> => {
      const { load, everyMs } = latest.current;
      if (load === null || signal.aborted) return;
      if (document.hidden) {
        document.addEventListener("visibilitychange", () => void run(), { once: true, signal });
        return;
      }
      const beganMs = performance.now();
      const outcome = await load(signal).then(
        (data) => ({ data }),
        (thrown: unknown) =>
          thrown instanceof ApiError ? thrown : new ApiError(0, "", String(thrown)),
      );
      // oxlint-disable-next-line typescript/no-unnecessary-condition -- it can change during the request
      if (signal.aborted) return;
      clearTimeout(overdue);
      if (outcome instanceof ApiError) {
        update({ error: outcome, isStale: true });
        // Repeating a denied request would fill ACL LOG.
        if (![400, 401, 403].includes(outcome.status)) {
          next = window.setTimeout(
            () => void run(),
            outcome.code === "NOHISTORY" ? PAUSE_MS_MAX : SLOW_MS,
          );
        }
        return;
      }
      update({ data: outcome.data, updatedMs: Date.now(), error: null, isStale: false });
      const wantedMs = typeof everyMs === "number" ? everyMs : everyMs(outcome.data);
      if (wantedMs === null) return;
      const pauseMs = Math.max(
        wantedMs,
        Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * (performance.now() - beganMs)),
      );
      next = window.setTimeout(() => void run(), pauseMs);
      expectIn(wantedMs);
    };
    if (key !== null) expectIn(0);
    void run();
    return () => {
      stopped.abort();
      clearTimeout(next);
      clearTimeout(overdue);
    };
  }, [key, round]);

  return {
    ...(result.key === key ? result : NOTHING),
    refresh: () => {
      setRound((old) => old + 1);
    },
  };
}

export function isDenied({ error }: Polled<unknown>): boolean {
  return error?.status === 403;
}
