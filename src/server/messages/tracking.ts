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
import {
  ENTRY_INVALIDATIONS_MAX,
  TRACKED_KEYS_MAX,
  TRACKED_NAMES_BYTES_MAX,
} from "../../base/limits.ts";
import { NameMap } from "../../base/collections/name-map.ts";
import { isSubscriber } from "../../commands/redis/pubsub.ts";
import type { TrackingOptions } from "../../commands/session.ts";
import type { TrackingStatistics } from "../../commands/statistics.ts";
import type { EventFilter, EventSource, Witnesses } from "../../group/subscriptions.ts";
import type { EventOf } from "../../machine/events.ts";
import { bareName, nameIn, ownerOf, tenantOf } from "../../machine/namespace.ts";
import { Frame } from "./subscriber.ts";
import type { TrackedCommand, TrackingClient, TrackingTable } from "./tracker.ts";
import { ALL_KEYS, Tracker } from "./tracker.ts";

/** The channel on which a RESP2 client receives redirected invalidations. */
const CHANNEL = "__redis__:invalidate";

export const TRACKED_KINDS = ["key-changed", "keys-read", "flushed"] as const;

const KINDS = [...TRACKED_KINDS, "document", "gap"] as const;

/** A key name counts as one more invalidation for each this many bytes. */
const INVALIDATION_BYTES = 256;

/** The lookup of one prefix length counts as this part of an invalidation. */
const LOOKUP_WORK = 1 / 8;

/** A key that one client has read. */
interface Reading {
  /** The latest command that reads the key. */
  by: TrackedCommand;
  /** True if an earlier read was already answered, so the client may have the key in its cache. */
  isCached: boolean;
}

/** The messages that have been encoded for the current entry. */
interface Pushes {
  readonly byKey: NameMap<Invalidation>;
  broadcast?: Invalidation;
}

type KeyEvent = EventOf<(typeof TRACKED_KINDS)[number]>;

/** The part of the table for one tenant, or for all clients without one. */
class Section {
  readonly trackers = new Set<Tracker>();
  /** The readers of each key, oldest key first. */
  readonly readings = new NameMap<Map<Tracker, Reading>>();
  /** Broadcast-mode clients by prefix length, then by prefix, so that a key needs one lookup per length. */
  readonly prefixes = new Map<number, Map<string, Set<Tracker>>>();
  items = 0;
  nameBytes = 0;
}

export class Tracking implements TrackingTable {
  moves = 0;
  readonly #clientWith: (id: number) => TrackingClient | undefined;
  readonly #itemsMax: number;
  #source: EventSource | null = null;
  #unsubscribe: (() => void) | undefined;
  readonly #trackers = new Set<Tracker>();
  /** By the database of the tenant; 0 for no tenant. */
  readonly #sections = new Map<number, Section>();
  #items = 0;
  #nameBytes = 0;
  /** The invalidations and prefix lookups for the events that are being applied. */
  #work = 0;
  /** Trackers to notify once the current entry is applied. */
  readonly #pending = new Set<Tracker>();
  readonly #filter: EventFilter<(typeof KINDS)[number]> = {
    kinds: KINDS,
    stage: "invalidate",
    names: () => {
      const sections = [...this.#sections.values()];
      if (sections.some(({ prefixes }) => prefixes.size > 0)) return null;
      return sections.flatMap(({ readings }) => [...readings.keys()]);
    },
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
    let [keys, prefixes] = [0, 0];
    for (const section of this.#sections.values()) {
      keys += section.readings.size;
      for (const trackers of section.prefixes.values()) prefixes += trackers.size;
    }
    return { clients: this.#trackers.size, keys, items: this.#items, prefixes };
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
      this.#sectionOf(tracker.namespace).trackers.add(tracker);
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
    this.#sectionOf(tracker.namespace).trackers.delete(tracker);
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
    if (command.moves !== this.moves) {
      // Each group has its own log, so this node may already have seen a later change of a key in its new group.
      if (command.isAnswered) this.invalidate(tracker, keys);
      else for (const key of keys) command.invalidateAfterReply(key);
    }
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
    while (this.#items > this.#itemsMax) this.#shrink("items", this.#items - this.#itemsMax);
    while (this.#nameBytes > TRACKED_NAMES_BYTES_MAX)
      this.#shrink("nameBytes", this.#nameBytes - TRACKED_NAMES_BYTES_MAX);
  }

  changed(key: string, by: TrackedCommand | null = null): void {
    const { readings, prefixes } = this.#sectionOf(key);
    if (readings.size > 0) this.#invalidateReaders(key, by);
    if (prefixes.size > 0) this.#invalidateByPrefix(key, by);
  }

  /** Invalidates all keys of a namespace. As in Redis, this ignores `NOLOOP`. */
  flushed(namespace: string, by: TrackedCommand | null = null): void {
    for (const tracker of this.#sectionOf(namespace).trackers) {
      this.#work += 1;
      for (const key of tracker.keys) this.#forget(key, tracker);
      tracker.changes.clear();
      this.#pending.delete(tracker);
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
    const pushes: Pushes = { byKey: new NameMap() };
    for (const tracker of this.#pending) {
      this.#sendKeys(tracker, tracker.changes, pushes);
      tracker.changes.clear();
    }
    this.#pending.clear();
  }

  /** Handles a gap in the event stream: any key may have changed, and any open command may have read it. */
  invalidateAll(): void {
    for (const db of this.#sections.keys()) this.#invalidateSection(nameIn(db, ""));
  }

  #invalidateSection(namespace: string): void {
    this.flushed(namespace);
    for (const { open } of this.#sectionOf(namespace).trackers)
      for (const command of open) command.invalidateAfterReply(ALL_KEYS);
  }

  /** `name` is a key, prefix or namespace with its tenant prefix. */
  #sectionOf(name: string): Section {
    let section = this.#sections.get(ownerOf(name));
    if (section === undefined) {
      section = new Section();
      this.#sections.set(ownerOf(name), section);
    }
    return section;
  }

  #applyEvents(events: readonly EventOf<(typeof KINDS)[number]>[], witnesses: Witnesses): void {
    const byTenant = new Map<number, KeyEvent[]>();
    for (const event of events) {
      if (event.kind === "document") {
        if (event.name === "ownership") this.moves += 1;
        continue;
      }
      if (event.kind === "gap") {
        this.moves += 1;
        this.invalidateAll();
        continue;
      }
      const db = event.kind === "keys-read" ? ownerOf(event.names[0] ?? "") : tenantOf(event.db);
      const own = byTenant.get(db);
      if (own !== undefined) own.push(event);
      else if ((this.#sections.get(db)?.trackers.size ?? 0) > 0) byTenant.set(db, [event]);
    }
    // Unlike a message, an invalidation cannot wait for a later slice, because the client would use an outdated value.
    for (const [db, own] of byTenant) {
      if (!this.#applyKeyEvents(own, witnesses)) this.#invalidateSection(nameIn(db, ""));
      this.sendPending();
    }
  }

  /** Returns false if it has stopped at {@link ENTRY_INVALIDATIONS_MAX}. */
  #applyKeyEvents(events: readonly KeyEvent[], witnesses: Witnesses): boolean {
    this.#work = 0;
    // FLUSHALL flushes each database in turn, but one invalidation covers them all.
    let flushedBy: number | null = null;
    for (const event of events) {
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
      if (this.#work > ENTRY_INVALIDATIONS_MAX) return false;
    }
    return true;
  }

  invalidate(tracker: Tracker, keys: Iterable<string> | typeof ALL_KEYS): void {
    if (!this.#trackers.has(tracker)) return;
    if (keys === ALL_KEYS) this.#send(tracker, new Invalidation(ALL_KEYS));
    else this.#sendKeys(tracker, keys, { byKey: new NameMap() });
  }

  #remember(key: string, command: TrackedCommand): void {
    const { tracker } = command;
    const section = this.#sectionOf(key);
    let readings = section.readings.get(key);
    if (readings === undefined) {
      readings = new Map();
      section.readings.set(key, readings);
      section.nameBytes += key.length;
      this.#nameBytes += key.length;
      this.#source?.want(this.#filter, key);
    }
    const known = readings.get(tracker);
    if (known === undefined) {
      readings.set(tracker, { by: command, isCached: false });
      tracker.keys.add(key);
      section.items += 1;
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
    const section = this.#sectionOf(key);
    const readings = section.readings.get(key);
    if (readings?.delete(tracker) !== true) return;
    tracker.keys.delete(key);
    section.items -= 1;
    this.#items -= 1;
    if (readings.size > 0) return;
    section.readings.delete(key);
    section.nameBytes -= key.length;
    this.#nameBytes -= key.length;
  }

  /** Evicts the oldest keys of the largest section by invalidating them. */
  #shrink(size: "items" | "nameBytes", excess: number): void {
    const largest = [...this.#sections.values()].reduce((one, other) =>
      other[size] > one[size] ? other : one,
    );
    const target = largest[size] - excess;
    for (const key of largest.readings.keys()) {
      if (largest[size] <= target) break;
      this.#invalidateReaders(key, null);
    }
    this.sendPending();
  }

  #invalidateReaders(key: string, by: TrackedCommand | null): void {
    const readings = this.#sectionOf(key).readings.get(key) ?? [];
    for (const [tracker, { by: reader, isCached }] of [...readings]) {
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
    for (const [length, trackersBy] of this.#sectionOf(key).prefixes) {
      this.#work += LOOKUP_WORK;
      if (length > key.length) continue;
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
    this.#work += 1 + Math.floor(key.length / INVALIDATION_BYTES);
    tracker.changes.add(key);
    this.#pending.add(tracker);
  }

  /** As in Redis, sends one message per key, or a single message in broadcast mode. */
  #sendKeys(tracker: Tracker, keys: Iterable<string>, pushes: Pushes): void {
    if (tracker.broadcast) {
      // Clients with the same prefixes get the same keys, so they can share a message.
      const names = [...keys];
      if (pushes.broadcast?.isFor(names) !== true) pushes.broadcast = new Invalidation(names);
      this.#send(tracker, pushes.broadcast);
      return;
    }
    for (const key of keys) {
      const push = pushes.byKey.get(key) ?? new Invalidation([key]);
      pushes.byKey.set(key, push);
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
    const { prefixes } = this.#sectionOf(prefix);
    const trackersBy = prefixes.get(prefix.length) ?? new Map<string, Set<Tracker>>();
    prefixes.set(prefix.length, trackersBy);
    const trackers = trackersBy.get(prefix);
    if (trackers === undefined) trackersBy.set(prefix, new Set([tracker]));
    else trackers.add(tracker);
  }

  #leave(prefix: string, tracker: Tracker): void {
    const { prefixes } = this.#sectionOf(prefix);
    const trackersBy = prefixes.get(prefix.length);
    const trackers = trackersBy?.get(prefix);
    if (trackers?.delete(tracker) !== true || trackers.size > 0) return;
    trackersBy?.delete(prefix);
    if (trackersBy?.size === 0) prefixes.delete(prefix.length);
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

  isFor(names: readonly string[]): boolean {
    const keys = this.#keys;
    return keys?.length === names.length && keys.every((key, index) => key === names[index]);
  }

  get #bareKeys(): readonly string[] | typeof ALL_KEYS {
    return this.#keys === ALL_KEYS ? ALL_KEYS : this.#keys.map(bareName);
  }

  get push(): Frame {
    return (this.#push ??= new Frame(["invalidate", this.#bareKeys]));
  }

  get message(): Frame {
    return (this.#message ??= new Frame(["message", CHANNEL, this.#bareKeys]));
  }
}
