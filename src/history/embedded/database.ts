/** Starts the embedded history database: PGlite in its own thread, behind a Unix socket. */
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";

/** The name under which PostgreSQL clients look for the socket in a directory. */
const SOCKET = ".s.PGSQL.5432";
/** The longest path that fits into a socket address on every system. */
const SOCKET_PATH_BYTES = 100;
const CLOSE_MS = 10_000;

export interface ThreadData {
  readonly dataDirectory: string;
  readonly socketPath: string;
}

export interface EmbeddedDatabase {
  /** Only this user can enter the directory. */
  readonly socketDirectory: string;
  close(): Promise<void>;
}

/**
 * The caller must ensure that no other process uses the directory. `onFailure` is called if the database stops by
 * itself after it has started.
 */
export async function startEmbedded(
  directory: string,
  onFailure: (error: Error) => void,
): Promise<EmbeddedDatabase> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  chmodSync(directory, 0o700);
  const fits = Buffer.byteLength(join(directory, SOCKET)) <= SOCKET_PATH_BYTES;
  const socketDirectory = fits ? directory : mkdtempSync(join(tmpdir(), "paxlock-"));
  const socketPath = join(socketDirectory, SOCKET);
  const thread = newThread({ dataDirectory: join(directory, "data"), socketPath });
  const exited = new Promise<void>((resolve) => {
    thread.once("exit", () => {
      rmSync(fits ? socketPath : socketDirectory, { recursive: true, force: true });
      resolve();
    });
  });
  const listening = once(thread, "message");
  if ((await Promise.race([listening, exited])) === undefined) {
    throw new Error("PGlite exited while it was starting");
  }
  thread.on("error", onFailure);
  return {
    socketDirectory,
    async close() {
      thread.postMessage("close");
      // After a forced end, the next start recovers the data from the write-ahead log.
      const timer = setTimeout(() => void thread.terminate(), CLOSE_MS);
      await exited;
      clearTimeout(timer);
    },
  };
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
