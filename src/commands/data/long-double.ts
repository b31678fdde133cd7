/**
 * Emulates the x86 `long double` (64-bit mantissa) that Redis uses for INCRBYFLOAT.
 *
 * The implementation uses integer arithmetic, so that all replicas compute the same result.
 */

/** `digits` times a power of two; at most 64 binary digits. */
export interface LongDouble {
  readonly digits: bigint;
  readonly exponent: number;
}

const PRECISION = 64;
/** A number of 2 to this power and above is infinite, one below the other is 0. */
const EXPONENT_MAX = 16_384;
const EXPONENT_MIN = -16_445;
/** Redis reads no longer text. */
const TEXT_MAX = 5 * 1024 - 1;
/** Powers of ten far beyond both ends. */
const POWER_MAX = 12_000;

const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i;
const HEXADECIMAL = /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^[+-]?inf(inity)?$/i;

/** The number that a text is for C, `infinite`, or null for no number or one out of range. */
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

/** The sum, or `infinite`. */
export function addLongDoubles(a: LongDouble, b: LongDouble): LongDouble | "infinite" {
  const exponent = Math.min(a.exponent, b.exponent);
  const digitsOf = (one: LongDouble): bigint => one.digits << BigInt(one.exponent - exponent);
  return rounded(digitsOf(a) + digitsOf(b), exponent);
}

/** With 17 places behind the point, of which zeros at the end are left out. */
export function formatLongDouble({ digits, exponent }: LongDouble): string {
  const scaled = digits * 10n ** 17n;
  const places = exponent >= 0 ? scaled << BigInt(exponent) : halfEven(scaled, -exponent);
  const text = String(places < 0n ? -places : places).padStart(18, "0");
  const shown = `${text.slice(0, -17)}.${text.slice(-17)}`.replace(/\.?0+$/, "");
  return places < 0n ? `-${shown}` : shown;
}

function timesTen(digits: bigint, power: number): LongDouble | "infinite" {
  if (Math.abs(power) > POWER_MAX) return power > 0 ? "infinite" : { digits: 0n, exponent: 0 };
  if (power >= 0) return rounded(digits * 10n ** BigInt(power), 0);
  const divisor = 10n ** BigInt(-power);
  // Two digits more than are kept, and one that says whether anything is left.
  const more = Math.max(0, PRECISION + 2 + lengthOf(divisor) - lengthOf(digits));
  const dividend = digits << BigInt(more);
  const isExact = dividend % divisor === 0n;
  const quotient = (dividend / divisor) * 2n;
  const rest = digits < 0n ? -1n : 1n;
  return rounded(isExact ? quotient : quotient + rest, -more - 1);
}

function rounded(digits: bigint, exponent: number): LongDouble | "infinite" {
  const length = digits === 0n ? 0 : lengthOf(digits);
  // Next to 0 fewer digits are left.
  const surplus = Math.max(length - PRECISION, EXPONENT_MIN - exponent, 0);
  const kept = halfEven(digits, surplus);
  if (kept === 0n) return { digits: 0n, exponent: 0 };
  const number = { digits: kept, exponent: exponent + surplus };
  return lengthOf(kept) + number.exponent > EXPONENT_MAX ? "infinite" : number;
}

/** `digits` without its last `count` binary digits, rounded to the nearest, and from half-way to the even one. */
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

/** How many binary digits a number has that is not 0. */
function lengthOf(digits: bigint): number {
  const text = (digits < 0n ? -digits : digits).toString(16);
  return 4 * text.length - Math.clz32(parseInt(text[0] ?? "0", 16)) + 28;
}
