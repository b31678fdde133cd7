/** A quick series of generated programs. `npm run bench:scripts` runs long ones, and also measures time. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { nested } from "./extreme-scripts.ts";
import { Choices } from "./generator/choices.ts";
import { OtherNode } from "./generator/other-node.ts";
import { describe, programMakers, scriptProgram } from "./generator/programs.ts";
import { runProgram } from "./generator/run.ts";
import { newEngine } from "./script-fixture.ts";

suite(
  "script/generated programs",
  (test) => {
    test("the deepest scripts leave a third of the stack free", async () => {
      const warm = await newEngine();
      const cold = new OtherNode(process.execPath);
      const encodes = [0, 65, 100, 150, 195].map(
        (depth) => `local t = {} t[1] = t
        local function f(n) if n == 0 then return cjson.encode(t) end return coroutine.wrap(f)(n - 1) end f(${depth})`,
      );
      try {
        for (const body of [
          ...encodes,
          ...nested,
          "xpcall(error, loadstring)",
          "xpcall(error, function() return missing end)",
        ]) {
          const program = scriptProgram("", body);
          assert.equal(await cold.run(program), runProgram(warm, program), body);
        }
      } finally {
        cold.stop();
      }
    });

    test("for every function and command, apply does not throw, and cold and warm engines agree", async () => {
      const makers = await programMakers();
      const warm = await newEngine();
      // In CI, this process and the `node` on the PATH have different versions.
      const cold = new OtherNode("node");
      const subjects = new Set<string>();
      try {
        for (const [index, make] of [...makers, ...makers].entries()) {
          const program = make(new Choices(index), index % 9 === 0 ? Infinity : 3);
          subjects.add(program.subject);
          const expected = await cold.run(program);
          assert.equal(runProgram(warm, program), expected, describe(program));
        }
      } finally {
        cold.stop();
      }
      for (const name of ["table.maxn", "cjson.encode", "ZADD", "LOCK.ACQUIRE"])
        assert.ok(subjects.has(name), name);
    });
  },
  { timeoutMs: 600_000 },
);
