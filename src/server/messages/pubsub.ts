/**
 * This node's Pub/Sub subscriptions to channels, patterns and shard channels.
 *
 * Channel names include the tenant prefix from `machine/namespace.ts`. As in Redis, a message is delivered at
 * most once and is not kept for disconnected subscribers. Each message is encoded once per protocol version
 * and pattern, regardless of the number of subscribers.
 */
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { isInRanges } from "../../base/slots/hash-slot.ts";
import { isWithinShare } from "../../base/fair-share.ts";
import {
  PATTERNS_MAX,
  SENTINEL_SUBSCRIPTIONS_BYTES_MAX,
  SUBSCRIPTION_OVERHEAD_BYTES,
  SUBSCRIPTIONS_BYTES_MAX,
} from "../../base/limits.ts";
import { NameMap, NameSet } from "../../base/collections/name-map.ts";
import type { ErrorReply, PushReply } from "../../base/reply.ts";
import type { SubscriptionPlan } from "../../commands/plan.ts";
import type { Subscriptions } from "../../commands/server-port.ts";
import type { Viewer } from "../../commands/access/visibility.ts";
import { UNMETERED } from "../../group/tenant-meter.ts";
import type { MessageEvent } from "../../machine/events.ts";
import { requiredText } from "../../machine/keyspace/glob.ts";
import { notifiedKey } from "../../machine/keyspace/key-events.ts";
import { bareName, isTenantDatabase, nameIn, namesIn, ownerOf } from "../../machine/namespace.ts";
import * as errors from "../error-replies.ts";
import type { Listeners, Pattern, Publication } from "./fan-out.ts";
import { FanOut } from "./fan-out.ts";
import type { Subscriber } from "./subscriber.ts";

export type SubscriptionKind = "channel" | "pattern" | "shardChannel";

/** Is notified when a channel or pattern gains its first subscriber or loses its last. */
export interface Audience {
  appeared(kind: SubscriptionKind, name: string): void;
  vanished(kind: SubscriptionKind, name: string): void;
}

/** Limits an announcement to one database, or to some connections. */
export interface Recipients {
  readonly db?: number | undefined;
  readonly sessions?: ReadonlySet<object> | undefined;
}

type Follower = (kind: SubscriptionKind, name: string, isAdded: boolean) => void;

type Index = NameMap<Listeners>;

/** The subscriptions of one tenant, or of all clients without one. */
interface Usage {
  bytes: number;
  readonly patterns: Map<string, Pattern>;
}

const KINDS = ["channel", "pattern", "shardChannel"] as const satisfies readonly SubscriptionKind[];

/** The subscriptions of one connection. */
type Memberships = Readonly<Record<SubscriptionKind, NameSet>>;

export class PubSub implements Subscriptions {
  /** Schedules and charges the deliveries. */
  meter = UNMETERED;
  /** The number of the latest subscription. */
  #joins = 0;
  readonly #channels: Index = new NameMap();
  readonly #patterns: Index = new NameMap();
  readonly #shardChannels: Index = new NameMap();
  readonly #memberships = new Map<Subscriber, Memberships>();
  readonly #followers = new WeakMap<Subscriber, Follower>();
  #bytes = 0;
  /** By the database of the tenant; 0 for no tenant. */
  readonly #usage = new Map<number, Usage>();
  /** The number of unfinished deliveries, by the database of the tenant. */
  readonly #unfinished = new Map<number, number>();
  readonly #audiences: Audience[] = [];
  #bytesMax = SUBSCRIPTIONS_BYTES_MAX;
  /** The subscribers of the Sentinel port, if they are isolated. */
  #sentinel: PubSub | null = null;

  /**
   * Makes subscribers of the Sentinel port receive only what is passed to {@link announce}, whatever they subscribe
   * to. Must be called before anybody subscribes if that port needs no login.
   */
  isolateSentinelPort(): void {
    this.#sentinel = new PubSub();
    this.#sentinel.#bytesMax = SENTINEL_SUBSCRIPTIONS_BYTES_MAX;
  }
  /** Subscribers on the Cluster port get keyspace notifications for these slots only; null for all slots. */
  advertisedSlots: ((db: number) => readonly SlotRange[] | null) | null = null;

  /** Registers `audience`. Must be called before any client subscribes. */
  watch(audience: Audience): void {
    this.#audiences.push(audience);
  }

  get channelCount(): number {
    return this.#channels.size;
  }

  get patternCount(): number {
    return this.#patterns.size;
  }

  get shardChannelCount(): number {
    return this.#shardChannels.size;
  }

  channels(): Iterable<string> {
    return this.#channels.keys();
  }

  patterns(): Iterable<string> {
    return this.#patterns.keys();
  }

  subscribers(channel: string): number {
    return this.#channels.get(channel)?.size ?? 0;
  }

  shardChannels(): Iterable<string> {
    return this.#shardChannels.keys();
  }

  shardSubscribers(channel: string): number {
    return this.#shardChannels.get(channel)?.size ?? 0;
  }

  /** True if `accepts` returns true for every channel and pattern that the client is subscribed to. */
  everySubscription(
    subscriber: Subscriber,
    accepts: (name: string, isPattern: boolean) => boolean,
  ): boolean {
    const memberships = this.#memberships.get(subscriber);
    if (memberships === undefined) return true;
    return KINDS.every((kind) =>
      [...memberships[kind]].every((name) => accepts(bareName(name), kind === "pattern")),
    );
  }

  /** Returns the qualified names to which a client is subscribed, or undefined if there are none. */
  subscriptionsOf(subscriber: Subscriber): Record<SubscriptionKind, Iterable<string>> | undefined {
    return this.#memberships.get(subscriber);
  }

  /** Reports the qualified names to which a client is subscribed, and then every change. A client has one follower. */
  follow(subscriber: Subscriber, follower: Follower): void {
    this.#followers.set(subscriber, follower);
    for (const kind of KINDS)
      for (const name of this.#memberships.get(subscriber)?.[kind] ?? [])
        follower(kind, name, true);
  }

  /** True if a message for the tenant with this database, or 0 for none, has not reached all its subscribers yet. */
  isDelivering(db: number): boolean {
    return (this.#unfinished.get(db) ?? 0) > 0;
  }

  /** True if this node has no subscriptions. */
  get isEmpty(): boolean {
    return this.#memberships.size === 0;
  }

  /**
   * Executes a subscribe or unsubscribe command. Returns one confirmation per name, or an error if nothing was
   * changed.
   */
  change(plan: SubscriptionPlan, subscriber: Subscriber): readonly PushReply[] | ErrorReply {
    if (this.#sentinel !== null && subscriber.session.listener === "sentinel") {
      return this.#sentinel.change(plan, subscriber);
    }
    switch (plan.verb) {
      case "subscribe":
        return this.#joinAll(plan, subscriber, "channel");
      case "psubscribe":
        return this.#joinAll(plan, subscriber, "pattern");
      case "ssubscribe":
        return this.#joinAll(plan, subscriber, "shardChannel");
      case "unsubscribe":
        return this.#leaveEach(plan, subscriber, "channel");
      case "punsubscribe":
        return this.#leaveEach(plan, subscriber, "pattern");
      case "sunsubscribe":
        return this.#leaveEach(plan, subscriber, "shardChannel");
    }
  }

  /** Removes all subscriptions of a connection, when it closes or runs RESET. */
  leaveAll(subscriber: Subscriber): void {
    this.#sentinel?.leaveAll(subscriber);
    const memberships = this.#memberships.get(subscriber);
    if (memberships === undefined) return;
    for (const kind of KINDS) {
      for (const name of memberships[kind]) this.#leave(subscriber, kind, name);
    }
  }

  /** Sends a message of the server itself to the subscribers in one database, or else to all, including tenants. */
  announce(channel: string, message: string, { db, sessions }: Recipients = {}): void {
    this.#sentinel?.announce(channel, message, { db, sessions });
    const accepts = (viewer: Viewer): boolean => sessions?.has(viewer) ?? true;
    const owners =
      db === undefined
        ? new Set([...this.#channels.keys(), ...this.#patterns.keys()].map(ownerOf))
        : [db];
    for (const owner of owners) {
      const fanOut = this.#fanOut({ channel: nameIn(owner, channel), message, accepts });
      // An announcement must not wait for the messages of clients.
      if (fanOut !== null) UNMETERED.deliver(owner, fanOut);
    }
  }

  /**
   * Delivers a message to the channel's subscribers. Returns the number of deliveries, like PUBLISH. Returns undefined if
   * the work continues later, and then passes the number to `late`.
   */
  deliver(
    channel: string,
    message: string,
    sharded = false,
    late?: (receivers: number) => void,
  ): number | undefined {
    const skipsClusterPort = !sharded && this.#isReportedElsewhere(channel, message);
    return this.#start({ channel, message, sharded, skipsClusterPort }, late);
  }

  /** False if the message cannot have a subscriber. Every pattern of its tenant counts as a match. */
  mayReach(message: MessageEvent): boolean {
    return this.#candidates(message) !== null;
  }

  /** Like {@link deliver}, for the message of a script or transaction. */
  deliverLogged(origin: MessageEvent): void {
    const { channel, message, sharded } = origin;
    const skipsClusterPort = !sharded && this.#isReportedElsewhere(channel, message);
    this.#start({ channel, message, sharded, skipsClusterPort, origin });
  }

  /**
   * Like {@link deliver}, but builds the message from `subject` only if the channel has a subscriber. Skips the
   * subscribers that `maySee` rejects.
   */
  deliverMade<Subject>(
    channel: string,
    subject: Subject,
    make: (subject: Subject) => string,
    maySee?: (viewer: Viewer, subject: Subject) => boolean,
    redact?: (viewer: Viewer, subject: Subject) => string | null,
  ): number | undefined {
    const redacted = (viewer: Viewer): string | null => redact?.(viewer, subject) ?? null;
    const accepts = (viewer: Viewer): boolean => maySee?.(viewer, subject) ?? true;
    return this.#start({ channel, message: () => make(subject), accepts, redacted });
  }

  #start(publication: Publication, late?: (receivers: number) => void): number | undefined {
    const fanOut = this.#fanOut(publication);
    if (fanOut === null) return 0;
    const owner = ownerOf(publication.channel);
    this.#countUnfinished(owner, 1);
    this.meter.deliver(owner, fanOut);
    if (fanOut.isFinished) {
      this.#countUnfinished(owner, -1);
      return fanOut.receivers;
    }
    fanOut.onFinished = (receivers) => {
      this.#countUnfinished(owner, -1);
      late?.(receivers);
    };
    return undefined;
  }

  #countUnfinished(db: number, change: number): void {
    this.#unfinished.set(db, (this.#unfinished.get(db) ?? 0) + change);
  }

  /** Returns null if the message cannot have a subscriber. */
  #fanOut(publication: Publication): FanOut | null {
    const found = this.#candidates(publication);
    if (found === null) return null;
    const { direct, patterns } = found;
    return new FanOut(publication, { direct, patterns, joins: this.#joins, drop: this.#drop });
  }

  #candidates({ channel, sharded = false }: Pick<Publication, "channel" | "sharded">): {
    readonly direct: Listeners | undefined;
    readonly patterns: Usage["patterns"] | undefined;
  } | null {
    const direct = (sharded ? this.#shardChannels : this.#channels).get(channel);
    // No pattern matches a shard channel.
    const patterns = sharded ? undefined : this.#usage.get(ownerOf(channel))?.patterns;
    return direct === undefined && (patterns?.size ?? 0) === 0 ? null : { direct, patterns };
  }

  readonly #drop = (subscriber: Subscriber): void => {
    subscriber.kill?.();
    this.leaveAll(subscriber);
  };

  /** True for a keyspace notification whose key another node reports to the subscribers on the Cluster port. */
  #isReportedElsewhere(channel: string, message: string): boolean {
    if (this.advertisedSlots === null || this.isEmpty) return false;
    const key = notifiedKey(bareName(channel), message);
    if (key === null) return false;
    const ranges = this.advertisedSlots(ownerOf(channel));
    return ranges !== null && !isInRanges(key, ranges);
  }

  #joinAll(
    { verb, names: asked }: SubscriptionPlan,
    subscriber: Subscriber,
    kind: SubscriptionKind,
  ): readonly PushReply[] | ErrorReply {
    const names = namesIn(subscriber.session.db, asked);
    const refusal = this.#refusal(subscriber.session.db, names, kind);
    if (refusal !== null) return refusal;
    return names.map((name) => {
      this.#join(subscriber, kind, name);
      return confirmation(verb, name, { kind, subscriber });
    });
  }

  /** Checks the subscription limits. Duplicate and already subscribed names are counted as new. */
  #refusal(db: number, names: readonly string[], kind: SubscriptionKind): ErrorReply | null {
    let bytes = this.#bytes;
    let patterns = this.#patterns.size;
    for (const name of names) {
      bytes += name.length + SUBSCRIPTION_OVERHEAD_BYTES;
      if (kind === "pattern" && !this.#patterns.has(name)) patterns += 1;
    }
    if (patterns > PATTERNS_MAX) return errors.TOO_MANY_PATTERNS;
    if (bytes > this.#bytesMax) return errors.SUBSCRIPTIONS_FULL;
    if (!isTenantDatabase(db)) return null;
    const own = this.#usageOf(db);
    const isFair =
      fitsShare(own.bytes, bytes - this.#bytes, this.#bytesMax - this.#bytes) &&
      fitsShare(
        own.patterns.size,
        patterns - this.#patterns.size,
        PATTERNS_MAX - this.#patterns.size,
      );
    return isFair ? null : errors.TENANT_SUBSCRIPTIONS_FULL;
  }

  #usageOf(db: number): Usage {
    let usage = this.#usage.get(db);
    if (usage === undefined) {
      usage = { bytes: 0, patterns: new Map() };
      this.#usage.set(db, usage);
    }
    return usage;
  }

  #leaveEach(
    { verb, names }: SubscriptionPlan,
    subscriber: Subscriber,
    kind: SubscriptionKind,
  ): readonly PushReply[] {
    const mine = this.#memberships.get(subscriber)?.[kind] ?? [];
    const leaving = names.length > 0 ? namesIn(subscriber.session.db, names) : [...mine];
    // As in Redis, unsubscribing from all channels without any subscription returns one confirmation with a nil
    // name.
    if (leaving.length === 0) return [confirmation(verb, null, { kind, subscriber })];
    return leaving.map((name) => {
      this.#leave(subscriber, kind, name);
      return confirmation(verb, name, { kind, subscriber });
    });
  }

  #join(subscriber: Subscriber, kind: SubscriptionKind, name: string): void {
    let memberships = this.#memberships.get(subscriber);
    if (memberships === undefined) {
      memberships = { channel: new NameSet(), pattern: new NameSet(), shardChannel: new NameSet() };
      this.#memberships.set(subscriber, memberships);
    }
    const mine = memberships[kind];
    if (mine.has(name)) return;
    mine.add(name);
    this.#followers.get(subscriber)?.(kind, name, true);
    this.#bytes += name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    const usage = this.#usageOf(ownerOf(name));
    usage.bytes += name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    count(subscriber, memberships);
    const index = this.#index(kind);
    const subscribers = index.get(name);
    this.#joins += 1;
    if (subscribers !== undefined) {
      subscribers.set(subscriber, this.#joins);
      return;
    }
    const listeners = new Map([[subscriber, this.#joins]]);
    index.set(name, listeners);
    if (kind === "pattern") {
      const text = bareName(name);
      usage.patterns.set(name, {
        text,
        required: requiredText(text),
        since: this.#joins,
        listeners,
      });
    }
    for (const audience of this.#audiences) audience.appeared(kind, name);
  }

  #leave(subscriber: Subscriber, kind: SubscriptionKind, name: string): void {
    const memberships = this.#memberships.get(subscriber);
    if (memberships === undefined) return;
    if (!memberships[kind].delete(name)) return;
    this.#followers.get(subscriber)?.(kind, name, false);
    this.#bytes -= name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    const usage = this.#usageOf(ownerOf(name));
    usage.bytes -= name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    count(subscriber, memberships);
    if (KINDS.every((each) => memberships[each].size === 0)) this.#memberships.delete(subscriber);
    const index = this.#index(kind);
    const subscribers = index.get(name);
    subscribers?.delete(subscriber);
    if (subscribers === undefined || subscribers.size > 0) return;
    index.delete(name);
    if (kind === "pattern") usage.patterns.delete(name);
    for (const audience of this.#audiences) audience.vanished(kind, name);
  }

  #index(kind: SubscriptionKind): Index {
    if (kind === "channel") return this.#channels;
    return kind === "pattern" ? this.#patterns : this.#shardChannels;
  }
}

/** True if a tenant can take `more` subscriptions without exceeding its fair share. */
function fitsShare(held: number, more: number, free: number): boolean {
  return more === 0 || isWithinShare(held + more - 1, free - more + 1);
}

function count({ session }: Subscriber, memberships: Memberships): void {
  session.channels = memberships.channel.size;
  session.patterns = memberships.pattern.size;
  session.shardChannels = memberships.shardChannel.size;
}

/** Builds a subscription confirmation. Shard channels have their own subscription count. */
function confirmation(
  verb: SubscriptionPlan["verb"],
  name: string | null,
  { kind, subscriber }: { readonly kind: SubscriptionKind; readonly subscriber: Subscriber },
): PushReply {
  const { channels, patterns, shardChannels } = subscriber.session;
  const left = kind === "shardChannel" ? shardChannels : channels + patterns;
  return { kind: "push", items: [verb, name === null ? null : bareName(name), left] };
}
