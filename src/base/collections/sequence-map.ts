/**
 * A map keyed by sequence number, stored as a ring buffer. The keys present at one time must be close
 * together.
 *
 * A `Map` with high turnover causes heavy garbage collection: V8 keeps replacing its hash table and links
 * each old table to the next, so one table in the old generation keeps all later tables and their values
 * alive. The ring buffer is reallocated only when it must grow.
 */

/** The initial capacity, which must be a power of two. */
const INITIAL_PLACES = 16;

/** Marks an unused position in the ring. */
const FREE = -1;

/** Sequence numbers must be non-negative integers. */
export class SequenceMap<T> {
  #sequences = new Array<number>(INITIAL_PLACES).fill(FREE);
  #values = new Array<T | undefined>(INITIAL_PLACES).fill(undefined);
  /** Overflow storage for entries whose position in the ring was occupied. */
  readonly #spilled = new Map<number, T>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(sequence: number): boolean {
    if (this.#sequences[this.#placeOf(sequence)] === sequence) return true;
    return this.#spilled.size > 0 && this.#spilled.has(sequence);
  }

  get(sequence: number): T | undefined {
    const place = this.#placeOf(sequence);
    if (this.#sequences[place] === sequence) return this.#values[place];
    return this.#spilled.size > 0 ? this.#spilled.get(sequence) : undefined;
  }

  /** Adds a sequence that is not in the map. */
  add(sequence: number, value: T): void {
    if (this.#size * 2 >= this.#sequences.length) this.#grow();
    this.#size += 1;
    this.#put(sequence, value);
  }

  delete(sequence: number): void {
    const place = this.#placeOf(sequence);
    if (this.#sequences[place] === sequence) {
      this.#sequences[place] = FREE;
      this.#values[place] = undefined;
      this.#size -= 1;
    } else if (this.#spilled.delete(sequence)) {
      this.#size -= 1;
    }
  }

  /** Returns all sequence numbers in unspecified order. */
  keys(): number[] {
    return [...this.#sequences.filter((sequence) => sequence !== FREE), ...this.#spilled.keys()];
  }

  #placeOf(sequence: number): number {
    return sequence & (this.#sequences.length - 1);
  }

  #put(sequence: number, value: T): void {
    const place = this.#placeOf(sequence);
    if (this.#sequences[place] === FREE) {
      this.#sequences[place] = sequence;
      this.#values[place] = value;
    } else {
      this.#spilled.set(sequence, value);
    }
  }

  #grow(): void {
    const all = this.keys().map((sequence) => [sequence, this.get(sequence) as T] as const);
    const places = this.#sequences.length * 2;
    this.#sequences = new Array<number>(places).fill(FREE);
    this.#values = new Array<T | undefined>(places).fill(undefined);
    this.#spilled.clear();
    for (const [sequence, value] of all) this.#put(sequence, value);
  }
}
