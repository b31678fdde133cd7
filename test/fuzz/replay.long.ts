/** Runs each fuzz target on its samples, on its earlier findings and on seeded mutations. It does not need Jazzer.js. */
import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { buildTarget, TARGETS } from "./build.ts";
import { PLANTED_BUGS } from "./planted-bugs.ts";
import type { FuzzTarget } from "./target.ts";
import { bytesOf, ROOT } from "./target.ts";

const MUTATIONS = 200;

function findingsOf(target: string): Buffer[] {
  const directory = join(import.meta.dirname, "findings", target);
  const names = existsSync(directory) ? readdirSync(directory).sort() : [];
  return names.map((name) => readFileSync(join(directory, name)));
}

/** Overwrites a byte, or replaces a few bytes with a word or with nothing. */
function mutated(sample: Uint8Array, words: readonly string[], random: Prng): Buffer {
  const at = random.below(sample.length);
  const [inserted, removed] = random.chance(2, 3)
    ? [Buffer.of(random.below(256)), 1]
    : [bytesOf(random.pick(["", ...words])), random.below(4)];
  return Buffer.concat([sample.subarray(0, at), inserted, sample.subarray(at + removed)]);
}

suite("fuzz/replay", (test) => {
  for (const target of TARGETS) {
    test(`no known or mutated input crashes the target ${target}`, async () => {
      mkdirSync(join(ROOT, ".tmp"), { recursive: true });
      const { fuzz, samples, words } = await withTemporaryDirectory(
        async (directory) =>
          (await import(pathToFileURL(await buildTarget(target, directory)).href)) as FuzzTarget,
        join(ROOT, ".tmp"),
      );
      const [valid, dictionary, random] = [samples(), words?.() ?? [], new Prng(target)];
      const mutations = Array.from({ length: MUTATIONS }, () =>
        mutated(random.pick(valid), dictionary, random),
      );

      for (const input of [...valid, ...findingsOf(target), ...mutations]) {
        try {
          fuzz(Buffer.from(input));
        } catch (cause) {
          const hex = Buffer.from(input).toString("hex").slice(0, 1_200);
          throw new Error(`${String((cause as Error).stack)}\nthe input starts with ${hex}`, {
            cause,
          });
        }
      }
    });
  }

  test("every target has a planted bug that still fits the source", () => {
    assert.equal([...PLANTED_BUGS.keys()].sort(), TARGETS.toSorted());
    for (const { file, find } of PLANTED_BUGS.values())
      assert.is(readFileSync(join(ROOT, "src", file), "utf8").split(find).length, 2, find);
  });
});
