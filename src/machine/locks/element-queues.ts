/** Queues of requests that wait for an element of a key. They are separate: locks know nothing of them. */
import type { Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { FEATURES } from "../feature-level.ts";
import { KeyMap } from "../keyspace/key-map.ts";
import { PerDatabase } from "../keyspace/per-database.ts";
import { ElementAnswers } from "./element-answers.ts";
import type { KeyspacePort } from "./keyspace-port.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { Lock, Waiter } from "./lock-records.ts";
import { ElementQueue } from "./lock-records.ts";
import type { SessionTable } from "./session-table.ts";
import { WaiterTable } from "./waiter-table.ts";

export class ElementQueues {
  readonly #host: KeyspacePort;
  readonly waiters: WaiterTable;
  readonly answers: ElementAnswers;
  /** Per database: the queues of keys. */
  readonly #byKey = new PerDatabase(() => new KeyMap<ElementQueue>());
  /** Those to look at when the operation ends, in the order in which their keys were fed. */
  #touched: Lock[] = [];

  constructor(
    host: KeyspacePort,
    parts: { readonly ledger: LockLedger; readonly sessions: SessionTable },
  ) {
    const touch = (queue: Lock): void => {
      this.touch(queue);
    };
    this.#host = host;
    this.answers = new ElementAnswers(parts.ledger);
    // Element queues are not locks, so they produce no lock events.
    this.waiters = new WaiterTable(host, { ...parts, notifier: null, touch });
  }

  /** The queue of a key, made where there is none. */
  queueFor(db: number, key: string): ElementQueue {
    const queues = this.#byKey.of(db);
    const known = queues.get(key);
    if (known !== undefined) return known;
    const queue = new ElementQueue(db, key);
    queues.add(key, queue);
    return queue;
  }

  /** Keeps what a wait has come to, for its node; `endsMs` is the end of the element's key, 0 for none. */
  storeReply(waiter: Waiter, reply: Reply, endsMs: Millis): void {
    const { level, nowMs } = this.#host;
    if (level >= FEATURES.leaderAnswers) this.answers.keep(waiter, reply, { endsMs, nowMs });
    if (level >= FEATURES.keptImmediatePops)
      this.answers.trimToShare(this.#host.limits.entryBytesMax);
  }

  /** A key has come to have elements. */
  signalKeyAsReady(db: number, key: string): void {
    const queues = this.#byKey.of(db);
    const queue = queues.size === 0 ? undefined : queues.get(key);
    if (queue !== undefined) this.touch(queue);
  }

  /** Has a queue looked at when the operation ends. */
  touch(queue: Lock): void {
    if (queue.touched) return;
    queue.touched = true;
    this.#touched.push(queue);
  }

  /** The next queue to look at in which somebody waits, or null. Those where nobody does are forgotten. */
  takeTouched(): Lock | null {
    for (let queue = this.#touched.shift(); queue !== undefined; queue = this.#touched.shift()) {
      queue.touched = false;
      if (queue.queue !== null) return queue;
      this.#byKey.of(queue.db).remove(queue.key);
    }
    return null;
  }

  /** Forgets that queues were touched while they were restored. */
  restored(): void {
    for (const queue of this.#touched) queue.touched = false;
    this.#touched = [];
  }
}
