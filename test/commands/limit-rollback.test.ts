/** A script or transaction has no effect when one of Paxlock's own limits rejects one of its commands. */
import * as assert from "uvu/assert";
import { isError } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { localEntry } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import type { FakeSession } from "./fakes.ts";
import { fakeSession } from "./fakes.ts";
import { Cluster } from "./tenant-fixture.ts";
import { messagesOf } from "../support/events.ts";

/** Takes a lock as Redisson does: first the hash, then its lease. */
function take(then: string): string[] {
  return ["EVAL", `redis.call('hset', KEYS[1], 'me', 1) ${then}`, "1", "job"];
}

const LONG_LEASE = take("redis.call('pexpire', KEYS[1], 120000)");

/** A command that each limit rejects, the tenant's limits if it needs any, and the start of the error. */
const LIMITS: readonly (readonly [command: string, limits: string, error: RegExp])[] = [
  ["'pexpire', 'job', 120000", "LEASE 60000", /^LIMIT tenant team has leases/],
  ["'set', 'other', 'me'", "LOCKS 1", /^QUOTA tenant team holds 1 locks/],
  ["'set', 'other', string.rep('x', 2000)", "BYTES 1000", /^QUOTA tenant team may have/],
  ["'set', 'other', string.rep('x', 2000000)", "", /^LIMIT a value of/],
  ["'set', string.rep('x', 70000), 'me'", "", /^LIMIT a key of/],
  ["'setrange', 'other', 2000000, 'x'", "", /^ERR string exceeds/],
  ["'pexpire', 'job', '9007199254740993'", "", /^ERR invalid expire time/],
];

function evaluation(body: string, keys: readonly string[], argument: string): Operation {
  return {
    kind: "eval",
    db: 0,
    sha: HASHES.sha1(body),
    body,
    keys,
    args: [argument],
    readOnly: false,
  };
}

function exec(cluster: Cluster, session: FakeSession, ...commands: (string | string[])[]): string {
  cluster.run("MULTI", session);
  for (const command of commands) cluster.run(command, session);
  const reply = cluster.run("EXEC", session);
  return isError(reply) ? reply.text : JSON.stringify(reply);
}

suite("commands/limit-rollback", (test) => {
  test("every limit rolls a script back, also when the script catches the error", () => {
    for (const [command, limits, error] of LIMITS) {
      const cluster = new Cluster();
      const team = cluster.tenant("team", limits);
      const calls = ["redis.call(#)", "redis.pcall(#)", "pcall(redis.call, #)"];
      for (const call of calls) {
        const reply = cluster.text(take(`${call.replace("#", command)} return 'taken'`), team);
        assert.match(reply, error);
        assert.match(reply, /; the script was rolled back$/);
        assert.is(cluster.run("DBSIZE", team), 0, `${call} ${command}`);
      }
    }
  });

  test("a native script that takes several keys takes none if the last one is over a limit", () => {
    const script = `
      for i, key in ipairs(KEYS) do if redis.call("exists", key) == 1 then return 0 end end
      for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end
      return #KEYS`;
    const cluster = new Cluster();
    const team = cluster.tenant("team", "LOCKS 2");
    assert.match(cluster.text(["EVAL", script, "3", "a", "b", "c", "me", "1000"], team), /^QUOTA/);
    assert.is(cluster.run("DBSIZE", team), 0);
  });

  test("the memory limit rolls back a script of a client without a tenant, with its messages", () => {
    const cluster = new Cluster({ stateBytesMax: 2_000 });
    const script = "redis.call('publish', 'c', 'm') redis.call('set', 'k', string.rep('x', 2000))";
    assert.match(cluster.text(take(script)), /^OOM /);
    assert.equal(messagesOf(cluster.machine), []);
    assert.is(cluster.run("DBSIZE"), 0);
  });

  test("above a limit, a script may replace a lock with a marker key, but may not increase the usage", () => {
    const release = "redis.call('del', KEYS[1]) return redis.call('set', KEYS[2], ARGV[1])";
    const run = (marker: string): string[] => ["EVAL", release, "2", "job", "released", marker];
    for (const limit of ["LOCKS 1", "BYTES 300"]) {
      const cluster = new Cluster();
      const team = cluster.tenant("team");
      for (const key of ["job", "other"]) cluster.run(`HSET ${key} me 1`, team);
      cluster.run(`TENANT SET team ${limit}`);
      assert.is(cluster.text(run("1"), team), "OK");
      assert.match(cluster.text(run("1").with(4, "third"), team), /^QUOTA/);
    }
    const cluster = new Cluster();
    for (const key of ["job", "other"]) cluster.run(`HSET ${key} me 1`);
    const { machine, nowMs, wallMs } = cluster;
    const aboveLimit = (marker: string): string => {
      const operation = evaluation(release, ["job", "released"], marker);
      const entry = localEntry({ nowMs, wallMs, operations: [operation] });
      return JSON.stringify(
        machine.apply({ ...entry, stateBytesMax: 300 }, machine.appliedIndex + 1),
      );
    };
    assert.match(aboveLimit("x".repeat(500_000)), "OOM");
    assert.match(aboveLimit("1"), "OK");
  });

  test("an error that also exists in Redis does not roll back earlier writes, whatever its text", () => {
    const failures = ["redis.call('incr', KEYS[1])", "return redis.error_reply('QUOTA mine')"];
    for (const failure of failures) {
      const cluster = new Cluster();
      assert.match(cluster.text(take(failure)), /^(WRONGTYPE|QUOTA mine)/);
      assert.is(cluster.run("EXISTS job"), 1);
    }
    const cluster = new Cluster();
    assert.match(exec(cluster, fakeSession(), "HSET job me 1", "INCR job"), "WRONGTYPE");
    assert.is(cluster.run("EXISTS job"), 1);
  });

  test("a limit discards a whole transaction, whether a command, a script or the node meets it", () => {
    const cluster = new Cluster();
    const team = cluster.tenant("team", "LEASE 60000");
    const parts = [
      "PEXPIRE job 120000",
      LONG_LEASE,
      ["SET", "other", "x".repeat(2_000_000), "PX", "1000"],
    ];
    cluster.run("RPUSH list element", team);
    cluster.run("LOCK.ACQUIRE held me 1000", team);
    for (const part of parts) {
      const before = [
        "BLPOP list 0",
        "LOCK.RELEASE held me",
        "FLUSHDB",
        "PUBLISH c m",
        "HSET job me 1",
      ];
      assert.match(
        exec(cluster, team, ...before, part, "SET later me PX 1000"),
        /^EXECABORT Transaction discarded because of: LIMIT /,
      );
      assert.equal(messagesOf(cluster.machine), []);
      assert.equal(cluster.run("KEYS *", team), ["list", "held"]);
    }
    // The scripts in these transactions were cached after the rollback.
    assert.is(cluster.restarted().machine.digest(), cluster.machine.digest());
  });

  test("a transaction finds its own new script, and EXISTS in it does not see a reserved key", () => {
    const cluster = new Cluster();
    const script = ["EVAL", "return redis.call('exists', KEYS[1])", "1", "job"];
    cluster.run("LOCK.ACQUIRE job me 10 DELAY 5000");
    cluster.pass(20);
    const replies = exec(cluster, fakeSession(), "SET k v", script, "EXISTS job", script);
    assert.match(replies, /,1,0,1\]$/);
  });
});
