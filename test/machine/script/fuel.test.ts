/** The metered interpreter ends every script in time, and at the same point on every replica. */
// runner: slow
import * as assert from "uvu/assert";
import { createLuaEngine } from "../../../src/machine/script/engine.ts";
import type { LuaModule } from "../../../src/machine/script/lua-module.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { suite } from "../../support/suite.ts";
import { heavyInstructions } from "./extreme-scripts.ts";
import { scriptProgram } from "./generator/programs.ts";
import { runProgram } from "./generator/run.ts";
import { luaModule, newEngine, runScript, shaOf } from "./script-fixture.ts";

const engine = await newEngine();

/** A tenant's limit, which ends a script sooner than the general one. */
const TENANT = { call: (): null => null, tenantStepsMax: 1_000_000 };

function replyOf(body: string): string {
  return runProgram(engine, scriptProgram("", body)).reply;
}

suite(
  "script/fuel",
  (test) => {
    test("the work inside an instruction or library call counts", () => {
      for (const body of heavyInstructions)
        assert.match(JSON.stringify(runScript(engine, { body }, TENANT)), /aborted.*steps/, body);
    });

    test("an error handler that repeats a deep recursion does not overflow the stack, even in an old log", () => {
      for (const action of [
        "local t = {} t.self = t cjson.encode(t)",
        "cjson.decode(('['):rep(2000))",
        "string.find(('a'):rep(300), ('a?'):rep(300))",
        "local t = {[{}] = 1} for i = 1, 15 do t = {t} end cmsgpack.pack(t)",
      ]) {
        assert.match(
          replyOf(`local function f() ${action} end return {xpcall(f, f)}`),
          /error in error handling|exceeded/,
          action,
        );
      }
    });

    test("a caught error leaves the whole nesting depth to later calls", () => {
      const body = `pcall(cjson.decode, ('['):rep(900)) return #cjson.decode(('['):rep(1000) .. (']'):rep(1000))`;

      assert.is(replyOf(body), '["1"]');
    });

    test("no operation keeps the payload of a NaN", () => {
      const body = `local a, b = struct.unpack('>dd', struct.pack('>I4I4I4I4', 0x7ff80000, 1, 0x7ff80000, 2))
      return bit.bor(a, -a, a + b, a * b, a / b, a % b, a ^ b, math.max(a, b), math.sqrt(b), tonumber('nan(5)') or 0)`;

      assert.is(replyOf(body), '["0"]');
    });

    test("a variadic function with many parameters does not overwrite the heap", () => {
      const parameters = Array.from({ length: 190 }, (_, index) => `p${index}`).join();
      const body = `local function f(${parameters}, ...) return 1 end
      local kept = {} for i = 1, 300 do kept[i] = ('x'):rep(i) coroutine.wrap(f)() end
      return #table.concat(kept):match('x*')`;

      assert.is(replyOf(body), '["45150"]');
    });

    test("a script finds the same bytes in the whole memory, whatever ran before it", async () => {
      const compiled = await luaModule;
      let memory = (): string => "";
      const observed: LuaModule = {
        instantiate: (...args) => {
          const instance = compiled.instantiate(...args);
          memory = () => shaOf(instance.readText(0, 16 * 1024 * 1024));
          return instance;
        },
      };
      const own = createLuaEngine(observed, { hashes: HASHES, redisVersion: "7.2.4" });
      const probe = (): string => (runScript(own, { body: "return 1" }), memory());
      const expected = probe();

      for (const body of [
        "return 1.5 .. cjson.encode({('x'):rep(5000)})",
        "local function f() pcall(f) end f()",
        "local t = {} while true do t = {t, ('x'):rep(9000) .. #t, {}} end",
        "local t = {} for i = 1, 1e6 do t[i] = i .. ('x'):rep(30000) end",
        `return '${"x".repeat(100_000)}'`,
        "x = = 1",
      ]) {
        runScript(own, { body }, TENANT);
        assert.is(probe(), expected, body.slice(0, 80));
      }
    });

    test("a script whose compiled code barely fits in the memory gets a reply", () => {
      let [fits, tooBig] = [100, 400];
      while (tooBig - fits > 1) {
        const count = (fits + tooBig) >> 1;
        const body =
          `local f ${`f = function() return a${"<a".repeat(1_000)} end `.repeat(count)}`.padEnd(
            1_040_000,
          );
        if (replyOf(body).includes("too big")) tooBig = count;
        else fits = count;
      }
      assert.ok(fits > 100 && tooBig < 400, "the search has reached the limit");
    });

    test("compilation counts in a transaction, whether it fails, succeeds or is cached", () => {
      for (const end of ["", "x"]) {
        const request = Array.from({ length: 40 }, (_, index) => [
          "EVAL",
          `local x = ${index} return ${"x or ".repeat(2_000)}${end}`,
          "0",
        ]);
        const [cold, warm] = [0, 1].map(() =>
          runProgram(engine, { subject: "", setUp: [], request }),
        );

        assert.match(cold?.reply ?? "", /EXECABORT.*steps/);
        assert.equal(warm, cold);
      }
    });
  },
  { timeoutMs: 60_000 },
);
