/**
 * The recent messages of scripts and transactions, from which a resumed subscriber gets those that it has missed. They
 * come from the logs, so every node has the same ones. Nodes keep them only in a cluster that has agents.
 */
import type { Millis } from "../../base/ids.ts";
import { REPLAY_BYTES_MAX, REPLAY_MS } from "../../base/limits.ts";
import { NameMap } from "../../base/collections/name-map.ts";
import { matchesChannel } from "../../commands/redis/pubsub.ts";
import type { NodeCore } from "../../core/node-core.ts";
import { startedIndex } from "../../group/summary.ts";
import type { MessageEvent } from "../../machine/events.ts";
import { bareName, ownerOf } from "../../machine/namespace.ts";
import type { SubscriptionKind } from "../messages/pubsub.ts";
import { Frame } from "../messages/subscriber.ts";
import { MessageCursor } from "./message-cursor.ts";

/** The memory of a kept message, without its channel and text. */
const OVERHEAD_BYTES = 160;

/** The messages and pattern characters that the replays of one tenant may examine between two sweeps. */
const REPLAY_WORK_MAX = 2_000_000;

interface Kept {
  readonly event: MessageEvent;
  readonly atMs: Millis;
  /** Orders the messages as this node has delivered them. */
  readonly number: number;
  next: Kept | null;
}

export class MessageLog {
  /** Called when this node has missed the events up to the cursor. */
  onGap: (missed: MessageCursor) => void = () => undefined;
  readonly #core: NodeCore;
  /** The log has every message after this cursor. */
  readonly #start = new MessageCursor();
  readonly #latest = new MessageCursor();
  #first: Kept | null = null;
  #last: Kept | null = null;
  #bytes = 0;
  #count = 0;
  /** Built by the first replay, and dropped by the next sweep, so that it costs nothing without failures. */
  #byChannel: NameMap<Kept[]> | null = null;
  readonly #workByTenant = new Map<number, number>();

  constructor(core: NodeCore) {
    this.#core = core;
    // A restarted node publishes nothing for the entries that it found on its disk.
    for (const { id, summary, hosted } of core.groups) {
      const stored = (hosted?.progress.nextIndex ?? 1) - 1;
      this.#start.advanceThroughEntry(id, Math.max(startedIndex(summary), stored));
    }
    // A replay starts at the subscriber's cursor, so it repeats nothing after a crash.
    const mayPublish = (): boolean => false;
    core.events.subscribe({ kinds: ["message", "gap"], stage: "publish", mayPublish }, (events) => {
      for (const event of events) {
        if (event.kind === "message") this.#keep(event);
        else {
          const missed = new MessageCursor();
          missed.advanceThroughEntry(event.group, event.index);
          this.#start.advanceTo(missed);
          this.onGap(missed);
        }
      }
    });
  }

  /** Returns the cursor of the messages that this node has published. Do not call it while an entry is being applied. */
  published(): MessageCursor {
    const cursor = new MessageCursor();
    cursor.advanceTo(this.#latest);
    for (const { id, summary, hosted, remote } of this.#core.groups)
      cursor.advanceThroughEntry(
        id,
        hosted === null ? (remote.feed.cursor ?? 0) : summary.appliedIndex,
      );
    return cursor;
  }

  /** Returns the messages after `cursor` for a subscriber of tenant `owner`, or null if some may be missing. */
  after(
    cursor: MessageCursor,
    owner: number,
    subscriptions: Readonly<Record<SubscriptionKind, Iterable<string>>>,
  ): Frame[] | null {
    if (!cursor.includesAll(this.#start)) return null;
    const budget = { comparisonsLeft: REPLAY_WORK_MAX - (this.#workByTenant.get(owner) ?? 0) };
    const found: { readonly kept: Kept; readonly head: readonly string[] }[] = [];
    for (const kind of ["channel", "shardChannel"] as const) {
      const sharded = kind === "shardChannel";
      for (const channel of subscriptions[kind]) {
        for (const kept of this.#messagesOf(channel)) {
          if (--budget.comparisonsLeft < 0) break;
          if (kept.event.sharded === sharded && !cursor.includes(kept.event))
            found.push({ kept, head: [sharded ? "smessage" : "message"] });
        }
      }
    }
    for (const qualified of subscriptions.pattern) {
      const pattern = bareName(qualified);
      for (
        let kept = this.#first;
        kept !== null && --budget.comparisonsLeft >= 0;
        kept = kept.next
      ) {
        const { event } = kept;
        if (event.sharded || ownerOf(event.channel) !== owner || cursor.includes(event)) continue;
        budget.comparisonsLeft -= pattern.length;
        if (matchesChannel(pattern, bareName(event.channel), budget))
          found.push({ kept, head: ["pmessage", pattern] });
      }
    }
    for (const { kept } of found)
      budget.comparisonsLeft -= (OVERHEAD_BYTES + kept.event.message.length) / 16;
    this.#workByTenant.set(owner, REPLAY_WORK_MAX - budget.comparisonsLeft);
    if (budget.comparisonsLeft < 0) return null;
    return found
      .sort((one, other) => one.kept.number - other.kept.number)
      .map(
        ({ kept: { event }, head }) =>
          new Frame([...head, bareName(event.channel), event.message], event),
      );
  }

  /** Call this once per second. */
  sweep(nowMs: Millis): void {
    this.#byChannel = null;
    this.#workByTenant.clear();
    while (this.#first !== null && nowMs - this.#first.atMs > REPLAY_MS)
      this.#dropFirst(this.#first);
  }

  #keep(event: MessageEvent): void {
    this.#count += 1;
    const kept: Kept = {
      event,
      atMs: this.#core.clock.monotonicMs(),
      number: this.#count,
      next: null,
    };
    if (this.#last === null) this.#first = kept;
    else this.#last.next = kept;
    this.#last = kept;
    this.#bytes += sizeOf(event);
    this.#latest.advance(event);
    if (this.#byChannel !== null) index(this.#byChannel, kept);
    while (this.#first !== null && this.#bytes > REPLAY_BYTES_MAX) this.#dropFirst(this.#first);
  }

  #dropFirst(first: Kept): void {
    this.#first = first.next;
    if (first.next === null) this.#last = null;
    first.next = null;
    this.#bytes -= sizeOf(first.event);
    this.#start.advance(first.event);
  }

  #messagesOf(channel: string): readonly Kept[] {
    if (this.#byChannel === null) {
      this.#byChannel = new NameMap();
      for (let kept = this.#first; kept !== null; kept = kept.next) index(this.#byChannel, kept);
    }
    return this.#byChannel.get(channel) ?? [];
  }
}

function index(byChannel: NameMap<Kept[]>, kept: Kept): void {
  const list = byChannel.get(kept.event.channel);
  if (list === undefined) byChannel.set(kept.event.channel, [kept]);
  else list.push(kept);
}

function sizeOf({ channel, message }: MessageEvent): number {
  return OVERHEAD_BYTES + channel.length + message.length;
}
