/** Checks the acquire scripts that `--nx-wait` recognises against the Lua interpreter. */
import * as assert from "uvu/assert";
import { attemptOfScript } from "../../../src/server/locks/nx-attempts.ts";
import { clientScripts } from "../../machine/script/client-scripts.ts";
import { newEngine, ScriptNode, shaOf } from "../../machine/script/script-fixture.ts";
import { suite } from "../../support/suite.ts";

const IF_FREE = [
  "redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])",
  "redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2], 'nx')",
];
const GET = "redis.call('GET', KEYS[1])";
const SET = "redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])";

const REDLOCK_RB = clientScripts.find(({ client }) => client === "redlock-rb lock")?.body ?? "";

const ACQUIRING = [
  ...clientScripts
    .filter(({ client }) =>
      /^(redlock \d acquire|Spring obtain|redlock-rb lock|go-zero lock)$/.test(client),
    )
    .map(({ body }) => body),
  ...IF_FREE.flatMap((set) => [
    `if ${GET} == ARGV[1] then ${SET} return "OK" else return ${set} end`,
    `return ${set}`,
    `if ${set} then return 1 else return 0 end`,
    `if (${set}) then return 1 end return 0`,
  ]),
];

const STATE = `local all = {}
  for i, key in ipairs(KEYS) do all[i] = { redis.call('get', key), redis.call('pttl', key) } end
  return all`;

function attemptOf(body: string, keys: readonly string[], args: readonly string[]) {
  return attemptOfScript({ sha: shaOf(body), keys, args }, body, 0);
}

suite("server/nx-attempts", (test) => {
  test("the replies and effects that --nx-wait assumes for an acquire script match those in Lua", async () => {
    const engine = await newEngine();
    const keys = ["a", "b", "a"];
    for (const body of ACQUIRING) {
      const node = new ScriptNode(engine);
      const attempt = attemptOf(body, keys, ["me", "5000", "yes"]);
      assert.ok(attempt, body);
      const expected = keys.map((key) => (attempt.keys.includes(key) ? ["me", 5_000] : [null, -2]));
      assert.equal(node.eval({ body, keys, args: ["me", "5000", "yes"] }), attempt.granted, body);
      assert.equal(node.eval({ body, keys, args: ["you", "9000", "yes"] }), attempt.busy, body);
      assert.equal(node.eval({ body: STATE, keys }), expected, body);
      assert.is(new Set(attempt.keys).size, attempt.keys.length);
    }
  });

  test("scripts that release or extend a lock never wait", () => {
    for (const { client, body } of clientScripts.filter((one) => !ACQUIRING.includes(one.body))) {
      assert.is(attemptOf(body, ["k"], ["me", "5000"]), null, client);
    }
    assert.is(attemptOf(REDLOCK_RB, ["k"], ["me", "5000", "no"]), null);
  });

  test("a call without a key, a value or a valid TTL never waits", () => {
    const [body = ""] = ACQUIRING;
    assert.is(attemptOf(body, [], ["me", "5000"]), null);
    for (const args of [
      [],
      ["me"],
      ["me", "0"],
      ["me", "05"],
      ["me", "1.5"],
      ["me", "9".repeat(16)],
    ]) {
      assert.is(attemptOf(body, ["k"], args), null, args.join(" "));
    }
  });
});
