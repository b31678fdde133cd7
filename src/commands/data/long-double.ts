/**
 * Emulates the x86 `long double` (64-bit mantissa) that Redis uses for INCRBYFLOAT.
 *
 * The implementation uses integer arithmetic, so that all replicas compute the same result.
 */

/** The value is `digits * 2^exponent`. `digits` has at most 64 bits. */
export interface LongDouble {
  readonly digits: bigint;
  readonly exponent: number;
}

const PRECISION = 64;
/**
 * Values from 2^EXPONENT_MAX up overflow to infinity, and values below 2^EXPONENT_MIN underflow to
 * 0.
 */
const EXPONENT_MAX = 16_384;
const EXPONENT_MIN = -16_445;
/** The longest input that Redis parses. */
const TEXT_MAX = 5 * 1024 - 1;
/** A limit on decimal exponents, far outside the representable range in both directions. */
const POWER_MAX = 12_000;

const DIGIT_STEPS = 4;

/** The steps for parsing, adding and formatting short numbers. */
export const ADDITION_STEPS = 400;

const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;
const HEXADECIMAL = /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^[+-]?inf(inity)?$/i;

/**
 * Parses like C's `strtold`. Returns `infinite` for infinity, and null for invalid or out-of-range
 * input.
 */
export function parseLongDouble(text: string): LongDouble | "infinite" | null {
  if (text.length > TEXT_MAX) return null;
  if (INFINITE.test(text)) return "infinite";
  const hexadecimal = HEXADECIMAL.exec(text);
  const [, sign = "", whole = "", part = "", power = "0"] = hexadecimal ?? DECIMAL.exec(text) ?? [];
  if (whole === "" && part === "") return null;
  const size = BigInt((hexadecimal === null ? "" : "0x") + whole + part);
  if (size === 0n) return { digits: 0n, exponent: 0 };
  const exponent = Number(power);
  if (Math.abs(exponent) > 2 * POWER_MAX) return null;
  const digits = sign === "-" ? -size : size;
  const number =
    hexadecimal === null
      ? timesTen(digits, exponent - part.length)
      : rounded(digits, exponent - 4 * part.length);
  return number === "infinite" || number.digits === 0n ? null : number;
}

/** Returns the digits of a decimal number without its sign, point and exponent, or "" for any other text. */
export function decimalDigits(text: string): string {
  const [, , whole = "", part = ""] = (text.length > TEXT_MAX ? null : DECIMAL.exec(text)) ?? [];
  return whole + part;
}

/** Returns the steps (`work-counter.ts`) for computing with a number. They grow with its digits when written in full. */
export function longDoubleSteps(text: string): number {
  if (text.length > TEXT_MAX) return 0;
  const power = Number(/[ep][+-]?(\d+)$/i.exec(text)?.[1] ?? 0);
  return DIGIT_STEPS * (text.length + Math.min(power, POWER_MAX));
}

/** Returns the sum, or `infinite` on overflow. */
export function addLongDoubles(a: LongDouble, b: LongDouble): LongDouble | "infinite" {
  const exponent = Math.min(a.exponent, b.exponent);
  const digitsOf = (one: LongDouble): bigint => one.digits << BigInt(one.exponent - exponent);
  return rounded(digitsOf(a) + digitsOf(b), exponent);
}

/** Formats with 17 decimal places and removes trailing zeros. */
export function formatLongDouble({ digits, exponent }: LongDouble): string {
  if (exponent >= POWER_BITS && digits !== 0n)
    return digits < 0n ? `-${formatHuge(-digits, exponent)}` : formatHuge(digits, exponent);
  const scaled = digits * 10n ** 17n;
  const places = exponent >= 0 ? scaled << BigInt(exponent) : halfEven(scaled, -exponent);
  const text = String(places < 0n ? -places : places).padStart(18, "0");
  const shown = `${text.slice(0, -17)}.${text.slice(-17)}`.replace(/\.?0+$/, "");
  return places < 0n ? `-${shown}` : shown;
}

const POWER_BITS = 128;
const LIMB_DIGITS = 100;
const LIMB = 10n ** BigInt(LIMB_DIGITS);

/** The powers of 2^{@link POWER_BITS} that have been needed, as decimal limbs from the lowest up. */
const powers: (readonly bigint[])[] = [[1n]];

/** Multiplies in decimal, because converting thousands of digits from binary takes longer than their steps allow. */
function formatHuge(digits: bigint, exponent: number): string {
  const index = Math.floor(exponent / POWER_BITS);
  while (powers.length <= index) powers.push(times(powers.at(-1) ?? [], 1n << BigInt(POWER_BITS)));
  return times(powers[index] ?? [], digits << BigInt(exponent % POWER_BITS))
    .reverse()
    .map((limb, at) => String(limb).padStart(at === 0 ? 0 : LIMB_DIGITS, "0"))
    .join("");
}

/** `factor` must be below {@link LIMB}. */
function times(limbs: readonly bigint[], factor: bigint): bigint[] {
  let carry = 0n;
  const product = limbs.map((limb) => {
    const sum = limb * factor + carry;
    carry = sum / LIMB;
    return sum - carry * LIMB;
  });
  return carry > 0n ? [...product, carry] : product;
}

function timesTen(digits: bigint, power: number): LongDouble | "infinite" {
  if (Math.abs(power) > POWER_MAX) return power > 0 ? "infinite" : { digits: 0n, exponent: 0 };
  if (power >= 0) return rounded(digits * 10n ** BigInt(power), 0);
  const divisor = 10n ** BigInt(-power);
  // Compute two guard bits, and a sticky bit that records a non-zero remainder.
  const more = Math.max(0, PRECISION + 2 + lengthOf(divisor) - lengthOf(digits));
  const dividend = digits << BigInt(more);
  const isExact = dividend % divisor === 0n;
  const quotient = (dividend / divisor) * 2n;
  const rest = digits < 0n ? -1n : 1n;
  return rounded(isExact ? quotient : quotient + rest, -more - 1);
}

function rounded(digits: bigint, exponent: number): LongDouble | "infinite" {
  const length = digits === 0n ? 0 : lengthOf(digits);
  // Subnormal numbers have fewer significant bits.
  const surplus = Math.max(length - PRECISION, EXPONENT_MIN - exponent, 0);
  const kept = halfEven(digits, surplus);
  if (kept === 0n) return { digits: 0n, exponent: 0 };
  const number = { digits: kept, exponent: exponent + surplus };
  return lengthOf(kept) + number.exponent > EXPONENT_MAX ? "infinite" : number;
}

/** Drops the lowest `count` bits, rounding to nearest with ties to even. */
function halfEven(digits: bigint, count: number): bigint {
  if (count === 0) return digits;
  const size = digits < 0n ? -digits : digits;
  const shift = BigInt(count);
  const cut = size >> shift;
  const rest = size - (cut << shift);
  const half = 1n << (shift - 1n);
  const up = rest > half || (rest === half && (cut & 1n) === 1n);
  const result = up ? cut + 1n : cut;
  return digits < 0n ? -result : result;
}

/** Returns the bit length of a non-zero number. */
function lengthOf(digits: bigint): number {
  const text = (digits < 0n ? -digits : digits).toString(16);
  return 4 * text.length - Math.clz32(parseInt(text[0] ?? "0", 16)) + 28;
}
