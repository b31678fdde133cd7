/** Runs the embedded history database: PGlite in its own thread, behind a Unix socket. A failed thread is replaced. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";

/** The name under which PostgreSQL clients look for the socket in a directory. */
const SOCKET = ".s.PGSQL.5432";
/** The longest path that fits into a socket address on every system. */
const SOCKET_PATH_BYTES = 100;
const CLOSE_MS = 10_000;
const RESTART_MIN_MS = 1_000;
const RESTART_MAX_MS = 30_000;
/** Recovery writes a checkpoint, which may need a new segment of the write-ahead log. */
const RESTART_FREE_BYTES = 16 * 1024 * 1024;
/** A thread that sends no heartbeat for this long is stuck. A first start on a busy machine must fit within it. */
const SILENT_MS = 180_000;

export interface ThreadData {
  readonly dataDirectory: string;
  readonly socketPath: string;
}

/** Null is a heartbeat, of which the first means that the thread listens. A string is the cause of a fatal error. */
export type ThreadMessage = string | null;

export interface EmbeddedDatabase {
  /** Only this user can enter the directory. */
  readonly socketDirectory: string;
  close(): Promise<void>;
}

/**
 * The caller must ensure that no other process uses the directory. `onChange` is called with the cause if the
 * database stops by itself, and with null when it runs again.
 */
export async function startEmbedded(
  directory: string,
  onChange: (failure: Error | null) => void,
): Promise<EmbeddedDatabase> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  chmodSync(directory, 0o700);
  const fits = Buffer.byteLength(join(directory, SOCKET)) <= SOCKET_PATH_BYTES;
  const socketDirectory = fits ? directory : mkdtempSync(join(tmpdir(), "paxlock-"));
  const socketPath = join(socketDirectory, SOCKET);
  const data = { dataDirectory: join(directory, "data"), socketPath };
  const closing = new AbortController();
  const { signal } = closing;
  const isOpen = (): boolean => !signal.aborted;

  /** Rejects only if the first start fails. */
  const supervise = async (onStarted: () => void): Promise<void> => {
    let state = "starting" as "starting" | "running" | "failed";
    let pauseMs = RESTART_MIN_MS;
    while (isOpen()) {
      const failure = await runThread(data, signal, () => {
        if (state === "failed") onChange(null);
        [state, pauseMs] = ["running", RESTART_MIN_MS];
        onStarted();
      });
      if (state === "starting") throw failure;
      if (state === "running" && isOpen()) onChange(failure);
      state = "failed";
      do await sleep(pauseMs, null, { signal }).catch(() => null);
      while (isOpen() && !hasRoom(directory));
      pauseMs = Math.min(2 * pauseMs, RESTART_MAX_MS);
    }
  };
  return new Promise((resolve, reject) => {
    const close = async (): Promise<void> => {
      closing.abort();
      await ended;
    };
    const ended = supervise(() => resolve({ socketDirectory, close }))
      .finally(() => rmSync(fits ? socketPath : socketDirectory, { recursive: true, force: true }))
      .catch(reject);
  });
}

function hasRoom(directory: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(directory);
    return bavail * bsize >= RESTART_FREE_BYTES;
  } catch {
    return false;
  }
}

/** Resolves with the cause when the thread has exited. After a forced end, the next start recovers the data. */
async function runThread(
  data: ThreadData,
  closing: AbortSignal,
  onListening: () => void,
): Promise<Error> {
  const thread = newThread(data);
  let cause: Error | undefined;
  let isListening = false;
  const end = (failure: Error): void => {
    cause ??= failure;
    void thread.terminate();
  };
  const endAfter = (ms: number): NodeJS.Timeout =>
    setTimeout(() => end(new Error("PGlite does not respond")), ms);
  let timer = endAfter(SILENT_MS);
  const close = (): void => {
    thread.postMessage("close");
    clearTimeout(timer);
    timer = endAfter(CLOSE_MS);
  };
  closing.addEventListener("abort", close);
  thread.on("error", end);
  thread.on("message", (message: ThreadMessage) => {
    timer.refresh();
    if (message !== null) end(new Error(message));
    else if (!isListening) onListening();
    isListening = true;
  });
  await new Promise((resolve) => thread.once("exit", resolve));
  clearTimeout(timer);
  closing.removeEventListener("abort", close);
  return cause ?? new Error("PGlite has exited");
}

function newThread(workerData: ThreadData): Worker {
  if (!import.meta.url.endsWith(".ts")) {
    return new Worker(new URL("./history-thread.js", import.meta.url), { workerData });
  }
  // When Paxlock runs from its sources, a thread does not inherit the TypeScript loader.
  const [loader, parent] = [import.meta.resolve("tsx/esm/api"), import.meta.url].map((url) =>
    JSON.stringify(url),
  );
  const code = `import(${loader}).then(({ tsImport }) => tsImport("./history-thread.ts", ${parent}))`;
  return new Worker(code, { workerData, eval: true, execArgv: [] });
}
