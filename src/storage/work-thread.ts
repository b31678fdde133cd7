/** The main thread's side of `thread-protocol.ts`: submits one durable write at a time to a worker thread. */
import { fileURLToPath } from "node:url";
import { MessageChannel, Worker, type MessagePort, type WorkerOptions } from "node:worker_threads";
import { assert, present } from "../base/assert.ts";
import { ByteWriter } from "../base/encoding/bytes.ts";
import type { Millis } from "../base/ids.ts";
import type { Stored } from "../base/ports.ts";
import { type StorageOptions, VERIFY_PAUSE_MS } from "./folder.ts";
import {
  BUSY_WORD,
  CLOSE,
  CONTROL_WORDS,
  DURATION_WORD,
  LENGTH_WORD,
  NEW_BUFFER_WORD,
  POSITION_WORD,
  REQUEST_WORD,
  SEGMENT_WORD,
  UNFINISHED,
  WRITE,
  type StateNotice,
  type ThreadData,
  type ThreadMessage,
} from "./thread-protocol.ts";

/** The initial buffer size. Under load, a commit has tens of kilobytes. */
const BUFFER_BYTES = 256 * 1024;

/**
 * The number of consecutive small writes after which a very large buffer is dropped. A shared buffer is freed only when
 * both threads have collected it, and the worker rarely collects, so a new one for each checkpoint would accumulate.
 */
const BUFFER_KEPT_WRITES = 4096;

/** The threads keep their data in buffers, so V8's default of 48 MB or more would hold only garbage. */
const THREAD_LIMITS = { maxYoungGenerationSizeMb: 3 };

/** How long an exiting process waits for a write before it kills itself. */
const EXIT_WAIT_MS = 10_000;

/** The module names of the storage threads. */
type ThreadName = "log-thread" | "state-thread";

export interface ThreadOptions extends Pick<
  StorageOptions,
  "directory" | "onFatal" | "onKill" | "verifyPauseMs"
> {
  readonly exitWaitMs?: number;
  readonly onNotice?: (notice: StateNotice) => void;
}

/**
 * A worker thread that starts with its first write. A failed startup therefore creates no threads, and the state
 * thread's startup does not delay the first commits.
 */
export class WorkThread {
  /** The bytes of the next write. The caller must not modify them between {@link write} and its callback. */
  readonly bytes = new ByteWriter(BUFFER_BYTES, sharedBytes, BUFFER_KEPT_WRITES);
  /** The total time of successful writes. It excludes the thread's startup and waits for the event loop. */
  writeUs = 0;
  readonly #name: ThreadName;
  readonly #options: ThreadOptions;
  readonly #control = new Int32Array(
    new SharedArrayBuffer(CONTROL_WORDS * Int32Array.BYTES_PER_ELEMENT),
  );
  #started: { readonly worker: Worker; readonly buffers: MessagePort } | null = null;
  #sentBuffer: ArrayBufferLike | null = null;
  #done: Stored | null = null;
  #closing: Promise<void> | null = null;
  /** The reason why the thread has died, or null. All later writes fail with this error. */
  #broken: Error | null = null;

  constructor(name: ThreadName, options: ThreadOptions) {
    this.#name = name;
    this.#options = options;
  }

  /** The duration of the latest write. Null until the thread has made it durable, which precedes the callback. */
  get latestWriteMs(): Millis | null {
    const us = Atomics.load(this.#control, DURATION_WORD);
    return us === UNFINISHED ? null : us / 1000;
  }

  /** Makes {@link bytes} durable; `segment` and `position` are for the log. */
  write(done: Stored, segment = 0, position = 0): void {
    assert(this.#done === null, "one write is in flight at a time");
    this.#done = done;
    Atomics.store(this.#control, DURATION_WORD, UNFINISHED);
    const broken = this.#broken;
    if (broken !== null) {
      setImmediate(() => {
        this.#finish(broken);
      });
      return;
    }
    Atomics.store(this.#control, SEGMENT_WORD, segment);
    Atomics.store(this.#control, POSITION_WORD, position);
    this.#started ??= this.#start();
    this.#request(WRITE, this.#started.buffers);
  }

  /** Stops the thread. No write may be in flight. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    assert(this.#done === null, "no write is in flight");
    if (this.#started === null) return;
    const { worker, buffers } = this.#started;
    process.off("exit", this.#onExit);
    if (this.#broken === null) {
      const ended = new Promise((resolve) => worker.once("exit", resolve));
      this.#request(CLOSE, buffers);
      await ended;
    }
    buffers.close();
  }

  #start(): { readonly worker: Worker; readonly buffers: MessagePort } {
    process.once("exit", this.#onExit);
    const { port1, port2 } = new MessageChannel();
    const { directory, verifyPauseMs = VERIFY_PAUSE_MS } = this.#options;
    const data: ThreadData = { directory, verifyPauseMs, control: this.#control, buffers: port2 };
    const worker = newWorker(this.#name, {
      workerData: data,
      transferList: [port2],
      resourceLimits: THREAD_LIMITS,
    });
    port1.unref();
    worker.on("message", (message: ThreadMessage | StateNotice) => {
      if (typeof message === "object") return this.#options.onNotice?.(message);
      if (typeof message === "number") this.writeUs += message;
      this.#finish(typeof message === "number" ? null : new Error(message));
    });
    worker.on("error", (error) => {
      this.#die(new Error(`the storage ${this.#name} has crashed: ${error.message}`));
    });
    worker.on("exit", () => {
      this.#die(new Error(`the storage ${this.#name} has exited`));
    });
    return { worker, buffers: port1 };
  }

  #request(request: number, buffers: MessagePort): void {
    const buffer = this.bytes.buffer();
    if (buffer.buffer !== this.#sentBuffer) {
      buffers.postMessage(buffer);
      Atomics.store(this.#control, NEW_BUFFER_WORD, 1);
      this.#sentBuffer = buffer.buffer;
    }
    Atomics.store(this.#control, LENGTH_WORD, this.bytes.length);
    Atomics.store(this.#control, REQUEST_WORD, request);
    Atomics.notify(this.#control, REQUEST_WORD);
  }

  /**
   * At exit, Node waits for its threads, so a thread that is blocked on a stalled disk would hang the process. This
   * handler cancels a write that has not started, and waits for a running one. After a timeout it sends SIGKILL, the
   * only way to exit without the thread. That is safe, because the write was never acknowledged.
   */
  readonly #onExit = (exitCode: number): void => {
    if (this.#broken !== null) return;
    const control = this.#control;
    const { onKill, exitWaitMs = EXIT_WAIT_MS } = this.#options;
    Atomics.store(control, REQUEST_WORD, CLOSE);
    Atomics.notify(control, REQUEST_WORD);
    if (Atomics.wait(control, BUSY_WORD, 1, exitWaitMs) !== "timed-out") return;
    onKill?.(
      `a stalled disk blocks the exit with code ${exitCode}, so the process ends with SIGKILL; ` +
        "acknowledged locks are safe on disk",
    );
    process.kill(process.pid, "SIGKILL");
  };

  #finish(failure: Error | null): void {
    const done = present(this.#done, "a write is in flight");
    this.#done = null;
    done(failure);
  }

  #die(reason: Error): void {
    if (this.#broken !== null || this.#closing !== null) return;
    this.#broken = reason;
    if (this.#done !== null) this.#finish(reason);
    this.#options.onFatal?.(reason);
  }
}

function newWorker(name: ThreadName, options: WorkerOptions): Worker {
  if (!import.meta.url.endsWith(".ts")) {
    return new Worker(new URL(`./${name}.js`, import.meta.url), options);
  }
  // Tests and development run from source. Worker threads do not inherit the TypeScript loader, so it is registered
  // again. The CommonJS loader starts twice as fast as the ESM one.
  const pathOf = (url: string): string => JSON.stringify(fileURLToPath(url));
  const loader = pathOf(import.meta.resolve("tsx/cjs/api"));
  const thread = pathOf(new URL(`./${name}.ts`, import.meta.url).href);
  const code = `require(${loader}).register(); require(${thread});`;
  return new Worker(code, { ...options, eval: true, execArgv: [] });
}

function sharedBytes(bytes: number): Uint8Array {
  return new Uint8Array(new SharedArrayBuffer(bytes));
}
