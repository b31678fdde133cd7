/** The periodic check that closes clients which have exceeded an output limit or the idle `timeout`, or miss messages. */
import type { Millis } from "../../base/ids.ts";
import { isSubscriber } from "../../commands/redis/pubsub.ts";
import type { ClientPause } from "../admission/client-pause.ts";
import type { Connection } from "./connection.ts";
import { holdsPresenceLock } from "../messages/presence-locks.ts";
import type { PubSub } from "../messages/pubsub.ts";

interface NodeState {
  readonly nowMs: Millis;
  /** 0 for no limit. */
  readonly idleMsMax: Millis;
  readonly isUnready: boolean;
  readonly isQuarantined: boolean;
  readonly mayBeRemoved: boolean;
}

export function sweepConnection(
  connection: Connection,
  server: { readonly pause: ClientPause; readonly pubsub: PubSub },
  { nowMs, idleMsMax, isUnready, isQuarantined, mayBeRemoved }: NodeState,
): void {
  if (connection.closeIfOverLimit() || connection.lifecycle.closeIfOverdue()) return;
  if (isQuarantined && receivesUnasked(connection)) {
    // An agent then resends the unanswered commands through another node.
    connection.stream?.dismissed();
    connection.destroy();
    return;
  }
  const channels = mayBeRemoved ? server.pubsub.subscriptionsOf(connection)?.channel : undefined;
  if (channels !== undefined && holdsPresenceLock(connection.session.name, channels)) {
    connection.kill();
    return;
  }
  // An agent switches its subscribers itself, if another node is ready.
  if (isUnready && connection.stream === null && mustMoveForMessages(connection)) {
    connection.kill();
    return;
  }
  if (server.pause.has(connection) || connection.input.delayedMs !== null) return;
  const idleMs = nowMs - connection.session.lastCommandAtMs;
  // As in Redis, subscribers are exempt from the idle timeout.
  if (idleMsMax > 0 && idleMs > idleMsMax && connection.isIdle && !connection.isSubscribed) {
    connection.kill();
  }
}

/**
 * True for a client that relies on messages from the log. It is disconnected and not refused, because libraries
 * subscribe again after a reconnect, but not after an error. A client keeps a connection that has bound locks.
 */
function mustMoveForMessages({ session }: Connection): boolean {
  if (session.listener === "sentinel" || (session.lockSession?.touched.size ?? 0) > 0) return false;
  return isSubscriber(session) || session.tracking !== null;
}

/** True for a client that may receive data without a further command, and so without a check of its permissions. */
function receivesUnasked({ session }: Connection): boolean {
  return isSubscriber(session) || session.tracking !== null || session.isMonitor || session.blocked;
}
