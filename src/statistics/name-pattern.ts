/**
 * Reduces a lock's name to a glob pattern that matches it, by replacing its IDs with `*`.
 *
 * A name consists of words, which are runs of letters, digits and non-ASCII bytes. A word is an ID if it contains a
 * digit, or is a long hexadecimal number or a UUID. Letters before a final number stay, as in `user*`. A short first
 * word with one digit, such as `s3` or `app2`, also stays, because it is usually a namespace. So does a word such
 * as `syncS3Buckets`. IDs that are joined by `-`, `_` or `.` share one `*`.
 */
import { NAME_PATTERN_BYTES_MAX } from "../base/limits.ts";

const SEPARATOR = 0;
const DIGIT = 1;
const HEX_LETTER = 2;
const OTHER_LETTER = 4;

const CLASSES = Uint8Array.from({ length: 256 }, (_, code) => {
  const character = String.fromCharCode(code);
  if (/\d/.test(character)) return DIGIT;
  if (/[a-f]/i.test(character)) return HEX_LETTER;
  return code >= 0x80 || /[g-z]/i.test(character) ? OTHER_LETTER : SEPARATOR;
});

const GLOB_SYNTAX = Uint8Array.from({ length: 257 }, (_, code) =>
  Number("*?[]\\".includes(String.fromCharCode(code))),
);

const STAR = 0x2a;
const BACKSLASH = 0x5c;
const DASH = 0x2d;
const DOT = 0x2e;
const UNDERSCORE = 0x5f;
/** Differs from every byte, including a literal `*`. */
const WILDCARD = 0x100;

const UUID_LENGTH = 36;
const HEX_ID_LENGTH_MIN = 8;
const NAMESPACE_LENGTH_MAX = 8;
/** The rest of a longer name counts as an ID, which limits the time per name. */
const SCANNED_MAX = 256;

/** Camel case with one short number, after which a new word starts. Few random IDs have this form. */
const IDENTIFIER = /^[A-Z]?[a-z]{2,}(?:[A-Z][a-z]{2,})*[A-Z]{0,3}\d+(?:[A-Z][a-z]{2,})+$/;

/** Identifies the pattern of a name without building it. The result is a small integer for V8. */
export function patternHash(name: string): number {
  return scan(name, null) >> 2;
}

export function patternOf(name: string): string {
  const codes: number[] = [];
  scan(name, codes);
  const bytes: number[] = [];
  for (const code of codes) {
    if (GLOB_SYNTAX[code] === 1) bytes.push(BACKSLASH);
    bytes.push(code === WILDCARD ? STAR : code);
  }
  return String.fromCharCode(...bytes);
}

/** Returns a name of the pattern, with `id` in place of each wildcard. */
export function exampleOf(pattern: string, id: string): string {
  return pattern.replaceAll(/\\([^])|\*/g, (_, escaped?: string) => escaped ?? id);
}

/** One step of FNV-1a. */
function mix(hash: number, code: number): number {
  return Math.imul(hash ^ code, 0x0100_0193);
}

/** Returns the hash of the pattern, and appends its characters to `codes`. This runs for every sample. */
function scan(name: string, codes: number[] | null): number {
  const end = Math.min(name.length, SCANNED_MAX);
  let hash = 0x811c_9dc5 | 0;
  let length = 0;
  /** The position after the last ID, and the hash up to there. */
  let idEnd = -2;
  let idHash = 0;
  let at = 0;
  while (at < end && length < NAME_PATTERN_BYTES_MAX) {
    const start = at;
    let code = name.charCodeAt(at);
    let kind = CLASSES[code & 0xff] as number;
    if (kind === SEPARATOR) {
      hash = mix(hash, code);
      codes?.push(code);
      length += 1;
      at += 1;
      continue;
    }
    let letters = 0;
    let lettersHash = hash;
    while (kind > DIGIT) {
      letters |= kind;
      lettersHash = mix(lettersHash, code);
      at += 1;
      code = at < end ? name.charCodeAt(at) : 0;
      kind = CLASSES[code & 0xff] as number;
    }
    let keptEnd = at;
    let laterLetters = 0;
    let digits = 0;
    while (kind !== SEPARATOR) {
      laterLetters |= kind & ~DIGIT;
      digits += kind & DIGIT;
      at += 1;
      kind = at < end ? (CLASSES[name.charCodeAt(at) & 0xff] as number) : SEPARATOR;
    }
    const isHex = ((letters | laterLetters) & OTHER_LETTER) === 0;
    let isId = digits > 0 || (isHex && at - start >= HEX_ID_LENGTH_MIN);
    if (
      (start === 0 && digits === 1 && keptEnd > 0 && at < end && isNamespace(at, isHex)) ||
      (laterLetters !== 0 && digits <= 3 && !isHex && IDENTIFIER.test(name.slice(start, at)))
    ) {
      for (; keptEnd < at; keptEnd += 1) lettersHash = mix(lettersHash, name.charCodeAt(keptEnd));
      isId = false;
    } else if (isId && (isHex || laterLetters !== 0)) {
      keptEnd = start;
      if (isHex && at - start === HEX_ID_LENGTH_MIN && isUuid(name, start))
        at = start + UUID_LENGTH;
    }
    if (length + keptEnd - start > NAME_PATTERN_BYTES_MAX) {
      at = start;
      break;
    }
    if (keptEnd > start) {
      hash = lettersHash;
      length += keptEnd - start;
      if (codes !== null) for (let i = start; i < keptEnd; i += 1) codes.push(name.charCodeAt(i));
    }
    if (!isId) continue;
    if (keptEnd === idEnd + 1 && joinsIds(name.charCodeAt(idEnd))) {
      hash = idHash;
      codes?.pop();
      length -= 1;
    } else {
      hash = mix(hash, WILDCARD);
      codes?.push(WILDCARD);
      length += 1;
    }
    idEnd = at;
    idHash = hash;
  }
  if (at >= name.length || at === idEnd) return hash;
  codes?.push(WILDCARD);
  return mix(hash, WILDCARD);
}

function isNamespace(length: number, isHex: boolean): boolean {
  return length <= (isHex ? 3 : NAMESPACE_LENGTH_MAX);
}

function joinsIds(code: number): boolean {
  return code === DASH || code === UNDERSCORE || code === DOT;
}

/** The first group is known to be hexadecimal. A later one may have no digit, so the dashes decide. */
function isUuid(name: string, start: number): boolean {
  return (
    start + UUID_LENGTH <= name.length &&
    name.charCodeAt(start + 8) === DASH &&
    name.charCodeAt(start + 13) === DASH &&
    name.charCodeAt(start + 18) === DASH &&
    name.charCodeAt(start + 23) === DASH
  );
}
