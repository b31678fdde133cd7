/** A tenant's LEASE limit, for libraries that write a key or field first and its TTL one command later. */
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";
import type { FakeSession } from "./fakes.ts";
import { textOf } from "./fakes.ts";
import { Cluster } from "./tenant-fixture.ts";

const LEASE_MS = 1_000;

type Batch = (node: Cluster, session: FakeSession, lines: readonly string[]) => Reply;

const inScript: Batch = (node, session, lines) => {
  const calls = lines.map((line) => `redis.pcall('${line.replaceAll(" ", "', '")}')`);
  return node.run(["EVAL", calls.join(" "), "0"], session);
};

const inTransaction: Batch = (node, session, lines) => {
  for (const line of ["MULTI", ...lines]) node.run(line, session);
  return node.run("EXEC", session);
};

const alone: Batch = (node, session, [line = ""]) => node.run(line, session);

function limited(): [Cluster, FakeSession] {
  const node = new Cluster();
  return [node, node.tenant("team", `LEASE ${LEASE_MS}`)];
}

/** Each creates a lock without a TTL, requests too long a TTL for it, and reads its TTL. */
const TWO_STEPS = [
  ["HSETNX job me 1", "HEXPIRE job 300 FIELDS 1 me", "HPTTL job FIELDS 1 me"],
  ["HSETNX job me 1", "HGETEX job EX 300 FIELDS 1 me", "HPTTL job FIELDS 1 me"],
  ["HSETNX job me 1", "EXPIRE job 300", "PTTL job"],
  ["ZADD job 1 me", "PEXPIRE job 1001 NX", "PTTL job"],
  ["SADD job me", "EXPIREAT job 9000000000", "PTTL job"],
] as const;

function randomLine(random: Prng): string {
  const [key, other] = [random.pick(["a", "b"]), random.pick(["a", "b"])];
  const field = random.pick(["f", "g"]);
  const ms = random.pick([500, LEASE_MS, LEASE_MS + 1]);
  return random.pick([
    `SET ${key} 1`,
    `SET ${key} 1 PX ${ms}`,
    `SET ${key} 2 KEEPTTL`,
    `MSET ${key} 1 ${other} 1`,
    `INCR ${key}`,
    `APPEND ${key} 1`,
    `GETEX ${key} PX ${ms}`,
    `PEXPIRE ${key} ${ms}`,
    `PEXPIRE ${key} 500`,
    `PERSIST ${key}`,
    `DEL ${key}`,
    `${random.pick(["RENAME", "COPY"])} ${key} ${other}`,
    `HSETEX h PX ${ms} FIELDS 1 ${field} 1`,
    `HPEXPIRE h ${ms} FIELDS 2 f g`,
    `HPERSIST h FIELDS 1 ${field}`,
    `HSETEX h FXX FIELDS 2 f 1 g 1`,
    `HDEL h ${field}`,
  ]);
}

suite("commands/lease-limit", (test) => {
  test("a rejected TTL gives the longest lease to a key or field that has none", () => {
    for (const [take, expire, look] of TWO_STEPS) {
      for (const batch of [alone, inScript, inTransaction]) {
        const [node, team] = limited();
        node.run(take, team);
        assert.match(String(textOf(batch(node, team, [expire]))), /LIMIT .* the longest lease/);
        assert.is(Number(node.run(look, team)), LEASE_MS, expire);
        assert.is(node.restarted().machine.digest(), node.machine.digest());
        node.pass(LEASE_MS + 1);
        assert.is(node.run(take, team), 1, expire);
      }
    }
  });

  test("a rejected TTL changes neither an existing TTL nor another field", () => {
    const [node, team] = limited();
    for (const line of ["SET k v PX 10", "HSET h old 1 new 1 data 1", "HPEXPIRE h 10 FIELDS 1 old"])
      node.run(line, team);

    assert.match(node.text("PEXPIRE k 5000", team), /^LIMIT .* renew it$/);
    assert.match(node.text("HPEXPIRE h 5000 FIELDS 3 old new absent", team), /^LIMIT/);
    assert.is(node.run("PTTL k", team), 10);
    assert.equal(node.run("HPTTL h FIELDS 4 old new data absent", team), [10, LEASE_MS, -1, -2]);
  });

  test("a script that another limit rolls back gives no lease", () => {
    const node = new Cluster();
    const team = node.tenant("team", `LEASE ${LEASE_MS} LOCKS 1`);
    node.run("HSET job me 1", team);

    const reply = inScript(node, team, ["PEXPIRE job 5000", "SET other me PX 10"]);
    assert.match(String(textOf(reply)), /^QUOTA/);
    assert.ok(isError(inScript(node, team, ["DEL job", "SET other me"])));
    assert.is(node.run("PTTL job", team), -1);
  });

  test("a script that fails before it sets the TTL is rolled back, and the error names the key", () => {
    const [node, team] = limited();
    const reply = node.text(["EVAL", "redis.call('set', 'job', 'me') error('failed')", "0"], team);

    assert.match(reply, /^LIMIT .*; key 'job' would have no expiry; the script was rolled back$/);
    assert.is(node.run("DBSIZE", team), 0);
  });

  test("Redisson's unlock succeeds although its latch outlasts the longest lease", () => {
    const latch = "SET redisson_unlock_latch:{job}:7";
    const [node, team] = limited();
    node.run("SET job me PX 10", team);

    assert.is(inScript(node, team, ["DEL job", `${latch} 1 PX 120000`]), null);
    assert.is(node.run("EXISTS job", team), 0);
    for (const line of [`${latch} 1`, `${latch} owner PX 120000`])
      assert.match(node.text(line, team), /^LIMIT/);
  });

  test("a script in a transaction may leave the TTL to a later command", () => {
    const [node, team] = limited();
    node.run("MULTI", team);
    node.run(["EVAL", "return redis.call('setnx', 'job', 'me')", "0"], team);
    node.run("PEXPIRE job 10", team);

    assert.equal(node.run("EXEC", team), [1, 1]);
  });

  test("a script or transaction runs as it would without the limit, exactly if its final TTLs fit", () => {
    const random = new Prng("final leases");
    const node = new Cluster();
    const [team, model] = [node.tenant("team", `LEASE ${LEASE_MS}`), node.tenant("model")];
    const ttlsOf = (session: FakeSession): number[] =>
      ["PTTL a", "PTTL b", "HPTTL h FIELDS 2 f g"].flatMap(
        (line) => node.run(line, session) as number[],
      );
    const counts = { accepted: 0, rejected: 0 };
    for (let round = 0; round < 400; round += 1) {
      const batch = random.pick([inScript, inTransaction]);
      const lines = Array.from({ length: 1 + random.below(4) }, () => randomLine(random));
      for (const session of [team, model])
        for (const line of ["FLUSHDB", "SET a 1 PX 10", "HSETEX h PX 10 FIELDS 2 f 1 g 1"])
          node.run(line, session);
      const before = ttlsOf(team);
      const [reply, expected] = [batch(node, team, lines), batch(node, model, lines)];
      const fits = ttlsOf(model).every((ms) => ms !== -1 && ms <= LEASE_MS);

      // RENAME and COPY check their source at once.
      if (!fits || !/RENAME|COPY/.test(lines.join()))
        assert.is(isError(reply), !fits, lines.join());
      if (!isError(reply)) assert.equal(reply, expected, lines.join());
      assert.equal(ttlsOf(team), isError(reply) ? before : ttlsOf(model), lines.join());
      counts[isError(reply) ? "rejected" : "accepted"] += 1;
    }
    assert.ok(counts.accepted > 100 && counts.rejected > 100);
  });
});
