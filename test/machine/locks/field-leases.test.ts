/** Hash fields with TTLs, where they meet the rest of the state machine. `differential/` checks the replies. */
import * as assert from "uvu/assert";
import { DATABASES, FIELD_LEASE_RESERVE_BYTES } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { isError } from "../../../src/base/reply.ts";
import { movedGroupBytesMax } from "../../../src/machine/state-bytes.ts";
import { fakeSession } from "../../commands/fakes.ts";
import { Cluster } from "../../commands/tenant-fixture.ts";
import { lockEventsOf } from "../../support/events.ts";
import { suite } from "../../support/suite.ts";
import { HASH_FIELDS, HASH_KEYS, randomFieldCommand } from "../field-commands.ts";
import { Disk, localEntry, programCommands } from "../machine-fixture.ts";
import { commandOf, CommandRig } from "./command-rig.ts";
import { textOf } from "./lock-rig.ts";

/** Each entry expires one key or field, so that a backlog builds up. */
const BACKLOG = { limits: { expiredPerEntryMax: 1 } };

function ttls(rig: CommandRig, key: string, ...fields: readonly string[]): number[] {
  return rig.read(
    commandOf(`hpttl ${key} fields ${fields.length} ${fields.join(" ")}`),
  ) as number[];
}

suite("machine/locks/field-leases", (test) => {
  test("a field lasts through its deadline, and only a log entry deletes it [K2]", () => {
    const rig = new CommandRig(0);
    rig.run("hset h data x lock 1", "hpexpire h 100 fields 1 lock");
    assert.is(rig.machine.inspect.nextDeadlineMs(), rig.nowMs + 100);
    assert.equal(rig.run("httl h fields 1 lock"), [1]);

    assert.is(rig.pass(100).run("hsetnx h lock 1"), 0);
    assert.equal([ttls(rig.pass(1), "h", "lock"), rig.machine.sawDue], [[0], true]);
    assert.equal([ttls(rig.after(0), "h", "lock", "data"), rig.machine.sawDue], [[-2, -1], false]);
    assert.is(rig.machine.inspect.nextDeadlineMs(), null);
    assert.equal(rig.news(), ["acquired lock", "expired lock"]);
  });

  test("an entry expires a limited number of fields, but no write sees the others [K1]", () => {
    const rig = new CommandRig(0, BACKLOG);
    rig.run("hsetex h px 100 fields 4 d 1 c 1 b 1 a 1");
    const token = rig.tokenOf("h", "d");

    assert.equal(ttls(rig.after(101), "h", "a", "b", "c", "d"), [-2, 0, 0, 0]);
    assert.equal(rig.run("exists h", "hsetex h fnx px 100 fields 1 d 1"), [0, 1]);
    assert.ok(rig.tokenOf("h", "d") > token);
  });

  test("a renewal keeps a field's token, and a new value or a deletion ends it", () => {
    const rig = new CommandRig(0);
    rig.run("hsetex h px 100 fields 2 f 1 other 1");
    let token = rig.tokenOf("h", "f");
    rig.news();
    for (const line of [
      "hsetex h px 200 fields 1 f 1",
      "hincrby h f 1",
      "hpersist h fields 1 f",
      "hgetex h px 300 fields 1 f",
    ])
      rig.run(line);
    assert.is(rig.tokenOf("h", "f"), token);
    assert.equal(rig.holders("h", "owner", "remaining-ms"), ["f 300", "other 100"]);
    assert.equal(rig.news(), ["renewed f", "renewed f", "renewed f"]);

    for (const [before, ending] of [
      ["hlen h", "broken"],
      ["hdel h f", "released"],
      ["del h", "released"],
    ] as const) {
      rig.run(before, "hsetex h px 100 fields 1 f bob");
      assert.equal(rig.news().slice(-2), [`${ending} f`, "acquired f"]);
      assert.ok(rig.tokenOf("h", "f") > token);
      assert.is(rig.run(`lock.check h ${token}`), 0);
      token = rig.tokenOf("h", "f");
    }
  });

  test("LOCK.BREAK deletes the holders or the one that its token names, and keeps the data", () => {
    const rig = new CommandRig(0);
    rig.run("hset h data x", "hsetex h px 100 fields 3 a 1 b 1 c 1");
    rig.news();

    assert.is(rig.run(`lock.break h token ${rig.tokenOf("h", "b")} reason stuck`), 1);
    assert.is(rig.events[0]?.reason, "stuck");
    assert.is(rig.run("lock.break h"), 2);

    assert.equal(rig.news(), ["broken b", "broken a", "broken c"]);
    assert.equal([rig.run("hkeys h"), rig.listed()], [["data"], []]);
    assert.equal([rig.run("lock.token h"), rig.run("lock.break h")], [null, 0]);
  });

  test("a slot move keeps tokens and remaining TTLs, whatever the clocks of the groups", () => {
    const [from, to] = [new CommandRig(0, BACKLOG), new CommandRig(1)];
    from.run(
      "hsetex h px 1000 fields 1 f 1",
      "hsetex h px 1 fields 3 x 1 y 1 z 1",
      "hset h data 1",
    );
    const token = from.tokenOf("h", "f");

    from.pass(400).move(to);

    assert.equal(ttls(to.after(0), "h", "f", "z", "data"), [601, -2, -1]);
    assert.is(to.tokenOf("h", "f"), token);
    assert.equal(ttls(to.after(602), "h", "f"), [-2]);
    assert.is(from.machine.inspect.nextDeadlineMs(), null);
  });

  test("a different deadline changes the fingerprint and the digest", () => {
    const [one, other] = [100, 101].map((ttlMs) => {
      const rig = new CommandRig(0);
      rig.run(`hsetex h px ${ttlMs} fields 1 f 1`);
      return rig.machine;
    });
    assert.is.not(one?.fingerprint, other?.fingerprint);
    assert.is.not(one?.digest(), other?.digest());
  });

  test("WATCH notices a new TTL and an expiry", () => {
    const [node, session] = [new Cluster(), fakeSession()];
    node.run("HSET h f 1 data 1");
    for (const change of [() => node.run("HPEXPIRE h 100 FIELDS 1 f"), () => node.pass(101)]) {
      node.run("WATCH h", session);
      change();
      for (const line of ["MULTI", "SET done 1", "EXEC"]) node.run(line, session);
      assert.is(node.run("EXISTS done"), 0);
    }
  });

  for (const limited of ["group", "tenant"]) {
    test(`a full ${limited} accepts new TTLs within the reserve, and every renewal and release`, () => {
      const bytesMax = 1_000_000;
      const node = new Cluster(limited === "group" ? { stateBytesMax: bytesMax } : {});
      const session = limited === "group" ? fakeSession() : node.tenant("t", `BYTES ${bytesMax}`);
      let [keys, leased] = [0, 0];
      while (keys < 10_000 && node.run(`HSETNX h${keys} f 1`, session) === 1) keys += 1;
      while (leased < keys && !isError(node.run(`HEXPIRE h${leased} 9 FIELDS 1 f`, session)))
        leased += 1;

      assert.ok(leased > 1_400 && leased < keys, `${leased} of ${keys}`);
      assert.type(node.run(`LOCK.TOKEN h${leased - 1} OWNER f`, session), "string");
      assert.ok(
        node.machine.inspect.counts(session.db).bytes <= bytesMax + FIELD_LEASE_RESERVE_BYTES,
      );
      assert.equal(node.run("HEXPIRE h0 20 FIELDS 1 f", session), [1]);
      assert.is(node.run("HSETEX h0 FXX EX 30 FIELDS 1 f 1", session), 1);
      assert.equal(node.run("HGETDEL h0 FIELDS 1 f", session), ["1"]);
    });
  }

  test("a tenant's LEASE limits fields, and rolls back a script that exceeds it", () => {
    const node = new Cluster();
    const session = node.tenant("t", "LEASE 1000");
    node.run("HSETEX h EX 1 FIELDS 1 f 1", session);
    const script =
      "redis.call('hsetnx', 'h', 'g', 1) redis.pcall('hexpire', 'h', 2, 'fields', 1, 'g')";

    for (const line of [
      "HEXPIRE h 2 FIELDS 1 f",
      "HPERSIST h FIELDS 1 f",
      "HGETEX h PERSIST FIELDS 1 f",
      "HSET h g 1 f 1",
      "HMSET h f 1",
      "HSETEX h FIELDS 1 f 1",
      "HSETEX h EX 2 FIELDS 1 g 1",
      ["EVAL", script, "0"],
    ]) {
      assert.match(node.text(line, session), /^LIMIT/);
    }
    assert.equal(node.run("HPTTL h FIELDS 2 f g", session), [1000, -2]);
  });

  test("the reserve does not grow with the usage after slots have moved", () => {
    const bytesMax = 100_000_000;
    let bytes = bytesMax;
    for (let entry = 0; entry < 10; entry += 1) {
      bytes = movedGroupBytesMax(bytes, { bytes, bytesMax, groups: 1 }) + FIELD_LEASE_RESERVE_BYTES;
    }
    assert.ok(bytes <= bytesMax + 2 * FIELD_LEASE_RESERVE_BYTES);
  });

  test("a Redlock port rejects field TTLs", () => {
    const reply = new CommandRig(0).apply(commandOf("hsetex h px 100 fields 1 f 1", DATABASES));
    assert.match(textOf(reply), "Redlock port");
  });

  test("rollbacks and restarts change no TTL, token or memory count, and every hold ends once", () => {
    const random = new Prng("field leases");
    const options = { ...BACKLOG, commands: programCommands };
    const [plain, troubled] = [new CommandRig(0, options), new CommandRig(0, options)];
    const disk = new Disk();
    const timeOf = (option: string): number => {
      const timeMs = random.below(4_000) + (option.endsWith("at") ? plain.wallMs : 0);
      return option.startsWith("e") ? Math.floor(timeMs / 1000) : timeMs;
    };
    const draw = (): string[] =>
      Array.from({ length: random.between(1, 3) }, () =>
        random.chance(1, 30)
          ? random.pick(["flushdb", `lock.break ${HASH_KEYS[0]}`])
          : randomFieldCommand(random, timeOf).join(" "),
      );
    const viewOf = (rig: CommandRig): unknown => [
      rig.machine.inspect.counts(0).bytes,
      rig.machine.inspect.nextDeadlineMs(),
      HASH_KEYS.map((key) => [
        ttls(rig, key, ...HASH_FIELDS),
        rig.holders(key, "owner", "token", "remaining-ms"),
      ]),
    ];
    const held = new Set<string>();
    for (let step = 0; step < 600; step += 1) {
      const [passedMs, lines] = [random.below(800), draw()];
      plain.after(passedMs);
      troubled.pass(passedMs).evaluate(
        draw().map((line) => commandOf(line)),
        { end: "aborted" },
      );
      assert.equal(troubled.run(...lines), plain.run(...lines));
      if (random.chance(1, 30)) {
        disk.write(troubled.machine);
        const machine = disk.restore(troubled.options);
        assert.is(machine.digest(), troubled.machine.digest());
        for (const one of [machine, troubled.machine, plain.machine]) {
          const { nowMs, wallMs } = plain;
          one.apply(localEntry({ nowMs, wallMs, operations: [] }), one.appliedIndex + 1);
        }
        plain.events.push(...lockEventsOf(plain.machine));
        assert.is(machine.fingerprint, troubled.machine.fingerprint);
        Object.assign(troubled, { machine });
      }
      assert.equal(viewOf(troubled), viewOf(plain), `step ${step}`);
      for (const { kind, token } of plain.events.splice(0)) {
        assert.is(held.has(String(token)), kind !== "acquired", `step ${step}: ${kind}`);
        if (kind === "acquired") held.add(String(token));
        else if (kind !== "renewed") held.delete(String(token));
      }
      assert.equal(new Set(HASH_KEYS.flatMap((key) => plain.holders(key, "token"))), held);
      for (const key of HASH_KEYS) {
        const leased = HASH_FIELDS.filter((field) => Number(ttls(plain, key, field)) >= 0);
        for (const field of leased) assert.ok(plain.tokenOf(key, field) > 0n);
      }
    }
    plain.run(`del ${HASH_KEYS.join(" ")}`);
    assert.is(plain.machine.inspect.counts(0).bytes, 0);
  });
});
