/**
 * Publishes lock events on the channels `__lock@<db>__:<key>`, to this node's Pub/Sub clients and in log order. A
 * channel subscribes to the events of its key, and a pattern to those of all keys.
 */
import { present } from "../../base/assert.ts";
import { NameMap } from "../../base/collections/name-map.ts";
import { LOCK_CHANNEL_PREFIX } from "../../commands/redis/pubsub.ts";
import type { Viewer } from "../../commands/access/visibility.ts";
import { maySeeLock, maySeeValues } from "../../commands/access/visibility.ts";
import type { EventFilter, EventSource } from "../../group/subscriptions.ts";
import type { LockEvent } from "../../machine/events.ts";
import { LOCK_KINDS } from "../../machine/events.ts";
import { HIDDEN_OWNER, namesOwner } from "../../machine/locks/owner-names.ts";
import { bareName, eventChannel, ownerOf } from "../../machine/namespace.ts";
import type { Audience, PubSub, SubscriptionKind } from "./pubsub.ts";

const LOCK_CHANNEL = /^__lock@(\d+)__:(.*)$/s;

/** Returns true if a pattern could match a lock channel, judging by its literal prefix. */
export function mayMatchLocks(pattern: string): boolean {
  const literal = /^[^*?[\\]*/.exec(pattern)?.[0] ?? "";
  if (literal.length === pattern.length) return literal.startsWith(LOCK_CHANNEL_PREFIX);
  const length = Math.min(literal.length, LOCK_CHANNEL_PREFIX.length);
  return literal.slice(0, length) === LOCK_CHANNEL_PREFIX.slice(0, length);
}

export class LockChannels implements Audience {
  readonly #source: EventSource;
  /** One listener for all subscriptions, so that an event is published once. */
  readonly #publish: (events: readonly LockEvent[]) => void;
  /** Channels and patterns with the same filter share a subscription, because each one is checked for every event. */
  readonly #shared = new NameMap<{ users: number; readonly stop: () => void }>();

  constructor(pubsub: PubSub, source: EventSource) {
    this.#source = source;
    this.#publish = (events) => {
      for (const event of events)
        pubsub.deliverMade(lockChannel(event), event, lockMessage, maySee, redacted);
    };
    pubsub.watch(this);
  }

  appeared(kind: SubscriptionKind, name: string): void {
    const filter = filterFor(kind, name);
    if (filter === null) return;
    const subject = subjectOf(filter);
    const shared = this.#shared.get(subject) ?? {
      users: 0,
      stop: this.#source.subscribe(filter, this.#publish),
    };
    shared.users += 1;
    this.#shared.set(subject, shared);
  }

  vanished(kind: SubscriptionKind, name: string): void {
    const filter = filterFor(kind, name);
    if (filter === null) return;
    const subject = subjectOf(filter);
    const shared = present(this.#shared.get(subject), "the subscription has appeared");
    shared.users -= 1;
    if (shared.users > 0) return;
    shared.stop();
    this.#shared.delete(subject);
  }
}

function subjectOf({ about }: EventFilter): string {
  return JSON.stringify(about ?? null);
}

/** Returns the events that a Pub/Sub subscription may receive, or null if it receives none. */
function filterFor(kind: SubscriptionKind, name: string): EventFilter<LockEvent["kind"]> | null {
  if (kind === "pattern") return mayMatchLocks(bareName(name)) ? { kinds: LOCK_KINDS } : null;
  const [, db, key] = LOCK_CHANNEL.exec(bareName(name)) ?? [];
  if (kind === "shardChannel" || key === undefined) return null;
  // A tenant sees its database as number 0.
  return { kinds: LOCK_KINDS, about: { db: ownerOf(name) || Number(db), key } };
}

/** True if the viewer may see the event. Each event is checked, so that ACL changes apply to open subscriptions. */
function maySee(viewer: Viewer, { db, key }: LockEvent): boolean {
  return maySeeLock(viewer, db, key);
}

/** Returns the message for a viewer that may not read the event's owner, or null for any other viewer. */
function redacted(viewer: Viewer, event: LockEvent): string | null {
  if (namesOwner(event) || maySeeValues(viewer, event.db)) return null;
  return lockMessage({ ...event, owner: HIDDEN_OWNER });
}

export function lockChannel({ db, key }: LockEvent): string {
  return eventChannel("lock", db, key);
}

/** Formats an event as JSON, without empty fields. */
export function lockMessage(event: LockEvent): string {
  let json = `{"event":"${event.kind}","owner":${jsonText(event.owner)}`;
  if (event.token !== "") json += `,"token":"${event.token}"`;
  json += `,"slot":${event.index}`;
  if (event.queuePosition > 0) json += `,"position":${event.queuePosition}`;
  if (event.reason !== "") json += `,"reason":${jsonText(event.reason)}`;
  return `${json}}`;
}

const NEEDS_ESCAPE = /["\\\x00-\x1f\x7f-\xff]/g;

/** Quotes bytes as a JSON string. Bytes outside printable ASCII become the `\u00XX` escape of the same number. */
function jsonText(bytes: string): string {
  return `"${bytes.replace(NEEDS_ESCAPE, escapeByte)}"`;
}

function escapeByte(byte: string): string {
  if (byte === '"' || byte === "\\") return `\\${byte}`;
  return `\\u00${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
}
