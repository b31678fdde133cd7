/**
 * Recognises the holders of portalocker's locks, which have no lease: the only subscriber of a channel holds the lock.
 *
 * The other nodes stop counting a node's subscribers some seconds after they have removed it. A node that is cut off
 * does not learn of its removal, so it disconnects these holders as soon as it has lost its leader. That is how the
 * library learns of a loss. Other subscribers stay, because they would miss messages.
 */
import type { Millis } from "../../base/ids.ts";
import { AGENT_OUTAGE_MS, AGENT_PATIENCE_MS } from "../../base/limits.ts";
import { bareName } from "../../machine/namespace.ts";
import type { Connection } from "../connections/connection.ts";
import type { PubSub } from "./pubsub.ts";
import type { Subscriber } from "./subscriber.ts";

/** Covers a switch to a working node, also if the agent has to search for one that has room. */
const SWITCH_MS: Millis = 3_000;

/** By then, an agent that has found no node has closed the application's connection. */
const SEARCH_MS: Millis = AGENT_OUTAGE_MS + AGENT_PATIENCE_MS;

/** The library names the connection `CHANNEL-lock` or `CHANNEL-lock-ID`. `channels` are qualified names. */
export function holdsPresenceLock(clientName: string, channels: Iterable<string>): boolean {
  for (const channel of channels)
    if (clientName.startsWith(`${bareName(channel)}-lock`)) return true;
  return false;
}

/**
 * Keeps counting a holder that its agent is taking to another node. It is subscribed nowhere in between, and does not
 * notice that. A count that is too high only makes the library try again.
 */
export class DepartedHolders {
  readonly #pubsub: PubSub;
  /** A stand-in has the holder's subscriptions, so their limits apply to it. The value is the time of its end. */
  readonly #standIns = new Map<Subscriber, Millis>();

  constructor(pubsub: PubSub) {
    this.#pubsub = pubsub;
  }

  /** Ends the subscriptions of a closed connection, or passes those of a departing holder to a stand-in. */
  closed(connection: Connection, nowMs: Millis): void {
    const { name, db } = connection.session;
    const departure = connection.stream?.departure ?? null;
    const channels =
      departure === null ? [] : [...(this.#pubsub.subscriptionsOf(connection)?.channel ?? [])];
    this.#pubsub.leaveAll(connection);
    const names = channels.filter((channel) => holdsPresenceLock(name, [channel])).map(bareName);
    if (names.length === 0) return;
    const session = { db, channels: 0, patterns: 0, shardChannels: 0 };
    const standIn = { session, push: () => undefined };
    this.#pubsub.change({ kind: "subscription", verb: "subscribe", names }, standIn);
    this.#standIns.set(standIn, nowMs + (departure === "switching" ? SWITCH_MS : SEARCH_MS));
  }

  sweep(nowMs: Millis): void {
    for (const [standIn, endsMs] of this.#standIns) {
      if (nowMs < endsMs) continue;
      this.#standIns.delete(standIn);
      this.#pubsub.leaveAll(standIn);
    }
  }
}
