/** Tests how the runner selects and schedules files. `../suite.e2e.ts` tests how it reports failures. */
// runner: slow
import { setImmediate as nextTurn } from "node:timers/promises";
import * as assert from "uvu/assert";
import { suite } from "../suite.ts";
import { planOf, type Mode } from "./plan.ts";
import { missingPrerequisite } from "./prerequisites.ts";
import { starvationNote } from "./progress.ts";
import { schedule } from "./schedule.ts";
import { shardOf } from "./shard.ts";
import { findTests, parseTestFile, type Tag, type TestFile } from "./test-files.ts";

const file = (name: string, ...tags: Tag[]): TestFile => ({ path: name, name, kind: "e2e", tags });

function namesIn(mode: Mode): string[] {
  const { unit, endToEnd, background } = planOf(mode, []);
  return [...unit, ...endToEnd, ...background].map(({ name }) => name).sort();
}

suite("support/runner", (test) => {
  test("a file has only the tags that it declares", () => {
    const source = "// runner: timed (measures latency)\n// runner: online\n";
    assert.equal(parseTestFile("a.e2e.ts", source).tags, ["timed", "online"]);
    assert.equal(parseTestFile("a.e2e.ts", "").tags, []);
  });

  test("a tag that is misspelt or would have no effect is an error", () => {
    assert.throws(() => parseTestFile("a.e2e.ts", "// runner: timd"), /invalid tag "timd"/);
    assert.throws(() => parseTestFile("a.test.ts", "// runner: timed"), /allows slow/);
  });

  test("every file belongs to exactly one of the quick, long and release suites", () => {
    assert.equal(
      [...namesIn("quick"), ...namesIn("long"), ...namesIn("release")].sort(),
      findTests([], ["test", "long", "e2e"]).map(({ name }) => name),
    );
  });

  test("a failure mentions the machine's load only if the runner alone cannot cause it", () => {
    assert.is(starvationNote(6, 2), "");
    assert.match(starvationNote(49.7, 2), "starved, with a load of 50 on 2 cores");
  });

  test("a Node.js that is too old for the linter stops only the modes that lint", () => {
    const quick = planOf("quick", []);
    for (const version of ["20.12.0", "22.11.0"]) {
      assert.match(String(missingPrerequisite(quick, version)), "oxlint needs Node.js");
      assert.is(missingPrerequisite({ ...quick, checks: ["typecheck"] }, version), null);
    }
    assert.is(missingPrerequisite(quick, "20.19.0"), null);
  });

  test("timed files run alone, timed-light files in pairs, and then the others, slow ones first", async () => {
    const files = [
      file("a"),
      file("b"),
      file("c", "slow"),
      file("l", "timed-light"),
      file("m", "timed-light"),
      file("t", "timed", "slow"),
      file("u", "timed"),
    ];
    const running = new Set<string>();
    const seen: string[] = [];
    const run = async ({ name }: TestFile): Promise<void> => {
      seen.push([...running.add(name)].join(""));
      await nextTurn();
      running.delete(name);
    };
    await schedule(files, run, async () => undefined);
    assert.equal(seen, ["t", "u", "l", "lm", "c", "ca", "cab"]);
  });

  test("more cores run more files at once, except timed ones", async () => {
    for (const [tag, expected] of [
      ["timed", 1],
      ["timed-light", 6],
      ["slow", 9],
    ] as const) {
      let [running, most] = [0, 0];
      const run = async (): Promise<void> => {
        running += 1;
        most = Math.max(most, running);
        await nextTurn();
        running -= 1;
      };
      await schedule(
        Array.from({ length: 20 }, () => file("a", tag)),
        run,
        async () => undefined,
        3,
      );
      assert.is(most, expected, tag);
    }
  });

  test("every file and check is in exactly one shard", () => {
    const plan = planOf("quick", []);
    const shards = ["1/3", "2/3", "3/3"].map((shard) => shardOf(plan, shard));
    const files = shards.flatMap((one) => [...one.unit, ...one.endToEnd, ...one.background]);
    assert.equal(files.map(({ name }) => name).sort(), namesIn("quick"));
    assert.equal(
      shards.flatMap(({ checks }) => checks),
      plan.checks,
    );
    for (const shard of ["0/3", "4/3", "1", "a/b"])
      assert.throws(() => shardOf(plan, shard), /--shard must be/);
  });

  test("a file stays in its shard when tags change or other files are removed", () => {
    const plan = planOf("release", [".e2e.ts"]);
    const namesOf = (endToEnd: typeof plan.endToEnd): string[] =>
      shardOf({ ...plan, endToEnd }, "1/2").endToEnd.map(({ name }) => name);
    const before = namesOf(plan.endToEnd);
    const retagged = plan.endToEnd.map((one, at) => (at % 3 === 0 ? { ...one, tags: [] } : one));
    assert.equal(namesOf(retagged), before);
    assert.equal(namesOf(plan.endToEnd.filter(({ name }) => name !== before[0])), before.slice(1));
  });

  test("no background worker starts before the timed files have finished", async () => {
    const seen: string[] = [];
    const note = (event: string) => async (): Promise<void> => void seen.push(event);
    const unitTests = nextTurn().then(note("unit"));
    await schedule([file("t", "timed")], note("timed"), note("background"), 1, unitTests);
    assert.equal(seen, ["unit", "timed", "background", "background"]);
  });

  test("without timed files, two background workers run at once", async () => {
    const seen: string[] = [];
    const backgroundLane = async (): Promise<void> => {
      seen.push("start");
      await nextTurn();
      seen.push("end");
    };
    await schedule([], async () => undefined, backgroundLane);
    assert.equal(seen, ["start", "start", "end", "end"]);
  });
});
