/**
 * Tests that the suite wrapper and the runner never pass by accident. Each fixture shows one way in which a
 * test run can go wrong, and is run directly, as a unit test and as an end-to-end test.
 */
// runner: release
// runner: slow
import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { compile } from "./bundle.ts";
import { suite } from "./suite.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const fixture = (name: string): string =>
  fileURLToPath(new URL(`fixtures/${name}.ts`, import.meta.url));
/** The runner is bundled once, because these tests start it about forty times. */
const runner = await compile("test/support/run.ts");

interface Outcome {
  readonly code: number | null;
  readonly output: string;
  readonly lastLine: string;
}

/** Runs node in the way tests run, without what our own runner put into the environment. */
async function node(
  args: readonly string[],
  changes: Readonly<Record<string, string | undefined>> = {},
  onFirstOutput?: (child: ChildProcess) => Promise<void>,
): Promise<Outcome> {
  const env: NodeJS.ProcessEnv = { ...process.env, PAXLOCK_TEST_GRACE_MS: "8000", CI: "" };
  delete env["PAXLOCK_TEST_RESULTS"];
  delete env["ONLY"];
  Object.assign(env, changes);
  const loader = args[0]?.endsWith(".ts") === true ? ["--import", "tsx"] : [];
  const child = spawn(process.execPath, [...loader, ...args], { cwd: root, env });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  child.stderr.setEncoding("utf8").on("data", (text: string) => (output += text));
  child.stdout.once("data", () => void onFirstOutput?.(child));
  const code = await new Promise<number | null>((resolve) => child.once("close", resolve));
  return { code, output, lastLine: output.trimEnd().split("\n").at(-1) ?? "" };
}

const unit = (...names: string[]): Promise<Outcome> =>
  node([runner, "unit", ...names.map(fixture)]);

/** Runs the fixtures as end-to-end files, each in its own process, and skips the build. */
const endToEnd = async (...names: string[]): Promise<Outcome> =>
  node([runner, "e2e", ...names.map(fixture)], { PAXLOCK_TEST_BUILT: "1" });

/** True if the process no longer exists or is a zombie. */
function hasEnded(pid: number): boolean {
  try {
    return / Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return true;
  }
}

interface Expectation {
  readonly name: string;
  readonly lastLine: string;
  /** Text that the output must contain to explain the failure. */
  readonly says: string;
}

const failing: readonly Expectation[] = [
  { name: "fails", lastLine: "1 passed, 1 failed", says: "colour" },
  { name: "throws-text", lastLine: "0 passed, 1 failed", says: "just text" },
  { name: "never-settles", lastLine: "0 passed, 1 failed", says: "timed out after 100 ms" },
  {
    name: "clean-up-fails",
    lastLine: "1 passed, 1 failed",
    says: "cleaned up after the last test and an error",
  },
  { name: "exits", lastLine: "1 passed, 3 failed", says: "2 of 3 tests had not settled" },
  { name: "empty-suite", lastLine: "0 passed, 1 failed", says: "declares no test" },
  { name: "breaks-on-load", lastLine: "0 passed, 1 failed", says: "broken file" },
  { name: "rejects-late", lastLine: "0 passed, 2 failed", says: "unhandled" },
];

suite(
  "support/suite",
  (test) => {
    test("a file that passes ends with exit code 0", async () => {
      const { code, output } = await node([fixture("passes")]);

      assert.is(code, 0, output);
    });

    test("ONLY is rejected in CI, and elsewhere runs only the matching tests", async () => {
      const refused = await node([fixture("passes")], { CI: "true", ONLY: "one" });
      const focused = await node([fixture("fails")], { ONLY: "right" });

      assert.is(refused.code, 1);
      assert.match(refused.output, "not for CI");
      assert.is(focused.code, 0, focused.output);
    });
  },
  { timeoutMs: 60_000 },
);

suite(
  "support/run",
  (test) => {
    test("the runner ends with one line of totals for all files", async () => {
      const { code, lastLine, output } = await unit("passes", "fails");

      assert.is(code, 1);
      assert.is(lastLine, "3 passed, 1 failed");
      assert.is(output.match(/^\d+ passed, \d+ failed/gm)?.length, 1);
    });

    test("the list of failures has the error and its place", async () => {
      const { output } = await endToEnd("fails");

      assert.match(output, /^Failures:\n.*\n +\S.* \(at test\/support\/\S*fails\S*:\d+\)$/m);
    });

    test("the runner exits with code 0 when all tests pass", async () => {
      const { code, lastLine } = await unit("passes");

      assert.is(code, 0);
      assert.is(lastLine, "2 passed, 0 failed");
    });

    test("a passing test shows only its summary lines", async () => {
      const runs = [await unit("tells", "passes"), await endToEnd("tells", "passes")];

      for (const { code, output } of runs) {
        assert.is(code, 0, output);
        assert.match(output, "      summary: 3 of 3 measured\n");
        assert.not.match(output, "by the way");
      }
    });

    for (const { name, lastLine, says } of failing) {
      test(`a faulty test file fails, however it is run: ${name}`, async () => {
        const [itself, unitFile, endToEndFile] = await Promise.all([
          node([fixture(name)]),
          unit(name),
          endToEnd(name),
        ]);

        assert.is(itself.code, 1, itself.output);
        assert.is(unitFile.code, 1, unitFile.output);
        assert.is(unitFile.lastLine, lastLine, unitFile.output);
        assert.match(unitFile.output, says);
        assert.is(endToEndFile.code, 1, endToEndFile.output);
        assert.match(endToEndFile.lastLine, /^[01] passed, [123] failed$/);
        assert.match(endToEndFile.output, says);
      });
    }

    test("an end-to-end file that hangs is killed, and the next one runs", async () => {
      const { lastLine, output } = await endToEnd("spins", "leaves-process", "leaks", "passes");

      // The failures: two unfinished tests, the kill, the leftover process, and the leaked timer.
      assert.is(lastLine, "4 passed, 5 failed", output);
      assert.match(output, /left running: \d+/);
    });

    test("a file without a suite is a failure", async () => {
      const { code, lastLine, output } = await unit("empty-file");

      assert.is(code, 1);
      assert.is(lastLine, "0 passed, 1 failed", output);
    });

    test("a file that dies takes no other file with it", async () => {
      const { lastLine, output } = await unit("exits", "breaks-on-load", "passes", "rejects-late");

      assert.is(lastLine, "3 passed, 6 failed", output);
    });

    test("a test that blocks the thread is killed, and the tests after it count as failed", async () => {
      const { code, lastLine, output } = await unit("spins", "passes");

      assert.is(code, 1);
      assert.is(lastLine, "2 passed, 3 failed", output);
      assert.match(output, /killed: no test settled for \d+ ms/);
    });

    test("a file that leaks a timer or a process fails", async () => {
      const timer = await unit("leaks");
      const child = await unit("leaves-process");

      assert.is(timer.lastLine, "1 passed, 1 failed", timer.output);
      assert.match(timer.output, "left open: Timeout");
      assert.is(child.lastLine, "1 passed, 1 failed", child.output);
      const pid = Number(/left running: (\d+)/.exec(child.output)?.[1]);
      assert.ok(pid > 0, child.output);
      // The process was killed, but may take a moment to exit.
      for (let looks = 0; looks < 500 && !hasEnded(pid); looks += 1) await sleep(10);
      assert.ok(hasEnded(pid));
    });

    test("repeated signals do not interrupt the runner while it stops its tests", () =>
      withTemporaryDirectory(async (directory) => {
        const args = [runner, "unit", fixture("passes"), fixture("spins")];
        const env = { TMPDIR: directory, PAXLOCK_TEST_GRACE_MS: "60000" };
        const { lastLine, output } = await node(args, env, async (child) => {
          while (child.kill("SIGTERM")) await nextTurn();
        });

        assert.match(output, "stopped by SIGTERM");
        assert.match(lastLine, /^\d passed, 1 failed$/, output);
        assert.not.match(readdirSync(directory).join(), "paxlock-run-");
      }));

    test("no tests at all is a failure", async () => {
      const { code, lastLine } = await node([runner, "unit", "no/such/path"]);

      assert.is(code, 1);
      assert.is(lastLine, "0 passed, 1 failed");
    });

    test("a missing program skips its tests with the package's name, and fails in CI", async () => {
      const args = [runner, "unit", fixture("needs-program")];
      const local = await node([...args, fixture("passes")], { PATH: "" });
      const alone = await node(args, { PATH: "" });
      const ci = await node(args, { PATH: "", CI: "true" });

      assert.is(local.code, 0, local.output);
      assert.is(local.lastLine, "2 passed, 0 failed, 2 skipped");
      assert.match(local.output, "redis-server is not installed (apt-get install redis-server)");
      assert.is(alone.code, 1, "nothing but skipped tests proves nothing");
      assert.is(ci.code, 1);
      assert.is(ci.lastLine, "0 passed, 2 failed", ci.output);
      assert.match(ci.output, "apt-get install redis-server");
    });

    test("tests that are unavailable in a checkout are skipped with the reason, also in CI", async () => {
      const args = [runner, "unit", fixture("unavailable"), fixture("passes")];
      const { code, lastLine, output } = await node(args, { CI: "true" });

      assert.equal([code, lastLine], [0, "2 passed, 0 failed, 1 skipped"], output);
      assert.match(output, "skipped: the history lacks a commit");
    });

    test("an unknown mode is a failure", async () => {
      assert.is((await node([runner, "unitt"])).lastLine, "0 passed, 1 failed");
    });
  },
  { timeoutMs: 180_000 },
);
