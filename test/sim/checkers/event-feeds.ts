/**
 * A subscriber on any node receives the events that the group's replicas have built: each once and in order, or a gap
 * [F4]. That holds while its node has a replica, while it has none, and when that changes.
 *
 * A subscription is owed every entry that no node had applied when it was made. The exception is an entry that was
 * on its node's disk at startup, because the node may have announced that entry before it restarted.
 */
import { isDeepStrictEqual } from "node:util";
import type { GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { EventKind, GroupEvent } from "../../../src/machine/events.ts";
import { listingDatabase } from "../../../src/machine/namespace.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export interface Subscriber {
  readonly node: NodeId;
  readonly kinds: readonly EventKind[];
  /** The key to which the subscription is limited, or null. It matches in database 0 and in the Redlock databases. */
  readonly key: string | null;
}

/** The progress of one subscriber in one group. */
interface Cursor {
  /**
   * Entries up to this log index were applied before the subscription, so they may be missing or incomplete.
   *
   * Allowed by locks.md: "a disconnected subscriber misses them"
   */
  readonly optional: LogIndex;
  /** The log index of the last entry or gap that was delivered. */
  through: LogIndex;
  /** The last log index with events that were skipped, or 0. A gap must follow in the same event loop iteration. */
  skipped: LogIndex;
  /** The events at `through` that later slices must still deliver. */
  rest?: readonly GroupEvent[];
}

export class EventFeeds implements Checker {
  readonly name = "each event arrives once and in order, or a gap does [F4]";
  /** True if an entry may arrive in several calls, one per slice. */
  isSliced = false;
  /** All events, by group and log index. */
  readonly #logs = new Map<GroupId, (readonly GroupEvent[] | undefined)[]>();
  readonly #cursors = new Map<Subscriber, Map<GroupId, Cursor>>();

  /** By node and group, the last log index that was on the disk when the current process started. */
  readonly #replayed = new Map<string, { readonly life: number; readonly index: LogIndex }>();

  /** True if no node has applied this log index yet. The first node to do so must build every kind of event. */
  isNew(group: GroupId, index: LogIndex): boolean {
    return index >= this.#logOf(group).length;
  }

  readonly stepKinds = ["restored", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "restored") this.#restored(step);
    if (step.kind !== "applied" || !this.isNew(step.group, step.index)) return;
    this.#logOf(step.group)[step.index] = step.events?.list.slice();
  }

  subscribed(subscriber: Subscriber): void {
    const cursors = new Map<GroupId, Cursor>();
    for (const [group, { length }] of this.#logs) {
      const replayed = this.#replayed.get(`${subscriber.node} ${group}`)?.index ?? 0;
      cursors.set(group, { optional: Math.max(length - 1, replayed), through: -1, skipped: 0 });
    }
    this.#cursors.set(subscriber, cursors);
  }

  unsubscribed(subscriber: Subscriber): void {
    this.#cursors.delete(subscriber);
  }

  /** Checks one call of the subscriber's listener. */
  delivered(subscriber: Subscriber, events: readonly [GroupEvent, ...GroupEvent[]]): void {
    const [{ kind, group, index }] = events;
    const cursor = this.#cursorOf(subscriber, group);
    // Allowed by guarantees.md: "Pub/Sub messages, lock events and cache invalidations are delivered at most once, and
    // can be late."
    if (kind === "gap") {
      if (index >= cursor.through) cursor.rest = [];
      cursor.through = Math.max(cursor.through, index);
      if (cursor.skipped <= index) cursor.skipped = 0;
      return;
    }
    const { rest = [] } = cursor;
    const continues = index === cursor.through && rest.length > 0;
    if (index <= cursor.through && !continues) {
      this.#fail(subscriber, group, `receives log index ${index} after ${cursor.through}`);
    }
    const expected = continues ? rest : this.#matching(subscriber, group, index);
    let next = 0;
    for (const event of events) {
      next = 1 + expected.findIndex((other, at) => at >= next && isDeepStrictEqual(event, other));
      if (next > 0) continue;
      const what = `${JSON.stringify(event)}, but the entry has ${JSON.stringify(expected)}`;
      this.#fail(subscriber, group, `receives ${what}`);
    }
    const isIncomplete =
      events.length < (this.isSliced ? next : expected.length) && index > cursor.optional;
    const skipped = isIncomplete ? index : this.#lastOwed(subscriber, group, index - 1);
    cursor.skipped = Math.max(cursor.skipped, skipped);
    cursor.through = index;
    if (this.isSliced) cursor.rest = expected.slice(next);
  }

  /** Fails if events were skipped without a gap. Call this between event loop iterations of the subscriber's node. */
  checkSkips(subscriber: Subscriber): void {
    for (const [group, { skipped }] of this.#cursors.get(subscriber) ?? []) {
      if (skipped === 0) continue;
      this.#fail(subscriber, group, `has missed events of log index ${skipped} without a gap`);
    }
  }

  /** Describes events that the subscriber has not received yet. Returns null if there are none. */
  backlogOf(subscriber: Subscriber): string | null {
    for (const [group, { length }] of this.#logs) {
      const owed = this.#lastOwed(subscriber, group, length - 1);
      if (owed > 0) return `${describe(subscriber)} lacks log index ${owed} of group ${group}`;
    }
    return null;
  }

  #restored({ node, life, group, loggedIndex = 0 }: Extract<Step, { kind: "restored" }>): void {
    this.#logOf(group);
    if (this.#replayed.get(`${node} ${group}`)?.life === life) return;
    this.#replayed.set(`${node} ${group}`, { life, index: loggedIndex });
  }

  /** Returns the last log index up to `limit` with events that the subscriber is still owed, or 0. */
  #lastOwed(subscriber: Subscriber, group: GroupId, limit: LogIndex): LogIndex {
    const { optional, through, rest = [] } = this.#cursorOf(subscriber, group);
    for (let index = limit; index > Math.max(optional, through); index -= 1) {
      if (this.#matching(subscriber, group, index).length > 0) return index;
    }
    return rest.length > 0 && through > optional && through <= limit ? through : 0;
  }

  #matching({ kinds, key }: Subscriber, group: GroupId, index: LogIndex): readonly GroupEvent[] {
    return (this.#logOf(group)[index] ?? []).filter(
      (event) => kinds.includes(event.kind) && (key === null || concerns(event, key)),
    );
  }

  #cursorOf(subscriber: Subscriber, group: GroupId): Cursor {
    const cursors = this.#cursors.get(subscriber);
    const cursor = cursors?.get(group) ?? { optional: 0, through: -1, skipped: 0 };
    cursors?.set(group, cursor);
    return cursor;
  }

  #logOf(group: GroupId): (readonly GroupEvent[] | undefined)[] {
    const log = this.#logs.get(group) ?? [];
    this.#logs.set(group, log);
    return log;
  }

  #fail(subscriber: Subscriber, group: GroupId, what: string): never {
    throw new Violation(this.name, `in group ${group}, ${describe(subscriber)} ${what}`);
  }
}

function concerns(event: GroupEvent, key: string): boolean {
  if (!("db" in event)) return true;
  return (
    listingDatabase(event.db) === 0 &&
    (!("key" in event) || event.key === null || event.key === key)
  );
}

function describe({ node, kinds, key }: Subscriber): string {
  return `a subscriber to ${kinds.join()}${key === null ? "" : ` of ${key}`} on node ${node}`;
}
