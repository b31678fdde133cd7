/** Parses and adds integer values as Redis does: signed 64-bit, in canonical decimal form only. */

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;

/** Up to this many digits every integer is exact as a `number`. */
const EXACT_DIGITS = 15;

/**
 * Parses a signed 64-bit integer in canonical form: no `+`, leading zeros or spaces. Returns null for other
 * input. The result is a `bigint` only if a `number` would lose precision.
 */
export function parseInteger(text: string): number | bigint | null {
  const length = text.length;
  const negative = text.charCodeAt(0) === 45;
  const start = negative ? 1 : 0;
  if (length === start || length > 20) return null;
  if (text.charCodeAt(start) === 48) return length === 1 ? 0 : null;
  let value = 0;
  for (let index = start; index < length; index += 1) {
    const digit = text.charCodeAt(index) - 48;
    if (digit < 0 || digit > 9) return null;
    value = value * 10 + digit;
  }
  if (length - start <= EXACT_DIGITS) return negative ? -value : value;
  const exact = BigInt(text);
  if (!isInt64(exact)) return null;
  const rounded = Number(exact);
  return Number.isSafeInteger(rounded) ? rounded : exact;
}

export function isInt64(value: bigint): boolean {
  return value >= INT64_MIN && value <= INT64_MAX;
}

/** The 64-bit sum, a number when it is a safe integer; null when it overflows. */
export function add(present: number | bigint, by: number | bigint): number | bigint | null {
  const step = Number(by);
  if (typeof present === "number" && Number.isSafeInteger(step)) {
    const sum = present + step;
    if (Number.isSafeInteger(sum)) return sum;
  }
  const sum = BigInt(present) + BigInt(by);
  if (!isInt64(sum)) return null;
  const number = Number(sum);
  return Number.isSafeInteger(number) ? number : sum;
}
