/**
 * RESP3 clients get pushes about locks that they hold: `lock-lost` when a lock ends without their doing,
 * `lock-revoked` when they are asked to release it:
 *
 *     name, key, owner, token, event, reason, database
 *
 * An event does not say which client released a lock: a client that deletes another's lock looks like a holder that
 * releases its own, so no `lock-lost` is sent for it.
 *
 * Events come from this node's own replica, as it applies the groups' logs: `LockFeed` has them for any listener,
 * such as channels. A client gets those about the locks of its session.
 */
import type { LockEvent } from "../machine/locks/lock-event.ts";
import { shownDatabase } from "../machine/namespace.ts";
import type { LockFeed } from "../router/lock-feed.ts";
import type { LockSession } from "../router/lock-session.ts";
import type { LockConnection } from "./lock-connection.ts";
import { Frame } from "./pubsub.ts";

export class LockPushes {
  readonly #feed: LockFeed;
  /** Connections that speak RESP3, by the session of their locks; several may have one. */
  readonly #bySession = new Map<string, Set<LockConnection>>();
  #stop: (() => void) | null = null;

  constructor(feed: LockFeed) {
    this.#feed = feed;
  }

  /** A connection uses the session. */
  joined(connection: LockConnection, { id }: LockSession): void {
    if (connection.session.protocol !== 3) {
      this.#forget(connection, id);
      return;
    }
    const joined = this.#bySession.get(id);
    if (joined === undefined) this.#bySession.set(id, new Set([connection]));
    else joined.add(connection);
    this.#stop ??= this.#feed.subscribe((event) => {
      this.#tell(event);
    });
  }

  /** A connection uses the session no more. */
  left(connection: LockConnection, { id }: LockSession): void {
    this.#forget(connection, id);
  }

  #forget(connection: LockConnection, id: string): void {
    const joined = this.#bySession.get(id);
    if (joined?.delete(connection) !== true || joined.size > 0) return;
    this.#bySession.delete(id);
    if (this.#bySession.size > 0) return;
    this.#stop?.();
    this.#stop = null;
  }

  #tell(event: LockEvent): void {
    const name = nameOf(event);
    if (name === null || event.session === "") return;
    const { key, owner, token, kind, reason, db } = event;
    for (const connection of this.#bySession.get(event.session) ?? []) {
      if (connection.session.protocol !== 3) continue;
      connection.push(new Frame([name, key, owner, token, kind, reason, shownDatabase(db)]));
    }
  }
}

/** The first word of the push, null for events that are no news to the holder. */
function nameOf({ kind }: LockEvent): string | null {
  switch (kind) {
    case "expired":
    case "broken":
    case "lost":
      return "lock-lost";
    case "revoked":
      return "lock-revoked";
    case "acquired":
    case "queued":
    case "renewed":
    case "released":
      return null;
  }
}
