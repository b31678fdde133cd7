/** Lets long-running CLI commands stop on a signal without waiting for their pending work. */

/**
 * Aborted by Ctrl-C or SIGTERM, and when whoever reads the output has gone, as `head` does: that shows
 * with the next that is printed.
 */
export function stopSignal(): AbortSignal {
  const stop = new AbortController();
  const end = (): void => {
    stop.abort();
  };
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, end);
  process.stdout.on("error", end);
  return stop.signal;
}

/** The result of `work`, or null as soon as `signal` is aborted; no listener stays behind. */
export async function unlessStopped<T>(work: Promise<T>, signal: AbortSignal): Promise<T | null> {
  let stop = (): void => undefined;
  const stopped = new Promise<null>((resolve) => {
    stop = () => {
      resolve(null);
    };
  });
  signal.addEventListener("abort", stop, { once: true });
  if (signal.aborted) stop();
  try {
    return await Promise.race([work, stopped]);
  } finally {
    signal.removeEventListener("abort", stop);
  }
}
