/**
 * Makes the frames of a link wait for the node's time budget, as the commands of a connection do. One link can carry
 * thousands of streams, and after a switch it opens all of them at once.
 */
import { fedStreamOf } from "../../agent/frames.ts";
import type { Millis } from "../../base/ids.ts";
import type { Intake, IntakeClient } from "../admission/intake.ts";
import { WAIT_MS_MAX } from "../admission/overload.ts";

/** The frames that a link keeps before it stops reading. Input that stays in the socket has an age too, from its stamps. */
const BYTES_MAX = 2 * 1024 * 1024;

/** The memory of a waiting frame, in addition to its body. */
const FRAME_OVERHEAD_BYTES = 128;

interface Owner {
  nowMs(): Millis;
  handle(body: Uint8Array): void;
  /** Called after each turn. */
  shrunk(): void;
}

/** A stream whose input or opening waits. */
interface WaitingStream {
  readonly sinceMs: Millis;
  frames: number;
  /** True if it must no longer be opened. */
  hasDeparted: boolean;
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
  #bodies: Uint8Array[] = [];
  #head = 0;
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
    return this.#bodies.at(-1);
  }

  /** Returns true if the next frame must be passed to {@link add}, instead of being handled now. */
  delays(): boolean {
    return !this.isEmpty || this.#intake.yields(this);
  }

  add(body: Uint8Array): void {
    if (this.isEmpty) this.sinceMs = this.#servedAtMs = this.#owner.nowMs();
    this.#bodies.push(body);
    this.bytes += body.length + FRAME_OVERHEAD_BYTES;
    const handle = fedStreamOf(body);
    if (handle === null) return;
    this.#fedAtMs = this.#owner.nowMs();
    const stream = this.streams.get(handle);
    if (stream !== undefined) stream.frames += 1;
    else this.streams.set(handle, { sinceMs: this.#fedAtMs, frames: 1, hasDeparted: false });
  }

  resumeDispatch(): void {
    const owner = this.#owner;
    const nowMs = owner.nowMs();
    this.behindMs += Math.min(nowMs - this.#servedAtMs, WAIT_MS_MAX);
    this.#servedAtMs = nowMs;
    for (let body; (body = this.#bodies[this.#head]) !== undefined;) {
      this.#head += 1;
      this.bytes -= body.length + FRAME_OVERHEAD_BYTES;
      owner.handle(body);
      this.#handled(body);
      if (this.isEmpty || this.#intake.yields(this)) break;
    }
    if (this.isEmpty) this.discard();
    else if (this.#head > this.#bodies.length / 2) {
      this.#bodies = this.#bodies.slice(this.#head);
      this.#head = 0;
    }
    owner.shrunk();
  }

  discard(): void {
    this.#intake.leave(this);
    this.#bodies = [];
    this.#head = this.bytes = this.behindMs = 0;
    this.streams.clear();
  }

  #handled(body: Uint8Array): void {
    const handle = fedStreamOf(body) ?? -1;
    const stream = this.streams.get(handle);
    if (stream !== undefined && --stream.frames === 0) this.streams.delete(handle);
  }
}
