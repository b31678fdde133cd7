/** Reads commands and configurations from the manual. */
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";

/** Returns the passages of a page of the manual that match a global pattern. */
export function printed(page: string, pattern: RegExp): string[] {
  const found = readFileSync(new URL(`../../docs/${page}`, import.meta.url), "utf8").match(pattern);
  assert.ok(found, `${page} has no ${pattern}`);
  return found;
}
