/**
 * Glob pattern matching, compatible with Redis 7.2.
 *
 *     *        any number of bytes         [abc]  one of these bytes    [^abc]  any other byte
 *     ?        one byte                    [a-z]  a range, in either order
 *     \x       a literal x                 [abc   an unclosed class ends with the pattern
 *
 * Bytes compare as unsigned; in Redis, that depends on the platform. As in Redis, only `*` and the empty
 * pattern match the empty string.
 *
 * After a mismatch, the matcher backtracks only to the most recent `*`. The running time is therefore at most
 * the pattern length times the text length, instead of exponential.
 */
import { PATTERN_FREE_COMPARISONS } from "../../base/limits.ts";

/** Limits the matches of one request. A match that it ends returns false, so the caller must not use the result. */
export interface MatchBudget {
  /** The remaining comparisons beyond {@link PATTERN_FREE_COMPARISONS}. Negative once a match was ended for this reason. */
  comparisonsLeft: number;
  /** True if {@link compare} would have no effect. Not calling it makes a match faster. */
  readonly isUnmetered?: boolean;
  /** Charges for comparisons. Returns false to end the match. */
  compare?(count: number): boolean;
  /** Charges for other work. */
  meter?(steps: number): void;
}

const STAR = 42;
const QUESTION_MARK = 63;
const BRACKET = 91;
const BACKSLASH = 92;
const CLOSING_BRACKET = 93;
const CARET = 94;
const MINUS = 45;

/** A match with fewer comparisons never builds a {@link Table}. */
const TABLE_COMPARISONS = 64;

/** True when `text` as a whole matches `pattern`. Both hold one character per byte. */
export function matchesGlob(pattern: string, text: string, budget?: MatchBudget): boolean {
  if (pattern === "*") return true;
  if (text === "") return pattern === "";
  if (budget !== undefined && budget.comparisonsLeft < 0) return false;
  const isMetered = budget?.isUnmetered !== true;
  let at = 0;
  let index = 0;
  let afterStar = -1;
  let starEnd = 0;
  let free = PATTERN_FREE_COMPARISONS * text.length;
  while (index < text.length) {
    const token = tokenAt(pattern, at);
    if (token === STAR) {
      at = skipStars(pattern, at, budget);
      if (at === pattern.length) return true;
      afterStar = at;
      starEnd = index;
      continue;
    }
    if (budget !== undefined) {
      // A class can be as long as the pattern, whether it matches or not.
      const count = token === BRACKET ? pattern.length - at : 1;
      if (isMetered && budget.compare?.(count) === false) return false;
      free -= count;
      if (free < 0) {
        budget.comparisonsLeft -= count;
        if (budget.comparisonsLeft < 0) return false;
      }
    }
    const next = matchOne(pattern, at, token, text.charCodeAt(index));
    if (next !== NO_MATCH) {
      at = next;
      index += 1;
      continue;
    }
    if (afterStar < 0) return false;
    starEnd += 1;
    // A table pays once the bytes have been compared about twice each.
    if (
      !isMetered &&
      PATTERN_FREE_COMPARISONS * text.length - free > 2 * starEnd + TABLE_COMPARISONS
    )
      return continueWithTable(tableOf(pattern), text.slice(starEnd), { afterStar, free }, budget);
    at = afterStar;
    index = starEnd;
  }
  at = skipStars(pattern, at, budget);
  return at >= pattern.length;
}

/** Returns -1 after the end. One read beyond it would make V8 use a slow path for all later reads. */
function tokenAt(pattern: string, at: number): number {
  return at < pattern.length ? pattern.charCodeAt(at) : -1;
}

function skipStars(pattern: string, start: number, budget?: MatchBudget): number {
  let end = start;
  while (tokenAt(pattern, end) === STAR) end += 1;
  if (end - start > PATTERN_FREE_COMPARISONS && budget !== undefined) {
    budget.meter?.(end - start);
    budget.comparisonsLeft -= end - start;
  }
  return end;
}

const NO_MATCH = -1;

/** Matches one byte with the `token` at `at`. Returns the next position in the pattern, or {@link NO_MATCH}. */
function matchOne(pattern: string, at: number, token: number, code: number): number {
  switch (token) {
    case QUESTION_MARK:
      return at + 1;
    case BRACKET:
      return matchClass(pattern, at + 1, code);
    case BACKSLASH: {
      const literal = at + 1 < pattern.length ? at + 1 : at;
      return pattern.charCodeAt(literal) === code ? literal + 1 : NO_MATCH;
    }
    default:
      return token === code ? at + 1 : NO_MATCH;
  }
}

/** Matches a class whose `[` is just before `start`. */
function matchClass(pattern: string, start: number, code: number): number {
  const negated = pattern.charCodeAt(start) === CARET;
  let at = negated ? start + 1 : start;
  let found = false;
  for (; at < pattern.length; at += 1) {
    const current = pattern.charCodeAt(at);
    if (current === BACKSLASH && at + 1 < pattern.length) {
      at += 1;
      if (pattern.charCodeAt(at) === code) found = true;
    } else if (current === CLOSING_BRACKET) {
      at += 1;
      break;
    } else if (at + 2 < pattern.length && pattern.charCodeAt(at + 1) === MINUS) {
      const end = pattern.charCodeAt(at + 2);
      if (code >= Math.min(current, end) && code <= Math.max(current, end)) found = true;
      at += 2;
    } else if (current === code) {
      found = true;
    }
  }
  return found === negated ? NO_MATCH : Math.min(at, pattern.length);
}

/** A class, an escaped byte, a series of stars or any other byte of a pattern. */
export const GLOB_TOKEN = /\[\^?(?:\\.|[^\]]-.|[^\]])*\]?|\\.|\*+|./gs;

const ROW = 256;
const ACCEPTED = 1;

/** A pattern with one row per token, and an empty last row. A cell is 0, {@link ACCEPTED} or {@link STAR}. */
interface Table {
  readonly pattern: string;
  readonly cells: Uint8Array;
  /** The first cell of each row, by the position of its token in the pattern. */
  readonly rows: ReadonlyMap<number, number>;
}

/** A read matches one pattern with many names. */
let lastTable: Table | undefined;
let textBytes = new Uint8Array(0);

function tableOf(pattern: string): Table {
  if (lastTable?.pattern === pattern) return lastTable;
  const rows = new Map(
    Array.from(pattern.matchAll(GLOB_TOKEN), ({ index }, n) => [index, n * ROW]),
  );
  const cells = new Uint8Array(ROW * (rows.size + 1));
  for (const [at, row] of rows) {
    const token = tokenAt(pattern, at);
    for (let code = 0; code < ROW; code += 1) {
      if (token === STAR) cells[row + code] = STAR;
      else if (matchOne(pattern, at, token, code) !== NO_MATCH) cells[row + code] = ACCEPTED;
    }
  }
  lastTable = { pattern, cells, rows };
  return lastTable;
}

/**
 * Continues {@link matchesGlob} after a mismatch, about three times as fast. A read blocks only the leader, so a long one
 * could cause an election.
 */
function continueWithTable(
  { cells, rows }: Table,
  text: string,
  from: { readonly afterStar: number; readonly free: number },
  budget: MatchBudget,
): boolean {
  const { length } = text;
  if (textBytes.length < length) textBytes = new Uint8Array(length);
  const bytes = textBytes;
  for (let index = 0; index < length; index += 1) bytes[index] = text.charCodeAt(index);
  const lastRow = cells.length - ROW;
  const allowed = budget.comparisonsLeft;
  let excess = from.free > 0 ? -from.free : 0;
  let afterStar = rows.get(from.afterStar) ?? lastRow;
  let row = afterStar;
  for (let index = 0, starEnd = 0; index < length;) {
    const cell = cells[row + (bytes[index] ?? 0)];
    row += ROW;
    if (cell === ACCEPTED) index += 1;
    else if (cell === STAR) {
      if (row === lastRow) break;
      afterStar = row;
      excess += index - starEnd;
      starEnd = index;
    } else {
      excess += index - starEnd + 1;
      if (excess > allowed) break;
      row = afterStar;
      index = starEnd += 1;
    }
  }
  if (excess > 0) budget.comparisonsLeft -= excess;
  return excess <= allowed && (cells[row] === STAR ? row + ROW : row) === lastRow;
}

/** Returns a text that every match of the pattern contains. Searching for it is much faster than matching. */
export function requiredText(pattern: string): string {
  const [plain = ""] = pattern.split(/[[\\]/, 1);
  return plain.split(/[*?]/).reduce((best, part) => (part.length > best.length ? part : best));
}

/**
 * True if the ACL rule `glob` covers every key that matches `pattern`: the two are equal, or `pattern` extends a
 * prefix rule such as `orders:*`.
 */
export function covers(glob: string, pattern: string): boolean {
  return glob === pattern || (/^[^*?[\\]*\*$/.test(glob) && pattern.startsWith(glob.slice(0, -1)));
}
