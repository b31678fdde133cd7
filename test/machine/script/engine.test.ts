/** Script behaviour that cannot be compared with Redis: resource limits, and isolation between runs. */
// runner: slow
import * as assert from "uvu/assert";
import { SCRIPT_STEPS_MAX } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { ScriptHost } from "../../../src/machine/script/port.ts";
import { suite } from "../../support/suite.ts";
import { breaches, nested } from "./extreme-scripts.ts";
import { newEngine, RecordingHost, runScript, ScriptNode, shaOf } from "./script-fixture.ts";

suite(
  "script/engine",
  (test) => {
    test("a script that exceeds a limit is aborted with an error that names the limit, and pcall cannot catch it", async () => {
      const engine = await newEngine();

      for (const [body, word] of breaches) {
        const { kind, reply } = runScript(engine, { body });
        assert.is(kind, "aborted", body);
        assert.match(JSON.stringify(reply), word, body);
      }
    });

    test("a script within its bounds is not aborted", async () => {
      const engine = await newEngine();
      const rounds = Math.floor(SCRIPT_STEPS_MAX / 5);

      const outcome = runScript(engine, { body: `for i = 1, ${rounds} do end return 1` });

      assert.equal(outcome, { kind: "done", reply: 1 });
    });

    test("a script aborted by a limit is rolled back, but a script that raises an error keeps its writes", async () => {
      const node = new ScriptNode(await newEngine());
      node.eval({ body: "return redis.call('set', 'k', 'before')" });

      node.eval({ body: "redis.call('set', 'k', 'aborted') while true do end" });
      assert.is(node.eval({ body: "return redis.call('get', 'k')" }), "before");
      node.eval({ body: "redis.call('set', 'k', 'failed') error('x')" });
      assert.is(node.eval({ body: "return redis.call('get', 'k')" }), "failed");
    });

    test("deep nesting raises a Lua error long before the native stack overflows", async () => {
      const engine = await newEngine();
      // Half of the stack is gone when the engine is called.
      const deep = (frames: number, body: string): ReturnType<typeof runScript> =>
        frames === 0 ? runScript(engine, { body }) : deep(frames - 1, body);

      for (const body of nested) {
        const shallow = runScript(engine, { body });
        assert.equal(deep(3500, body), shallow, body);
      }
    });

    test("a library function takes more arguments than fit on the native stack", async () => {
      const many = `local function many(n) if n > 0 then return ${"65, ".repeat(200)} many(n - 1) end end`;
      const body = `${many} return string.char(many(700))`;

      const outcome = runScript(await newEngine(), { body });

      assert.equal(outcome, { kind: "done", reply: "A".repeat(140_000) });
    });

    test("a script that fell out of the cache of compiled ones is compiled again", async () => {
      const engine = await newEngine();
      const bodies = Array.from({ length: 600 }, (_, at) => `return ${at}`);

      for (const body of bodies) runScript(engine, { body });

      for (const [at, body] of bodies.entries()) {
        assert.equal(runScript(engine, { body }), { kind: "done", reply: at });
      }
    });

    test("changes that a script makes to the Lua environment are invisible to the next script", async () => {
      const engine = await newEngine();
      for (const body of [
        "getmetatable('').__index = function() return 'hacked' end",
        "KEYS.x = 1 ARGV.x = 1",
        "local t = redis t.call = nil",
        "table.insert(KEYS, 'more')",
        "redis.setresp(3)",
      ]) {
        runScript(engine, { body });
      }

      const probe =
        "return {('x'):upper(), tostring(KEYS.x), #KEYS, type(redis.call), redis.call('get','k')}";
      const { reply } = runScript(engine, { body: probe });
      assert.equal(reply, ["X", "nil", 0, "function", null]);
    });

    test("scripts see no memory addresses, and no iteration order depends on one", async () => {
      const engine = await newEngine();
      const show =
        "return {tostring({}), tostring(print or redis.call), tostring(coroutine.create(function() end))}";
      const { reply } = runScript(engine, { body: show.replace("print or ", "") });
      assert.equal(reply, [
        "table: 0x000000000000",
        "function: 0x000000000000",
        "thread: 0x000000000000",
      ]);

      for (const key of ["{}", "redis.call", "coroutine.create(function() end)"]) {
        const { reply: refused } = runScript(engine, {
          body: `for k in pairs({a = 1, [${key}] = 2}) do end`,
        });
        assert.match(JSON.stringify(refused), "not deterministic", key);
      }
    });

    test("math.random differs from run to run but not between replicas, and a seed lasts for one run", async () => {
      const body = "return {math.random(1e9), math.random(1e9)}";
      const busy = await newEngine();
      const [one, other] = [new ScriptNode(busy), new ScriptNode(await newEngine())];
      const seen = new Set<string>();
      for (let run = 0; run < 20; run += 1) {
        // The engine also serves other groups.
        runScript(busy, { body: "math.randomseed(7) return math.random(10)" });
        const reply = one.eval({ body });
        assert.equal(other.eval({ body }), reply);
        for (const number of reply as readonly number[]) seen.add(String(number));
      }
      assert.is(seen.size, 40);
    });

    test("error values that crash Redis 7.0 return an error reply", async () => {
      const engine = await newEngine();
      for (const body of ["error({})", "error({1})", "error({err = {}})"]) {
        const expected = `ERR unknown error script: ${shaOf(body)}, on @user_script:1.`;
        assert.equal(runScript(engine, { body }).reply, { kind: "error", text: expected });
      }
      assert.match(JSON.stringify(runScript(engine, { body: "error()" }).reply), "ERR nil script:");
    });

    test("strings of one length that follow each other at one address stay distinct", async () => {
      const engine = await newEngine();
      for (let length = 1; length < 40; length += 1) {
        for (let at = 0; at < length; at += 1) {
          const text = "a".repeat(at) + "\xff" + "a".repeat(length - at - 1);
          assert.is(runScript(engine, { body: "return ARGV[1]", args: [text] }).reply, text);
        }
      }
    });

    test("an integer score has an exponent only from eight trailing zeros on", async () => {
      const scores = [-3, 1755555555555, 12e6, 12e7, 12e8, -1e8];
      const host = new RecordingHost([scores.map((value) => ({ kind: "double", value }) as const)]);
      const { reply } = runScript(await newEngine(), { body: "return redis.call('x')" }, host);
      assert.equal(reply, ["-3", "1755555555555", "12000000", "120000000", "1.2e+9", "-1e+8"]);
    });

    test("numbers become arguments as in Redis 7.2", async () => {
      const engine = await newEngine();
      const host = new RecordingHost();
      const body =
        "redis.call('x', 3.0, 0.1, -0.5, 1e15/3, 1e300, 2^62, 2^63, 1e-7, 1.5e-7, 0.0001, 123456.789, 1e21, 1755555555555.123, 1/0, -1/0)";

      runScript(engine, { body }, host);

      const expected =
        "x 3 0.1 -0.5 333333333333333.3 1e+300 4611686018427387904 9223372036854776000 1e-7 1.5e-7 0.0001 123456.789 1e+21 1755555555555.123 inf -inf";
      assert.equal(host.calls[0], expected.split(" "));
    });

    test("replies of every kind reach the script as in Redis", async () => {
      const engine = await newEngine();
      const replies: readonly Reply[] = [
        { kind: "map", entries: [["a", 1]] },
        { kind: "set", items: ["b"] },
        { kind: "double", value: 1.5 },
        { kind: "boolean", value: true },
        { kind: "verbatim", format: "txt", text: "v" },
        { kind: "nil-array" },
        5n,
        ["x", null],
      ];
      const collect = `local all = {} for i = 1, ${replies.length} do all[i] = cjson.encode(redis.call('x')) end return all`;

      const inResp2 = runScript(engine, { body: collect }, new RecordingHost(replies)).reply;
      assert.equal(inResp2, ['["a",1]', '["b"]', '"1.5"', "1", '"v"', "false", "5", '["x",false]']);

      const body = `redis.setresp(3) ${collect}`;
      const inResp3 = runScript(engine, { body }, new RecordingHost(replies)).reply;
      assert.equal(inResp3, [
        '{"map":{"a":1}}',
        '{"set":{"b":true}}',
        '{"double":1.5}',
        "true",
        '{"verbatim_string":{"format":"txt","string":"v"}}',
        "null",
        "5",
        '["x"]',
      ]);
    });

    test("redis.log reaches the host", async () => {
      const engine = await newEngine();
      const logged: unknown[] = [];
      const host: ScriptHost = {
        call: () => null,
        log: (level, text) => void logged.push([level, text]),
      };

      runScript(engine, { body: "redis.log(redis.LOG_WARNING, 'a', 1, {}, 'b')" }, host);

      assert.equal(logged, [[3, "a 1 b"]]);
    });

    test("a body that does not compile is refused at once, with Redis's text", async () => {
      const engine = await newEngine();

      assert.is(engine.compile(shaOf("return 1"), "return 1"), null);
      assert.is(
        engine.compile(shaOf("x = = 1"), "x = = 1")?.text,
        "ERR Error compiling script (new function): user_script:1: unexpected symbol near '='",
      );
      assert.is(engine.compile(shaOf("#!lua"), "#!lua")?.text, "ERR Invalid script shebang");
      const big = `return '${"x".repeat(4_000_000)}'`;
      assert.match(engine.compile(shaOf(big), big)?.text ?? "compiled", "");
    });

    test("an exception in the host propagates, even through pcall", async () => {
      const engine = await newEngine();
      const host: ScriptHost = {
        call: () => {
          throw new RangeError("host");
        },
      };

      assert.throws(() => runScript(engine, { body: "pcall(redis.call, 'x')" }, host), "host");
      assert.equal(runScript(engine, { body: "return 1" }), { kind: "done", reply: 1 });
    });

    test("large keys and arguments pass unchanged", async () => {
      const engine = await newEngine();
      const big = "\xff\0".repeat(600_000);

      const { reply } = runScript(engine, { body: "return ARGV[1]", args: [big] });
      assert.ok(reply === big);
      const { kind } = runScript(engine, { body: "return #KEYS[1]", keys: [big.repeat(12)] });
      assert.is(kind, "aborted");
    });
  },
  { timeoutMs: 60_000 },
);
