/** `paxlock call` against a real node. */
import * as assert from "uvu/assert";
import { ManagedProcess } from "../../support/managed-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";

suite("cli/call", (test) => {
  test("it prints replies, reports errors and missing replies, and stops its input at the first error", async () => {
    await withPaxlock({}, async ({ port }) => {
      const call = async (...words: string[]): Promise<unknown[]> => {
        const { code, stdout, stderr } = await runPaxlock(["call", `--port=${port}`, ...words]);
        return [code, stdout + stderr];
      };
      const { command, args, env = {} } = paxlockCommand(["call", `--port=${port}`]);
      const input = '# a comment\nSET a "é \\x1b"\n\nINCR a\nSET b 1\n';
      const piped = new ManagedProcess({
        ...{ command: "sh", env },
        args: ["-c", 'printf %s "$0" | "$@"', input, command, ...args],
      });

      assert.is((await piped.waitForExit(30_000)).code, 1);
      assert.is(piped.stdout, "OK\n");
      assert.match(piped.stderr, /^paxlock: ERR value is not an integer/);
      assert.equal(await call("--", "EVAL", "return {ARGV[1], {1, {}}}", "0", "-x"), [
        0,
        "1) -x\n2) 1) 1\n   2) (empty array)\n",
      ]);
      assert.equal(await call("MGET", "a", "b"), [0, "1) é \\x1b\n2) (nil)\n"]);
      assert.equal(await call("INCRBY", "a", "-15", "--db", "3"), [0, "-15\n"]);
      assert.equal(await call("GET", "a", `--address=redis://127.0.0.1:${port}/3`), [0, "-15\n"]);
      assert.equal(await call("--timeout=2s", "BLPOP", "list", "0"), [
        69,
        "paxlock: no reply within 2000 ms; the command may have run\n",
      ]);
      assert.equal(await call(), [2, 'paxlock: the COMMAND is missing; see "paxlock help call"\n']);
    });
  });
});
