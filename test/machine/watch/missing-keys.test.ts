/** WATCH notices a key that came and went, and rarely aborts for another reason. */
import * as assert from "uvu/assert";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import {
  DATABASES,
  DELETIONS_KEPT_MAX,
  FLUSH_DELETIONS_MAX,
  GROUP_DELETIONS_KEPT_MIN,
  GROUPS_MAX,
} from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { NIL_ARRAY } from "../../../src/base/reply.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../src/machine/feature-level.ts";
import type { Operation, WatchedKey } from "../../../src/machine/operation.ts";
import { newEngine } from "../script/script-fixture.ts";
import { suite } from "../../support/suite.ts";
import { WatchesTwin } from "../../twin/watches.twin.ts";
import { commandOf, CommandRig } from "../locks/command-rig.ts";
import { Disk, lock, many, set } from "../machine-fixture.ts";

const scripts = await newEngine();

const [PORT, SECOND_PORT] = [DATABASES, DATABASES + 1];
const BEFORE = FEATURES.missingKeyVersions - 1;
const UNLOCK = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`;

class Watching extends CommandRig {
  readonly #disk = new Disk();

  constructor(...args: ConstructorParameters<typeof CommandRig>) {
    super(...args);
    // The first entry sets the feature level.
    this.apply();
  }

  watch(key: string, db = 0): WatchedKey {
    const args = ["watch", key];
    const versions = this.read({ kind: "command", db, args, keys: [key], write: false });
    return { db, key, version: (versions as readonly string[])[0] ?? "" };
  }

  /** True if a transaction runs. One that only reads must agree with one that writes. */
  commits(...watched: WatchedKey[]): boolean {
    const key = watched[0]?.key ?? "";
    const read = this.read({ kind: "transaction", watched, operations: [] });
    const operations = [commandOf(`delex ${key} ifeq nobody`)];
    const reply = this.apply({ kind: "transaction", watched, operations });
    assert.is(read === NIL_ARRAY, reply === NIL_ARRAY);
    assert.ok(reply === NIL_ARRAY || Array.isArray(reply));
    return reply !== NIL_ARRAY;
  }

  in(db: number, ...lines: string[]): this {
    for (const line of lines) this.apply(commandOf(line, db));
    return this;
  }

  /** Takes and releases `count` locks. */
  churn(count: number, db = 0): void {
    const pairOf = (at: number): Operation[] => [
      set(`other:${at}`, "x", { db }),
      { ...many("delete", `other:${at}`), db },
    ];
    this.apply(...Array.from({ length: count }, (_, at) => pairOf(at)).flat());
  }

  checkpoint(): ReturnType<Disk["write"]> {
    return this.#disk.write(this.machine);
  }

  restart(): this {
    this.checkpoint();
    const machine = this.#disk.restore(this.options);
    assert.is(machine.digest(), this.machine.digest());
    return Object.assign(this, { machine });
  }
}

function slotOf(key: string): KeySlots {
  return KeySlots.of([keySlot(0, key)]);
}

/** Each creates the key `k` and removes it again. */
const VISITS: Record<string, (rig: Watching) => unknown> = {
  DEL: (rig) => [rig.run("set k v"), rig.run("del k")],
  "an unlock script": (rig) => [1, 2].map(() => [rig.run("set k v"), rig.lua(UNLOCK, ["k"], "v")]),
  expiry: (rig) => [rig.run("set k v px 5"), rig.after(6)],
  "the expiry of a field": (rig) => [rig.run("hsetex k px 5 fields 1 f v"), rig.after(6)],
  RENAME: (rig) => ["set a v", "rename a k", "rename k a"].map((line) => rig.run(line)),
  "the last pop": (rig) => [rig.run("rpush k v"), rig.run("lpop k")],
  "LOCK.RELEASE": (rig) => [rig.acquire("k", "me"), rig.release("k", "me")],
  "LOCK.BREAK": (rig) => [rig.acquire("k", "me", { mode: "shared" }), rig.run("lock.break k")],
  "one transaction": (rig) => rig.run("set k v", "del k"),
  "one script": (rig) => rig.lua("redis.call('set', 'k', 1) redis.call('del', 'k')", []),
  FLUSHDB: (rig) => [rig.run("set k v"), rig.apply({ kind: "flush", db: 0 })],
  "FLUSHALL in a script": (rig) => rig.lua("redis.call('set', 'k', 1) redis.call('flushall')", []),
};

suite("machine/missing-keys", (test) => {
  for (const [name, visit] of Object.entries(VISITS)) {
    test(`a key that left through ${name} aborts only its earlier watches, also after a restart [W1]`, () => {
      const rig = new Watching(0, { scripts });
      const [early, other, elsewhere] = [rig.watch("k"), rig.watch("j"), rig.watch("k", 1)];
      visit(rig);
      const late = rig.watch("k");

      for (const each of [rig, rig.restart()]) {
        assert.is(each.run("exists k"), 0);
        assert.not.ok(each.commits(early));
        assert.not.ok(each.commits(other, late, early));
        assert.ok(each.commits(other, late, elsewhere));
      }
    });
  }

  for (const [watcher, writer] of [
    [0, PORT],
    [PORT, 0],
  ] as const) {
    test(`a watch in database ${watcher} notices a key of its name in database ${writer} [W3]`, () => {
      const take = "set k v nx px 1000";
      const changes: ((rig: Watching) => unknown)[] = [
        (rig) => rig.in(writer, take),
        (rig) => rig.in(writer, take, "del k"),
        (rig) => rig.in(writer, take).after(1_001),
        (rig) => rig.in(writer, "hset k me 1", "del k"),
        (rig) => rig.in(writer, "lock.acquire k me 1000", "lock.break k"),
        (rig) => rig.in(writer, take).apply({ kind: "flush", db: writer }),
        (rig) => {
          for (let at = 0; at < FLUSH_DELETIONS_MAX; at += 1) rig.in(writer, `set a${at} v`);
          rig.in(writer, take).apply({ kind: "flush", db: writer });
        },
      ];
      for (const level of [FEATURES.portDelays - 1, FEATURES.portDelays]) {
        for (const change of changes) {
          const rig = new Watching(0, { level }).in(writer, take, "del k");
          const early = rig.watch("k", watcher);
          assert.ok(rig.commits(early));
          change(rig);

          assert.is(rig.restart().commits(early), level < FEATURES.portDelays, String(change));
          assert.ok(rig.commits(rig.watch("k", watcher)));
        }
      }
    });

    test(`a watch in database ${watcher} notices a key in database ${writer} that has moved [W3]`, () => {
      const [from, to] = [new Watching(0), new Watching(1)];
      const watched = from.watch("k", watcher);
      from.in(writer, "set k v nx px 1000").move(to, slotOf("k"));

      assert.not.ok(to.commits(watched));
    });
  }

  test("a watch on a Redlock port ignores the votes on the other ports [W3]", () => {
    const rig = new Watching(0);
    const watched = rig.watch("k", PORT);
    rig.in(SECOND_PORT, "set k v nx px 1000", "del k", "set k v nx px 1000");

    assert.ok(rig.commits(watched));
  });

  test("a watch from before the ports were covered still commits after the rise [W3]", () => {
    const rig = new Watching(0, { level: FEATURES.portDelays - 1 }).in(0, "set k v", "del k");
    const watched = rig.watch("k");
    Object.assign(rig, { level: FEATURE_LEVEL }).after(1);

    assert.ok(rig.commits(watched));
    assert.not.ok(rig.in(PORT, "set k v nx px 1000", "del k").commits(watched));
  });

  test("a key that expires in the entry of EXEC aborts it [W1]", () => {
    const rig = new Watching(0, { limits: { expiredPerEntryMax: 0 } });
    const watched = rig.watch("k");
    rig.run("set k v px 5");

    assert.not.ok(rig.pass(6).commits(watched));
  });

  test("a rolled-back script aborts nothing, and hides no later deletion", () => {
    const rig = new Watching(0, { scripts, stateBytesMax: 1_000 });
    const watched = rig.watch("k");
    const body = `redis.call('set', 'k', 1) redis.call('del', 'k') redis.call('set', 'big', ARGV[1])`;

    assert.match(JSON.stringify(rig.lua(body, [], "x".repeat(2_000))), "rolled back");
    assert.ok(rig.restart().commits(watched));
    rig.lua(body, [], "x");
    assert.not.ok(rig.restart().commits(watched));
  });

  test("a large flush aborts all earlier watches of its database [W1]", () => {
    const rig = new Watching(0);
    rig.churn(1);
    const [early, elsewhere] = [rig.watch("k"), rig.watch("k", 1)];
    rig.apply(...Array.from({ length: FLUSH_DELETIONS_MAX + 1 }, (_, at) => set(`a${at}`, "v")));
    rig.checkpoint();
    rig.apply({ kind: "flush", db: 0 });
    const late = rig.watch("k");

    assert.not.ok(rig.restart().commits(early));
    assert.ok(rig.commits(late, elsewhere));
  });

  test("a full log forgets the oldest deletions, except those of a quiet database [W1]", () => {
    const rig = new Watching(0, { groups: GROUPS_MAX });
    assert.ok(DELETIONS_KEPT_MAX / GROUPS_MAX < GROUP_DELETIONS_KEPT_MIN);
    const [old, quiet] = [rig.watch("k"), rig.watch("k", 1)];
    rig.churn(100, 1);
    rig.churn(GROUP_DELETIONS_KEPT_MIN);
    const recent = rig.watch("k");
    rig.churn(GROUP_DELETIONS_KEPT_MIN / 2);

    const marks = rig.checkpoint().changed.map((row) => ("marks" in row ? row.marks.length : 0));
    assert.ok(marks.reduce((sum, bytes) => sum + bytes) <= 6 * GROUP_DELETIONS_KEPT_MIN);
    rig.restart();
    assert.equal(
      [old, quiet, recent].map((watched) => rig.commits(watched)),
      [false, true, true],
    );
  });

  for (const level of [FEATURES.agingMarks - 1, FEATURES.agingMarks]) {
    test(`idle databases leave their room to a busy one only from the feature level on: ${level}`, () => {
      const rig = new Watching(0, { groups: GROUPS_MAX, level });
      for (let db = 1; db < DATABASES; db += 1) rig.churn(200 + 10 * db, db);
      const [busy, idle] = [rig.watch("k"), rig.watch("k", 1)];
      rig.restart().churn(GROUP_DELETIONS_KEPT_MIN * 0.8);

      assert.is(rig.restart().commits(busy), level >= FEATURES.agingMarks);
      assert.ok(rig.commits(idle));
    });
  }

  test("a new deletion does not age with the old ones of its database", () => {
    const rig = new Watching(0, { groups: GROUPS_MAX });
    for (let db = 1; db < DATABASES; db += 1) rig.churn(200, db);
    rig.restart().churn(1_000);
    const [untouched, visited] = [rig.watch("k", 1), rig.watch("other:0", 1)];
    rig.churn(1, 1);
    rig.restart().churn(GROUP_DELETIONS_KEPT_MIN / 2);

    assert.equal([rig.restart().commits(untouched), rig.commits(visited)], [true, false]);
  });

  test("[property] a full log misses no deletion, keeps the recent ones and is the same after restarts [W1]", () => {
    const outcomes = { commits: 0, aborts: 0, forgotten: 0 };
    for (let seed = 1; seed <= 4; seed += 1) {
      const random = new Prng(seed);
      const rigs = [0, 1].map(() => new Watching(0, { groups: GROUPS_MAX }));
      const [steady, restarted] = rigs as [Watching, Watching];
      const twin = new WatchesTwin();
      for (let step = 0; step < 80; step += 1) {
        const [db, count] = [random.below(6), random.pick([1, 20, 200, 600])];
        const key = `other:${random.below(1_200)}`;
        twin.watch(key, steady.watch(key, db).version, db);
        const churned = random.chance(1, 2) ? db : random.below(6);
        for (const rig of rigs) rig.churn(count, churned);
        for (let at = 0; at < count; at += 1) twin.visited(`other:${at}`, churned);
        if (random.chance(1, 8)) restarted.restart();
        const watch = random.pick(twin.open);
        const [commits] = rigs.map((rig) => rig.commits(watch));
        if (watch.hasExisted || watch.deletions < 0.7 * GROUP_DELETIONS_KEPT_MIN)
          assert.is(commits, !watch.hasExisted, `seed ${seed}, step ${step}`);
        outcomes[commits ? "commits" : watch.hasExisted ? "aborts" : "forgotten"] += 1;
      }
      assert.is(restarted.machine.digest(), steady.machine.digest());
    }

    assert.ok(Math.min(...Object.values(outcomes)) > 10, JSON.stringify(outcomes));
  });

  test("a checkpoint writes only the newest deletions", () => {
    const rig = new Watching(0);
    rig.churn(3_000);
    rig.checkpoint();
    rig.apply(lock("k", "me", 100), many("delete", "k"));

    assert.is(rig.checkpoint().changed.length, 1);
  });

  test("below the feature level nothing is stored, and a watch from then aborts after the rise [W1]", () => {
    const rig = new Watching(0, { level: BEFORE });
    const watched = rig.watch("k");
    rig.churn(1);

    assert.equal([watched.version, rig.checkpoint().changed], ["", []]);
    assert.ok(rig.commits(watched));
    Object.assign(rig, { level: FEATURE_LEVEL }).after(1);
    assert.not.ok(rig.commits(watched));
    assert.ok(rig.commits(rig.watch("k")));
  });

  test("a version that this group cannot have issued aborts", () => {
    const rig = new Watching(0);

    for (const version of ["-", "-0.1.1", "-0.99.0", "-1.1.0", "-0.1.0.0", "unseen"])
      assert.not.ok(rig.commits({ db: 0, key: "k", version }), version);
  });

  test("a watch survives the move of its slot, while both groups delete other keys [W2]", () => {
    const [from, to] = [new Watching(0), new Watching(1)];
    from.move(to, slotOf("j"));
    from.run("set k v", "del k");
    const [moved, resident, staying] = [from.watch("k"), to.watch("j"), from.watch("i")];
    from.run("set a v", "del a");
    to.run("set {j}a v", "del {j}a");
    from.move(to, slotOf("k"));
    to.run("set {k}a v", "del {k}a");

    assert.ok(to.restart().commits(moved, resident));
    assert.ok(from.restart().commits(staying));
  });

  test("a watch survives a refused move [W2]", () => {
    const [from, to] = [new Watching(0), new Watching(1)];
    const watched = from.watch("k");
    from.leave(to);
    to.refuse(from);
    from.end("return");

    assert.ok(from.commits(watched));
  });

  for (const level of [BEFORE, FEATURE_LEVEL]) {
    test(`a key that came and went in another group of level ${level} aborts [W1]`, () => {
      const [home, away] = [new Watching(0), new Watching(1, { level })];
      const watched = home.watch("k");
      home.move(away, slotOf("k"));
      away.run("set k v", "del k");

      assert.not.ok(away.commits(watched));
      away.move(home, slotOf("k"));
      assert.not.ok(home.commits(watched));
      home.move(away, slotOf("k"));
      assert.not.ok(away.commits(watched));
      away.move(home, slotOf("k"));
      for (let round = 0; round < 300; round += 1) {
        home.move(away, slotOf("j"));
        away.move(home, slotOf("j"));
      }
      assert.not.ok(home.restart().commits(watched), "the arrival is forgotten");
    });
  }

  test("[property] EXEC aborts when the reference model does, and otherwise only after a move", () => {
    const keys = ["a", "b", "{a}2", "{b}2"];
    const outcomes = { commits: 0, aborts: 0, movedCommits: 0 };
    for (let seed = 1; seed <= 40; seed += 1) {
      const random = new Prng(seed);
      const groups = [0, 1, 2].map((id) => new Watching(id));
      const twin = new WatchesTwin();
      const moved = new Set<object>();
      const ownerOf = (key: string): Watching =>
        groups.find(({ machine }) => machine.inspect.ownership.owns(0, key)) as Watching;
      for (let step = 0; step < 100; step += 1) {
        const key = random.pick(keys);
        const [owner, other] = [ownerOf(key), random.pick(groups)];
        const action = random.pick(["watch", "watch", "exec", "exec", "visit", "move", "restart"]);
        const db = random.pick([0, 0, PORT, SECOND_PORT]);
        if (action === "watch") twin.watch(key, owner.watch(key, db).version, db);
        else if (action === "restart") other.restart();
        else if (action === "visit") {
          owner.in(db, `set ${key} v px 1000`, `del ${key}`);
          twin.visited(key, db);
        } else if (action === "move" && other !== owner) {
          owner.move(other, random.chance(1, 4) ? KeySlots.ALL : slotOf(key));
          for (const watch of twin.open) moved.add(watch);
        } else if (action === "exec" && twin.open.length > 0) {
          const watch = random.pick(twin.open);
          twin.open.splice(twin.open.indexOf(watch), 1);
          const commits = ownerOf(watch.key).commits(watch);
          if (watch.hasExisted || !moved.has(watch))
            assert.is(commits, !watch.hasExisted, `seed ${seed}, step ${step}`);
          outcomes[commits ? (moved.has(watch) ? "movedCommits" : "commits") : "aborts"] += 1;
        }
      }
    }

    assert.ok(Math.min(...Object.values(outcomes)) > 50, JSON.stringify(outcomes));
  });
});
