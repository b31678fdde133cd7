/** Parses command arguments as Redis does: strict 64-bit integers, case-insensitive keywords and expiry times. */
import { DATABASES, EXPIRE_MS_MAX } from "../base/limits.ts";
import type { ErrorReply } from "../base/reply.ts";
import { parseInteger } from "../machine/keyspace/integers.ts";
import * as errors from "./error-replies.ts";

export { parseInteger };

const INT32_MAX = 2 ** 31 - 1;
const INT32_MIN = -(2 ** 31);

/**
 * Parses a database number, first as a 32-bit integer, as Redis does. Redlock ports and tenants
 * have only database 0, which maps to `current`.
 */
export function parseDatabase(text: string, current: number): number | ErrorReply {
  const value = parseInteger(text);
  if (value === null) return errors.NOT_AN_INTEGER;
  if (value > INT32_MAX || value < INT32_MIN) return errors.notBetween(INT32_MIN, INT32_MAX);
  if (current >= DATABASES) return value === 0 ? current : errors.DB_OUT_OF_RANGE;
  return value < 0 || value >= DATABASES ? errors.DB_OUT_OF_RANGE : Number(value);
}

/** True when `text` is the keyword `lower`, in any case. `lower` has letters and hyphens only. */
export function isWord(text: string, lower: string): boolean {
  const length = lower.length;
  if (text.length !== length) return false;
  for (let index = 0; index < length; index += 1) {
    const expected = lower.charCodeAt(index);
    const found = text.charCodeAt(index);
    if (found !== expected && (found !== expected - 32 || expected < 97)) return false;
  }
  return true;
}

/**
 * Parses an integer duration or Unix time and converts it to milliseconds. Returns an error for the
 * command `name` if the value is not positive or exceeds the limit.
 */
export function parseExpireTime(text: string, unit: "s" | "ms", name: string): number | ErrorReply {
  const value = parseInteger(text);
  if (value === null) return errors.NOT_AN_INTEGER;
  if (value <= 0) return errors.invalidExpireTime(name);
  const milliseconds = unit === "s" ? Number(value) * 1000 : Number(value);
  return milliseconds > EXPIRE_MS_MAX ? errors.expireTimeTooLate(name, milliseconds) : milliseconds;
}
