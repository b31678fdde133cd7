/**
 * A hash map from keys to items that grows without long pauses and produces little garbage.
 *
 * A JavaScript `Map` rehashes all keys at once, which takes 74 ms at a million keys and recurs under high
 * turnover (see `base/collections/sequence-map.ts`). A large map is split into parts that grow independently. Each part
 * uses linear probing:
 *
 *     table    hash entry │ 0 · │ hash entry │ …      only numbers, so the garbage collector skips it
 *     entries  key value │ key value │ …             freed positions are reused first
 *
 * No code depends on the order of keys in this map, so replicas may use different hash seeds.
 */

/** A million keys give parts of 16,000, which grow within a millisecond or two. */
const PART_BITS = 6;
const PARTS = 1 << PART_BITS;

/** A smaller map has one part. With 64 parts, almost every lookup misses the CPU cache several times. */
const SPLIT_KEYS = 8_192;

/** The hash value that marks an empty bucket. */
const FREE = 0;

/** The minimum number of buckets, which must be a power of two. */
const PLACES_MIN = 8;

/** A part of this size never shrinks, so that a batch of short-lived locks does not resize it twice. */
const KEPT_PLACES = 1_024;

/** Terminates the free list of unused entries. */
const NO_GAP = -1;

let nextSeed = 0;

/** Sets the hash seed for maps created later. A secret seed prevents clients from choosing keys that collide. */
export function seedKeyMaps(seed: number): void {
  nextSeed = seed | 0;
}

export class KeyMap<V> {
  /** Only this class writes it. */
  size = 0;
  readonly #seed = nextSeed;
  /** Empty until the first key is added, because most databases of most groups are never used. */
  #parts: Part<V>[] = [];
  /** Caches the most recently used key, because one operation looks up the same key up to nine times. */
  #lastKey: string | null = null;
  #lastHash = FREE;
  #lastValue: V | undefined = undefined;

  get(key: string): V | undefined {
    if (this.size === 0) return undefined;
    if (key !== this.#lastKey) this.#lastValue = this.#partOf(key).get(this.#lastHash, key);
    return this.#lastValue;
  }

  /** Adds a key that is not in the map. */
  add(key: string, value: V): void {
    if (this.#parts.length === 0) this.#parts = [new Part()];
    else if (this.size === SPLIT_KEYS && this.#parts.length === 1) {
      this.#parts = this.#partOf(key).split();
    }
    this.#partOf(key).add(this.#lastHash, key, value);
    this.size += 1;
    this.#lastValue = value;
  }

  /** Removes a key that is in the map. */
  remove(key: string): void {
    this.#partOf(key).remove(this.#lastHash, key);
    this.size -= 1;
    this.#lastValue = undefined;
  }

  /** Returns the part that `key` belongs to, and caches the key and its hash. */
  #partOf(key: string): Part<V> {
    if (key !== this.#lastKey) {
      this.#lastKey = key;
      this.#lastHash = hashOf(key, this.#seed);
    }
    return this.#parts[this.#lastHash & (this.#parts.length - 1)] as Part<V>;
  }
}

class Part<V> {
  #table = new Int32Array(PLACES_MIN * 2);
  #mask = PLACES_MIN - 1;
  /** Alternating keys and values. An unused entry stores the index of the next unused entry instead of a key. */
  #entries: unknown[] = [];
  #firstGap = NO_GAP;
  #size = 0;

  get(hash: number, key: string): V | undefined {
    const at = this.#find(hash, key) * 2;
    const table = this.#table;
    return table[at] === FREE ? undefined : (this.#entries[(table[at + 1] as number) + 1] as V);
  }

  add(hash: number, key: string, value: V): void {
    this.#size += 1;
    if (this.#size * 4 > (this.#mask + 1) * 3) this.#resize((this.#mask + 1) * 2);
    const entries = this.#entries;
    const entry = this.#firstGap === NO_GAP ? entries.length : this.#firstGap;
    if (entry === entries.length) {
      entries.push(key, value);
    } else {
      this.#firstGap = entries[entry] as number;
      entries[entry] = key;
      entries[entry + 1] = value;
    }
    this.#place(hash, entry);
  }

  /** Uses backward-shift deletion instead of tombstones: later keys in the probe sequence move into the gap. */
  remove(hash: number, key: string): void {
    const table = this.#table;
    const mask = this.#mask;
    let free = this.#find(hash, key);
    const entry = table[free * 2 + 1] as number;
    this.#entries[entry] = this.#firstGap;
    this.#entries[entry + 1] = undefined;
    this.#firstGap = entry;
    for (let place = (free + 1) & mask; table[place * 2] !== FREE; place = (place + 1) & mask) {
      const other = table[place * 2] as number;
      if (((place - (other >> PART_BITS)) & mask) < ((place - free) & mask)) continue;
      table[free * 2] = other;
      table[free * 2 + 1] = table[place * 2 + 1] as number;
      free = place;
    }
    table[free * 2] = FREE;
    this.#size -= 1;
    if (mask > KEPT_PLACES && this.#size * 8 <= mask) this.#shrink();
  }

  /** Distributes the keys over {@link PARTS} new parts. */
  split(): Part<V>[] {
    const parts = Array.from({ length: PARTS }, () => new Part<V>());
    for (let at = 0; at < this.#table.length; at += 2) {
      const hash = this.#table[at] as number;
      if (hash === FREE) continue;
      const entry = this.#table[at + 1] as number;
      const part = parts[hash & (PARTS - 1)] as Part<V>;
      part.add(hash, this.#entries[entry] as string, this.#entries[entry + 1] as V);
    }
    return parts;
  }

  /** Returns the key's bucket, or an empty bucket if the key is absent. */
  #find(hash: number, key: string): number {
    const table = this.#table;
    const mask = this.#mask;
    for (let place = (hash >> PART_BITS) & mask; ; place = (place + 1) & mask) {
      const there = table[place * 2];
      if (there === FREE) return place;
      if (there === hash && this.#entries[table[place * 2 + 1] as number] === key) return place;
    }
  }

  #place(hash: number, entry: number): void {
    const table = this.#table;
    let place = (hash >> PART_BITS) & this.#mask;
    while (table[place * 2] !== FREE) place = (place + 1) & this.#mask;
    table[place * 2] = hash;
    table[place * 2 + 1] = entry;
  }

  #resize(places: number): void {
    const old = this.#table;
    this.#table = new Int32Array(places * 2);
    this.#mask = places - 1;
    for (let at = 0; at < old.length; at += 2) {
      if (old[at] !== FREE) this.#place(old[at] as number, old[at + 1] as number);
    }
  }

  #shrink(): void {
    this.#resize((this.#mask + 1) / 2);
    const table = this.#table;
    const old = this.#entries;
    this.#entries = [];
    this.#firstGap = NO_GAP;
    for (let at = 0; at < table.length; at += 2) {
      if (table[at] === FREE) continue;
      const entry = table[at + 1] as number;
      table[at + 1] = this.#entries.length;
      this.#entries.push(old[entry], old[entry + 1]);
    }
  }
}

/** Returns a 30-bit hash, which V8 can store unboxed. It is never {@link FREE}. */
function hashOf(key: string, seed: number): number {
  const length = key.length;
  let hash = seed ^ length;
  let index = 0;
  for (; index + 1 < length; index += 2) {
    hash = mix(hash ^ key.charCodeAt(index) ^ (key.charCodeAt(index + 1) << 8));
  }
  if (index < length) hash = mix(hash ^ key.charCodeAt(index));
  return mix(hash) >>> 2 || 1;
}

function mix(value: number): number {
  const product = Math.imul(value, 0x85ebca6b);
  return product ^ (product >>> 15);
}
