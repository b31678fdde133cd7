/** Converts what a user types into the escaped form that the API expects. */

/** A longer search is case-sensitive, because its glob would exceed the server's limit. */
const CASELESS_LENGTH_MAX = 60;

/** A search with `*` is a glob pattern. Any other search is a part of a name, in any case. */
export function isPattern(search: string): boolean {
  return search.includes("*");
}

/** `\xNN` and `\\` mean what they do in displayed names. Any other backslash means itself. */
export function escaped(text: string): string {
  return text.replace(/\\x[0-9a-f]{2}|\\\\?/g, (found) => (found.length === 4 ? found : "\\\\"));
}

export function globOf(search: string): string {
  if (isPattern(search)) return escaped(search);
  const isCaseless = search.length <= CASELESS_LENGTH_MAX;
  const literal = escaped(search).replace(/\\x..|\\\\|[?[]|\p{L}/gu, (found) => {
    if (found.startsWith("\\x")) return found;
    if (/\p{L}/u.test(found)) return isCaseless ? inAnyCase(found) : found;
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

/** Encodes a key for a URL path. Browsers remove the path segments `.` and `..`, even if they are percent-encoded. */
export function pathSegment(key: string): string {
  return encodeURIComponent(/^\.\.?$/.test(key) ? key.replaceAll(".", "\\x2e") : key);
}

/** True if the history has shortened this key to its beginning and a hash. Such a key cannot be looked up. */
export function isShortened(key: string): boolean {
  return key.replaceAll("\\\\", "").includes("\\#");
}
