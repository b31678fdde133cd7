/**
 * Natively executed scripts must behave as they do in Lua. Two engines run the same calls, one of them only in
 * Lua. On real state machines the digests must match. On fake hosts with arbitrary replies and errors, the
 * calls must match.
 */
// runner: slow
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { createLuaEngine } from "../../../src/machine/script/engine.ts";
import { normalForm } from "../../../src/machine/script/normal-form.ts";
import { recognise } from "../../../src/machine/script/libraries/catalogue.ts";
import type { ScriptEngine } from "../../../src/machine/script/port.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { suite } from "../../support/suite.ts";
import { clientScripts } from "./client-scripts.ts";
import {
  luaModule,
  newEngine,
  RecordingHost,
  runScript,
  ScriptNode,
  shaOf,
} from "./script-fixture.ts";

const factsOf = (body: string) => recognise(shaOf(body), body);
const nativeOf = (body: string) => factsOf(body).native;

async function bothEngines(): Promise<[ScriptEngine, ScriptEngine]> {
  const lua = createLuaEngine(await luaModule, {
    hashes: HASHES,
    redisVersion: "7.2.4",
    luaOnly: true,
  });
  return [await newEngine(), lua];
}

const bodies = clientScripts.map(({ body }) => body);
const nativeBodies = clientScripts.filter(({ native }) => native).map(({ body }) => body);

const key = fc.constantFrom("a", "b", "c\0");
const value = fc.constantFrom("token", "token", "token", "other", "", "1");
const time = fc.constantFrom(
  "1000",
  "2000",
  "3000",
  "1000",
  "1",
  "0",
  "-5",
  "x",
  "1e3",
  "007",
  "999999999999999",
  "5000",
);
const state = fc.array(fc.tuple(key, value, fc.option(fc.integer({ min: 1, max: 9000 }))), {
  maxLength: 3,
});
const call = fc.record({
  body: fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom(...nativeBodies) },
    fc.constantFrom(...bodies),
  ),
  keys: fc.array(key, { maxLength: 3 }),
  args: fc.oneof(
    { weight: 3, arbitrary: fc.tuple(value, time, fc.constantFrom("0", "1")) },
    fc.tuple(value, time),
    fc.tuple(value),
    fc.constant([]),
  ),
  readOnly: fc.integer({ max: 9, min: 0 }).map((n) => n === 0),
});

const error = { kind: "error", text: "WRONGTYPE no" } as const;
/** The possible replies of the fake host, by command. */
const answersByCommand: Readonly<Record<string, readonly Reply[]>> = {
  get: ["token", "token", "token", "token", "other", "", "1", null, null, error],
  exists: [0, 1, error],
  del: [1, 0, error],
  unlink: [1, error],
  pttl: [-2, -1, 0, 700, 2 ** 52, error],
  pexpire: [1, 0, error],
  expire: [1, 0, error],
  set: [{ kind: "status", text: "OK" }, null, error],
};
/** Each call uses the next number to select one of its command's replies. */
const draws = fc.array(fc.nat(11), { minLength: 8, maxLength: 8 });

class AnyHost extends RecordingHost {
  readonly #draws: readonly number[];

  constructor(chosen: readonly number[]) {
    super();
    this.#draws = chosen;
  }

  override call(args: readonly string[]): Reply {
    super.call(args);
    const answers = answersByCommand[(args[0] ?? "").toLowerCase()] ?? [error, null, 1];
    const draw = this.#draws[(this.calls.length - 1) % this.#draws.length] ?? 0;
    return answers[draw % answers.length] ?? null;
  }
}

suite(
  "script/native",
  (test) => {
    test("exactly the client scripts that are marked as native are recognised for execution without Lua", () => {
      for (const { client, body, native } of clientScripts) {
        assert.is(nativeOf(body) !== null, native, client);
      }
    });

    test("a program runs only from its feature level on", async () => {
      const engine = await newEngine();
      const newer = clientScripts.filter(({ client }) => client.startsWith("redis-py 8.2"));
      const isLua = (body: string, level: number): boolean => {
        let steps = 0;
        const host = { level, call: () => null, spent: (spent: number) => void (steps += spent) };
        runScript(engine, { body, keys: ["a"], args: ["token", "1000", "0"] }, host);
        return steps > 0;
      };
      const at = (level: number) => newer.map(({ body }) => isLua(body, level));

      assert.equal(at(FEATURES.newerLibraries - 1), [true, true]);
      assert.equal(at(FEATURES.newerLibraries), [false, false]);
    });

    test("the catalogue's cache is limited in bytes, so long scripts cannot fill the heap", () => {
      const long = (index: number): string => `${index}`.padEnd(1024 * 1024);
      const first = factsOf(long(0));
      assert.ok(factsOf(long(0)) === first);
      for (let index = 1; index <= 32; index += 1) factsOf(long(index));
      assert.ok(factsOf(long(0)) !== first);
    });

    test("the catalogue names a script's library and purpose", () => {
      const expected = new Map([
        ["redlock 5 acquire", ["redlock", "acquire"]],
        ["redlock 4 release", ["redlock", "release"]],
        ["redis-py extend", ["redis-py", "renew"]],
        ["redis-py release", ["redis-py", "release"]],
        ["redsync delete", ["redsync", "release"]],
        ["Spring obtain", ["Spring Integration", "acquire"]],
        ["the Redis documentation", [null, "release"]],
      ]);
      for (const [name, facts] of expected) {
        const script = clientScripts.find(({ client }) => client === name);
        const { library, purpose } = factsOf(script?.body ?? "");
        assert.equal([library, purpose], facts, name);
      }
      assert.is(factsOf("return 1").purpose, null);
    });

    test("script recognition ignores white space, comments, variable names, quotes, case and brackets", () => {
      const plain = normalForm(
        "if redis.call('get',KEYS[1]) == ARGV[1] then return 1 end return 0",
      );

      for (const other of [
        'if redis.call("GET", KEYS[1])==ARGV[1] then\n\treturn 1\nend\nreturn 0',
        "--[[ long\ncomment ]] if (redis.call('Get', KEYS [1]) == ARGV[1]) then return 1; end; return 0 -- end",
        "local k = KEYS[1] local mine = ARGV[1] if redis.call('get', k) == mine then return 1 end return 0",
      ]) {
        assert.is(normalForm(other)?.text, plain?.text, other);
      }
    });

    test("scripts with different behaviour have different normal forms", () => {
      const plain = normalForm("local a = redis.call('get',KEYS[1]) local b = a return a")?.text;

      for (const other of [
        "local a = redis.call('get',KEYS[1]) local b = a return b",
        "local a = redis.call('get',KEYS[2]) local b = a return a",
        "local a = redis.call('del',KEYS[1]) local b = a return a",
        "local a = redis.pcall('get',KEYS[1]) local b = a return a",
        "local a = redis.call('get',ARGV[1]) local b = a return a",
        "local a = redis.call('get','KEYS[1]') local b = a return a",
      ]) {
        assert.is.not(normalForm(other)?.text, plain, other);
      }
    });

    test("a script does not run natively if an alias variable is reassigned, redeclared or used as a field", () => {
      const rest = "else return 0 end";
      assert.is.not(
        nativeOf(
          `local k = KEYS[1] if redis.call('get', k) == ARGV[1] then return redis.call('del', k) ${rest}`,
        ),
        null,
      );
      for (const body of [
        `local k = KEYS[1] k = 'x' if redis.call('get', k) == ARGV[1] then return redis.call('del', k) ${rest}`,
        `local k = KEYS[1] local k = 'x' if redis.call('get', k) == ARGV[1] then return redis.call('del', k) ${rest}`,
        `local k = KEYS[1] if redis.call('get', k) == ARGV[1] then k = 'x' return redis.call('del', k) ${rest}`,
        `local k = KEYS[1] .. 'x' if redis.call('get', k) == ARGV[1] then return redis.call('del', k) ${rest}`,
        "local key = KEYS[1] for i, key in ipairs(KEYS) do if redis.call('exists', key) == 1 then return 0 end end",
      ]) {
        assert.is(nativeOf(body), null, body);
      }
    });

    test("a script with a semicolon that Lua would reject does not run natively", () => {
      for (const body of [
        "if redis.call('get',KEYS[1]) == ARGV[1]; then return 1 end return 0",
        "if redis.call('get',KEYS[1]) == ARGV[1] then; return 1 end return 0",
        "if redis.call('get',KEYS[1]) == ARGV[1] then return 1;; end return 0",
        "return; 0",
      ]) {
        assert.is(normalForm(body), null, body);
      }
    });

    test("machines reach the same state with the same answers, natively and in Lua", async () => {
      const [native, lua] = await bothEngines();
      const property = fc.property(state, fc.array(call, { maxLength: 4 }), (initial, calls) => {
        const nodes = [new ScriptNode(native), new ScriptNode(lua)] as const;
        for (const node of nodes) {
          for (const [name, text, lease] of initial) {
            const args = lease === null ? [text] : [text, "PX", String(lease)];
            node.eval({
              body: "return redis.call('set', KEYS[1], unpack(ARGV))",
              keys: [name],
              args,
            });
          }
        }
        for (const each of calls) {
          const [ours, theirs] = nodes.map((node) => node.eval(each));
          assert.equal(ours, theirs);
          for (const node of nodes) node.nowMs += 100;
        }
        assert.is(nodes[0].machine.digest(), nodes[1].machine.digest());
      });
      fc.assert(property, { numRuns: 800 });
    });

    test("native and Lua runs make the same calls and give the same results for any host replies", async () => {
      const [native, lua] = await bothEngines();
      for (const body of nativeBodies) {
        const property = fc.property(call, draws, (each, chosen) => {
          const hosts = [new AnyHost(chosen), new AnyHost(chosen)] as const;
          const ours = runScript(native, { ...each, body }, hosts[0]);
          const theirs = runScript(lua, { ...each, body }, hosts[1]);
          assert.equal(ours, theirs);
          assert.equal(hosts[0].calls.map(named), hosts[1].calls.map(named));
        });
        fc.assert(property, { numRuns: 200 });
      }
    });

    test("a natively recognised script with any one token changed still gives the same result as in Lua", async () => {
      const [native, lua] = await bothEngines();
      const pieces = fc.constantFrom(
        ..."; ( ) [ ] 1 2 0 == ~= , . then end if else return local not or redis KEYS ARGV call pcall 'get' 'del' 'NX' key i -- = nil do".split(
          " ",
        ),
      );
      const mutation = fc.record({
        body: fc.constantFrom(...nativeBodies),
        at: fc.nat(200),
        remove: fc.nat(2),
        insert: fc.array(pieces, { maxLength: 2 }),
      });
      const property = fc.property(
        mutation,
        call,
        draws,
        ({ body, at, remove, insert }, each, answers) => {
          const tokens = body.match(/\s+|\w+|"[^"]*"|'[^']*'|==|~=|--|./g) ?? [];
          tokens.splice(
            at % tokens.length,
            remove,
            ...insert.flatMap((piece) => [" ", piece, " "]),
          );
          const changed = { ...each, body: tokens.join("") };
          const hosts = [new AnyHost(answers), new AnyHost(answers)] as const;
          assert.equal(runScript(native, changed, hosts[0]), runScript(lua, changed, hosts[1]));
          assert.equal(hosts[0].calls.map(named), hosts[1].calls.map(named));
        },
      );
      fc.assert(property, { numRuns: 1500 });
    });
  },
  { timeoutMs: 60_000 },
);

/** Normalises the case of the command and option names, which Redis ignores. */
function named([name = "", ...args]: readonly string[]): string[] {
  return [
    name.toLowerCase(),
    ...args.map((text) => (/^(nx|px)$/i.test(text) ? text.toUpperCase() : text)),
  ];
}
