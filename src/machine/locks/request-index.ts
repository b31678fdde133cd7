/**
 * Holders or waiters by the number of their request, so that its node can ask what has become of it, and take it
 * back. Split as a `KeyMap` is, for a Map of a million stops for long when it grows.
 */
interface HasRequest {
  readonly row: number;
  readonly request: number;
}

/** A power of two. */
const SHARDS = 64;

type Entry<T> = T | readonly T[];

export class RequestIndex<T extends HasRequest> {
  readonly #shards: Map<number, Entry<T>>[] = [];

  /** Adds one that has a request. Several of LOCK.ACQUIREALL, or of several nodes, share a number. */
  add(item: T): void {
    while (this.#shards.length < SHARDS) this.#shards.push(new Map());
    const shard = this.#shards[item.request & (SHARDS - 1)] as Map<number, Entry<T>>;
    const known = shard.get(item.request);
    if (known === undefined) shard.set(item.request, item);
    else shard.set(item.request, [...listOf(known), item]);
  }

  /** Removes one that is in the index. */
  remove(item: T): void {
    const shard = this.#shards[item.request & (SHARDS - 1)] as Map<number, Entry<T>>;
    const known = shard.get(item.request);
    if (known === item) {
      shard.delete(item.request);
      return;
    }
    const rest = listOf(known).filter((one) => one !== item);
    const [only] = rest;
    if (only === undefined) shard.delete(item.request);
    else shard.set(item.request, rest.length === 1 ? only : rest);
  }

  /** All records of a number, in order of row id. */
  of(request: number): T[] {
    const known = this.#shards[request & (SHARDS - 1)]?.get(request);
    return listOf(known).sort((a, b) => a.row - b.row);
  }
}

function listOf<T extends HasRequest>(entry: Entry<T> | undefined): T[] {
  if (entry === undefined) return [];
  return "length" in entry ? [...entry] : [entry];
}
