/** Converts what a user types into the escaped form that the API expects. */
import { covers, GLOB_TOKEN, matchesGlob } from "../../../machine/keyspace/glob.ts";

/** A request carries this many bytes of a glob. That is below the server's limit, and keeps its matching cheap. */
const SENT_BYTES_MAX = 256;

/** A search with `*` is a glob pattern. Any other search is a part of a name, in any case. */
function isPattern(search: string): boolean {
  return search.includes("*");
}

/** `\xNN` and `\\` mean what they do in displayed names. Any other backslash means itself. */
export function escaped(text: string): string {
  return text.replace(/\\x[0-9a-f]{2}|\\\\?/g, (found) => (found.length === 4 ? found : "\\\\"));
}

export function globOf(search: string): string {
  if (isPattern(search)) return escaped(search);
  const literal = escaped(search).replace(/\\x..|\\\\|[?[]|\p{L}/gu, (found) => {
    if (found.startsWith("\\x")) return found;
    if (/\p{L}/u.test(found)) return inAnyCase(found);
    return `\\\\${found}`;
  });
  return `*${literal}*`;
}

/** A glob compares bytes, so each byte that differs between the cases needs a class. */
function inAnyCase(letter: string): string {
  const [lower = [], upper = []] = [letter.toLowerCase(), letter.toUpperCase()].map((text) =>
    Array.from(new TextEncoder().encode(text), (byte) => `\\x${byte.toString(16)}`),
  );
  const isPair = [letter.toLowerCase(), letter.toUpperCase()].includes(letter);
  if (!isPair || lower.length !== upper.length) return letter;
  return lower.map((byte, at) => (byte === upper[at] ? byte : `[${byte}${upper[at]}]`)).join("");
}

/** Converts escaped text to a string with one character per byte. */
export function bytesOf(text: string): string {
  return text.replaceAll(/\\x([\da-f]{2})|\\\\|\P{ASCII}/gu, (found, hex?: string) => {
    if (hex !== undefined) return String.fromCharCode(parseInt(hex, 16));
    return found === "\\\\" ? "\\" : String.fromCharCode(...new TextEncoder().encode(found));
  });
}

/** Returns a test for keys that match any of the globs. Globs and keys are in escaped form. */
export function matcherOf(globs: readonly string[]): (key: string) => boolean {
  const patterns = globs.map(bytesOf);
  return (key) => patterns.some((pattern) => matchesGlob(pattern, bytesOf(key)));
}

/**
 * Returns the globs to request, which may select more keys than `glob`. The server refuses a long glob, and one that
 * could select a key outside the user's `readable` patterns.
 */
export function requestedGlobs(glob: string, readable: readonly string[]): readonly string[] {
  let sent = "";
  for (const [token] of bytesOf(glob).matchAll(GLOB_TOKEN)) {
    const fits = sent.length + token.length < SENT_BYTES_MAX;
    sent += fits ? token : "*";
    if (!fits) break;
  }
  if (readable.length > 0 && !readable.some((rule) => covers(bytesOf(rule), sent))) return readable;
  return [
    sent.replace(/[^ -[\]-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`),
  ];
}

/** Encodes a key for a URL path. Browsers remove the path segments `.` and `..`, even if they are percent-encoded. */
export function pathSegment(key: string): string {
  return encodeURIComponent(/^\.\.?$/.test(key) ? key.replaceAll(".", "\\x2e") : key);
}

/** True if the history has shortened this key to its beginning and a hash. Such a key cannot be looked up. */
export function isShortened(key: string): boolean {
  return key.replaceAll("\\\\", "").includes("\\#");
}

/** A search that is longer than a shortened key has found that key by its hash, and is therefore its full text. */
export function withFullKey(key: string, search: string): string {
  if (!isShortened(key) || isPattern(search)) return key;
  const [start, bytes] = [bytesOf(key.slice(0, key.lastIndexOf("\\#"))), bytesOf(search)];
  return bytes.length > start.length && bytes.startsWith(start) ? search : key;
}
