/**
 * The protocol between the main thread and the two storage threads.
 *
 * Requests are passed in shared memory, and the worker waits on a shared word instead of its event loop. A
 * write therefore costs the main thread only a copy and a wake-up. The worker replies with a message. The
 * first request may be submitted before the worker has started.
 */
import type { MessagePort } from "node:worker_threads";
import type { GroupId, Millis } from "../base/ids.ts";

/** Words of the shared control block. */
export const REQUEST_WORD = 0;
export const LENGTH_WORD = 1;
/** The segment and offset of a log write. */
export const SEGMENT_WORD = 2;
export const POSITION_WORD = 3;
/** 1 while the thread is working. At process exit, `WorkThread` waits until it is 0. */
export const BUSY_WORD = 4;
/** 1 if a new shared buffer is waiting in `ThreadData.buffers`. */
export const NEW_BUFFER_WORD = 5;
/** The microseconds that the latest write has taken, or {@link UNFINISHED}. It is set before the reply is sent. */
export const DURATION_WORD = 6;
export const CONTROL_WORDS = 7;

/** The value of the duration word until the write has succeeded. */
export const UNFINISHED = -1;

/** Values of the request word. */
export const IDLE = 0;
export const WRITE = 1;
export const CLOSE = 2;

/** Data that every thread gets at its start. */
export interface ThreadData {
  readonly directory: string;
  readonly control: Int32Array;
  readonly verifyPauseMs: Millis;
  /** Delivers each new shared buffer before the first request that uses it. */
  readonly buffers: MessagePort;
}

/** A thread's reply to a write: why it failed, or the microseconds that it took to become durable. */
export type ThreadMessage = string | number;

/** A message that the state thread sends without a request, see `state-upkeep.ts`. */
export type StateNotice =
  | {
      readonly kind: "damaged";
      readonly id: number;
      readonly reason: string;
      readonly groups: readonly GroupId[];
    }
  | { readonly kind: "intact" }
  /** A merge or a repair has failed, and will be tried again. */
  | { readonly kind: "failed"; readonly reason: string };
