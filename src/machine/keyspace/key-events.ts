/** The syntax of keyspace notifications: the letters of Redis's `notify-keyspace-events`, and channel names. */
import type { NotificationKind } from "../events.ts";
import { NOTIFICATION_KINDS } from "../events.ts";

/** Letters that `A` stands for, in Redis's order; `e`, `t` and `d` are for events that do not happen here. */
const ALL = "g$lshzxetd";

/** To one channel for each key, or for each event. */
const PLACES = "KE";

/** Letters that Redis knows, and of which nothing can be told here. */
const MISSING = /[mn]/;

/** The letters as CONFIG GET shows them, or why they are refused. */
export function parseKeyEvents(text: string): { readonly letters: string } | string {
  const given = text.replace("A", () => ALL);
  if (MISSING.test(given)) {
    return "Paxlock tells nothing of keys that are missed (m) or new (n); leave these letters out";
  }
  const known = ALL + PLACES;
  if ([...given].some((letter) => !known.includes(letter))) {
    return "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
  }
  const has = (letter: string): boolean => given.includes(letter);
  const kinds = [...ALL].filter(has).join("");
  return { letters: (kinds === ALL ? "A" : kinds) + [...PLACES].filter(has).join("") };
}

/** Returns the event kinds that a parsed setting selects. Without `K` or `E` nothing is published. */
export function notificationKinds(letters: string): NotificationKind[] {
  if (![...PLACES].some((letter) => letters.includes(letter))) return [];
  return Object.entries(NOTIFICATION_KINDS)
    .filter(([letter]) => letters.includes("A") || letters.includes(letter))
    .map(([, kind]) => kind);
}

/** The key that a keyspace notification is about; null for any other message. */
export function notifiedKey(channel: string, message: string): string | null {
  const [prefix, kind] = /^__(keyspace|keyevent)@\d+__:/.exec(channel) ?? [];
  if (prefix === undefined) return null;
  return kind === "keyspace" ? channel.slice(prefix.length) : message;
}
