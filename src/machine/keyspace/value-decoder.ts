/** The registry of non-string data types. */
import type { Content } from "./value-type.ts";
import { Hash } from "./hash.ts";
import { List } from "./list.ts";
import { MemberSet } from "./member-set.ts";
import { SortedSet } from "./sorted-set.ts";

/**
 * For each type, the function that decodes a value from the strings in its row, or returns null if they are
 * invalid. Types are stored by position, so add new ones at the end.
 */
export const CONTENTS = {
  hash: Hash.from,
  list: (texts) => new List(texts),
  set: MemberSet.from,
  zset: SortedSet.from,
} satisfies Record<string, (texts: readonly string[]) => Content | null>;

export type ContentType = keyof typeof CONTENTS;
