/** Converts what a user types into the escaped form that the API expects. */

/** A search with a wildcard is a glob pattern. Any other search is a part of a name. */
export function isPattern(search: string): boolean {
  return /[*?[]/.test(search);
}

/** `\xNN` and `\\` mean what they do in displayed names. Any other backslash means itself. */
export function escaped(text: string): string {
  return text.replace(/\\x[0-9a-f]{2}|\\\\?/g, (found) => (found.length === 4 ? found : "\\\\"));
}

export function globOf(search: string): string {
  if (isPattern(search)) return escaped(search);
  // The glob needs its own escape before each backslash.
  return `*${escaped(search).replaceAll("\\\\", "\\\\\\\\")}*`;
}

/** Encodes a key for a URL path. Browsers remove the path segments `.` and `..`, even if they are percent-encoded. */
export function pathSegment(key: string): string {
  return encodeURIComponent(/^\.\.?$/.test(key) ? key.replaceAll(".", "\\x2e") : key);
}

/** True if the history has shortened this key to its beginning and a hash. Such a key cannot be looked up. */
export function isShortened(key: string): boolean {
  return key.replaceAll("\\\\", "").includes("\\#");
}
