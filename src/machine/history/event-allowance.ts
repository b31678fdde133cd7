/**
 * Limits the events that a log entry adds to the outbox. One short command can start or end the holds of all members of
 * a hash or sorted set, and their events must neither exhaust the memory nor push out those of other clients.
 *
 * Nothing here outlives an entry, so it is not part of the stored state.
 */
import { HISTORY_FREE_EVENTS, HISTORY_OVERFLOW_BYTES } from "../../base/limits.ts";

export interface Omitted {
  readonly count: number;
  /** The database of the omitted events, or null if they belong to several. */
  readonly db: number | null;
}

export class EventAllowance {
  #omitted: Omitted | null = null;
  #undoOmitted: Omitted | null = null;
  /** The consecutive events of one operation about the members of one key. */
  readonly #run = { operation: 0, key: "", length: 0 };

  /**
   * Counts an event about a member of a collection. Returns true if the operation has caused more than
   * `HISTORY_FREE_EVENTS` for this key.
   */
  isBulk(operation: number, key: string): boolean {
    const run = this.#run;
    run.length = run.operation === operation && run.key === key ? run.length + 1 : 1;
    run.operation = operation;
    run.key = key;
    return run.length > HISTORY_FREE_EVENTS;
  }

  /** Returns false, and counts the event as omitted, if an outbox with `bytes` has no room for it. */
  admit(db: number, isBulk: boolean, bytes: number, bytesMax: number): boolean {
    if (bytes < (isBulk ? bytesMax / 2 : bytesMax + HISTORY_OVERFLOW_BYTES)) return true;
    const before = this.#omitted ?? { count: 0, db };
    this.#omitted = { count: before.count + 1, db: before.db === db ? db : null };
    return false;
  }

  beginUndo(): void {
    this.#undoOmitted = this.#omitted;
  }

  undo(): void {
    this.#omitted = this.#undoOmitted;
  }

  /** Returns the events that were omitted since the last call. */
  finish(): Omitted | null {
    const omitted = this.#omitted;
    this.#omitted = null;
    this.#run.length = 0;
    return omitted;
  }
}
