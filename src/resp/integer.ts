/** Parses the integers in RESP headers with the same rules as Redis. */

/** More digits than a 64-bit integer has. */
const DIGITS_MAX = 20;

/**
 * Parses `text` from offset `from` by the rules of Redis's `string2ll`: a 64-bit decimal integer with an optional
 * minus, and no plus, leading zero or space. Returns NaN for other input.
 *
 * Results above 2^53 are rounded, which is harmless because the callers' limits are much lower.
 */
export function parseInteger(text: string, from: number): number {
  const negative = text.charCodeAt(from) === 45;
  const first = negative ? from + 1 : from;
  const length = text.length - first;
  if (length === 0 || length > DIGITS_MAX) return NaN;
  if (text.charCodeAt(first) === 48) return length === 1 && !negative ? 0 : NaN;
  for (let index = first; index < text.length; index += 1) {
    const digit = text.charCodeAt(index) - 48;
    if (digit < 0 || digit > 9) return NaN;
  }
  const exact = BigInt(text.slice(from));
  return exact === BigInt.asIntN(64, exact) ? Number(exact) : NaN;
}
