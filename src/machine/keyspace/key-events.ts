/** The syntax of keyspace notifications: the letters of Redis's `notify-keyspace-events`, and channel names. */
import type { NotificationKind } from "../events.ts";
import { NOTIFICATION_KINDS } from "../events.ts";

/** The letters that `A` abbreviates, in Redis's order. Paxlock never produces `e`, `t` or `d` events. */
const ALL = "g$lshzxetd";

/** `K` publishes on one channel per key, and `E` on one channel per event name. */
const CHANNEL_LETTERS = "KE";

/** Letters that Redis supports and Paxlock does not. */
const UNSUPPORTED = /[mn]/;

/** Returns the setting in the form that `CONFIG GET` shows, or an error message. */
export function parseKeyEvents(text: string): { readonly letters: string } | string {
  const given = text.replace("A", () => ALL);
  if (UNSUPPORTED.test(given)) {
    return "Paxlock tells nothing of keys that are missed (m) or new (n); leave these letters out";
  }
  const known = ALL + CHANNEL_LETTERS;
  if ([...given].some((letter) => !known.includes(letter))) {
    return "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
  }
  const has = (letter: string): boolean => given.includes(letter);
  const kinds = [...ALL].filter(has).join("");
  return { letters: (kinds === ALL ? "A" : kinds) + [...CHANNEL_LETTERS].filter(has).join("") };
}

/** Returns the event kinds that a parsed setting selects. Without `K` or `E` nothing is published. */
export function notificationKinds(letters: string): NotificationKind[] {
  if (![...CHANNEL_LETTERS].some((letter) => letters.includes(letter))) return [];
  return Object.entries(NOTIFICATION_KINDS)
    .filter(([letter]) => letters.includes("A") || letters.includes(letter))
    .map(([, kind]) => kind);
}

/** Returns the key of a keyspace notification, or null for any other message. */
export function notifiedKey(channel: string, message: string): string | null {
  const [prefix, kind] = /^__(keyspace|keyevent)@\d+__:/.exec(channel) ?? [];
  if (prefix === undefined) return null;
  return kind === "keyspace" ? channel.slice(prefix.length) : message;
}
