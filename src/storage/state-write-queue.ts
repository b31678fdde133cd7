/** Runs writes to the state file one at a time: checkpoints, received snapshots and directory metadata. */
import type { ByteWriter } from "../base/encoding/bytes.ts";
import type { Stored } from "../base/ports.ts";
import type { WorkThread } from "./work-thread.ts";

interface Job {
  readonly list: (writer: ByteWriter) => void;
  readonly done: Stored;
}

export class StateWriteQueue {
  readonly #thread: WorkThread;
  readonly #jobs: Job[] = [];
  #running = false;
  #sequence: number;

  constructor(thread: WorkThread, sequence: number) {
    this.#thread = thread;
    this.#sequence = sequence;
  }

  /** The sequence number of the last durable transaction. */
  get sequence(): number {
    return this.#sequence;
  }

  /** True if no write is running or queued. */
  get idle(): boolean {
    return !this.#running;
  }

  /**
   * Queues a transaction. `list` is called to encode it when the earlier ones have ended, and `done` is called when it
   * is durable or has failed.
   */
  run(list: (writer: ByteWriter) => void, done: Stored): void {
    this.#jobs.push({ list, done });
    if (!this.#running) this.#next();
  }

  #next(): void {
    const job = this.#jobs.shift();
    this.#running = job !== undefined;
    if (job === undefined) return;
    const { bytes } = this.#thread;
    bytes.reset();
    bytes.ordered(this.#sequence + 1);
    job.list(bytes);
    this.#thread.write((failure) => {
      if (failure === null) this.#sequence += 1;
      job.done(failure);
      this.#next();
    });
  }
}
