/** Remembers the most recently expired holds by a 52-bit hash, in a fixed amount of memory. */
import { EXPIRED_HOLDS_MAX } from "../base/limits.ts";

/** The number of holds with the same index that are kept. A new one replaces the oldest. */
const WAYS = 4;
const INDEXES = EXPIRED_HOLDS_MAX / WAYS;

/** Longer names are hashed by their ends, where their IDs usually are. */
const HASHED_MAX = 256;

export class ExpiredHolds {
  /** Null until a hold has expired. 0 marks a free element. */
  #hashes: Float64Array | null = null;

  add(db: number, key: string, owner: string): void {
    const hashes = (this.#hashes ??= new Float64Array(EXPIRED_HOLDS_MAX));
    const hash = hashOf(db, key, owner);
    const first = WAYS * (hash % INDEXES);
    // An owner that expires repeatedly without a release must count as late only once.
    this.#remove(hashes, hash);
    for (let index = first + WAYS - 1; index > first; index -= 1)
      hashes[index] = hashes[index - 1] as number;
    hashes[first] = hash;
  }

  /** Forgets the hold. Returns false if it is not known. */
  take(db: number, key: string, owner: string): boolean {
    return this.#hashes !== null && this.#remove(this.#hashes, hashOf(db, key, owner));
  }

  #remove(hashes: Float64Array, hash: number): boolean {
    const first = WAYS * (hash % INDEXES);
    for (let index = first; index < first + WAYS; index += 1) {
      if (hashes[index] !== hash) continue;
      hashes[index] = 0;
      return true;
    }
    return false;
  }
}

export function hashOf(db: number, key: string, owner: string): number {
  const high = hashText(hashText(db + 1, key, 0x0100_0193), owner, 0x0100_0193);
  const low = hashText(hashText(db + 1, key, 0x5bd1_e995), owner, 0x5bd1_e995);
  return 1 + (high >>> 0) * 2 ** 20 + (low >>> 12);
}

function hashText(seed: number, text: string, factor: number): number {
  let hash = Math.imul(seed ^ text.length, factor);
  for (let at = Math.max(0, text.length - HASHED_MAX); at < text.length; at += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(at), factor);
    hash ^= hash >>> 15;
  }
  return hash;
}
