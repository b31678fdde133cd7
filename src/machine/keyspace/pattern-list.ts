/**
 * Lists of key patterns, as options take them: glob patterns separated by commas.
 *
 * Spaces around a pattern are ignored. A comma does not separate after a backslash, in a `[class]` or in a `{hash tag}`.
 * The state machine uses these rules for the history settings, so a change needs a feature level.
 */
import { matchesGlob } from "./glob.ts";

const UNIT = String.raw`(?:\\[^]|\[(?:\\[^]|[^\]\\])*\]|\{[^{}]*\}|[^, \t\r\n])`;
const PATTERN = new RegExp(String.raw`${UNIT}(?:[ \t]*${UNIT})*`, "g");

/** Returns the distinct patterns of a list. */
export function splitPatterns(list: string): string[] {
  return [...new Set(list.match(PATTERN))];
}

/**
 * Like {@link splitPatterns}, for options whose value may also be one pattern with a comma. The whole value is the last
 * pattern unless the first one covers it, so `city:Paris,FR:*` also selects the keys with that prefix.
 */
export function selectingPatterns(list: string): string[] {
  const patterns = splitPatterns(list);
  const [first] = patterns;
  const isCovered = first !== undefined && list.startsWith(first) && /^[^[\\]*\*$/.test(first);
  return isCovered || first === list ? patterns : [...patterns, list];
}

/** True if the key matches one of the {@link selectingPatterns}. */
export function matchesPatternList(list: string, key: string): boolean {
  return matchesGlob(list, key) || splitPatterns(list).some((one) => matchesGlob(one, key));
}
