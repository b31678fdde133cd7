/** The result of a script does not depend on earlier scripts, even if those exceeded a limit. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { createLuaEngine } from "../../../src/machine/script/engine.ts";
import type { LuaImage, LuaModule } from "../../../src/machine/script/lua-module.ts";
import type { ScriptHost } from "../../../src/machine/script/port.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { suite } from "../../support/suite.ts";
import { breaches, nested } from "./extreme-scripts.ts";
import { luaModule, newEngine, RecordingHost, runScript } from "./script-fixture.ts";
import * as vectors from "./vectors.ts";

suite(
  "script/engine isolation",
  (test) => {
    test("no kind of script failure affects the next script", async () => {
      const engine = await newEngine();
      const fresh = await newEngine();
      const probe = {
        body: "local t = {} for i = 1, 20000 do t[i] = {i} end return {#t, KEYS[1], ARGV, tostring(redis)}",
        keys: ["k"],
        args: ["a"],
      };
      const expected = runScript(fresh, probe);

      for (const body of [...breaches.map(([each]) => each), ...nested, "x = = 1", "error('x')"]) {
        runScript(engine, { body });
        assert.equal(runScript(engine, probe), expected, body);
      }
    });

    test("results do not depend on the scripts that an engine has run before", async () => {
      const bodies = [
        ...Object.values(vectors).flatMap((calls) => calls.map(({ body }) => body)),
        ...breaches.map(([body]) => body).filter((body) => !body.includes("while")),
        ...nested,
      ];
      const old = await newEngine();
      fc.assert(
        fc.property(fc.array(fc.constantFrom(...bodies), { maxLength: 6 }), (history) => {
          for (const body of history) runScript(old, { body });
        }),
        { numRuns: 20 },
      );
      const young = await newEngine();

      for (const body of bodies) {
        const hosts = [new RecordingHost(), new RecordingHost()] as const;
        assert.equal(
          runScript(old, { body }, hosts[0]),
          runScript(young, { body }, hosts[1]),
          body,
        );
        assert.equal(hosts[0].calls, hosts[1].calls);
      }
    });

    test("results do not depend on memory contents outside the restored image", async () => {
      const compiled = await luaModule;
      // Fill the whole memory with 0xa5 before each restore.
      const dirtied: LuaModule = {
        instantiate: (makeLibrary) => {
          const instance = compiled.instantiate(makeLibrary);
          const garbage = "\xa5".repeat(16 * 1024 * 1024);
          const restore = instance.restore.bind(instance);
          return Object.assign(instance, {
            restore: (image: LuaImage) => {
              instance.writeText(0, garbage);
              restore(image);
            },
          });
        },
      };
      const clean = await newEngine();
      const dirty = createLuaEngine(dirtied, { hashes: HASHES, redisVersion: "7.2.4" });

      for (const body of [
        ...nested,
        ...breaches.map(([each]) => each).filter((each) => /memory|rep/.test(each)),
        "local t = {} for i = 1, 50000 do t[i] = {i} end return #t",
      ]) {
        assert.equal(runScript(dirty, { body }), runScript(clean, { body }), body);
      }
    });

    test("the point at which a script runs out of memory depends only on the script", async () => {
      const old = await newEngine();
      for (const [body] of breaches) runScript(old, { body });
      const young = await newEngine();
      // The script logs its progress until it is aborted.
      const body = "local t = {} for i = 1, 1e7 do t[i] = {i, tostring(i)} redis.log(0, i) end";
      const reached = [young, old].map((engine) => {
        let last = "";
        const host: ScriptHost = { call: () => null, log: (_, text) => void (last = text) };
        assert.is(runScript(engine, { body }, host).kind, "aborted");
        return last;
      });

      assert.is(reached[0], reached[1]);
      assert.ok(Number(reached[0]) > 10_000);
    });
  },
  { timeoutMs: 60_000 },
);
