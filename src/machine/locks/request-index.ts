/**
 * Indexes holders or waiters by request number, so that a node can look up or withdraw its requests.
 *
 * Most records are short-lived and never leave a small ring, which is much faster than a Map. Older records move to
 * Maps that are sharded, because growing one Map with a million entries causes a long pause.
 */
interface HasRequest {
  readonly row: number;
  readonly request: number;
}

/** Both must be powers of two. */
const SHARDS = 64;
const RING_SIZE = 512;

type Entry<T> = T | readonly T[];

export class RequestIndex<T extends HasRequest> {
  #ring: (T | undefined)[] | null = null;
  readonly #shards: Map<number, Entry<T>>[] = [];

  /** Several records can have the same number: the holders of one LOCK.ACQUIREALL, or requests of different nodes. */
  add(item: T): void {
    const ring = (this.#ring ??= new Array<T | undefined>(RING_SIZE).fill(undefined));
    const position = item.request & (RING_SIZE - 1);
    const displaced = ring[position];
    ring[position] = item;
    if (displaced !== undefined) this.#addToShard(displaced);
  }

  #addToShard(item: T): void {
    while (this.#shards.length < SHARDS) this.#shards.push(new Map());
    const shard = this.#shards[item.request & (SHARDS - 1)] as Map<number, Entry<T>>;
    const known = shard.get(item.request);
    if (known === undefined) shard.set(item.request, item);
    else shard.set(item.request, [...listOf(known), item]);
  }

  /** The record must be in the index. */
  remove(item: T): void {
    const position = item.request & (RING_SIZE - 1);
    if (this.#ring?.[position] === item) this.#ring[position] = undefined;
    else this.#removeFromShard(item);
  }

  #removeFromShard(item: T): void {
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
    const found = listOf(this.#shards[request & (SHARDS - 1)]?.get(request));
    const recent = this.#ring?.[request & (RING_SIZE - 1)];
    if (recent?.request === request) found.push(recent);
    return found.sort((a, b) => a.row - b.row);
  }
}

function listOf<T extends HasRequest>(entry: Entry<T> | undefined): T[] {
  if (entry === undefined) return [];
  return "length" in entry ? [...entry] : [entry];
}
