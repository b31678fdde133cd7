/**
 * Recognises the commands that subscribe to events which other nodes build only on demand. Such a command runs only
 * once those nodes have started to build the events, so that no event after its reply is missed.
 */
import type { EventKind } from "../../machine/events.ts";
import { LOCK_KINDS } from "../../machine/events.ts";
import { notificationKinds } from "../../machine/keyspace/key-events.ts";
import { mayMatchLocks } from "./lock-channels.ts";
import { TRACKED_KINDS } from "./tracking.ts";

/** Returns the event kinds that the command may subscribe to, or null for any other command. */
export function kindsToPrepare(args: readonly string[]): readonly EventKind[] | null {
  const [name = "", subcommand = ""] = args;
  // This runs for every command, and most are excluded by the length of their name.
  if (name.length !== 6 && name.length !== 9 && name.length !== 10) return null;
  switch (name.toLowerCase()) {
    case "subscribe":
    case "psubscribe":
      // Even other subscriptions wait until peers build the events already requested, in case this node has just
      // started.
      return args.slice(1).some(mayMatchLocks) ? LOCK_KINDS : [];
    case "client":
      return subcommand.toLowerCase() === "tracking" && args[2]?.toLowerCase() === "on"
        ? TRACKED_KINDS
        : null;
    case "config": {
      const at = args.findIndex((arg) => arg.toLowerCase() === "notify-keyspace-events");
      return subcommand.toLowerCase() === "set" && at > 0
        ? notificationKinds(args[at + 1] ?? "")
        : null;
    }
    default:
      return null;
  }
}
