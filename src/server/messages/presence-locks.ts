/**
 * Recognises the holders of portalocker's locks, which have no lease: the only subscriber of a channel holds the lock.
 *
 * The other nodes stop counting a node's subscribers some seconds after they have removed it. A node that is cut off
 * does not learn of its removal, so it disconnects these holders as soon as it has lost its leader. That is how the
 * library learns of a loss. Other subscribers stay, because they would miss messages.
 */
import { bareName } from "../../machine/namespace.ts";

/** The library names the connection `CHANNEL-lock` or `CHANNEL-lock-ID`. `channels` are qualified names. */
export function holdsPresenceLock(clientName: string, channels: Iterable<string>): boolean {
  for (const channel of channels)
    if (clientName.startsWith(`${bareName(channel)}-lock`)) return true;
  return false;
}
