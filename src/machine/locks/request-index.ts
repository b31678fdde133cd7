/**
 * Indexes holders or waiters by request number, so that a node can look up or withdraw its requests. The index is
 * sharded like `KeyMap`, because growing a Map with a million entries causes a long pause.
 */
interface HasRequest {
  readonly row: number;
  readonly request: number;
}

/** Must be a power of two. */
const SHARDS = 64;

type Entry<T> = T | readonly T[];

export class RequestIndex<T extends HasRequest> {
  readonly #shards: Map<number, Entry<T>>[] = [];

  /** Several records can have the same number: the holders of one LOCK.ACQUIREALL, or requests of different nodes. */
  add(item: T): void {
    while (this.#shards.length < SHARDS) this.#shards.push(new Map());
    const shard = this.#shards[item.request & (SHARDS - 1)] as Map<number, Entry<T>>;
    const known = shard.get(item.request);
    if (known === undefined) shard.set(item.request, item);
    else shard.set(item.request, [...listOf(known), item]);
  }

  /** The record must be in the index. */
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

  /** Returns all records with this request number, ordered by row id. */
  of(request: number): T[] {
    const known = this.#shards[request & (SHARDS - 1)]?.get(request);
    return listOf(known).sort((a, b) => a.row - b.row);
  }
}

function listOf<T extends HasRequest>(entry: Entry<T> | undefined): T[] {
  if (entry === undefined) return [];
  return "length" in entry ? [...entry] : [entry];
}
