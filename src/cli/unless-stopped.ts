/** Lets long-running CLI commands stop on a signal without waiting for their pending work. */

/**
 * Returns a signal that is aborted by Ctrl-C, by SIGTERM, or when the reader of the output, such as `head`, has exited.
 * A closed output is detected at the next write.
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

/** Returns the result of `work`, or null as soon as `signal` is aborted. Always removes its listener. */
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
