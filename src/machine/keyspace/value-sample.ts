/** The part of a string value that enters the fingerprint. Changing it needs a feature level, see `fingerprint.ts`. */

/** The number of characters of a value that {@link sampleOf} reads. */
const SAMPLED_CHARACTERS = 8;

/** Hashes a key's row ID, the length of its value and a few evenly spaced characters, in constant time. */
export function sampleOf(row: number, value: string): number {
  const step = 1 + Math.floor(value.length / SAMPLED_CHARACTERS);
  let hash = Math.imul(row, 0x9e3779b1) ^ value.length;
  for (let index = value.length - 1; index >= 0; index -= step) {
    hash = Math.imul(hash ^ value.charCodeAt(index), 0x01000193);
  }
  return hash;
}
