/** Tenant isolation within a group: each tenant has its own script cache and is charged for its work. */
// runner: slow
import * as assert from "uvu/assert";
import {
  LOADED_SCRIPTS_MAX,
  TENANT_EVALUATED_SCRIPTS_MAX,
  TENANT_LOADED_SCRIPTS_MAX,
} from "../../src/base/limits.ts";
import { sha1Hex } from "../../src/base/sha1.ts";
import { FEATURES } from "../../src/machine/feature-level.ts";
import { isLockScript } from "../../src/machine/legacy/step-debt.ts";
import { MessageBudget } from "../../src/machine/message-budget.ts";
import { clientScripts } from "../script/client-scripts.ts";
import { suite } from "../support/suite.ts";
import { Cluster } from "./tenant-fixture.ts";

const ENDLESS = ["EVAL", "while true do end", "0"];
/** A script that runs too long to be allowed for a tenant that has overdrawn its RATE. */
const MEDIUM = ["EVAL", "for step = 1, 25000 do end return 1", "0"];
const IN_DEBT = /^QUOTA tenant loud has used up its limit RATE of \d+ .* come back in (\d+) ms$/;
const MEGABYTE = "x".repeat(1_000_000);

function retryMs(error: string): number {
  assert.match(error, IN_DEBT);
  return Number(IN_DEBT.exec(error)?.[1]);
}

suite("commands/tenant script cache", (test) => {
  test("a tenant that floods the cache evicts only its own scripts, also after a restart", () => {
    let cluster = new Cluster();
    const [loud, quiet] = [cluster.tenant("loud"), cluster.tenant("quiet")];
    for (const session of [loud, quiet]) cluster.run(["SCRIPT", "LOAD", "return 'both'"], session);
    cluster.run(["EVAL", "return 'evaluated'", "0"], quiet);
    cluster = cluster.restarted();
    for (let n = 0; n <= TENANT_LOADED_SCRIPTS_MAX; n += 1) {
      assert.is(cluster.run(["SCRIPT", "LOAD", `return ${n}`], loud), sha1Hex(`return ${n}`));
      if (n < 600) cluster.run(["EVAL", `return -${n}`, "0"], loud);
    }
    const kept = TENANT_LOADED_SCRIPTS_MAX + TENANT_EVALUATED_SCRIPTS_MAX + 2;
    assert.is(cluster.restarted().machine.inspect.scriptCount, kept);
    assert.match(cluster.text(["EVALSHA", sha1Hex("return 0"), "0"], loud), /^NOSCRIPT/);
    for (const word of ["both", "evaluated"]) {
      assert.is(cluster.run(["EVALSHA", sha1Hex(`return '${word}'`), "0"], quiet), word);
    }
    cluster.run("SCRIPT FLUSH");
    assert.is(cluster.restarted().machine.inspect.scriptCount, 0);
  });

  test("a tenant's bytes are limited too, but its newest script always stays", () => {
    const cluster = new Cluster();
    const loud = cluster.tenant("loud");
    for (const n of [1, 2]) {
      const sha = cluster.text(["SCRIPT", "LOAD", `return ${n} --${MEGABYTE}`], loud);
      assert.is(cluster.run(["EVALSHA", sha, "0"], loud), n);
    }
    assert.is(cluster.machine.inspect.scriptCount, 1);
  });

  test("a cache that a tenant filled below the feature level opens, and then has room for every tenant", () => {
    const old = new Cluster({ level: FEATURES.tenantScripts - 1 });
    const [loud, quiet] = [old.tenant("loud"), old.tenant("quiet")];
    for (let n = 0; n < LOADED_SCRIPTS_MAX; n += 1) old.run(["SCRIPT", "LOAD", `--${n}`], loud);
    const release = ["SCRIPT", "LOAD", "return 1"];
    assert.match(old.text(release, quiet), /^OOM /);
    const upgraded = old.restarted();
    upgraded.apply();
    assert.is(upgraded.run(release, quiet), sha1Hex("return 1"));
    assert.is(upgraded.machine.inspect.scriptCount, LOADED_SCRIPTS_MAX + 1);
  });
});

suite("commands/tenant step debt of older feature levels", (test) => {
  const OLD = { level: FEATURES.restrictedScripts - 1 };

  test("after an endless script, a tenant's longer scripts are rejected until RATE has paid for it", () => {
    let cluster = new Cluster(OLD);
    const [loud, quiet] = [cluster.tenant("loud", "RATE 500"), cluster.tenant("quiet", "RATE 500")];
    assert.match(
      cluster.text(ENDLESS, loud),
      "exceeded its 1000000 steps at the RATE of its tenant",
    );
    cluster = cluster.restarted(OLD);
    const waitMs = retryMs(cluster.text("APPEND text x", loud));
    assert.is(waitMs, 997);
    assert.is(cluster.run(MEDIUM, quiet), 1);
    // Locks can still be taken and released without scripts.
    assert.is(cluster.text("SET lock me NX PX 1000", loud), "OK");
    assert.is(cluster.run("DELEX lock IFEQ me", loud), 1);
    assert.is(retryMs(cluster.pass(waitMs - 1).text("APPEND text x", loud)), 1);
    assert.is(cluster.pass(1).run(MEDIUM, loud), 1);
  });

  test("a tenant that has overdrawn its RATE can still run the scripts of all lock libraries", () => {
    const cluster = new Cluster(OLD);
    const [loud, free] = [cluster.tenant("loud", "RATE 1"), cluster.tenant("free")];
    cluster.run(ENDLESS, loud);
    for (const { client, body } of clientScripts) {
      const [inDebt, expected] = [loud, free].map((session) =>
        ["DEL lock other", "SET lock 7 PX 1000"].map((before) => {
          cluster.run(before, session);
          const script = ["EVAL", body, "2", "lock", "other", "7", "5000", "1", "1", "1"];
          return [cluster.text(script, session), cluster.run("PTTL lock", session)];
        }),
      );
      assert.equal(inDebt, expected, client);
    }
    retryMs(cluster.text(MEDIUM, loud));
  });

  test("a script of a tenant that has overdrawn its RATE is rolled back before any expensive command", () => {
    const cluster = new Cluster(OLD);
    const loud = cluster.tenant("loud", "RATE 500");
    cluster.run(["SET", "large", MEGABYTE], loud);
    cluster.run("SADD small member", loud);
    cluster.run(ENDLESS, loud);
    const commands = [
      "'append', 'large', 'x'",
      "'keys', '*'",
      "'SRANDMEMBER', 'small', -2",
      "'setrange', 'new', 1000000, 'x'",
    ];
    for (const command of commands) {
      const script = ["EVAL", `redis.call('incr', 'n') redis.pcall(${command})`, "0"];
      assert.match(cluster.text(script, loud), IN_DEBT, command);
      assert.is(cluster.run("EXISTS n", loud), 0);
    }
  });

  test("a second endless script throttles its tenant for ten seconds, unless the first was long ago", () => {
    const cluster = new Cluster(OLD);
    const loud = cluster.tenant("loud", "RATE 500");
    const waitsMs = [0, 3_000, 20_000].map((pauseMs) => {
      cluster.pass(pauseMs).run(ENDLESS, loud);
      return retryMs(cluster.text("APPEND text x", loud));
    });
    assert.equal(waitsMs, [997, 10_000, 997]);
  });

  test("rolled-back scripts prolong a debt to at most ten seconds, but not below the feature level", () => {
    for (const level of [FEATURES.tenantShares - 1, FEATURES.tenantShares]) {
      const cluster = new Cluster({ level });
      const loud = cluster.tenant("loud", "RATE 500");
      cluster.run(ENDLESS, loud);
      const waitsMs = Array.from({ length: 250 }, () => retryMs(cluster.text(MEDIUM, loud)));
      const expected = level < FEATURES.tenantShares ? [997, 997] : [1_037, 10_000];
      assert.equal([waitsMs[0], waitsMs.at(-1)], expected);
    }
  });

  test("a throttled tenant can renew 100 locks with one script, and release a lock with a long queue", () => {
    const cluster = new Cluster(OLD);
    const loud = cluster.tenant("loud", "RATE 1");
    cluster.run("TENANT SET loud RATE 0");
    const keys = Array.from({ length: 100 }, (_, n) => `lock:${n}`);
    for (const key of keys) cluster.run(["HSET", key, "me", "1"], loud);
    cluster.run(["RPUSH", "queue", ...Array<string>(1_000).fill("w".repeat(40))], loud);
    cluster.run("TENANT SET loud RATE 1");
    cluster.run(ENDLESS, loud);
    const renew = `local renewed = 0
      for _, key in ipairs(KEYS) do
        if redis.call('hexists', key, ARGV[1]) == 1 then renewed = renewed + redis.call('pexpire', key, 30000) end
      end
      return renewed`;
    assert.is(cluster.run(["EVAL", renew, "100", ...keys, "me"], loud), 100);
    const release =
      "redis.call('publish', redis.call('lindex', KEYS[2], 0), 0) return redis.call('del', KEYS[1])";
    assert.is(cluster.run(["EVAL", release, "2", "lock:0", "queue"], loud), 1);
    retryMs(cluster.text(MEDIUM, loud));
  });

  test("the libraries' scripts that renew or release are recognised as lock scripts", () => {
    const upkeep = /release|extend|refresh|unlock|delete|touch|reacquire|unset/;
    const scripts = clientScripts.filter(({ client }) => upkeep.test(client));
    assert.ok(scripts.length > 15);
    for (const { client, body } of scripts) assert.ok(isLockScript(body), client);
  });

  test("a tenant's scripts get half of an entry's messages, and it can still announce an unlock", () => {
    const budget = new MessageBudget();
    const publishes = (tenant: number, bytes: number): boolean => {
      budget.beginUndo();
      budget.beginScript(FEATURES.tenantShares);
      if (budget.charge(bytes, tenant) !== null) budget.undo();
      return budget.error === null;
    };
    for (const entry of ["first", "second"]) {
      budget.beginEntry();
      const sent = Array.from({ length: 10_000 }, () => publishes(34, 768));
      assert.is(sent.filter(Boolean).length, 4_095, entry);
      assert.ok(publishes(34, 500) && publishes(34, 500) && publishes(35, 1_000_000));
    }
  });

  test("a high RATE does not make long scripts cheaper, and a low one does not block for hours", () => {
    const waitsMs = [1_000_000, 1].map((rate) => {
      const cluster = new Cluster(OLD);
      const loud = cluster.tenant("loud", `RATE ${rate}`);
      cluster.run(ENDLESS, loud);
      const waitMs = retryMs(cluster.text(MEDIUM, loud));
      cluster.run("TENANT SET loud RATE 0");
      assert.is(cluster.run(MEDIUM, loud), 1, "removing the limit ends the wait");
      return Math.round(waitMs / 1000) * 1000;
    });
    assert.equal(waitsMs, [10_000, 30_000]);
  });

  test("the scripts of lock libraries count no extra work against RATE", () => {
    const cluster = new Cluster(OLD);
    const loud = cluster.tenant("loud", "RATE 1");
    const script = `if redis.call('exists', KEYS[1]) == 0 or redis.call('hexists', KEYS[1], ARGV[2]) == 1 then
      redis.call('hincrby', KEYS[1], ARGV[2], 1) redis.call('pexpire', KEYS[1], ARGV[1]) return nil end
      return redis.call('pttl', KEYS[1])`;
    assert.is(cluster.run(["EVAL", script, "1", "lock", "30000", "me"], loud), null);
    assert.is(cluster.machine.checkpoints.take().meta.tenantDebts, undefined);
  });

  test("bytes written or returned count against a tenant's RATE, and charges for reads are not replicated", () => {
    const cluster = new Cluster(OLD);
    const loud = cluster.tenant("loud", "RATE 500");
    cluster.run(["SET", "large", MEGABYTE], loud);
    const digest = cluster.machine.digest();
    const read = { kind: "mget", db: loud.db, keys: ["large", "large", "large"] } as const;
    for (const time of ["first", "again"]) assert.ok(Array.isArray(cluster.read(read)), time);
    retryMs(cluster.text("GET large", loud));
    assert.is(cluster.machine.digest(), digest);
    for (const n of [1, 2, 3]) assert.is(cluster.run(`COPY large copy-${n}`, loud), 1);
    retryMs(cluster.text("COPY large copy-4", loud));
  });

  test("one request does a limited amount of work: a transaction, a pattern, a reply", () => {
    const slow = ["EVAL", "redis.call('incr', 'n') for step = 1, 1500000 do end", "0"];
    const pattern = `*${"a".repeat(1_000)}b`;
    const requests = [
      [["MULTI"], slow, slow, slow, ["EXEC"]],
      [["KEYS", pattern]],
      [["LOCK.LIST", "MATCH", pattern]],
      [["EVAL", "redis.call('incr', 'n') return redis.call('keys', ARGV[1])", "0", pattern]],
      [["MGET", ...Array.from({ length: 5 }, () => "large")]],
    ];
    for (const commands of requests) {
      const cluster = new Cluster(OLD);
      const loud = cluster.tenant("loud", "RATE 500");
      cluster.run(["MSET", "large", MEGABYTE, "a".repeat(60_000), "me"], loud);
      const replies = commands.map((command) => cluster.text(command, loud));
      assert.match(replies.at(-1) ?? "", "LIMIT the request is more work than");
      assert.is(cluster.run("EXISTS n", loud), 0);
    }
  });

  test("the commands of a lock script can throttle its tenant, and are then limited", () => {
    const cluster = new Cluster(OLD);
    const loud = cluster.tenant("loud", "RATE 500");
    const script = [
      "EVAL",
      "for n = 1, 200 do redis.call('incrbyfloat', KEYS[1], '1e-4000') end return redis.call('del', KEYS[1])",
      "1",
      "k",
    ];
    assert.is(cluster.run(script, loud), 1);
    assert.match(cluster.text(script, loud), IN_DEBT);
  });

  test("a tenant's script may call one command per 100 steps of its limit", () => {
    const replies = [10_000, 10_001].map((count) => {
      const cluster = new Cluster(OLD);
      return cluster.text(
        ["EVAL", `for n = 1, ${count} do redis.call('ping') end return 'done'`, "0"],
        cluster.tenant("loud", "RATE 500"),
      );
    });
    assert.match(replies.join(), /^done,.*steps at the RATE/);
  });

  test("the memory that a script allocates counts against its tenant's limit", () => {
    const cluster = new Cluster(OLD);
    const [loud, free] = [cluster.tenant("loud", "RATE 500"), cluster.tenant("free")];
    const script = [
      "EVAL",
      "for n = 1, 10000 do local copy = ARGV[1] .. n end",
      "0",
      "x".repeat(10_000),
    ];
    assert.is(cluster.run(script, free), null);
    assert.match(cluster.text(script, loud), "steps at the RATE");
  });

  test("in a log without fuel, a tenant's script has a lower allocation limit", () => {
    const cluster = new Cluster({ level: FEATURES.scriptFuel - 1 });
    const [loud, free] = [cluster.tenant("loud", "RATE 500"), cluster.tenant("free")];
    const script = ["EVAL", "for n = 1, 5 do local copy = ARGV[1] .. n end", "0", MEGABYTE];
    assert.is(cluster.run(script, free), null);
    assert.match(cluster.text(script, loud), "exceeded the memory it may ask for at the RATE");
  });

  test("below the feature level, tenants are not charged for the work of their requests", () => {
    const cluster = new Cluster({ level: FEATURES.tenantWork - 1 });
    const loud = cluster.tenant("loud", "RATE 500");
    cluster.run(ENDLESS, loud);
    assert.is(cluster.run(MEDIUM, loud), 1);
  });
});
