/** The state machine uses parts of the descriptions. Adding a library must not change those of an existing feature level. */
import { createHash } from "node:crypto";
import * as assert from "uvu/assert";
import { FEATURE_LEVEL } from "../../../../src/machine/feature-level.ts";
import { LIBRARIES } from "../../../../src/machine/script/libraries/all.ts";
import { normalForm } from "../../../../src/machine/script/normal-form.ts";
import { suite } from "../../../support/suite.ts";

/** The digest of a released level never changes. */
const DIGESTS: Readonly<Record<number, string>> = { 18: "7430a56eddde", 19: "a8df0b18c42c" };

function digestAt(present: number): string {
  const scripts = LIBRARIES.flatMap(({ scripts }) => scripts).flatMap((script) => {
    const { sources = [], shas = [], program, level = 0, isUnlock = false } = script;
    const isNative = program !== undefined && level <= present;
    const names = [...shas, ...sources.map((source) => normalForm(source)?.text)];
    return isNative || isUnlock ? names.map((name) => `${isNative} ${isUnlock} ${name}`) : [];
  });
  // The first acquire pattern that matches counts, so their order matters.
  const patterns = LIBRARIES.flatMap(({ acquirePatterns = [] }) => acquirePatterns).map(
    ({ type, mode, needs, owner, ttl }) => [type, mode, ...needs, owner, ttl].join(" "),
  );
  const bookkeeping = LIBRARIES.flatMap(({ bookkeeping = [] }) => bookkeeping).flatMap(
    ({ kind, names, level = 0 }) => (level <= present ? `${kind} ${String(names)}` : []),
  );
  const text = JSON.stringify([scripts.sort(), patterns, bookkeeping.sort()]);
  return createHash("sha1").update(text).digest("hex").slice(0, 12);
}

suite("machine/script/libraries/log-format", (test) => {
  test("the native programs, acquire patterns and bookkeeping of a feature level never change", () => {
    for (let level = 18; level <= FEATURE_LEVEL; level += 1) {
      assert.is(
        digestAt(level),
        DIGESTS[level] ?? DIGESTS[Math.max(...Object.keys(DIGESTS).map(Number))],
        `level ${level} has changed: give the addition a new level, and list that level's digest`,
      );
    }
  });
});
