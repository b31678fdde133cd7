/**
 * The subscription table of a node. It delivers the events of all groups (`machine/events.ts`) to their consumers.
 *
 * A listener is called once per log entry, or per slice of an expensive one, with its matching events in log order. It
 * receives each event once, even if it has several matching subscriptions.
 */
import type { GroupId, LogIndex } from "../base/ids.ts";
import { NameMap } from "../base/collections/name-map.ts";
import type { EventDemand, EventKind, EventOf, GroupEvent } from "../machine/events.ts";
import { addDemand, demandFor } from "../machine/events.ts";
import { ticketId } from "../machine/locks/tickets/ticket-id.ts";
import { listingDatabase } from "../machine/namespace.ts";
import type { KeyWitness } from "./key-witness.ts";

/**
 * When a listener is called for an entry. The stages run in this order:
 *
 *     invalidate   caches: routes, users, tenants, client-side caching
 *     publish      script messages and keyspace notifications
 *                  (here the entry's own clients get their replies, as in Redis)
 *     notify       observers of locks; the default
 *     answer       requests that waited
 *     resume       work that waited for a slot move or the cluster map
 */
export const STAGES = ["invalidate", "publish", "notify", "answer", "resume"] as const;

export type Stage = (typeof STAGES)[number];

/** The key, session or ticket id to which a subscription is limited. */
export type Subject =
  | { readonly db: number; readonly key: string }
  | { readonly session: string }
  | { readonly ticket: number };

export interface EventFilter<Kind extends EventKind = EventKind> {
  readonly kinds: readonly Kind[];
  /** Defaults to all groups. */
  readonly group?: GroupId;
  /** Selects the events about one subject. Events that name no subject, such as a gap, still match. */
  readonly about?: Subject;
  readonly stage?: Stage;
  /** Selects only the groups that have a replica on this node. Such a subscription causes no network traffic. */
  readonly hostedOnly?: boolean;
  /** With `about`: allows the table to omit a `lock-changed` event that repeats an earlier one of the same call. */
  readonly skipsRepeats?: boolean;
  /**
   * Without `about`: returns the keys or channels that the listener needs, or null for all. Other nodes then omit most
   * other events. Report each name that is added later with {@link Subscriptions.want}.
   */
  readonly names?: () => Iterable<string> | null;
  /** In the `publish` stage: returns false if the listener will pass this message to no client. Defaults to true. */
  readonly mayPublish?: (message: EventOf<"message">) => boolean;
}

/** The tracking clients of this node that sent an entry's operations, indexed by the `operation` of a key event. */
export type Witnesses = readonly (KeyWitness | null | undefined)[];

export const NO_WITNESSES: Witnesses = [];

/** Receives the matching events of one entry; there is at least one. */
export type EventListener<Kind extends EventKind = EventKind> = (
  events: readonly [EventOf<Kind>, ...EventOf<Kind>[]],
  witnesses: Witnesses,
) => void;

/** The part of the table that consumers use. */
export type EventSource = Pick<Subscriptions, "subscribe" | "want">;

/** A listener, shared by all its subscriptions. */
interface Subscriber {
  readonly listener: EventListener;
  subscriptions: number;
  /** The events collected for the next call. */
  batch: [GroupEvent, ...GroupEvent[]] | null;
}

interface Subscription extends Pick<EventFilter, "kinds"> {
  readonly group: GroupId | undefined;
  readonly subscriber: Subscriber;
  readonly filter: EventFilter;
}

/** Limits a delivery to some subscriptions. Null means all subscriptions. */
type Audience = ((filter: EventFilter) => boolean) | null;

const HOSTED_ONLY: Audience = ({ hostedOnly }) => hostedOnly === true;

const ANY_GROUP: Audience = ({ hostedOnly }) => hostedOnly !== true;

/** The subscriptions of one stage. */
class StageTable {
  readonly subscribers = new Map<EventListener, Subscriber>();
  readonly withoutSubject = new Set<Subscription>();
  readonly bySubject = new NameMap<Set<Subscription>>();
  /** The subscriptions to `lock-changed` of a key, by database, so that a flush need not search `bySubject`. */
  readonly watchers = new Map<number, Set<Subscription>>();
  /**
   * The event kinds that `bySubject` subscribes to. For other kinds, the lookup by key, session or ticket is
   * skipped.
   */
  readonly subjectDemand = demandFor([]);

  watchersOf(db: number): Set<Subscription> {
    const watchers = this.watchers.get(listingDatabase(db)) ?? new Set();
    this.watchers.set(listingDatabase(db), watchers);
    return watchers;
  }
}

export class Subscriptions {
  /** Updated in place, so that machines can keep a reference to it. */
  readonly demand: Readonly<EventDemand> = demandFor([]);
  /** Called with each new subscription and each new name of one. */
  onWanted: ((filter: EventFilter) => void) | null = null;
  /** For each group with a new replica, the last log index whose events have already come from another node. */
  readonly #deliveredThrough = new Map<GroupId, LogIndex>();
  readonly #stages: Readonly<Record<Stage, StageTable>> = {
    invalidate: new StageTable(),
    publish: new StageTable(),
    notify: new StageTable(),
    answer: new StageTable(),
    resume: new StageTable(),
  };

  /** Subscribes to future events. Returns the unsubscribe function, which is idempotent. */
  subscribe<Kind extends EventKind>(
    filter: EventFilter<Kind>,
    typedListener: EventListener<Kind>,
  ): () => void {
    const { kinds, group, about, stage = "notify" } = filter;
    const listener = typedListener as unknown as EventListener;
    const { subscribers, withoutSubject, bySubject, subjectDemand } = this.#stages[stage];
    const subscriber = subscribers.get(listener) ?? { listener, subscriptions: 0, batch: null };
    const subscription = { kinds, group, subscriber, filter };
    const name = about === undefined ? null : subjectName(about);
    const peers = name === null ? withoutSubject : (bySubject.get(name) ?? new Set());
    const count = (change: number): void => {
      subscriber.subscriptions += change;
      addDemand(this.demand, kinds, change);
      if (name !== null) addDemand(subjectDemand, kinds, change);
    };
    const isWatcher =
      about !== undefined && "key" in about && kinds.some((kind) => kind === "lock-changed");
    const watchers = isWatcher ? this.#stages[stage].watchersOf(about.db) : null;
    watchers?.add(subscription);
    peers.add(subscription);
    if (name !== null) bySubject.set(name, peers);
    subscribers.set(listener, subscriber);
    count(1);
    this.onWanted?.(filter);
    return () => {
      if (!peers.delete(subscription)) return;
      watchers?.delete(subscription);
      count(-1);
      if (name !== null && peers.size === 0) bySubject.delete(name);
      if (subscriber.subscriptions === 0) subscribers.delete(listener);
    };
  }

  /** Reports that a subscription now also needs the key or channel `name`, or all events if `name` is null. */
  want(filter: EventFilter, name: string | null): void {
    this.onWanted?.({ ...filter, names: () => (name === null ? null : [name]) });
  }

  /**
   * Makes the local replicas build these kinds of events without a subscription, until the returned function is called.
   */
  retain(kinds: readonly EventKind[]): () => void {
    addDemand(this.demand, kinds, 1);
    return () => addDemand(this.demand, kinds, -1);
  }

  /** Lists the filters of all subscriptions. */
  *filters(): Generator<EventFilter> {
    for (const { withoutSubject, bySubject } of Object.values(this.#stages)) {
      for (const peers of [withoutSubject, ...bySubject.values()]) {
        for (const { filter } of peers) yield filter;
      }
    }
  }

  /** False if no client of this node will receive the message. */
  mayPublish(message: EventOf<"message">): boolean {
    for (const { kinds, filter } of this.#stages.publish.withoutSubject)
      if (kinds.includes("message") && filter.mayPublish?.(message) !== false) return true;
    return false;
  }

  /** Keeps a new replica from repeating the events up to `index`, which have already come from another node. */
  skipThrough(group: GroupId, index: LogIndex): void {
    this.#deliveredThrough.set(group, index);
  }

  /** Calls the listeners of one stage with the events of one entry. Listeners may subscribe and unsubscribe. */
  deliver(stage: Stage, events: readonly GroupEvent[], witnesses = NO_WITNESSES): void {
    const first = events[0];
    if (first === undefined) return;
    const skipped = this.#deliveredThrough;
    const isRepeat = skipped.size > 0 && first.index <= (skipped.get(first.group) ?? -1);
    this.#deliver(stage, events, witnesses, isRepeat ? HOSTED_ONLY : null);
  }

  /** Like {@link deliver}, for events that have come from another node. */
  deliverRemote(stage: Stage, events: readonly GroupEvent[], witnesses: Witnesses): void {
    this.#deliver(stage, events, witnesses, ANY_GROUP);
  }

  /** Reports to all stages that the events of a group up to log index `index` are missing. */
  deliverGap(group: GroupId, index: LogIndex): void {
    for (const stage of STAGES) this.deliver(stage, [{ kind: "gap", group, index, position: 0 }]);
  }

  /** Reports a gap in the feed from another node to the subscribers of the `missed` kinds, or with null to all. */
  deliverRemoteGap(group: GroupId, index: LogIndex, missed: readonly EventKind[] | null): void {
    const gap = [{ kind: "gap", group, index, position: 0 }] as const;
    const audience: Audience = ({ hostedOnly, kinds }) =>
      hostedOnly !== true && (missed?.some((kind) => kinds.includes(kind)) ?? true);
    for (const stage of STAGES) this.#deliver(stage, gap, NO_WITNESSES, audience);
  }

  #deliver(
    stage: Stage,
    events: readonly GroupEvent[],
    witnesses: Witnesses,
    audience: Audience,
  ): void {
    const { subscribers, withoutSubject, bySubject, subjectDemand } = this.#stages[stage];
    if (subscribers.size === 0) return;
    const ready: Subscriber[] = [];
    let woken: Set<ReadonlySet<Subscription>> | undefined;
    for (const event of events) {
      collect(withoutSubject, event, ready, audience);
      if (bySubject.size === 0 || subjectDemand[event.kind] === 0) continue;
      if (event.kind === "lock-changed") {
        // A script can change a lock with thousands of watchers thousands of times, and one hint is enough.
        const { db, key } = event;
        const watchers =
          key === null
            ? this.#stages[stage].watchersOf(db)
            : bySubject.get(subjectName({ db, key }));
        if (watchers === undefined || woken?.has(watchers) === true) continue;
        collect(watchers, event, ready, audience);
        if (![...watchers].some(needsEveryChange)) (woken ??= new Set()).add(watchers);
        continue;
      }
      for (const name of subjectsOf(event, bySubject))
        collect(bySubject.get(name), event, ready, audience);
    }
    for (const subscriber of ready) {
      const { batch } = subscriber;
      subscriber.batch = null;
      if (batch !== null && subscriber.subscriptions > 0) subscriber.listener(batch, witnesses);
    }
  }
}

/** Adds the event to the batch of each matching subscriber, and lists subscribers with a new batch in `ready`. */
function collect(
  subscriptions: ReadonlySet<Subscription> | undefined,
  event: GroupEvent,
  ready: Subscriber[],
  audience: Audience,
): void {
  if (subscriptions === undefined) return;
  for (const { kinds, group, subscriber, filter } of subscriptions) {
    if (!kinds.includes(event.kind) || (group !== undefined && group !== event.group)) continue;
    if (audience !== null && !audience(filter)) continue;
    if (subscriber.batch === null) {
      subscriber.batch = [event];
      ready.push(subscriber);
    } else if (subscriber.batch.at(-1) !== event) subscriber.batch.push(event);
  }
}

function needsEveryChange({ kinds, filter }: Subscription): boolean {
  return filter.skipsRepeats !== true && kinds.includes("lock-changed");
}

function subjectName(subject: Subject): string {
  if ("key" in subject) return `${listingDatabase(subject.db)}:${subject.key}`;
  return "session" in subject ? `session ${subject.session}` : `ticket ${subject.ticket}`;
}

/** Returns the keys, sessions and tickets that an event is about. An event that names none matches all of them. */
function subjectsOf(event: GroupEvent, known: NameMap<unknown>): Iterable<string> {
  if (event.kind === "wait-ended") {
    const { group, ticket, session } = event;
    return [subjectName(ticket === 0 ? { session } : { ticket: ticketId(group, ticket) })];
  }
  if (!("db" in event)) return known.keys();
  const db = listingDatabase(event.db);
  const key = "key" in event ? event.key : null;
  if (key === null) return [...known.keys()].filter((name) => name.startsWith(`${db}:`));
  const name = subjectName({ db, key });
  return "session" in event ? [name, subjectName({ session: event.session })] : [name];
}
