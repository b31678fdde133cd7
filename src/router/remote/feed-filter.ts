/**
 * Decides at a host which events a subscribing node receives.
 *
 * [F3] The sender filters events by kind and by name, so that a subscription does not become a cluster-wide broadcast.
 *
 * A filter lists hashes (_buckets_) instead of keys, channels, sessions and tickets, so its size is limited. A collision
 * only costs a needless event, which the node's subscription table discards.
 */
import { FEED_BUCKETS } from "../../base/limits.ts";
import type { Subject } from "../../group/subscriptions.ts";
import type { EventKind, GroupEvent } from "../../machine/events.ts";
import { ticketId } from "../../machine/locks/tickets/ticket-id.ts";
import { bareName } from "../../machine/namespace.ts";
import type { FeedClause } from "../../wire/remote-messages.ts";

/** Hashes a key, channel or session id with FNV-1a. The database and the tenant are ignored. */
export function bucketOf(name: string): number {
  const bare = bareName(name);
  let hash = 0x811c9dc5;
  for (let at = 0; at < bare.length; at += 1)
    hash = Math.imul(hash ^ bare.charCodeAt(at), 0x1000193);
  return ((hash ^ (hash >>> 16)) >>> 0) % FEED_BUCKETS;
}

/** Returns the name whose bucket selects the events about a subject. */
export function nameOf(subject: Subject): string {
  if ("key" in subject) return subject.key;
  return "session" in subject ? subject.session : String(subject.ticket);
}

/** Returns the buckets of an event's subjects, or null if the event concerns all subjects. */
export function bucketsOf(event: GroupEvent): readonly number[] | null {
  if (event.kind === "message") return [bucketOf(event.channel)];
  if (event.kind === "wait-ended") return [bucketOf(String(ticketId(event.group, event.ticket)))];
  if (!("key" in event) || event.key === null) return null;
  const key = bucketOf(event.key);
  return "session" in event && event.session !== "" ? [key, bucketOf(event.session)] : [key];
}

export class FeedFilter {
  /** The wanted buckets of each kind. Null means all buckets. */
  readonly #buckets = new Map<EventKind, Set<number> | null>();

  constructor(clauses: readonly FeedClause[]) {
    for (const { kinds, buckets } of clauses) {
      for (const kind of kinds) {
        const known = this.#buckets.get(kind);
        const isAll = buckets === null || known === null;
        this.#buckets.set(kind, isAll ? null : new Set([...(known ?? []), ...buckets]));
      }
    }
  }

  get kinds(): EventKind[] {
    return [...this.#buckets.keys()];
  }

  hasKind(kind: EventKind): boolean {
    return this.#buckets.has(kind);
  }

  /** `buckets` is the result of {@link bucketsOf} for the event. */
  matches(kind: EventKind, buckets: readonly number[] | null): boolean {
    const wanted = this.#buckets.get(kind);
    if (wanted === undefined) return false;
    return wanted === null || buckets === null || buckets.some((bucket) => wanted.has(bucket));
  }
}
