/**
 * Makes the frames of a link wait for the node's time budget, as the commands of a connection do. One link can carry
 * thousands of streams, and after a switch it opens all of them at once.
 *
 * Frames are handled in their order of arrival, except that an urgent stream overtakes the others. The frames of one
 * stream always stay in order.
 */
import type { Millis } from "../../base/ids.ts";
import { HolderInput } from "../admission/holder-input.ts";
import type { Intake, IntakeClient } from "../admission/intake.ts";
import { WAIT_MS_MAX } from "../admission/overload.ts";

/** The frames that a link keeps before it stops reading. Input that stays in the socket has an age too, from its stamps. */
const BYTES_MAX = 2 * 1024 * 1024;

/** The memory of a waiting frame, in addition to its body. */
const FRAME_OVERHEAD_BYTES = 192;

/** Beyond a burst, only this many bytes may overtake for each byte in order, so that a bulk delete starves nothing. */
const OVERTAKING = { burstBytes: 16 * 1024, ratio: 4 };

const HANDLED = new Uint8Array(0);

interface Owner {
  nowMs(): Millis;
  /** True if the stream should overtake the others because of this frame. `input` has read its earlier ones. */
  isUrgent(body: Uint8Array, input: HolderInput): boolean;
  handle(body: Uint8Array): void;
  /** Called after each turn. */
  shrunk(): void;
}

/** A stream whose input or opening waits. */
interface WaitingStream {
  readonly handle: number;
  readonly sinceMs: Millis;
  frames: number;
  /** The waiting frames that do not overtake, oldest first. */
  readonly ordinary: WaitingFrame[];
  readonly input: HolderInput;
  /** True if it must no longer be opened. */
  hasDeparted: boolean;
}

interface WaitingFrame {
  body: Uint8Array;
  readonly stream: WaitingStream | null;
}

/** A frame can be in several queues, and leaves all of them when it is handled. */
class FrameQueue {
  #frames: WaitingFrame[] = [];
  #head = 0;

  push(frame: WaitingFrame): void {
    this.#frames.push(frame);
  }

  first(): WaitingFrame | undefined {
    while (this.#frames[this.#head]?.body === HANDLED) this.#head += 1;
    if (this.#head > this.#frames.length / 2) {
      this.#frames = this.#frames.slice(this.#head);
      this.#head = 0;
    }
    return this.#frames[this.#head];
  }

  shift(): WaitingFrame | undefined {
    const frame = this.first();
    if (frame !== undefined) this.#head += 1;
    return frame;
  }

  clear(): void {
    this.#frames = [];
    this.#head = 0;
  }
}

export class LinkBacklog implements IntakeClient {
  /** The memory of the waiting frames. */
  bytes = 0;
  /** How long frames have been waiting without a break. A pause of the process adds little to it. */
  behindMs: Millis = 0;
  /** When the first of these frames arrived. */
  sinceMs: Millis = 0;
  /** By handle. */
  readonly streams = new Map<number, WaitingStream>();
  #servedAtMs: Millis = 0;
  #fedAtMs: Millis = 0;
  #last: WaitingFrame | null = null;
  readonly #all = new FrameQueue();
  readonly #unexamined = new FrameQueue();
  readonly #urgent = new FrameQueue();
  /** The used part of the burst of {@link OVERTAKING}. */
  #leadBytes = 0;
  readonly #intake: Intake;
  readonly #owner: Owner;

  constructor(intake: Intake, owner: Owner) {
    this.#intake = intake;
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.bytes === 0;
  }

  get isFull(): boolean {
    return this.bytes >= Math.min(BYTES_MAX, this.#intake.bytesPerClient);
  }

  /** How long no further input has joined the backlog. Behind a full one, input may wait in the socket. */
  get quietMs(): Millis {
    return this.isFull ? 0 : this.#owner.nowMs() - this.#fedAtMs;
  }

  get last(): Uint8Array | undefined {
    return this.#last?.body;
  }

  /** Returns true if the next frame must be passed to {@link add}, instead of being handled now. */
  delays(): boolean {
    return !this.isEmpty || this.#intake.yields(this);
  }

  /** `handle` is null unless the frame must stay in order with the input of that stream. */
  add(body: Uint8Array, handle: number | null): void {
    if (this.isEmpty) this.sinceMs = this.#servedAtMs = this.#owner.nowMs();
    const stream = handle === null ? null : this.#feed(handle);
    const frame = { body, stream };
    this.bytes += sizeOf(frame);
    this.#last = frame;
    this.#all.push(frame);
    if (stream === null) return;
    stream.frames += 1;
    stream.ordinary.push(frame);
    this.#unexamined.push(frame);
  }

  resumeDispatch(): void {
    const nowMs = this.#owner.nowMs();
    // A backlog that ends in its first turn is not worth the work, and a link's first turn reveals its login.
    if (this.behindMs > 0) this.#findUrgent();
    this.behindMs += Math.min(nowMs - this.#servedAtMs, WAIT_MS_MAX);
    this.#servedAtMs = nowMs;
    for (let frame; (frame = this.#next()) !== undefined;) {
      this.#handle(frame);
      if (this.isEmpty || this.#intake.yields(this)) break;
    }
    if (this.isEmpty) this.discard();
    this.#owner.shrunk();
  }

  discard(): void {
    this.#intake.leave(this);
    for (const queue of [this.#all, this.#unexamined, this.#urgent]) queue.clear();
    this.#last = null;
    this.#leadBytes = this.bytes = this.behindMs = 0;
    this.streams.clear();
  }

  #feed(handle: number): WaitingStream {
    this.#fedAtMs = this.#owner.nowMs();
    let stream = this.streams.get(handle);
    if (stream === undefined) {
      stream = {
        handle,
        sinceMs: this.#fedAtMs,
        frames: 0,
        ordinary: [],
        input: new HolderInput(),
        hasDeparted: false,
      };
      this.streams.set(handle, stream);
    }
    return stream;
  }

  #findUrgent(): void {
    for (let frame; this.#intake.budget.hasTime() && (frame = this.#unexamined.shift());) {
      const { body, stream } = frame;
      if (stream === null || !this.#owner.isUrgent(body, stream.input)) continue;
      const { ordinary } = stream;
      for (const one of ordinary.splice(0, ordinary.indexOf(frame) + 1)) this.#urgent.push(one);
    }
  }

  #next(): WaitingFrame | undefined {
    const [oldest, urgent] = [this.#all.first(), this.#urgent.first()];
    if (urgent !== undefined && this.#leadBytes < OVERTAKING.burstBytes) {
      this.#leadBytes += sizeOf(urgent);
      return urgent;
    }
    if (oldest !== undefined)
      this.#leadBytes = Math.max(0, this.#leadBytes - OVERTAKING.ratio * sizeOf(oldest));
    return oldest;
  }

  #handle(frame: WaitingFrame): void {
    const { body, stream } = frame;
    this.bytes -= sizeOf(frame);
    frame.body = HANDLED;
    this.#owner.handle(body);
    if (stream === null) return;
    if (stream.ordinary[0] === frame) stream.ordinary.shift();
    if (--stream.frames === 0) this.streams.delete(stream.handle);
  }
}

function sizeOf({ body }: WaitingFrame): number {
  return body.length + FRAME_OVERHEAD_BYTES;
}
