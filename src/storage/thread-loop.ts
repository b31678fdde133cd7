/** The worker's side of `thread-protocol.ts`: waits for requests and handles them one at a time. */
import { parentPort, receiveMessageOnPort, workerData } from "node:worker_threads";
import { present } from "../base/assert.ts";
import { isFull } from "./rewrite.ts";
import {
  BUSY_WORD,
  CLOSE,
  DURATION_WORD,
  IDLE,
  LENGTH_WORD,
  NEW_BUFFER_WORD,
  REQUEST_WORD,
  WRITE,
  type StateNotice,
  type ThreadData,
  type ThreadMessage,
} from "./thread-protocol.ts";

/** The operations that a storage thread implements. */
export interface Work {
  /** Makes the bytes durable before it returns; throws when that fails. The bytes are shared memory. */
  write(bytes: Uint8Array): void;
  /** Runs one step of background work, and returns false if none is left. Called at least once after each write. */
  tidy?(): boolean;
  /** Returns the time after which `tidy` is called again although nothing was written. */
  idleMs?(): number;
  /** Closes the open files. Also called after a failed write, so the next write must reopen them. */
  close(): void;
}

/**
 * The pause between two steps of background work. Without it, a merge takes a whole core for seconds, and all nodes
 * merge at the same time. With it, a merge takes about a tenth of a core and writes about 5 MB per second.
 */
const TIDY_PAUSE_MS = 40;

const WORD_MAX = 2 ** 31 - 1;

export const threadData = workerData as ThreadData;

/** Handles requests until it receives CLOSE. */
export function serveRequests(work: Work): void {
  const port = present(parentPort, "this module is run in a thread");
  const { control, buffers } = threadData;
  let shared = new Uint8Array(0);
  for (;;) {
    Atomics.store(control, BUSY_WORD, 0);
    Atomics.notify(control, BUSY_WORD);
    Atomics.wait(control, REQUEST_WORD, IDLE, shared.length > 0 ? work.idleMs?.() : undefined);
    Atomics.store(control, BUSY_WORD, 1);
    const request = Atomics.exchange(control, REQUEST_WORD, IDLE);
    if (request === CLOSE) break;
    if (request !== WRITE) {
      tidy(work);
      continue;
    }
    if (Atomics.exchange(control, NEW_BUFFER_WORD, 0) === 1) {
      const received = present(receiveMessageOnPort(buffers), "the new buffer was sent");
      shared = received.message as Uint8Array<ArrayBuffer>;
    }
    const length = Atomics.load(control, LENGTH_WORD);
    let answer: ThreadMessage;
    try {
      const startedMs = performance.now();
      work.write(shared.subarray(0, length));
      answer = (performance.now() - startedMs) * 1000;
      Atomics.store(control, DURATION_WORD, Math.min(answer, WORD_MAX));
    } catch (thrown) {
      work.close();
      answer = reasonOf(thrown);
    }
    port.postMessage(answer);
    tidy(work);
  }
  work.close();
  Atomics.store(control, BUSY_WORD, 0);
  Atomics.notify(control, BUSY_WORD);
}

export function notify(notice: StateNotice): void {
  parentPort?.postMessage(notice);
}

/** Runs background work until none is left or a request arrives. */
function tidy(work: Work): void {
  while (work.tidy?.() === true) {
    if (Atomics.wait(threadData.control, REQUEST_WORD, IDLE, TIDY_PAUSE_MS) !== "timed-out") break;
  }
}

function reasonOf(thrown: unknown): string {
  const reason = thrown instanceof Error ? thrown.message : String(thrown);
  if (!isFull(thrown)) return reason;
  return `no space left on the device of ${threadData.directory} (${reason})`;
}
