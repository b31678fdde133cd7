/** Parses and formats sorted set scores and score ranges, as Redis does. */
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { Scored, SortedSet } from "../../machine/keyspace/sorted-set.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { decimalDigits, parseLongDouble } from "./long-double.ts";

/** Parses like C's `strtod`. Returns null for invalid or out-of-range input. */
export function parseScore(text: string): number | null {
  // Rounding decimal input to a long double first can give a different double, and is slow for large exponents.
  const digits = decimalDigits(text);
  if (digits !== "") return inRange(Number(text), !/[1-9]/.test(digits));
  const exact = parseLongDouble(text);
  if (exact === null) return null;
  if (exact === "infinite") return text.startsWith("-") ? -Infinity : Infinity;
  return inRange(Number(exact.digits) * 2 ** exact.exponent, exact.digits === 0n);
}

/** Returns null if the conversion has overflowed or underflowed. */
function inRange(score: number, isZero: boolean): number | null {
  return Number.isFinite(score) && (score !== 0 || isZero) ? score : null;
}

export function double(value: number): Reply {
  return { kind: "double", value };
}

/** Builds a reply that lists the members, optionally with their scores. */
export function shown(found: readonly Scored[], withScores: boolean): Reply {
  if (!withScores) return found.map(({ member }) => member);
  const entries = found.map(({ member, score }) => [member, double(score)] as const);
  return { kind: "map", entries, pairs: true };
}

/** Returns the start index and the exclusive end index of a range. */
export type Range = (set: SortedSet) => readonly [start: number, end: number];

interface Bound<T> {
  readonly value: T;
  readonly isOpen: boolean;
}

/** Parses a score range, such as `(1 +inf`. */
export function scoreRange(low: string, high: string): Range | ErrorReply {
  const from = scoreBound(low);
  const to = scoreBound(high);
  if (from === null || to === null) return errors.RANGE_NOT_A_FLOAT;
  return (set) => {
    const start = set.sorted.countWhile(({ score }) => isBelow(score, from, !from.isOpen));
    return [
      start,
      Math.max(
        start,
        set.sorted.countWhile(({ score }) => isBelow(score, to, to.isOpen)),
      ),
    ];
  };
}

function scoreBound(text: string): Bound<number> | null {
  const isOpen = text.startsWith("(");
  const value = boundOf(isOpen ? text.slice(1) : text);
  return value === null ? null : { value, isOpen };
}

/** A longer range bound is rejected as invalid. */
const BOUND_MAX = 5 * 1024;

/**
 * Unlike a score, a range bound may have leading spaces, be empty (meaning 0) or be out of range.
 */
function boundOf(text: string): number | null {
  if (text === "") return 0;
  const digits = text.replace(/^[ \t\n\v\f\r]+/, "");
  const isDecimal =
    digits.length <= BOUND_MAX && /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(digits);
  return isDecimal ? Number(digits) : parseScore(digits);
}

/** True if `one` is below the bound. Equality also counts unless `strictly` is set. */
function isBelow<T>(one: T, { value }: Bound<T>, strictly: boolean): boolean {
  return strictly ? one < value : one <= value;
}

const LOWEST = "-";
const HIGHEST = "+";

/**
 * Parses a lexicographic range, such as `[a (b`. It assumes that all members have the same score.
 */
export function lexRange(low: string, high: string): Range | ErrorReply {
  const from = lexBound(low);
  const to = lexBound(high);
  if (from === null || to === null) return errors.INVALID_LEX_RANGE;
  const placeOf = (set: SortedSet, bound: Bound<string> | string, strictly: boolean): number => {
    if (typeof bound === "string") return bound === LOWEST ? 0 : set.size;
    return searched(set, ({ member }) => isBelow(member, bound, strictly));
  };
  return (set) => {
    const start = placeOf(set, from, typeof from !== "string" && !from.isOpen);
    const end = placeOf(set, to, typeof to !== "string" && to.isOpen);
    return [start, Math.max(start, end)];
  };
}

/**
 * Counts the leading members that satisfy `holds`, by binary search. If scores differ, the members
 * are not in lexicographic order, but all replicas still agree because the result depends only on
 * the set's contents.
 */
function searched({ size, sorted }: SortedSet, holds: (one: Scored) => boolean): number {
  let low = 0;
  let high = size;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(sorted.at(middle) as Scored)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function lexBound(text: string): Bound<string> | string | null {
  if (text === LOWEST || text === HIGHEST) return text;
  const isOpen = text.startsWith("(");
  return isOpen || text.startsWith("[") ? { value: text.slice(1), isOpen } : null;
}

/** Parses a rank range. Negative ranks count from the end, and `reversed` reverses the order. */
export function rankRange(first: string, last: string, reversed: boolean): Range | ErrorReply {
  const start = parseInteger(first);
  const end = parseInteger(last);
  if (start === null || end === null) return errors.NOT_AN_INTEGER;
  return ({ size }) => {
    const at = (index: number | bigint): number =>
      Number(index) < 0 ? size + Number(index) : Number(index);
    const from = Math.max(0, at(start));
    const to = Math.max(from, Math.min(size, at(end) + 1));
    return reversed ? [Math.max(0, size - to), Math.max(0, size - from)] : [from, to];
  };
}
