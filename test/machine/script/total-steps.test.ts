/** The work of a script's commands, and of a transaction's scripts, counts against one limit. */
// runner: slow
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { PATTERN_TOO_SLOW } from "../../../src/machine/error-replies.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { localEntry } from "../machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { newEngine, ScriptNode, shaOf } from "./script-fixture.ts";

/** The limit may be reached in a command or in the interpreter, whose errors differ. */
const STEP_LIMIT = / steps.*PAXOS.STEPLIMIT/;

function script(body: string): Operation {
  return { kind: "eval", db: 0, sha: shaOf(body), body, keys: [], args: [], readOnly: false };
}

const FILL =
  script(`for i = 1, 9000 do redis.call('SADD', 'set', i) redis.call('HSET', 'hash', i, 1) end
  redis.call('SADD', 'long', string.rep('a', 60000))`);

const LONG_OWNERS =
  "for i = 10, 40 do c('HSET', 'k', ('a'):rep(20000) .. i, 1) end c('PEXPIRE', 'k', 9000)";

const WRITE = "redis.call('SET', 'written', 1)";

/** Returns the operation's reply, and whether its first write was kept. */
async function run(operation: Operation): Promise<Reply[]> {
  const { machine } = new ScriptNode(await newEngine());
  const operations = [FILL, operation, script("return redis.call('EXISTS', 'written')")];
  return machine.apply(localEntry({ nowMs: 1, wallMs: 1, operations }), 1).slice(1);
}

const TRANSACTION: Operation = {
  kind: "transaction",
  watched: [],
  operations: Array.from({ length: 6 }, () => script(`${WRITE} for i = 1, 4e6 do end`)),
};

suite(
  "script/total-steps",
  (test) => {
    const loops = [
      [80, "'SINTERCARD', 2, 'set', 'set'"],
      [80, "'SMEMBERS', 'set'"],
      [2_500, "'HRANDFIELD', 'hash'"],
      [1, "'SSCAN', 'long', 0, 'MATCH', '*[' .. string.rep('b', 1000) .. ']'"],
      [500, "'INCRBYFLOAT', 'number', '1e-20000'"],
    ] as const;
    for (const [count, call] of loops) {
      test(`a script with ${count} calls of ${call} is rolled back, even with pcall`, async () => {
        const body = `${WRITE} for i = 1, ${count} do redis.pcall(${call}) end`;

        const [reply, written] = await run(script(body));

        assert.match(JSON.stringify(reply), STEP_LIMIT);
        assert.is(written, 0);
      });
    }

    test("replacing one element many times keeps the contents and the order of a value", async () => {
      const body = `local c = redis.call
        c('HSET', 'h', 'b', 1, 'a', 2) c('SADD', 's', 'b', 'a') c('ZADD', 'z', 1, 'b', 2, 'a')
        for i = 1, 600 do
          c('HDEL', 'h', 'x') c('SREM', 's', 'x') c('ZREM', 'z', 'x')
          c('HSET', 'h', 'x', i) c('SADD', 's', 'x') c('ZADD', 'z', i, 'x')
        end
        return { table.concat(c('HGETALL', 'h')), c('SCARD', 's'), table.concat(c('ZMSCORE', 'z', 'b', 'a', 'x')) }`;

      assert.equal(await run(script(body)), [["b1a2x600", 3, "12600"], 0]);
    });

    for (const [fill, search] of [
      ["'SET', 'key' .. i, 1", "'KEYS', 'none*'"],
      ["'RPUSH', 'list', i", "'LPOS', 'list', 'none'"],
      ["'SADD', 'members', i", "'SSCAN', 'members', 0, 'MATCH', 'none*'"],
    ]) {
      test(`a script may search a million elements with ${search}`, async () => {
        const body = `${WRITE} for i = 1, 1000 do redis.call(${fill}) end for i = 1, 1000 do redis.call(${search}) end`;

        assert.equal(await run(script(body)), [null, 1]);
      });
    }

    test("outside a script, a slow pattern is rejected, and an ordinary one finds the same key", async () => {
      const node = new ScriptNode(await newEngine());
      const key = "a".repeat(60_000);
      node.eval({
        body: "redis.call('SET', KEYS[1], 1, 'PX', 9000) redis.call('SADD', 'set', KEYS[1])",
        keys: [key],
      });
      const read = (...args: string[]): Reply => {
        const command = machineCommands.parse(args, 0, FEATURE_LEVEL);
        assert.ok(command.kind === "operation");
        return node.machine.read(command.operation, { nowMs: 0, wallMs: 0 });
      };

      for (const words of [["KEYS"], ["SSCAN", "set", "0", "MATCH"], ["LOCK.LIST", "MATCH"]]) {
        assert.is(read(...words, `*${"a".repeat(1_000)}b`), PATTERN_TOO_SLOW);
        assert.equal(read(...words, `*[${"b".repeat(1_000)}]`), read(...words, "*b"));
        assert.match(JSON.stringify(read(...words, "*a")), key);
      }
    });

    for (const [fill, call] of [
      ["for i = 1, 3000 do c('LOCK.ACQUIRE', 'k', i, 9000, 'SHARED') end", "c('PTTL', 'k')"],
      ["for i = 1, 3000 do c('SET', i, 1) end", "c('KEYS', ('*'):rep(1000) .. 'x')"],
      [LONG_OWNERS, "c('LOCK.REVOKE', 'k', 'TOKEN', 0)"],
      [LONG_OWNERS, "c('PEXPIRE', 'k', 9000 + i) c('LOCK.LIST', 'MATCH', 'x')"],
    ]) {
      test(`the stored data that ${call} visits counts`, async () => {
        const node = new ScriptNode(await newEngine());
        assert.is(node.eval({ body: `local c = redis.call ${fill} local i = 0 ${call}` }), null);

        const reply = node.eval({ body: `local c = redis.call for i = 1, 4000 do ${call} end` });

        assert.match(JSON.stringify(reply), "steps");
      });
    }

    test("the scripts of a transaction share the limit", async () => {
      const [reply, written] = await run(TRANSACTION);

      assert.match(JSON.stringify(reply), /EXECABORT.* steps.*PAXOS.STEPLIMIT/);
      assert.is(written, 0);
    });
  },
  { timeoutMs: 60_000 },
);
