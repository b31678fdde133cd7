/**
 * Replacements for `Map` and `Set` where clients choose the keys and a key can exceed {@link HASHED_BYTES_MAX}, such as
 * key and channel names. Both iterate in insertion order, and may be changed during an iteration.
 */
import { KeyMap } from "./key-map.ts";

/** V8 hashes a longer string only by its length, so a `Map` compares it with all other keys of that length. */
export const HASHED_BYTES_MAX = 16_383;

/** Represents a long name in a `Map`, which hashes an object by its identity. */
interface Alias {
  readonly name: string;
}

/** The alias of every long name that is not in the map. */
const ABSENT: Alias = { name: "" };

export class NameMap<V> {
  /** Must not be assigned by callers. A getter would add several calls to every request. */
  size = 0;
  readonly #values = new Map<string | Alias, V>();
  #aliases: KeyMap<Alias> | null = null;

  constructor(entries?: Iterable<readonly [string, V]>) {
    if (entries !== undefined) for (const [name, value] of entries) this.set(name, value);
  }

  has(name: string): boolean {
    return this.#values.has(name.length > HASHED_BYTES_MAX ? this.#aliasOf(name) : name);
  }

  get(name: string): V | undefined {
    return this.#values.get(name.length > HASHED_BYTES_MAX ? this.#aliasOf(name) : name);
  }

  set(name: string, value: V): void {
    let key = name.length > HASHED_BYTES_MAX ? this.#aliasOf(name) : name;
    if (key === ABSENT) {
      key = { name };
      (this.#aliases ??= new KeyMap()).add(name, key);
    }
    this.size = this.#values.set(key, value).size;
  }

  delete(name: string): boolean {
    const isLong = name.length > HASHED_BYTES_MAX;
    if (!this.#values.delete(isLong ? this.#aliasOf(name) : name)) return false;
    if (isLong) this.#aliases?.remove(name);
    this.size -= 1;
    return true;
  }

  clear(): void {
    this.#values.clear();
    this.#aliases = null;
    this.size = 0;
  }

  *keys(): IterableIterator<string> {
    for (const key of this.#values.keys()) yield typeof key === "string" ? key : key.name;
  }

  values(): IterableIterator<V> {
    return this.#values.values();
  }

  *[Symbol.iterator](): IterableIterator<[string, V]> {
    for (const [key, value] of this.#values)
      yield [typeof key === "string" ? key : key.name, value];
  }

  #aliasOf(name: string): Alias {
    return this.#aliases?.get(name) ?? ABSENT;
  }
}

export class NameSet {
  /** Must not be assigned by callers. */
  size = 0;
  /** Each name is its own value, so that iteration needs no generator. */
  readonly #names = new NameMap<string>();

  constructor(names?: Iterable<string>) {
    if (names !== undefined) for (const name of names) this.add(name);
  }

  has(name: string): boolean {
    return this.#names.has(name);
  }

  add(name: string): void {
    this.#names.set(name, name);
    this.size = this.#names.size;
  }

  delete(name: string): boolean {
    const wasPresent = this.#names.delete(name);
    this.size = this.#names.size;
    return wasPresent;
  }

  clear(): void {
    this.#names.clear();
    this.size = 0;
  }

  [Symbol.iterator](): IterableIterator<string> {
    return this.#names.values();
  }
}
