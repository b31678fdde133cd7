/**
 * Client side caching: who has read which keys through this node, and is told when they change.
 *
 *     entries of all groups, as this node applies them ─▶ Tracking ─▶ `invalidate` to who has read the key
 *
 * A client is told of a key once, until it reads it again. Whatever it has read is followed by a push if it has
 * changed since. To tell too much does no harm, and is done wherever this node cannot know: see
 * {@link TrackedCommand}, {@link Tracking.replaced}, and the bound on what is remembered.
 *
 * As in Redis, a key counts for all databases, those of tenants left out: see `machine/namespace.ts`.
 */
import { TRACKED_KEYS_MAX, TRACKED_NAMES_BYTES_MAX } from "../base/limits.ts";
import { isSubscriber } from "../commands/pubsub.ts";
import type { TrackingOptions } from "../commands/session.ts";
import type { TrackingStatistics } from "../commands/statistics.ts";
import type { EventSource, Witnesses } from "../group/subscriptions.ts";
import type { EventOf } from "../machine/events.ts";
import { bareName, nameIn, ownerOf } from "../machine/namespace.ts";
import { Frame } from "./pubsub.ts";
import type { TrackedCommand, TrackingClient, TrackingTable } from "./tracker.ts";
import { ALL_KEYS, Tracker } from "./tracker.ts";

/** The channel on which a client of RESP2 hears what is redirected to it. */
const CHANNEL = "__redis__:invalidate";

const KINDS = ["key-changed", "keys-read", "flushed", "gap"] as const;

/** That a client has read a key. */
interface Reading {
  /** The newest command that reads it. */
  by: TrackedCommand;
  /** The client has the reply to an earlier one. */
  isHeld: boolean;
}

export class Tracking implements TrackingTable {
  readonly #clientWith: (id: number) => TrackingClient | undefined;
  readonly #itemsMax: number;
  #source: EventSource | null = null;
  #unsubscribe: (() => void) | undefined;
  readonly #trackers = new Set<Tracker>();
  /** By key, the oldest first. */
  readonly #readings = new Map<string, Map<Tracker, Reading>>();
  #items = 0;
  #nameBytes = 0;
  /** Trackers by prefix; by length first, so that a key is looked up once for each length. */
  readonly #prefixes = new Map<number, Map<string, Set<Tracker>>>();
  /** Trackers to notify once the current entry is applied. */
  readonly #concerned = new Set<Tracker>();

  constructor(
    clientWith: (id: number) => TrackingClient | undefined,
    itemsMax: number = TRACKED_KEYS_MAX,
  ) {
    this.#clientWith = clientWith;
    this.#itemsMax = itemsMax;
  }

  /** Hears of keys from `source`; to be called before anybody tracks any. */
  hear(source: EventSource): void {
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
      this.#unsubscribe ??= this.#source?.subscribe(
        { kinds: KINDS, stage: "invalidate" },
        (events, witnesses) => {
          this.#applyEvents(events, witnesses);
        },
      );
      this.#trackers.add(tracker);
    } else {
      tracker.options = { ...options, prefixes };
      tracker.isRedirectBroken = false;
    }
    for (const prefix of prefixes) this.#join(tracker.none + prefix, tracker);
  }

  /** Forgets a connection that tracks no more, or is closed. */
  turnOff({ session }: TrackingClient): void {
    const { tracking: tracker } = session;
    if (tracker === null) return;
    session.tracking = null;
    this.#trackers.delete(tracker);
    for (const key of tracker.keys) this.#forget(key, tracker);
    for (const prefix of tracker.prefixes) this.#leave(tracker.none + prefix, tracker);
    this.#concerned.delete(tracker);
    if (this.#trackers.size > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }

  remember(keys: readonly string[], command: TrackedCommand): void {
    const { tracker } = command;
    if (!command.remembers || !this.#trackers.has(tracker)) return;
    if (tracker.broadcast) {
      // Of what it is told does not depend on what it reads, but when it is told does.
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
    if (this.#readings.size > 0) this.#tellReaders(key, by);
    if (this.#prefixes.size > 0) this.#tellByPrefix(key, by);
  }

  /** As in Redis, everybody there is told, also who wants to hear nothing of what it does itself. */
  flushed(none: string, by: TrackedCommand | null = null): void {
    for (const tracker of this.#trackers) {
      if (tracker.none !== none) continue;
      for (const key of tracker.keys) this.#forget(key, tracker);
      tracker.changes.clear();
      if (by?.tracker === tracker && !by.isAnswered) by.tellBehind(ALL_KEYS);
      else this.tell(tracker, ALL_KEYS);
      // Replies come in order: what is told behind the last is behind all.
      let last: TrackedCommand | null = null;
      for (const command of tracker.open) if (command.hasRead) last = command;
      last?.tellBehind(ALL_KEYS);
    }
  }

  applied(): void {
    if (this.#concerned.size === 0) return;
    const pushes = new Map<string, Invalidation>();
    for (const tracker of this.#concerned) {
      this.#tellChanges(tracker, tracker.changes, pushes);
      tracker.changes.clear();
    }
    this.#concerned.clear();
  }

  /** Nobody knows what has changed in between, nor what commands have read that were executed there. */
  replaced(): void {
    for (const none of new Set([...this.#trackers].map((tracker) => tracker.none))) {
      this.flushed(none);
    }
    for (const { open } of this.#trackers) for (const command of open) command.tellBehind(ALL_KEYS);
  }

  #applyEvents(events: readonly EventOf<(typeof KINDS)[number]>[], witnesses: Witnesses): void {
    // FLUSHALL flushes each database in turn, but one invalidation covers them all.
    let flushedBy: number | null = null;
    for (const event of events) {
      if (event.kind === "gap") {
        this.replaced();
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
        witness.looked(event.names);
      }
    }
    this.applied();
  }

  tell(tracker: Tracker, keys: Iterable<string> | typeof ALL_KEYS): void {
    if (!this.#trackers.has(tracker)) return;
    if (keys === ALL_KEYS) this.#send(tracker, new Invalidation(ALL_KEYS));
    else this.#tellChanges(tracker, keys, new Map());
  }

  #remember(key: string, command: TrackedCommand): void {
    const { tracker } = command;
    let readings = this.#readings.get(key);
    if (readings === undefined) {
      readings = new Map();
      this.#readings.set(key, readings);
      this.#nameBytes += key.length;
    }
    const known = readings.get(tracker);
    if (known === undefined) {
      readings.set(tracker, { by: command, isHeld: false });
      tracker.keys.add(key);
      this.#items += 1;
    } else if (command.number < known.by.number) {
      // A script that this node applies after the client has gone on.
      known.isHeld ||= command.isAnswered;
    } else {
      known.isHeld ||= known.by.isAnswered;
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

  /** Tells of the keys that were read first as if they had changed. */
  #shrink(): void {
    for (const key of this.#readings.keys()) {
      if (this.#items <= this.#itemsMax && this.#nameBytes <= TRACKED_NAMES_BYTES_MAX) break;
      this.#tellReaders(key, null);
    }
    this.applied();
  }

  #tellReaders(key: string, by: TrackedCommand | null): void {
    for (const [tracker, { by: reader, isHeld }] of [...(this.#readings.get(key) ?? [])]) {
      if (by?.tracker === tracker) {
        // A read after the client's own change has that change in it, so the key stays tracked.
        if (reader.number <= by.number) this.#forget(key, tracker);
        this.#tellOwn(key, by);
        continue;
      }
      this.#forget(key, tracker);
      if (isHeld || reader.isAnswered) this.#tellSoon(key, tracker);
      if (!reader.isAnswered) reader.tellBehind(key);
    }
  }

  #tellByPrefix(key: string, by: TrackedCommand | null): void {
    for (const [length, trackersBy] of this.#prefixes) {
      // Every key begins with nothing, but not for those who cannot know it.
      if (length > key.length || (length === 0 && ownerOf(key) !== 0)) continue;
      for (const tracker of trackersBy.get(key.slice(0, length)) ?? []) {
        if (by?.tracker === tracker) {
          this.#tellOwn(key, by);
          continue;
        }
        this.#tellSoon(key, tracker);
        const reader = tracker.readers.get(key);
        if (reader?.isAnswered === false) reader.tellBehind(key);
      }
    }
  }

  #tellOwn(key: string, by: TrackedCommand): void {
    if (by.tracker.noLoop && !by.hasFailed) by.keepBack(key);
    else if (by.isAnswered) this.#tellSoon(key, by.tracker);
    else by.tellBehind(key);
  }

  #tellSoon(key: string, tracker: Tracker): void {
    tracker.changes.add(key);
    this.#concerned.add(tracker);
  }

  /** As in Redis: a push for each key, or one for all to who tracks by prefix. */
  #tellChanges(tracker: Tracker, keys: Iterable<string>, pushes: Map<string, Invalidation>): void {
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
    if (target === undefined || nameIn(target.session.db, "") !== tracker.none) {
      tracker.isRedirectBroken = true;
      if (client.session.protocol === 3) {
        client.push(new Frame(["tracking-redir-broken", redirect]));
      }
      return;
    }
    const { session } = target;
    if (session.protocol === 3) target.push(push.push);
    // In RESP2 only a subscriber can tell a message from a reply.
    else if (redirect !== 0 && isSubscriber(session)) target.push(push.message);
  }

  #join(prefix: string, tracker: Tracker): void {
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
