/**
 * Publishes script messages and keyspace notifications to this node's Pub/Sub clients, in log order. Each node has its
 * own `notify-keyspace-events` setting, so the setting must not affect the replicated state.
 */
import { ENTRY_KEY_EVENTS_MAX } from "../../base/limits.ts";
import type { EventFilter, EventSource } from "../../group/subscriptions.ts";
import type { NotificationKind } from "../../machine/events.ts";
import { notificationKinds } from "../../machine/keyspace/key-events.ts";
import { bareName, eventChannel, ownerOf, tenantOf } from "../../machine/namespace.ts";
import type { Audience, PubSub, SubscriptionKind } from "./pubsub.ts";

const KEYSPACE_CHANNEL = /^__key(space|event)@\d+__:/;

type PublishedKind = "message" | NotificationKind;

type Subscribers = Pick<
  PubSub,
  "deliver" | "deliverLogged" | "mayReach" | "watch" | "channels" | "patterns" | "shardChannels"
>;

/** Returns the channel or key by which other nodes select the events for a subscription, or null if it may need any. */
function nameFor(kind: SubscriptionKind, name: string): string | null {
  if (kind === "pattern") return null;
  const [prefix, type] = KEYSPACE_CHANNEL.exec(bareName(name)) ?? [];
  return prefix === undefined
    ? name
    : type === "event"
      ? null
      : bareName(name).slice(prefix.length);
}

export class EventMessages implements Audience {
  readonly #source: EventSource;
  readonly #pubsub: Subscribers;
  #filter: EventFilter<PublishedKind> = { kinds: [] };
  #unsubscribe: (() => void) | undefined;

  constructor(source: EventSource, pubsub: Subscribers, letters: string) {
    this.#source = source;
    this.#pubsub = pubsub;
    pubsub.watch(this);
    this.configure(letters);
  }

  /** `letters` is the parsed `notify-keyspace-events` setting. */
  configure(letters: string): void {
    const kinds = ["message", ...notificationKinds(letters)] as const;
    this.#unsubscribe?.();
    this.#filter = {
      kinds,
      stage: "publish",
      names: () => this.#names(),
      mayPublish: (message) => this.#pubsub.mayReach(message),
    };
    this.#unsubscribe = this.#source.subscribe(this.#filter, (events) => {
      const sent = new Map<number, number>();
      const notify = (channel: string, message: string): void => {
        const count = sent.get(ownerOf(channel)) ?? 0;
        if (count < ENTRY_KEY_EVENTS_MAX) this.#pubsub.deliver(channel, message, false);
        sent.set(ownerOf(channel), count + 1);
      };
      for (const event of events) {
        if (event.kind === "message") {
          this.#pubsub.deliverLogged(event);
        } else if ((sent.get(tenantOf(event.db)) ?? 0) < ENTRY_KEY_EVENTS_MAX) {
          const { db, key, name } = event;
          if (letters.includes("K")) notify(eventChannel("keyspace", db, key), name);
          if (letters.includes("E")) notify(eventChannel("keyevent", db, name), key);
        }
      }
    });
  }

  appeared(kind: SubscriptionKind, name: string): void {
    this.#source.want(this.#filter, nameFor(kind, name));
    // A script may publish on a keyspace channel too.
    this.#source.want(this.#filter, name);
  }

  /** Nothing to do: the event filters on other nodes are pruned periodically. */
  vanished(): void {}

  #names(): string[] | null {
    const [pattern] = this.#pubsub.patterns();
    const channels = [...this.#pubsub.channels(), ...this.#pubsub.shardChannels()];
    const names = channels.map((name) => nameFor("channel", name));
    if (pattern !== undefined || names.includes(null)) return null;
    return [...channels, ...names.filter((name) => name !== null)];
  }
}
