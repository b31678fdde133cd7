/** Formats Lua numbers in the cases where Redis does not use Lua's default format, `%.14g`. */
import { assert } from "../../base/assert.ts";

/** Redis 7.2 formats larger integers as floating-point numbers. This is half of the largest 64-bit integer. */
const WHOLE_MAX = 2 ** 62;

/** The text for every NaN. The actual sign is ignored, because it differs between CPUs. */
export const NAN_TEXT = "-nan";

/**
 * Formats a number as an argument of `redis.call`, like Redis 7.2: integers in full, and other numbers in the
 * shortest form that round-trips. Redis 7.0 used `%.17g`.
 */
export function argumentText(value: number): string {
  if (Number.isSafeInteger(value)) return value === 0 ? "0" : String(value);
  if (Number.isInteger(value) && Math.abs(value) <= WHOLE_MAX) return BigInt(value).toString();
  return shortestText(value);
}

/**
 * Returns the shortest text that parses back to `value`. Like Redis's `fpconv_dtoa`, it uses plain decimals
 * for small exponents, and otherwise scientific notation such as `1.5e-7`.
 */
export function shortestText(value: number): string {
  if (Number.isNaN(value)) return NAN_TEXT;
  if (!Number.isFinite(value)) return value > 0 ? "inf" : "-inf";
  if (value === 0) return Object.is(value, -0) ? "-0" : "0";
  // Scores are mostly timestamps. An integer needs an exponent only if it ends in many zeros.
  if (Number.isSafeInteger(value) && value % 1e7 !== 0) return String(value);
  const sign = value < 0 ? "-" : "";
  const [mantissa = "", exponentText = ""] = Math.abs(value).toExponential().split("e");
  const digits = mantissa.replace(".", "");
  const exponent = Number(exponentText);
  // value = digits × 10^scale
  const scale = exponent - digits.length + 1;
  const size = Math.abs(exponent);
  if (scale >= 0 && size < digits.length + 7) return sign + digits + "0".repeat(scale);
  if (scale < 0 && (scale > -7 || size < 4)) {
    const whole = digits.length + scale;
    if (whole <= 0) return `${sign}0.${"0".repeat(-whole)}${digits}`;
    return `${sign}${digits.slice(0, whole)}.${digits.slice(whole)}`;
  }
  const fraction = digits.length > 1 ? `.${digits.slice(1)}` : "";
  return `${sign}${digits.slice(0, 1)}${fraction}e${exponent < 0 ? "-" : "+"}${size}`;
}

/** Truncates a number for an integer reply. A value outside the 64-bit range becomes -2^63, as in C on x86. */
export function truncated(value: number): number | bigint {
  const whole = Math.trunc(value);
  if (Number.isSafeInteger(whole)) return whole + 0;
  if (!(Math.abs(value) < 2 ** 63)) return -(2n ** 63n);
  const exact = BigInt(whole);
  assert(exact !== 0n, "zero is a safe integer");
  return exact;
}
