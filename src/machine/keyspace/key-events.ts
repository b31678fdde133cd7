/**
 * Keyspace notifications: which kinds of events are told, in the letters of Redis's `notify-keyspace-events`, and the
 * messages that tell of one.
 *
 * Each node tells its own subscribers as it applies the log, as it does with what scripts publish. So its setting
 * concerns these alone, and nothing that replicas must agree on may depend on it.
 */
import { eventChannel } from "../namespace.ts";
import type { Publications } from "../publications.ts";

/**
 * `g` keys of any type, `$` strings, `l` lists, `s` sets, `h` hashes, `z` sorted sets, `x` keys whose time is over.
 */
export type KeyEventKind = "g" | "$" | "l" | "s" | "h" | "z" | "x";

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

/** Tells of the kinds of events that are wanted. */
export class KeyEvents {
  /** As {@link parseKeyEvents} gives them. */
  readonly letters: string;
  readonly #kinds: string;
  readonly #publications: Publications;

  constructor(letters: string, publications: Publications) {
    this.letters = letters;
    this.#kinds = letters.replace("A", () => ALL);
    this.#publications = publications;
  }

  tell(kind: KeyEventKind, event: string, db: number, key: string): void {
    if (!this.#kinds.includes(kind)) return;
    if (this.letters.includes("K")) {
      this.#publications.tell({ channel: eventChannel("keyspace", db, key), message: event });
    }
    if (this.letters.includes("E")) {
      this.#publications.tell({ channel: eventChannel("keyevent", db, event), message: key });
    }
  }
}

/** The key that a keyspace notification is about; null for any other message. */
export function notifiedKey(channel: string, message: string): string | null {
  const [prefix, kind] = /^__(keyspace|keyevent)@\d+__:/.exec(channel) ?? [];
  if (prefix === undefined) return null;
  return kind === "keyspace" ? channel.slice(prefix.length) : message;
}
