/** The registry of non-string data types. */
import type { Content } from "./value-type.ts";
import { Hash } from "./hash.ts";
import { List } from "./list.ts";
import { MemberSet } from "./member-set.ts";
import { SortedSet } from "./sorted-set.ts";

/** By type, what makes a value of the texts of its row; null for wrong ones. In the order of the bytes: append only. */
export const CONTENTS = {
  hash: Hash.from,
  list: (texts) => new List(texts),
  set: MemberSet.from,
  zset: SortedSet.from,
} satisfies Record<string, (texts: readonly string[]) => Content | null>;

export type ContentType = keyof typeof CONTENTS;
