/**
 * Client-side caching (`CLIENT TRACKING`). Records which clients of this node have read which keys, and sends them an
 * `invalidate` message when a key changes.
 *
 * A key is invalidated once, and is not tracked again until the client reads it again. A needless invalidation is
 * harmless, so this node sends one whenever it is unsure: after a gap in the event stream, when the table is full, and
 * around commands in flight ({@link TrackedCommand}).
 *
 * As in Redis, a key name is shared by all databases. Each tenant has its own names, see `machine/namespace.ts`.
 */
import { TRACKED_KEYS_MAX, TRACKED_NAMES_BYTES_MAX } from "../base/limits.ts";
import { isSubscriber } from "../commands/redis/pubsub.ts";
import type { TrackingOptions } from "../commands/session.ts";
import type { TrackingStatistics } from "../commands/statistics.ts";
import type { EventFilter, EventSource, Witnesses } from "../group/subscriptions.ts";
import type { EventOf } from "../machine/events.ts";
import { bareName, nameIn, ownerOf } from "../machine/namespace.ts";
import { Frame } from "./pubsub.ts";
import type { TrackedCommand, TrackingClient, TrackingTable } from "./tracker.ts";
import { ALL_KEYS, Tracker } from "./tracker.ts";

/** The channel on which a RESP2 client receives redirected invalidations. */
const CHANNEL = "__redis__:invalidate";

export const TRACKED_KINDS = ["key-changed", "keys-read", "flushed"] as const;

const KINDS = [...TRACKED_KINDS, "gap"] as const;

/** A key that one client has read. */
interface Reading {
  /** The latest command that reads the key. */
  by: TrackedCommand;
  /** True if an earlier read was already answered, so the client may have the key in its cache. */
  isCached: boolean;
}

export class Tracking implements TrackingTable {
  readonly #clientWith: (id: number) => TrackingClient | undefined;
  readonly #itemsMax: number;
  #source: EventSource | null = null;
  #unsubscribe: (() => void) | undefined;
  readonly #trackers = new Set<Tracker>();
  /** The readers of each key, oldest key first. */
  readonly #readings = new Map<string, Map<Tracker, Reading>>();
  #items = 0;
  #nameBytes = 0;
  /** Broadcast-mode clients by prefix length, then by prefix, so that a key needs one lookup per length. */
  readonly #prefixes = new Map<number, Map<string, Set<Tracker>>>();
  /** Trackers to notify once the current entry is applied. */
  readonly #pending = new Set<Tracker>();
  readonly #filter: EventFilter<(typeof KINDS)[number]> = {
    kinds: KINDS,
    stage: "invalidate",
    names: () => (this.#prefixes.size > 0 ? null : this.#readings.keys()),
  };

  constructor(
    clientWith: (id: number) => TrackingClient | undefined,
    itemsMax: number = TRACKED_KEYS_MAX,
  ) {
    this.#clientWith = clientWith;
    this.#itemsMax = itemsMax;
  }

  /** Sets the source of key events. Call it before any client enables tracking. */
  connect(source: EventSource): void {
    this.#source = source;
  }

  get statistics(): TrackingStatistics {
    let prefixes = 0;
    for (const trackers of this.#prefixes.values()) prefixes += trackers.size;
    return {
      clients: this.#trackers.size,
      keys: this.#readings.size,
      items: this.#items,
      prefixes,
    };
  }

  turnOn(client: TrackingClient, options: TrackingOptions): void {
    let tracker = client.session.tracking;
    const before = tracker?.prefixes ?? [];
    const prefixes = [...new Set([...before, ...options.prefixes])].sort();
    if (tracker === null) {
      tracker = new Tracker(client, { ...options, prefixes });
      client.session.tracking = tracker;
      this.#unsubscribe ??= this.#source?.subscribe(this.#filter, (events, witnesses) => {
        this.#applyEvents(events, witnesses);
      });
      this.#trackers.add(tracker);
    } else {
      tracker.options = { ...options, prefixes };
      tracker.isRedirectBroken = false;
    }
    for (const prefix of prefixes) this.#join(tracker.namespace + prefix, tracker);
  }

  /** Removes a connection that has disabled tracking or has closed. */
  turnOff({ session }: TrackingClient): void {
    const { tracking: tracker } = session;
    if (tracker === null) return;
    session.tracking = null;
    this.#trackers.delete(tracker);
    for (const key of tracker.keys) this.#forget(key, tracker);
    for (const prefix of tracker.prefixes) this.#leave(tracker.namespace + prefix, tracker);
    this.#pending.delete(tracker);
    if (this.#trackers.size > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }

  remember(keys: readonly string[], command: TrackedCommand): void {
    const { tracker } = command;
    if (!command.remembers || !this.#trackers.has(tracker)) return;
    if (tracker.broadcast) {
      // In broadcast mode, a read only delays a key's invalidation; it does not select which keys are
      // invalidated.
      if (command.isAnswered) return;
      for (const key of keys) {
        tracker.readers.delete(key);
        tracker.readers.set(key, command);
      }
      return;
    }
    for (const key of keys) this.#remember(key, command);
    if (this.#items > this.#itemsMax || this.#nameBytes > TRACKED_NAMES_BYTES_MAX) this.#shrink();
  }

  changed(key: string, by: TrackedCommand | null = null): void {
    if (this.#readings.size > 0) this.#invalidateReaders(key, by);
    if (this.#prefixes.size > 0) this.#invalidateByPrefix(key, by);
  }

  /** Invalidates all keys of a namespace. As in Redis, this ignores `NOLOOP`. */
  flushed(namespace: string, by: TrackedCommand | null = null): void {
    for (const tracker of this.#trackers) {
      if (tracker.namespace !== namespace) continue;
      for (const key of tracker.keys) this.#forget(key, tracker);
      tracker.changes.clear();
      if (by?.tracker === tracker && !by.isAnswered) by.invalidateAfterReply(ALL_KEYS);
      else this.invalidate(tracker, ALL_KEYS);
      // Replies are written in order, so one invalidation after the last unanswered read covers all earlier
      // reads.
      let last: TrackedCommand | null = null;
      for (const command of tracker.open) if (command.hasRead) last = command;
      last?.invalidateAfterReply(ALL_KEYS);
    }
  }

  /** Sends the invalidations that were collected for the current entry. */
  sendPending(): void {
    if (this.#pending.size === 0) return;
    const pushes = new Map<string, Invalidation>();
    for (const tracker of this.#pending) {
      this.#sendKeys(tracker, tracker.changes, pushes);
      tracker.changes.clear();
    }
    this.#pending.clear();
  }

  /** Handles a gap in the event stream: any key may have changed, and any open command may have read it. */
  invalidateAll(): void {
    for (const namespace of new Set([...this.#trackers].map((tracker) => tracker.namespace))) {
      this.flushed(namespace);
    }
    for (const { open } of this.#trackers)
      for (const command of open) command.invalidateAfterReply(ALL_KEYS);
  }

  #applyEvents(events: readonly EventOf<(typeof KINDS)[number]>[], witnesses: Witnesses): void {
    // FLUSHALL flushes each database in turn, but one invalidation covers them all.
    let flushedBy: number | null = null;
    for (const event of events) {
      if (event.kind === "gap") {
        this.invalidateAll();
        continue;
      }
      const witness = witnesses[event.operation] ?? null;
      if (event.kind === "key-changed") {
        (witness ?? this).changed(nameIn(event.db, event.key));
      } else if (event.kind === "flushed") {
        if (flushedBy !== event.operation) (witness ?? this).flushed(nameIn(event.db, ""));
        flushedBy = event.operation;
      } else if (witness !== null) {
        flushedBy = null;
        witness.keysRead(event.names);
      }
    }
    this.sendPending();
  }

  invalidate(tracker: Tracker, keys: Iterable<string> | typeof ALL_KEYS): void {
    if (!this.#trackers.has(tracker)) return;
    if (keys === ALL_KEYS) this.#send(tracker, new Invalidation(ALL_KEYS));
    else this.#sendKeys(tracker, keys, new Map());
  }

  #remember(key: string, command: TrackedCommand): void {
    const { tracker } = command;
    let readings = this.#readings.get(key);
    if (readings === undefined) {
      readings = new Map();
      this.#readings.set(key, readings);
      this.#nameBytes += key.length;
      this.#source?.want(this.#filter, key);
    }
    const known = readings.get(tracker);
    if (known === undefined) {
      readings.set(tracker, { by: command, isCached: false });
      tracker.keys.add(key);
      this.#items += 1;
    } else if (command.number < known.by.number) {
      // This node has applied a script after the client sent later commands.
      known.isCached ||= command.isAnswered;
    } else {
      known.isCached ||= known.by.isAnswered;
      known.by = command;
    }
  }

  #forget(key: string, tracker: Tracker): void {
    const readings = this.#readings.get(key);
    if (readings?.delete(tracker) !== true) return;
    tracker.keys.delete(key);
    this.#items -= 1;
    if (readings.size > 0) return;
    this.#readings.delete(key);
    this.#nameBytes -= key.length;
  }

  /** Evicts the oldest keys by invalidating them. */
  #shrink(): void {
    for (const key of this.#readings.keys()) {
      if (this.#items <= this.#itemsMax && this.#nameBytes <= TRACKED_NAMES_BYTES_MAX) break;
      this.#invalidateReaders(key, null);
    }
    this.sendPending();
  }

  #invalidateReaders(key: string, by: TrackedCommand | null): void {
    for (const [tracker, { by: reader, isCached }] of [...(this.#readings.get(key) ?? [])]) {
      if (by?.tracker === tracker) {
        // Keep tracking the key if the client read it after its own write, because the cached value is current.
        if (reader.number <= by.number) this.#forget(key, tracker);
        this.#invalidateOwnChange(key, by);
        continue;
      }
      this.#forget(key, tracker);
      if (isCached || reader.isAnswered) this.#queueInvalidation(key, tracker);
      if (!reader.isAnswered) reader.invalidateAfterReply(key);
    }
  }

  #invalidateByPrefix(key: string, by: TrackedCommand | null): void {
    for (const [length, trackersBy] of this.#prefixes) {
      // The empty prefix matches every key, except the keys of tenants.
      if (length > key.length || (length === 0 && ownerOf(key) !== 0)) continue;
      for (const tracker of trackersBy.get(key.slice(0, length)) ?? []) {
        if (by?.tracker === tracker) {
          this.#invalidateOwnChange(key, by);
          continue;
        }
        this.#queueInvalidation(key, tracker);
        const reader = tracker.readers.get(key);
        if (reader?.isAnswered === false) reader.invalidateAfterReply(key);
      }
    }
  }

  #invalidateOwnChange(key: string, by: TrackedCommand): void {
    if (by.tracker.noLoop && !by.hasFailed) by.suppress(key);
    else if (by.isAnswered) this.#queueInvalidation(key, by.tracker);
    else by.invalidateAfterReply(key);
  }

  #queueInvalidation(key: string, tracker: Tracker): void {
    tracker.changes.add(key);
    this.#pending.add(tracker);
  }

  /** As in Redis, sends one message per key, or a single message in broadcast mode. */
  #sendKeys(tracker: Tracker, keys: Iterable<string>, pushes: Map<string, Invalidation>): void {
    if (tracker.broadcast) {
      this.#send(tracker, new Invalidation([...keys].map(bareName)));
      return;
    }
    for (const key of keys) {
      const push = pushes.get(key) ?? new Invalidation([bareName(key)]);
      pushes.set(key, push);
      this.#send(tracker, push);
    }
  }

  #send(tracker: Tracker, push: Invalidation): void {
    const { client, redirect } = tracker;
    const target = redirect === 0 ? client : this.#clientWith(redirect);
    if (target === undefined || nameIn(target.session.db, "") !== tracker.namespace) {
      tracker.isRedirectBroken = true;
      if (client.session.protocol === 3) {
        client.push(new Frame(["tracking-redir-broken", redirect]));
      }
      return;
    }
    const { session } = target;
    if (session.protocol === 3) target.push(push.push);
    // In RESP2, only a connection in Pub/Sub mode can distinguish a message from a reply.
    else if (redirect !== 0 && isSubscriber(session)) target.push(push.message);
  }

  #join(prefix: string, tracker: Tracker): void {
    this.#source?.want(this.#filter, null);
    const trackersBy = this.#prefixes.get(prefix.length) ?? new Map<string, Set<Tracker>>();
    this.#prefixes.set(prefix.length, trackersBy);
    const trackers = trackersBy.get(prefix);
    if (trackers === undefined) trackersBy.set(prefix, new Set([tracker]));
    else trackers.add(tracker);
  }

  #leave(prefix: string, tracker: Tracker): void {
    const trackersBy = this.#prefixes.get(prefix.length);
    const trackers = trackersBy?.get(prefix);
    if (trackers?.delete(tracker) !== true || trackers.size > 0) return;
    trackersBy?.delete(prefix);
    if (trackersBy?.size === 0) this.#prefixes.delete(prefix.length);
  }
}

/** An invalidation message, encoded once for all clients that get it. */
class Invalidation {
  readonly #keys: readonly string[] | typeof ALL_KEYS;
  #push: Frame | null = null;
  #message: Frame | null = null;

  constructor(keys: readonly string[] | typeof ALL_KEYS) {
    this.#keys = keys;
  }

  get push(): Frame {
    return (this.#push ??= new Frame(["invalidate", this.#keys]));
  }

  get message(): Frame {
    return (this.#message ??= new Frame(["message", CHANNEL, this.#keys]));
  }
}
