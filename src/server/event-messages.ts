/**
 * Publishes script messages and keyspace notifications to this node's Pub/Sub clients, in log order. Each node has its
 * own `notify-keyspace-events` setting, so the setting must not affect the replicated state.
 */
import { ENTRY_KEY_EVENTS_MAX } from "../base/limits.ts";
import type { EventSource } from "../group/subscriptions.ts";
import { notificationKinds } from "../machine/keyspace/key-events.ts";
import { eventChannel } from "../machine/namespace.ts";
import type { PubSub } from "./pubsub.ts";

export class EventMessages {
  readonly #source: EventSource;
  readonly #pubsub: Pick<PubSub, "deliver">;
  #unsubscribe: (() => void) | undefined;

  constructor(source: EventSource, pubsub: Pick<PubSub, "deliver">, letters: string) {
    this.#source = source;
    this.#pubsub = pubsub;
    this.configure(letters);
  }

  /** `letters` is the parsed `notify-keyspace-events` setting. */
  configure(letters: string): void {
    const kinds = ["message", ...notificationKinds(letters)] as const;
    this.#unsubscribe?.();
    this.#unsubscribe = this.#source.subscribe({ kinds, stage: "publish" }, (events) => {
      let left = ENTRY_KEY_EVENTS_MAX;
      const notify = (channel: string, message: string): void => {
        if (left > 0) this.#pubsub.deliver(channel, message, false);
        left -= 1;
      };
      for (const event of events) {
        if (event.kind === "message") {
          this.#pubsub.deliver(event.channel, event.message, event.sharded);
        } else if (left > 0) {
          const { db, key, name } = event;
          if (letters.includes("K")) notify(eventChannel("keyspace", db, key), name);
          if (letters.includes("E")) notify(eventChannel("keyevent", db, name), key);
        }
      }
    });
  }
}
