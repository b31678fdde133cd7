/**
 * Parses inline commands, such as those typed into `telnet`, by the rules of Redis's `sdssplitargs`.
 *
 * White space separates words. A quoted part may start anywhere in a word, but its closing quote must end the
 * word. Inside double quotes, `\n \r \t \b \a` and `\xHH` are escapes, and a backslash before any other
 * character is dropped. Inside single quotes, the only escape is `\'`.
 */
import type { LatinBuffer } from "./latin-buffer.ts";

const BACKSLASH = 92;
const DOUBLE_QUOTE = 34;
const SINGLE_QUOTE = 39;
const LETTER_X = 120;

/** Splits a line into words. Returns null if its quotes are unbalanced. */
export function splitInline(line: string): string[] | null {
  const words: string[] = [];
  // Words are collected in a buffer. V8 would store a string that is built one character at a time as a tree of
  // fragments, for as long as the key exists.
  const bytes = Buffer.allocUnsafe(line.length) as LatinBuffer;
  let filled = 0;
  let at = 0;
  for (;;) {
    while (isSpace(line.charCodeAt(at))) at += 1;
    if (at >= line.length) return words;
    const start = filled;
    let quote = 0;
    for (; at < line.length; at += 1) {
      const code = line.charCodeAt(at);
      if (quote === 0) {
        if (endsWord(code)) break;
        if (code === DOUBLE_QUOTE || code === SINGLE_QUOTE) quote = code;
        else bytes[filled++] = code;
      } else if (code === quote) {
        quote = 0;
        at += 1;
        if (at < line.length && !isSpace(line.charCodeAt(at))) return null;
        break;
      } else if (code !== BACKSLASH || at + 1 >= line.length) {
        bytes[filled++] = code;
      } else if (quote === SINGLE_QUOTE) {
        if (line.charCodeAt(at + 1) === SINGLE_QUOTE) at += 1;
        bytes[filled++] = line.charCodeAt(at);
      } else {
        const high = hexDigit(line.charCodeAt(at + 2));
        const low = hexDigit(line.charCodeAt(at + 3));
        if (line.charCodeAt(at + 1) === LETTER_X && high >= 0 && low >= 0) {
          bytes[filled++] = high * 16 + low;
          at += 3;
        } else {
          at += 1;
          bytes[filled++] = escaped(line.charCodeAt(at));
        }
      }
    }
    if (quote !== 0) return null;
    words.push(bytes.latin1Slice(start, filled));
  }
}

/** C's `isspace`: space, \t, \n, \v, \f, \r. */
function isSpace(code: number): boolean {
  return code === 32 || (code >= 9 && code <= 13);
}

/** As in Redis, \v and \f do not end a word. */
function endsWord(code: number): boolean {
  return code === 32 || code === 9 || code === 10 || code === 13;
}

function escaped(code: number): number {
  switch (String.fromCharCode(code)) {
    case "n":
      return 10;
    case "r":
      return 13;
    case "t":
      return 9;
    case "b":
      return 8;
    case "a":
      return 7;
    default:
      return code;
  }
}

/** The value of a hexadecimal digit, or -1. */
function hexDigit(code: number): number {
  if (code >= 48 && code <= 57) return code - 48;
  if (code >= 65 && code <= 70) return code - 55;
  if (code >= 97 && code <= 102) return code - 87;
  return -1;
}
