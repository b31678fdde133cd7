/**
 * This node's Pub/Sub subscriptions to channels, patterns and shard channels.
 *
 * Channel names include the tenant prefix from `machine/namespace.ts`. As in Redis, a message is delivered at
 * most once and is not kept for disconnected subscribers. Each message is encoded once per protocol version
 * and pattern, regardless of the number of subscribers.
 */
import type { SlotRange } from "../base/hash-slot.ts";
import { isInRanges } from "../base/hash-slot.ts";
import { isWithinShare } from "../base/fair-share.ts";
import {
  PATTERN_COMPARISONS_MAX,
  PATTERNS_MAX,
  SENTINEL_SUBSCRIPTIONS_BYTES_MAX,
  SUBSCRIPTION_OVERHEAD_BYTES,
  SUBSCRIPTIONS_BYTES_MAX,
} from "../base/limits.ts";
import type { ErrorReply, PushReply, Reply, StatusReply } from "../base/reply.ts";
import type { SubscriptionPlan } from "../commands/plan.ts";
import { matchesChannel } from "../commands/redis/pubsub.ts";
import type { Subscriptions } from "../commands/server-port.ts";
import type { ListenerKind } from "../commands/session.ts";
import type { Viewer } from "../commands/access/visibility.ts";
import { notifiedKey } from "../machine/keyspace/key-events.ts";
import { bareName, isTenantDatabase, nameIn, namesIn, ownerOf } from "../machine/namespace.ts";
import type { Protocol } from "../resp/encoder.ts";
import { encodeReply } from "../resp/encoder.ts";
import * as errors from "./error-replies.ts";

/** A push message, which the server sends without a request. */
export interface Message {
  readonly reply: PushReply | StatusReply;
  bytes(protocol: Protocol): Buffer;
}

/** A Pub/Sub message, encoded at most once per protocol version. */
export class Frame implements Message {
  readonly reply: PushReply;
  #resp2: Buffer | null = null;
  #resp3: Buffer | null = null;

  constructor(items: readonly Reply[]) {
    this.reply = { kind: "push", items };
  }

  /** Returns the encoded message. All subscribers share the buffer, so the caller must not modify it. */
  bytes(protocol: Protocol): Buffer {
    if (protocol === 2) return (this.#resp2 ??= encodeReply(this.reply, 2));
    return (this.#resp3 ??= encodeReply(this.reply, 3));
  }
}

/** The parts of a connection that Pub/Sub needs. */
export interface Subscriber {
  /** The connection's subscription counts, which `PubSub` maintains. */
  readonly session: Viewer & {
    readonly listener?: ListenerKind;
    channels: number;
    patterns: number;
    shardChannels: number;
  };
  /** Sends a message, or drops it if the connection is closing. */
  push(frame: Frame): void;
  /** Closes the connection, so that the client knows that it may have missed a message. */
  kill?(): void;
}

export type SubscriptionKind = "channel" | "pattern" | "shardChannel";

/** Is notified when a channel or pattern gains its first subscriber or loses its last. */
export interface Audience {
  appeared(kind: SubscriptionKind, name: string): void;
  vanished(kind: SubscriptionKind, name: string): void;
}

type Index = Map<string, Set<Subscriber>>;

const KINDS = ["channel", "pattern", "shardChannel"] as const satisfies readonly SubscriptionKind[];

/** The subscriptions of one connection. */
type Memberships = Readonly<Record<SubscriptionKind, Set<string>>>;

export class PubSub implements Subscriptions {
  readonly #channels: Index = new Map();
  readonly #patterns: Index = new Map();
  readonly #shardChannels: Index = new Map();
  readonly #memberships = new Map<Subscriber, Memberships>();
  #bytes = 0;
  /** Bytes of subscriptions and distinct patterns, by the database of their tenant; 0 for no tenant. */
  readonly #usage = new Map<number, { bytes: number; patterns: number }>();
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
  announce(channel: string, message: string, db?: number): void {
    this.#sentinel?.announce(channel, message, db);
    const owners =
      db === undefined
        ? new Set([...this.#channels.keys(), ...this.#patterns.keys()].map(ownerOf))
        : [db];
    for (const owner of owners) this.deliver(nameIn(owner, channel), message);
  }

  /** Delivers a message to the channel's subscribers. Returns the number of deliveries, like PUBLISH. */
  deliver(channel: string, message: string, sharded = false): number {
    if (!sharded) return this.deliverMade(channel, message, asItIs);
    // No pattern matches a shard channel.
    const subscribers = this.#shardChannels.get(channel);
    if (subscribers === undefined) return 0;
    return send(subscribers, new Frame(["smessage", bareName(channel), message]));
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
  ): number {
    const accepts = maySee && ((viewer: Viewer): boolean => maySee(viewer, subject));
    let message: string | null = null;
    let receivers = 0;
    const owner = ownerOf(channel);
    const shown = bareName(channel);
    const subscribers = this.#channels.get(channel);
    if (subscribers !== undefined) {
      message = make(subject);
      const frame = new Frame(["message", shown, message]);
      receivers += send(this.#recipients(subscribers, channel, message), frame, accepts);
    }
    const budget = { comparisonsLeft: PATTERN_COMPARISONS_MAX };
    for (const [pattern, listeners] of this.#patterns) {
      if (ownerOf(pattern) !== owner) continue;
      const isMatch = matchesChannel(bareName(pattern), shown, budget);
      if (budget.comparisonsLeft < 0) {
        // The remaining patterns still get their free comparisons.
        budget.comparisonsLeft = 0;
        for (const listener of [...listeners]) listener.kill?.();
      }
      if (!isMatch) continue;
      message ??= make(subject);
      const frame = new Frame(["pmessage", bareName(pattern), shown, message]);
      receivers += send(this.#recipients(listeners, channel, message), frame, accepts);
    }
    return receivers;
  }

  /** Leaves out subscribers on the Cluster port if another node reports the key of a keyspace notification. */
  #recipients(
    all: ReadonlySet<Subscriber>,
    channel: string,
    message: string,
  ): ReadonlySet<Subscriber> {
    if (this.advertisedSlots === null) return all;
    const key = notifiedKey(bareName(channel), message);
    if (key === null) return all;
    const ranges = this.advertisedSlots(ownerOf(channel));
    if (ranges === null || isInRanges(key, ranges)) return all;
    return new Set([...all].filter(({ session }) => session.listener !== "cluster"));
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
      fitsShare(own.patterns, patterns - this.#patterns.size, PATTERNS_MAX - this.#patterns.size);
    return isFair ? null : errors.TENANT_SUBSCRIPTIONS_FULL;
  }

  #usageOf(db: number): { bytes: number; patterns: number } {
    let usage = this.#usage.get(db);
    if (usage === undefined) {
      usage = { bytes: 0, patterns: 0 };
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
      memberships = { channel: new Set(), pattern: new Set(), shardChannel: new Set() };
      this.#memberships.set(subscriber, memberships);
    }
    const mine = memberships[kind];
    if (mine.has(name)) return;
    mine.add(name);
    this.#bytes += name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    const usage = this.#usageOf(ownerOf(name));
    usage.bytes += name.length + SUBSCRIPTION_OVERHEAD_BYTES;
    count(subscriber, memberships);
    const index = this.#index(kind);
    const subscribers = index.get(name);
    if (subscribers !== undefined) {
      subscribers.add(subscriber);
      return;
    }
    index.set(name, new Set([subscriber]));
    if (kind === "pattern") usage.patterns += 1;
    for (const audience of this.#audiences) audience.appeared(kind, name);
  }

  #leave(subscriber: Subscriber, kind: SubscriptionKind, name: string): void {
    const memberships = this.#memberships.get(subscriber);
    if (memberships === undefined) return;
    if (!memberships[kind].delete(name)) return;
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
    if (kind === "pattern") usage.patterns -= 1;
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

function asItIs(message: string): string {
  return message;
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

function send(
  subscribers: ReadonlySet<Subscriber>,
  frame: Frame,
  accepts?: (viewer: Viewer) => boolean,
): number {
  for (const subscriber of subscribers) {
    if (accepts === undefined || accepts(subscriber.session)) subscriber.push(frame);
  }
  return subscribers.size;
}
