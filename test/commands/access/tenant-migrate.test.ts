/** The commands behind `paxlock migrate`, on one group unless a test moves slots. */
import * as assert from "uvu/assert";
import { MIGRATION_PAGE_KEYS } from "../../../src/base/limits.ts";
import type { KeyRecord, MigrationPhase } from "../../../src/base/migration.ts";
import {
  decodeKeyRecords,
  encodeKeyRecord,
  MIGRATION_CHANNEL,
} from "../../../src/base/migration.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { withoutPasswords } from "../../../src/commands/redis/monitor.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { MigrationOperation } from "../../../src/machine/migration/operation.ts";
import { nameIn } from "../../../src/machine/namespace.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { levelOf } from "../../../src/machine/operations/table.ts";
import { asking, field, WAIT } from "../../machine/locks/lock-rig.ts";
import { Group } from "../../machine/moves/move-rig.ts";
import { suite } from "../../support/suite.ts";
import type { FakeSession } from "../fakes.ts";
import { textOf } from "../fakes.ts";
import { Cluster } from "../tenant-fixture.ts";

const PATIENCE_MS = 2_000;
const FLOOR_MS = 5_000;

/** The phases of a move to Paxlock and of the pause of a move back. */
const ROUND = ["redis", "leaving-redis", "paxlock", "draining", "leaving-paxlock"] as const;

/** A node with the tenant `app`. */
class Migrating extends Cluster {
  readonly app: FakeSession;
  step = 0;

  constructor(limits = "") {
    super();
    this.app = this.tenant("app", limits);
  }

  migrate(...words: readonly (string | number)[]): Reply {
    return this.run(["TENANT", "MIGRATE", "app", ...words.map(String)]);
  }

  set(step: number, phase: string, owner = "me", plan = ""): unknown {
    return textOf(this.migrate("SET", step, phase, owner, "l-", plan, PATIENCE_MS, FLOOR_MS));
  }

  enter(...phases: readonly MigrationPhase[]): this {
    for (const phase of phases) assert.is(this.set(this.step, phase), (this.step += 1));
    return this;
  }

  state(name: string): Reply {
    return field(this.run("TENANT MIGRATION app"), name);
  }

  load(...records: readonly KeyRecord[]): string {
    return String(textOf(this.migrate("LOAD", this.step, ...records.flatMap(encodeKeyRecord))));
  }

  dump(): KeyRecord[] {
    const records: KeyRecord[] = [];
    let cursor = "0";
    do {
      const [next, page] = this.migrate("DUMP", this.step, cursor) as [string, string[]];
      records.push(...(decodeKeyRecords(page) ?? []));
      cursor = next;
    } while (cursor !== "0");
    return records;
  }
}

function record(key: string, ttl: string, line: string, fieldTtls: string[] = []): KeyRecord {
  const [command, ...args] = line.split(" ") as [KeyRecord["command"], ...string[]];
  return { key, ttl, command, args, fieldTtls };
}

function action(one: MigrationOperation["action"]): Operation {
  return { kind: "migration", tenant: "app", action: one };
}

const DB = 40;

/** Returns group 0, which has a held lock with a waiter, and group 1, which has half of the slots. Both are at step 1. */
function twoGroups(): readonly [Group, Group] {
  const [first, second] = [new Group(0), new Group(1)];
  const args = `tenant set app adopt database ${DB} id 1 groups 1 open yes`.split(" ");
  first.apply({ kind: "command", db: 0, args, keys: [], write: true }, adopting(1, "paxlock"));
  first.move(second, first.machine.inspect.ownership.slots.inNamespace(0));
  first.apply(asking("job", "a", { db: DB }), asking("job", "b", { db: DB, ...WAIT }));
  return [first, second];
}

function adopting(step: number, phase: MigrationPhase): Operation {
  const times = { deadlineMs: 0, floorMs: step === 1 ? 0 : FLOOR_MS, isTimedOut: false };
  return action({
    name: "adopt",
    id: "1",
    migration: { step, phase, owner: "", login: "", ...times },
  });
}

function adopt(group: Group, step: number, phase: MigrationPhase): void {
  const { version } = group.machine.inspect.ownership.facts;
  group.apply({ kind: "guard", expected: { version }, operation: adopting(step, phase) });
}

suite("commands/tenant migrate", (test) => {
  test("[T2] a closed tenant refuses every use of its keys, also after a restart", () => {
    const node = new Migrating();
    const other = node.tenant("other");
    node.run("WATCH k", node.app);
    node.enter("redis");
    for (const line of ["MULTI", "PING"]) node.run(line, node.app);
    assert.match(node.text("EXEC", node.app), /^CLOSED /);
    const lines = [
      "SET k v NX",
      "GET k",
      "HSET k f v",
      "BLPOP k 1",
      "FLUSHDB",
      "FLUSHALL",
      "DBSIZE",
    ];
    lines.push(
      "LOCK.ACQUIRE k me 900",
      "LOCK.INFO k",
      "LOCK.SETOPTIONS k MAXTTL 5",
      "EVAL return 0",
    );
    for (const one of [node, node.restarted()]) {
      for (const line of lines) assert.match(one.text(line, node.app), /^CLOSED .* in Redis/, line);
    }
    assert.is(node.text("SET k v", other), "OK");
    assert.is(node.text("SET k v"), "OK");
    assert.equal(node.run("TENANT SIDE", node.app), ["app", "app-user", 1, "redis", "me", "l-"]);
    assert.match(node.enter("leaving-redis").text("GET k", node.app), /^TRYAGAIN paxlock migrate/);
    assert.is(node.enter("paxlock").run("GET k", node.app), null);
  });

  test("[T2] closing ends the waits, so that an expiry grants nothing", () => {
    const node = new Migrating().enter(...ROUND.slice(0, 3));
    for (const line of ["SET job a PX 100", "LOCK.ACQUIRE job b 900 WAIT 60000", "BLPOP list 0"])
      node.run(line, node.app);
    assert.is(node.enter("draining").machine.inspect.counts(node.app.db).waiters, 2);
    node.enter("leaving-paxlock");
    const ended = node.machine.inspect.counts(node.app.db);
    node.pass(2 * FLOOR_MS).apply();
    assert.equal([ended.waiters, node.machine.inspect.counts(node.app.db).keys], [0, 0]);
  });

  test("[T2] a node's clean-ups are not refused", () => {
    const node = new Migrating().enter("redis");
    const request = { session: "s", node: 1, boot: 1, request: 1, db: node.app.db };
    const reply = node.apply({
      ...{ kind: "wait-cancel", ...request, locks: ["k"], owner: "a", tokens: [] },
      ...{ isAll: false, isExclusive: true, hadNoHold: true, isGivenUp: false },
    });
    assert.not.match(String(textOf(reply)), /^CLOSED/);
  });

  test("[T4] a step needs the current step and an allowed phase, and its repeat succeeds", () => {
    const node = new Migrating();
    assert.is(node.run("TENANT MIGRATION app"), null);
    assert.match(String(node.set(0, "paxlock")), /cannot go from the phase none to paxlock/);
    assert.equal([node.set(0, "redis", "me", "p"), node.set(0, "redis", "me", "p")], [1, 1]);
    for (const reply of [
      node.set(0, "redis", "you"),
      node.set(0, "redis", "me", "q"),
      node.set(2, "redis"),
    ])
      assert.match(String(reply), /^STALE .* step 1/);
    assert.match(String(node.set(1, "leaving-redis", "")), /needs an owner/);
    node.step = 1;
    node.enter("leaving-redis", "paxlock", "done");
    assert.equal(
      ["step", "owner", "plan"].map((name) => node.state(name)),
      [4, "", "p"],
    );
    assert.match(String(node.set(4, "paxlock")), /cannot go from the phase done/);
  });

  test("[T4] the deadline returns to the source, and its step is no repeat of a request", () => {
    for (const [index, phase] of ROUND.entries()) {
      const node = new Migrating().enter(...ROUND.slice(0, index + 1));
      const expire = action({ name: "expire", step: node.step });
      assert.is(node.pass(PATIENCE_MS).apply(expire), 0);
      assert.is(node.pass(1).apply(expire), 1);
      const published = node.machine.events.flatMap((one) =>
        one.kind === "message" ? [[one.channel, one.message]] : [],
      );
      assert.equal(published, [[nameIn(node.app.db, MIGRATION_CHANNEL), String(node.step + 1)]]);
      const source = phase.endsWith("redis") ? "redis" : "paxlock";
      assert.equal([node.state("phase"), node.state("owner")], [source, ""]);
      assert.match(String(node.set(node.step, source, "")), /^STALE /);
    }
  });

  test("[T4] CLEAR, LOAD and DUMP have no effect at another step or in another phase", () => {
    const node = new Migrating().enter("redis");
    assert.match(node.load(record("k", "", "set a")), /^ERR LOAD is not allowed/);
    assert.is(node.enter("leaving-redis").load(record("k", "", "set a")), "OK");
    node.enter("paxlock");
    const stale = [
      ["CLEAR", 2],
      ["LOAD", 2, "k", "", "set", 1, "b", 0],
      ["DUMP", 2, "0"],
    ];
    for (const words of stale) assert.match(String(textOf(node.migrate(...words))), /^STALE /);
    assert.match(String(textOf(node.migrate("CLEAR", 3))), /^ERR CLEAR is not allowed/);
    assert.is(node.run("GET k", node.app), "a");
    node.enter("draining", "leaving-paxlock", "redis").migrate("CLEAR", 6);
    assert.is(node.machine.inspect.counts(node.app.db).keys, 0);
  });

  test("[T5] a migration begins only with an empty tenant", () => {
    for (const line of ["SET k v", "BLPOP list 0"]) {
      const node = new Migrating();
      node.run(line, node.app);
      assert.match(String(node.set(0, "redis")), /has keys or waiters/);
    }
  });

  test("[T5] Redis gets the locks only after every group has closed", () => {
    const [first] = twoGroups();
    const { version } = first.machine.inspect.ownership.facts;
    const operation = action({ name: "check", step: 3 });
    const check = (): unknown =>
      textOf(first.read({ kind: "guard", expected: { version }, operation }));
    assert.match(String(check()), /^STALE /);
    adopt(first, 3, "leaving-paxlock");
    assert.is(check(), "OK");
    const request = { expected: 3, phase: "redis", owner: "", login: "", plan: "" } as const;
    assert.is(
      first.apply(action({ name: "set", ...request, patienceMs: 0, floorMs: 0, isChecked: false })),
      null,
    );
  });

  test("[T1] a record that TENANT SET copies late or early leaves the migration alone", () => {
    const node = new Migrating();
    const copy = (): string[] => [...(node.machine.inspect.tenant("app") ?? [])].flat();
    const before = copy();
    node.set(0, "redis", "me", "p");
    const later = copy().map((text) =>
      text.replace('"step":1,"phase":"redis"', '"step":9,"phase":"paxlock"'),
    );
    for (const fields of [before, later]) {
      const args = ["tenant", "set", "app", "adopt", ...fields];
      node.apply({ kind: "command", db: 0, args, keys: [], write: true });
      assert.equal(
        ["step", "phase", "plan"].map((name) => node.state(name)),
        [1, "redis", "p"],
      );
    }
  });

  test("[T3] the later step applies to slots that move, whichever group has it", () => {
    for (const closing of [0, 1]) {
      const groups = twoGroups();
      const [first, second] = groups;
      adopt(groups[closing] ?? first, 3, "leaving-paxlock");
      first.move(second);
      assert.is(second.machine.inspect.migrations.get("app")?.step, 3);
      assert.match(String(textOf(second.read({ kind: "get", db: DB, key: "job" }))), /^TRYAGAIN /);
      const { keys, waiters } = second.after(FLOOR_MS - 1).machine.inspect.counts(DB);
      assert.equal([keys, waiters], [1, 0]);
    }
  });

  test("[T6] a restore closes an unfinished migration until its freeze has ended", () => {
    for (const last of ["paxlock", "done"] as const) {
      const old = new Migrating().enter("redis", "leaving-redis", "paxlock", last);
      const fields = [...(old.machine.inspect.tenant("app") ?? [])].flat();
      const fresh = new Cluster();
      const floor = { tokenCounter: 100, nextRow: 100, lockVersion: 100 };
      const finish = {
        name: "finish",
        holdMs: 900,
        records: [{ type: "tenant", name: "app", fields }],
      } as const;
      const steps = [{ name: "begin", floor } as const, finish].map(
        (step) => ({ kind: "recovery-step", id: "r", step }) as const,
      );
      assert.equal(steps.map(levelOf), [0, FEATURES.migrations]);
      fresh.apply(...steps);
      const step = Number(field(fresh.run("TENANT MIGRATION app"), "step"));
      const toRedis = [
        "TENANT",
        "MIGRATE",
        "app",
        "SET",
        String(step),
        "redis",
        "",
        "",
        "",
        "0",
        "0",
      ];
      assert.match(fresh.text(toRedis), last === "done" ? /^ERR / : /^TRYAGAIN .* recovered/);
      fresh.pass(901).apply();
      const reply = String(textOf(fresh.read({ kind: "get", db: old.app.db, key: "k" })));
      assert.match(reply, last === "done" ? /^null$/ : /^CLOSED .* restored/);
      if (last === "done") continue;
      assert.ok(step > 1_000);
      assert.is(fresh.run(toRedis), step + 1);
    }
  });

  test("the pause raises short TTLs of keys and fields to the floor, and revives nothing", () => {
    const node = new Migrating().enter(...ROUND.slice(0, 3));
    const lines = ["SET ended a PX 5", "SET short a PX 100", "SET long a PX 9010", "SET none a"];
    lines.push("HSET h f a g a e a", "HPEXPIRE h 100 FIELDS 1 f", "HPEXPIRE h 5 FIELDS 1 e");
    for (const line of lines) node.run(line, node.app);
    const tokens = (): Reply[] =>
      ["short", "h"]
        .map((key) => node.run(`LOCK.INFO ${key}`, node.app))
        .flatMap((info) => (field(info, "holders") as Reply[]).map((one) => field(one, "token")));
    node.pass(10).apply();
    const before = tokens();
    node.enter("draining");
    const ttls = ["ended", "short", "long", "none"].map((key) => node.run(`PTTL ${key}`, node.app));
    assert.equal(ttls, [-2, FLOOR_MS, 9_000, -1]);
    assert.equal(node.run("HPTTL h FIELDS 3 f g e", node.app), [FLOOR_MS, -1, -2]);
    assert.equal(tokens(), before);
  });

  test("DUMP returns what LOAD has stored, with no shorter TTL", () => {
    const node = new Migrating().enter("redis", "leaving-redis");
    const recordsOf = (ttl: string): KeyRecord[] => [
      record("", "", "set "),
      record("\0\r\n\xff", ttl, "set \0\xfe"),
      record("0", ttl, "set 1"),
      record("counter", "", "incrby -9223372036854775808"),
      record("fields", "", "hset a 1 \xff 2", ["\xff", ttl]),
      record("hash", ttl, "hset me:1 2"),
      record("list", ttl, "rpush b a b"),
      record("set", "", "sadd a b"),
      record("zset", ttl, "zadd -inf a 1.5 b inf c"),
    ];
    node.load(record("list", "", "set replaced"));
    for (let repeat = 0; repeat < 2; repeat += 1) assert.is(node.load(...recordsOf("9000")), "OK");
    assert.equal(node.enter(...ROUND.slice(2)).dump(), recordsOf("9001"));
    assert.equal(
      node
        .pass(9_001)
        .dump()
        .map(({ key }) => key),
      ["", "counter", "fields", "set"],
    );
  });

  test("a loaded lock has a token, and names the import as its client", () => {
    const node = new Migrating().enter("redis", "leaving-redis");
    const records = [record("a", "900", "set me"), record("b", "900", "hset me:1 1")];
    node.from("10.0.0.1:1 cli admin", action({ name: "load", db: node.app.db, step: 2, records }));
    node.enter("paxlock");
    for (const { key } of records) {
      const [holder = null] = field(node.run(`LOCK.INFO ${key}`, node.app), "holders") as Reply[];
      assert.match(String(field(holder, "token")), /^\d+$/);
      assert.match(JSON.stringify(holder), /paxlock-import/);
    }
  });

  test("DUMP pages through all keys once", () => {
    const node = new Migrating().enter(...ROUND.slice(0, 3));
    const keys = Array.from(
      { length: 2 * MIGRATION_PAGE_KEYS + 1 },
      (_, at) => `k${(at * 7) % 10_007}`,
    );
    node.run(["MSET", ...keys.flatMap((key) => [key, "v"])], node.app);
    for (const key of ["a", "b"]) node.run(["SET", key, "v".repeat(1024 * 1024)], node.app);
    assert.equal(
      node.dump().map(({ key }) => key),
      ["a", "b", ...keys.sort()],
    );
  });

  test("DUMP names a lock that Redis cannot store", () => {
    const uses = [
      "LOCK.ACQUIRE job a 900",
      "LOCK.ACQUIRE job a 900 SHARED",
      "LOCK.SETOPTIONS job MAXTTL 5",
    ];
    for (const use of [...uses, "SET job a; LOCK.ACQUIRE job b 900 WAIT 900 ASYNC"]) {
      const node = new Migrating().enter(...ROUND.slice(0, 3));
      for (const line of use.split("; ")) node.run(line, node.app);
      assert.match(String(textOf(node.migrate("DUMP", 3, "0"))), /^ERR the lock job has/, use);
    }
  });

  test("LOAD applies the tenant's limits, and leaves no part of a refused key", () => {
    const refused = [
      ["LOCKS 1", record("k", "900", "set a"), /^QUOTA .*LOCKS/],
      ["LEASE 1000", record("k", "1001", "hset me 1"), /^LIMIT .*LEASE/],
      ["", record("k", "900", "zadd 1 a x b"), /^ERR .*float/],
      ["", record("k", "900", "hset odd"), /^ERR /],
      ["", record("k", "9".repeat(20), "sadd a"), /^ERR /],
    ] as const;
    for (const [limits, one, error] of refused) {
      const node = new Migrating(limits).enter("redis", "leaving-redis");
      const reply = node.load(record("first", "900", "set a"), one);
      assert.match(reply, error);
      assert.match(reply, /the key k\)$/);
      assert.is(node.machine.inspect.counts(node.app.db).keys, 1);
    }
  });

  test("malformed requests are refused", () => {
    const node = new Migrating().enter("redis", "leaving-redis");
    const lines = [
      "SET 2 nowhere me l p 1 1",
      "SET 2 redis me l p -1 1",
      "SET 2 redis me l p 1",
      "CLEAR x",
    ];
    lines.push("CLEAR -1", "CLEAR 2 x", "DUMP 2 7", "COPY 2", "LOAD 2 k", "LOAD 2 k 9 del 0 0");
    lines.push("LOAD 2 k 0 set 1 v 0", "LOAD 2 k 9 set 2 v get 0", "LOAD 2 k 9 set 9 v 0");
    lines.push(
      "LOAD 2 k 9 zadd 3 xx 1 a 0",
      "LOAD 2 k 9 hset 2 f v 2 g 5",
      "LOAD 2 k 9 sadd 1 f 2 f 5",
    );
    for (const line of lines) assert.match(node.text(`TENANT MIGRATE app ${line}`), /^ERR /, line);
    assert.match(String(node.set(2, "redis", "me", "p".repeat(300_000))), /^LIMIT a plan/);
    assert.match(node.text(["TENANT", "REPORT", "x".repeat(1025)], node.app), /^LIMIT /);
    assert.equal([node.state("step"), node.machine.inspect.counts(node.app.db).keys], [2, 0]);
  });

  test("each command names what it lacks", () => {
    const node = new Migrating();
    assert.match(node.text("TENANT SIDE"), /belongs to no tenant/);
    assert.match(node.text("TENANT SIDE", node.app), /has no migration/);
    assert.match(node.text("TENANT MIGRATION nobody"), /does not exist/);
    assert.match(node.text("TENANT MIGRATE app CLEAR 0", node.app), /tenant/);
    node.run("ACL SETUSER limited on >x ~some* +tenant");
    assert.match(node.text("TENANT MIGRATE app DUMP 0 0", node.login("limited")), /^NOPERM /);
    const held = new Cluster({ level: FEATURES.migrations - 1 });
    const app = held.tenant("app");
    for (const reply of [held.text("TENANT MIGRATE app CLEAR 0"), held.text("TENANT SIDE", app)])
      assert.match(reply, /needs feature level 19/);
  });

  test("SLOWLOG shows neither values nor the plan", () => {
    const shown = withoutPasswords("TENANT MIGRATE app LOAD 2 key secret".split(" "));
    assert.is(shown.join(" "), "TENANT MIGRATE app LOAD 2 (redacted) (redacted)");
  });
});
