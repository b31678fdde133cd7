/**
 * Sends pushes to RESP3 clients about the locks of their session: `lock-lost` when a hold ends without a release, and
 * `lock-revoked` when the holder is asked to release. The fields are:
 *
 *     name, key, owner, token, event, reason, database
 *
 * A node can learn of a loss before it has delivered the grant. The push then waits for the grant's reply.
 *
 * A client that deletes another client's lock looks like a holder that releases its own, so no `lock-lost` is sent.
 */
import { maySeeLock } from "../../commands/access/visibility.ts";
import type { EventSource } from "../../group/subscriptions.ts";
import { shownDatabase } from "../../machine/namespace.ts";
import type { LockSession } from "../../router/lock-session.ts";
import type { LockConnection } from "./lock-connection.ts";
import { Frame } from "../messages/subscriber.ts";

const KINDS = ["expired", "broken", "lost", "revoked"] as const;

export class LockPushes {
  readonly #source: EventSource;
  /** The subscription of each RESP3 connection that has a session. */
  readonly #subscriptions = new Map<LockConnection, { session: string; stop: () => void }>();

  constructor(source: EventSource) {
    this.#source = source;
  }

  /** Called whenever a connection uses the session. It may have switched protocols since the last call. */
  joined(connection: LockConnection, session: LockSession): void {
    const { id } = session;
    if (connection.session.protocol !== 3) {
      this.left(connection, session);
      return;
    }
    const known = this.#subscriptions.get(connection);
    if (known?.session === id) return;
    known?.stop();
    const stop = this.#source.subscribe({ kinds: KINDS, about: { session: id } }, (events) => {
      // Only the last request of a connection can block it.
      const blocked = connection.session.blocked ? [...session.requests].at(-1) : undefined;
      for (const { key, owner, token, kind, reason, db } of events) {
        // The session may have been taken over from another user.
        if (!maySeeLock(connection.session, db, key)) continue;
        const name = kind === "revoked" ? "lock-revoked" : "lock-lost";
        const frame = new Frame([name, key, owner, token, kind, reason, shownDatabase(db)]);
        const send = (): void => {
          if (connection.session.protocol === 3) connection.pushAfterReplies(frame);
        };
        if (blocked === undefined) send();
        else blocked.afterGrantOf(key, send);
      }
    });
    this.#subscriptions.set(connection, { session: id, stop });
  }

  /** Called when a connection stops using the session. */
  left(connection: LockConnection, { id }: LockSession): void {
    const known = this.#subscriptions.get(connection);
    if (known?.session !== id) return;
    known.stop();
    this.#subscriptions.delete(connection);
  }
}
