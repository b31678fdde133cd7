/** Non-string values in a group's state. `test/differential` compares the replies with those of Redis. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { DoubleReply, MapReply, Reply } from "../../../src/base/reply.ts";
import { NIL_ARRAY } from "../../../src/base/reply.ts";
import { VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import { asking, releasing, WAIT } from "../../machine/locks/lock-rig.ts";
import { Disk } from "../../machine/machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { CommandRig } from "../command-rig.ts";
import { textOf } from "../fakes.ts";

const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";

const word = fc.constantFrom("h", "i", "s", "f", "g", "1", "");
const score = fc.constantFrom("1", "2.5", "-0", "-inf", "1e300");
const line = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(fc.constant("hset"), word, word, word) },
  { weight: 2, arbitrary: fc.tuple(fc.constant("hdel"), word, word) },
  { weight: 2, arbitrary: fc.tuple(fc.constant("hincrby"), word, word, fc.constant("3")) },
  { weight: 3, arbitrary: fc.tuple(fc.constantFrom("lpush", "rpush", "sadd", "srem"), word, word) },
  { weight: 1, arbitrary: fc.tuple(fc.constantFrom("rpoplpush", "sunionstore"), word, word) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("lrem"), word, fc.constant("0"), word) },
  { weight: 3, arbitrary: fc.tuple(fc.constant("zadd"), word, score, word) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("zremrangebyscore"), word, score, score) },
  { weight: 2, arbitrary: fc.tuple(fc.constant("spop"), word) },
  {
    weight: 1,
    arbitrary: fc.tuple(fc.constant("zrangestore"), word, word, fc.constant("0"), fc.constant("1")),
  },
  { weight: 1, arbitrary: fc.tuple(fc.constant("zdiffstore"), word, fc.constant("1"), word) },
  { weight: 1, arbitrary: fc.tuple(fc.constantFrom("del", "persist", "lpop", "zpopmin"), word) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("pexpire"), word, fc.constant("50")) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("set"), word, word) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("rename"), word, word) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("copy"), word, word, fc.constant("replace")) },
) as fc.Arbitrary<readonly string[]>;

suite("commands/contents", (test) => {
  test("[property] a replica that begins from a checkpoint has the same values", () => {
    fc.assert(
      fc.property(fc.array(line, { maxLength: 40 }), fc.nat(40), (lines, at) => {
        const rig = new CommandRig();
        const disk = new Disk();
        for (const [index, args] of lines.entries()) {
          if (index === at) disk.write(rig.machine);
          rig.pass(7);
          rig.run(...args);
        }
        disk.write(rig.machine);
        const restored = disk.restore();
        assert.is(restored.digest(), rig.machine.digest());
        assert.is(restored.inspect.stateBytes, rig.machine.inspect.stateBytes);
      }),
      { seed: 20261220, numRuns: 300 },
    );
  });

  test("[property] a script that exceeds a limit leaves all values as they were", () => {
    fc.assert(
      fc.property(
        fc.array(line, { maxLength: 20 }),
        fc.array(line, { maxLength: 9 }),
        (before, vain) => {
          const rig = new CommandRig();
          for (const args of before) rig.run(...args);
          // The script stays cached after the rollback, so run it once before taking the digest.
          rig.runInVain(...vain);
          const had = rig.machine.digest();
          const bytes = rig.machine.inspect.stateBytes;
          rig.runInVain(...vain);
          assert.is(rig.machine.digest(), had);
          assert.is(rig.machine.inspect.stateBytes, bytes);
        },
      ),
      { seed: 20261220, numRuns: 300 },
    );
  });

  test("a hash counts against the memory limit by its size, until it is deleted", () => {
    const rig = new CommandRig();
    const empty = rig.machine.inspect.stateBytes;
    rig.run("hset", "h", "f", "x".repeat(1_000));
    assert.ok(rig.machine.inspect.stateBytes > empty + 1_000);
    rig.run("hset", "h", "f", "");
    assert.ok(rig.machine.inspect.stateBytes < empty + 1_000);
    rig.run("hdel", "h", "f");
    assert.is(rig.machine.inspect.stateBytes, empty);
    assert.is(rig.run("exists", "h"), 0);
  });

  test("a write that exceeds the hash size limit changes nothing", () => {
    const rig = new CommandRig();
    const half = "x".repeat(VALUE_BYTES_MAX / 2);
    assert.is(rig.run("hset", "h", "f", half), 1);
    assert.match(
      String(textOf(rig.run("hset", "h", "g", "1", "i", half))),
      /^LIMIT a hash of \d+ bytes/,
    );
    assert.equal(rig.run("hkeys", "h"), ["f"]);
    assert.is(rig.run("hset", "h", "f", "small"), 0);
  });

  test("a lexicographic range depends only on the set's contents, even if scores differ", () => {
    const rig = new CommandRig();
    rig.run("zadd", "k", "1", "b", "2", "c", "3", "a");
    assert.is(rig.run("zremrangebylex", "k", "-", "[a"), 0);
    const low = Array.from({ length: 300 }, (_, place) =>
      place < 150 || place === 255 ? "a" : "z",
    );
    rig.run("zadd", "s", ...low.flatMap((letter, place) => [String(place), `${letter}${place}`]));
    rig.run("copy", "s", "t");
    assert.is(rig.run("zlexcount", "s", "-", "[m"), 150);
    assert.is(rig.run("zlexcount", "t", "-", "[m"), 150);
  });

  test("an ordinary hash is not treated as a lock", () => {
    const rig = new CommandRig();
    rig.run("hset", "h", "f", "1");
    assert.is(textOf(rig.apply(asking("h", "me"))), WRONG_TYPE);
    assert.is(rig.apply(releasing("h", "")), 0);
    for (const name of ["lock.info", "lock.token", "lock.break"]) {
      assert.is(textOf(rig.run(name, "h")), WRONG_TYPE, name);
    }
    assert.is(rig.run("set", "h", "me", "nx"), null);
    assert.is(textOf(rig.run("get", "h")), WRONG_TYPE);
    assert.is(rig.run("hlen", "h"), 1);
  });

  test("a waiter whose key becomes a hash is granted once the hash is deleted", () => {
    const rig = new CommandRig();
    rig.apply(asking("k", "a"));
    rig.apply(asking("k", "b", WAIT));
    assert.is(textOf(rig.run("hset", "k", "f", "1")), WRONG_TYPE);
    rig.run("hset", "h", "f", "1");
    rig.run("rename", "h", "k");
    assert.equal(rig.run("hgetall", "k"), { kind: "map", entries: [["f", "1"]] });
    rig.run("hdel", "k", "f");
    assert.is(rig.run("get", "k"), "b");
  });

  test("an oversized result leaves its destination unchanged, even if that is a held lock", () => {
    const rig = new CommandRig();
    const members = Array.from({ length: 6_000 }, (_, index) => `a${index}`);
    rig.run("sadd", "a", ...members);
    rig.run("sadd", "b", ...members.map((member) => `b${member}`));
    rig.apply(asking("lock", "me"));
    for (const command of ["sunionstore lock a b", "zunionstore lock 2 a b"]) {
      assert.match(String(textOf(rig.run(...command.split(" ")))), /^LIMIT a z?set of/);
      assert.is(rig.run("get", "lock"), "me");
    }
  });

  test("the number of elements that one command combines is limited", () => {
    const rig = new CommandRig();
    rig.run("sadd", "a", ...Array.from({ length: 9_000 }, (_, index) => String(index)));
    const keys = Array.from({ length: 12 }, () => "a");
    assert.match(String(textOf(rig.run("zinterstore", "z", "12", ...keys))), /^LIMIT the sets/);
    const union = rig.run("sunion", ...keys) as { readonly items: readonly string[] };
    assert.is(union.items.length, 9_000);
  });

  test("ZUNION can return a result that is too large to store", () => {
    const rig = new CommandRig();
    const members = Array.from({ length: 6_000 }, (_, index) => `a${index}`);
    rig.run("sadd", "a", ...members);
    rig.run("sadd", "b", ...members.map((member) => `b${member}`));
    assert.is((rig.run("zunion", "2", "a", "b") as readonly Reply[]).length, 12_000);
  });

  test("HRANDFIELD and ZRANDMEMBER return matching values and scores, and limit their count", () => {
    const rig = new CommandRig();
    rig.run("hset", "h", "a", "1", "b", "2", "c", "3");
    rig.run("zadd", "z", "1", "a", "2", "b", "3", "c");
    const numbers = new Map([
      ["a", 1],
      ["b", 2],
      ["c", 3],
    ]);
    for (const [args, count] of [
      ["hrandfield h 2 withvalues", 2],
      ["hrandfield h -9 withvalues", 9],
      ["zrandmember z 2 withscores", 2],
      ["zrandmember z -9 withscores", 9],
    ] as const) {
      const { entries } = rig.run(...args.split(" ")) as MapReply;
      assert.is(entries.length, count, args);
      for (const [name, has] of entries) {
        const number = typeof has === "string" ? has : (has as DoubleReply).value;
        assert.is(Number(number), numbers.get(String(name)), args);
      }
    }
    for (const args of ["hrandfield h -100001", "zrandmember z -9223372036854775807"]) {
      assert.match(String(textOf(rig.run(...args.split(" ")))), /^LIMIT .* more than the 100000/);
    }
    assert.equal(rig.run("hrandfield", "nosuch", "-100001"), []);
  });

  test("ZRANK WITHSCORE returns the rank and the score", () => {
    const rig = new CommandRig();
    rig.run("zadd", "z", "1", "a", "2.5", "b");
    assert.equal(rig.run("zrank", "z", "b", "withscore"), [1, { kind: "double", value: 2.5 }]);
    assert.equal(rig.run("zrevrank", "z", "b", "WITHSCORE"), [0, { kind: "double", value: 2.5 }]);
    for (const args of ["zrank z c withscore", "zrank nosuch a withscore"]) {
      assert.equal(rig.run(...args.split(" ")), NIL_ARRAY);
    }
    assert.is(rig.run("zrank", "z", "c"), null);
    assert.is(textOf(rig.run("zrank", "z", "a", "withscores")), "ERR syntax error");
    const surplus = "ERR wrong number of arguments for 'zrank' command";
    assert.is(textOf(rig.run("zrank", "z", "a", "withscore", "x")), surplus);
  });

  test("the total size of the values that a script replaces is limited", () => {
    const rig = new CommandRig();
    rig.run("rpush", "l", "x".repeat(VALUE_BYTES_MAX / 2));
    const copies = Array.from({ length: 60 }, () => ["copy", "l", "m", "replace"]);
    assert.match(String(textOf(rig.runAll(...copies))), /^LIMIT a script replaces/);
    assert.is(rig.run("exists", "m"), 0);
    assert.is((rig.runAll(...copies.slice(0, 21)) as readonly Reply[])[20], 1);
  });

  test("a hash does not appear as a holder in the wait-for graph", () => {
    const rig = new CommandRig();
    rig.apply(asking("k", "a"));
    rig.apply(asking("k", "b", WAIT));
    rig.run("hset", "h", "f", "1");
    rig.run("rename", "h", "k");
    const edges = rig.read({ kind: "lock-edges", count: 10, waiters: [] });
    assert.not.match(JSON.stringify(edges), /\u0100/);
  });

  test("a very long invalid score bound is rejected without hanging", () => {
    const rig = new CommandRig();
    rig.run("zadd", "z", "1", "a");
    const bound = `${"1".repeat(500_000)}x`;
    assert.match(String(textOf(rig.run("zcount", "z", bound, "2"))), /min or max/);
  });

  test("a plain SET takes the place of a hash, with a new token", () => {
    const rig = new CommandRig();
    rig.run("hset", "h", "f", "1");
    assert.is(textOf(rig.run("set", "h", "me")), "OK");
    assert.is(rig.run("get", "h"), "me");
    assert.is(textOf(rig.run("hget", "h", "f")), WRONG_TYPE);
  });
});
