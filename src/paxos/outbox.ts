/**
 * Collects the effects of a Paxos group, and holds back a node's messages to itself until their records are
 * durable.
 *
 * A node's own votes follow the same path as those of its peers, and count only after `stored(mark)` is
 * called [P3]. A single-node group therefore runs the same code as a five-node group.
 */
import { assert, present } from "../base/assert.ts";
import type { NodeId, LogIndex } from "../base/ids.ts";
import type { Effect, RoleEffect } from "./effects.ts";
import type { Member } from "./membership.ts";
import type { PaxosMessage } from "./messages.ts";
import type { PaxosRecord } from "./records.ts";

const NO_EFFECTS: readonly Effect[] = [];

export class Outbox {
  readonly #self: NodeId;
  /** Null instead of empty, so that polling an inactive group touches no other memory. */
  #effects: Effect[] | null = null;
  /** The records of the latest `persist` effect. More can be added until the effect is taken. */
  #open: PaxosRecord[] | null = null;
  #lastMark = 0;
  #storedMark = 0;
  /** The number of the latest disk write that a message has waited for. */
  #awaitedMark = 0;
  /** This node's messages to itself that wait for a disk write, ordered by mark. */
  readonly #ownWaiting: { readonly message: PaxosMessage; readonly after: number }[] = [];
  /** This node's messages to itself that can be delivered immediately. */
  readonly #ownReady: PaxosMessage[] = [];
  /** The length of both queues together, which is checked after every input. */
  #ownCount = 0;

  constructor(self: NodeId) {
    this.#self = self;
  }

  /**
   * The number of the disk write that covers all records so far, or 0 if they are already durable. A reply that reports
   * durable state must wait for it.
   */
  get barrier(): number {
    return this.#lastMark > this.#storedMark ? this.#lastMark : 0;
  }

  /** True when a message waits for a record that is not durable yet. */
  get awaitsDisk(): boolean {
    return this.#awaitedMark > this.#storedMark;
  }

  /** Queues a record. All records until the next {@link take} share one `persist` effect. */
  record(record: PaxosRecord): void {
    if (this.#open === null) {
      this.#lastMark += 1;
      this.#open = [record];
      this.#emit({ kind: "persist", mark: this.#lastMark, records: this.#open });
    } else this.#open.push(record);
  }

  /** Queues a message. Messages to this node are delivered through {@link takeOwn}. */
  send(to: NodeId, message: PaxosMessage, after: number): void {
    if (after > this.#awaitedMark) this.#awaitedMark = after;
    if (to !== this.#self) {
      this.#emit({ kind: "send", to, message, after });
      return;
    }
    this.#ownCount += 1;
    if (after <= this.#storedMark) this.#ownReady.push(message);
    else this.#ownWaiting.push({ message, after });
  }

  commit(index: LogIndex, value: Uint8Array, members: readonly Member[] | null): void {
    this.#emit({ kind: "commit", index, value, members });
  }

  role(effect: RoleEffect): void {
    this.#emit(effect);
  }

  needSnapshot(from: NodeId, index: LogIndex): void {
    this.#emit({ kind: "needSnapshot", from, index });
  }

  /** Notes that everything up to `mark` is durable. */
  stored(mark: number): void {
    assert(mark <= this.#lastMark, "[P3] only what was recorded becomes durable");
    assert(
      mark < this.#lastMark || this.#open === null,
      "[P3] records become durable only after they were taken",
    );
    if (mark > this.#storedMark) this.#storedMark = mark;
  }

  /** Returns this node's next message to itself whose records are durable, or null. */
  takeOwn(): PaxosMessage | null {
    if (this.#ownCount === 0) return null;
    let message = this.#ownReady.shift();
    if (message === undefined) {
      const head = present(this.#ownWaiting[0], "the queue has a head");
      if (head.after > this.#storedMark) return null;
      this.#ownWaiting.shift();
      message = head.message;
    }
    this.#ownCount -= 1;
    return message;
  }

  /** Returns the effects since the previous call. Later records get a new mark. */
  take(): readonly Effect[] {
    const taken = this.#effects ?? NO_EFFECTS;
    this.#effects = null;
    this.#open = null;
    return taken;
  }

  #emit(effect: Effect): void {
    (this.#effects ??= []).push(effect);
  }
}
