/** Recognises a holder among the arguments of a command. Only admission uses it, so it may change without a feature level. */
import { Hash } from "../keyspace/hash.ts";
import type { Item } from "../keyspace/item.ts";
import { SortedSet } from "../keyspace/sorted-set.ts";
import { layoutOf } from "./libraries/collection-layouts.ts";
import { isLock, lockOf } from "./lock-facts.ts";

/** A text of such a length is taken for a random token, which does not occur in a value by chance. */
const TOKEN_LENGTH = { least: 16, most: 256 };

/** The fields of a hash that describes one lock, such as its owner, host and time. */
const RECORD_FIELDS_MAX = 8;

/** True if one of `owners` may hold the key. Without owners, true if the key is a lock. */
export function holdsKey(item: Item, owners: readonly string[]): boolean {
  const isHeld = isLock(item);
  if (owners.length === 0) return isHeld;
  return owners.some(
    (owner) => (isHeld && isHolder(item, owner)) || (isToken(owner) && contains(item, owner)),
  );
}

export function isHolder(item: Item, name: string): boolean {
  const { content } = item;
  if (content === null)
    return item.value === name || lockOf(item)?.sharedHolders?.has(name) === true;
  // The permits of redis-semaphore's MultiSemaphore are numbered.
  const owners = [layoutOf(content)?.ownerOf(name) ?? name, `${name}_0`];
  return owners.some((owner) => content.holds?.has(owner) === true);
}

function isToken({ length }: string): boolean {
  return length >= TOKEN_LENGTH.least && length <= TOKEN_LENGTH.most;
}

/** Covers the layouts that no known library uses, and owners that are stored or sent with further data. */
function contains({ content, value }: Item, token: string): boolean {
  if (content === null) return isToken(value) && (value.includes(token) || token.includes(value));
  if (content instanceof SortedSet) return content.scoreOf(token) !== null;
  if (content instanceof Hash && content.fields.has(token)) return true;
  return content.size <= RECORD_FIELDS_MAX && content.texts().includes(token);
}
