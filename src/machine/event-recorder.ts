/** Collects and numbers the events of the entry that is being applied. `locks/lock-notifier.ts` adds lock events. */
import type { GroupId, NodeId, LogIndex } from "../base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../base/limits.ts";
import type { EventDemand, GroupEvent, LockEventKind, NotificationClass } from "./events.ts";
import { demandFor, NO_OPERATION, NOTIFICATION_KINDS } from "./events.ts";
import type { LockSampler } from "./locks/lock-sampler.ts";
import { isRecordDatabase } from "./namespace.ts";

/** One run of a node's process. */
interface Sender {
  readonly node: NodeId;
  readonly boot: number;
}

const NO_SENDER: Sender = { node: 0, boot: 0 };

export class EventRecorder {
  readonly group: GroupId;
  demand: Readonly<EventDemand> = demandFor([]);
  /** The events of the current slice. Each slice gets a new list, so a consumer may keep an old one. */
  list: GroupEvent[] = [];
  /** The log index of the current entry. */
  index: LogIndex = 0;
  /** The position of the most recent event within the current log entry. */
  position = 0;
  /** The origin of the running operation. */
  sender = NO_SENDER;
  /** The client of a running LOCK.BREAK or LOCK.REVOKE, for log entries that name no clients. */
  senderAddress = "";
  /** Null unless this node counts the current entry in its lock statistics. */
  sampler: LockSampler | null = null;
  #operation = NO_OPERATION;
  #undoSamples = 0;
  #undoLength = 0;
  #undoPosition = 0;

  constructor(group: GroupId) {
    this.group = group;
  }

  /** The position of the running operation in its entry. */
  get operation(): number {
    return this.#operation;
  }

  beginEntry(index: LogIndex): void {
    if (this.list.length > 0) this.list = [];
    this.index = index;
    this.position = 0;
  }

  beginOperation(operation: number, sender: Sender | null): void {
    this.#operation = operation;
    this.sender = sender ?? NO_SENDER;
  }

  /** True during an operation or a read that is part of an entry. */
  get isInOperation(): boolean {
    return this.#operation !== NO_OPERATION;
  }

  endOperation(): void {
    this.#operation = NO_OPERATION;
    this.sender = NO_SENDER;
    this.senderAddress = "";
  }

  /** Marks the point to which {@link undo} returns. */
  beginUndo(): void {
    this.#undoLength = this.list.length;
    this.#undoPosition = this.position;
    this.#undoSamples = this.sampler?.samples.length ?? 0;
  }

  /** Drops the events of a script or transaction that is rolled back [E2]. */
  undo(): void {
    this.list.length = this.#undoLength;
    this.position = this.#undoPosition;
    this.sampler?.samples.truncate(this.#undoSamples);
  }

  /** Assigns the next position in the log entry to a lock event [E1]. Returns true if the event has a subscriber. */
  next(kind: LockEventKind): boolean {
    this.position += 1;
    return this.demand.anyLock > 0 && this.demand[kind] > 0;
  }

  keyChanged(db: number, key: string): void {
    this.position += 1;
    if (this.demand["key-changed"] === 0) return;
    // Users, tenants and Redlock locks are stored as keys, but no tracking client can read them.
    if (isRecordDatabase(db) || db === REDLOCK_LOCKS_DATABASE) return;
    const { group, index, position } = this;
    const operation = this.#operation;
    this.list.push({ kind: "key-changed", group, index, position, operation, db, key });
  }

  /** True if a subscriber wants {@link keysRead} to be called. Always false for reads that bypass the log. */
  get wantsReads(): boolean {
    return this.demand["keys-read"] > 0 && this.#operation !== NO_OPERATION;
  }

  keysRead(names: readonly string[]): void {
    if (names.length === 0) return;
    const { group, index, position } = this;
    const operation = this.#operation;
    this.list.push({ kind: "keys-read", group, index, position, operation, names });
  }

  flushed(db: number): void {
    this.position += 1;
    if (this.demand.flushed === 0) return;
    const { group, index, position } = this;
    this.list.push({ kind: "flushed", group, index, position, operation: this.#operation, db });
  }

  notification(letter: NotificationClass, name: string, db: number, key: string): void {
    this.position += 1;
    if (this.demand.anyNotification === 0 || db === REDLOCK_LOCKS_DATABASE) return;
    const kind = NOTIFICATION_KINDS[letter];
    if (this.demand[kind] === 0) return;
    const { group, index, position } = this;
    this.list.push({ kind, group, index, position, name, db, key });
  }

  message(channel: string, message: string, sharded: boolean): void {
    this.position += 1;
    const { group, index, position } = this;
    this.list.push({ kind: "message", group, index, position, channel, message, sharded });
  }

  metadata(kind: "document" | "record", name: string): void {
    this.position += 1;
    const { group, index, position } = this;
    this.list.push({ kind, group, index, position, name });
  }
}
