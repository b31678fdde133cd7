/** Every recording passes through every part that guesses whether a key is a lock. `ONLY=name` selects recordings. */
// runner: slow
import * as assert from "uvu/assert";
import { readResults } from "../libraries/results.ts";
import { suite } from "../support/suite.ts";
import { EXCEPTIONS, PARTS } from "./exceptions.ts";
import { examine } from "./parts.ts";
import { readRecordings } from "./recording.ts";

const RECORDINGS = readRecordings();

suite("corpus", (test) => {
  test("every tested library is recorded in its tested version", () => {
    const recorded = new Set(RECORDINGS.map(({ library, version }) => `${library} ${version}`));
    const tested = readResults()
      .filter(({ language }) => language !== "shell")
      .map(({ library, version }) => `${library === "redis" ? "redis-py" : library} ${version}`);

    assert.equal(
      [...new Set(tested)].filter((one) => !recorded.has(one)),
      [],
    );
  });

  test("every exception concerns a recording", () => {
    for (const { recordings } of EXCEPTIONS)
      assert.ok(
        RECORDINGS.some(({ name }) => recordings.test(name)),
        String(recordings),
      );
  });

  for (const recording of RECORDINGS) {
    const { name, isLock } = recording;
    test(`${name} is treated as a ${isLock ? "lock" : "look-alike"}`, () => {
      const findings = examine(recording);
      const excused = new Set<string>(
        EXCEPTIONS.flatMap(({ recordings, rules }) => (recordings.test(name) ? rules : [])),
      );
      const wrong = PARTS.flatMap((part) =>
        Object.entries(findings[part]).flatMap(([rule, evidence]) => {
          const cell = `${part} ${rule}`;
          if (excused.has(cell)) return evidence === null ? `${cell}: needs no exception` : [];
          return evidence === null ? [] : `${cell}: ${evidence}`;
        }),
      );

      assert.ok(wrong.length === 0, wrong.join("\n"));
    });
  }
});
