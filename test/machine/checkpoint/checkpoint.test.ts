/** Checkpoints: their contents, their cost, and restoring the state from them. */
import * as assert from "uvu/assert";
import {
  CHECKPOINT_LEFTOVERS_MAX,
  CHECKPOINT_ROW_BYTES,
  CHECKPOINT_ROWS,
} from "../../../src/base/limits.ts";
import type { StateRow } from "../../../src/machine/checkpoint/state.ts";
import { suite } from "../../support/suite.ts";
import {
  Disk,
  Rig,
  append,
  evaluation,
  get,
  localEntry,
  lock,
  many,
  mset,
  newMachine,
  one,
  set,
} from "../machine-fixture.ts";

suite("machine/checkpoint", (test) => {
  test("a checkpoint contains the rows changed since the previous one, ordered by row ID", () => {
    const rig = new Rig();
    rig.apply(lock("a", "me", 50), set("b", "x"), set("c", "y"));
    assert.is(rig.machine.checkpoints.dirtyRows(), 3);
    rig.machine.checkpoints.take();
    assert.is(rig.machine.checkpoints.dirtyRows(), 0);

    rig.apply(set("d", "new"), append("b", "y"), many("delete", "a"), set("c", "z"));
    assert.is(rig.machine.checkpoints.dirtyRows(), 5);
    const { changed, removed, meta } = rig.machine.checkpoints.take();

    assert.equal(
      changed.map((row) => (row.kind === "string" ? [row.row, row.key, row.value] : [row.kind])),
      [[2, "b", "xy"], [3, "c", "z"], [4, "d", "new"], ["deletions"]],
    );
    assert.equal(removed, [1]);
    assert.is(meta.nowMs, rig.nowMs);
    assert.is(meta.nextRow, 6);
    assert.is(meta.tokenCounter, 6);
    rig.apply(many("delete", "d", "b"));
    assert.equal(rig.machine.checkpoints.take().removed, [2, 4]);
  });

  test("locks that come and go between two checkpoints cost only a row of the deletion log", () => {
    const rig = new Rig();
    rig.apply(lock("a", "me", 50), many("delete", "a"), lock("b", "me", 5));
    rig.pass(6).apply();

    assert.is(rig.machine.checkpoints.dirtyRows(), 1);
    const { changed, removed } = rig.machine.checkpoints.take();
    assert.equal([changed.map(({ kind }) => kind), removed], [["deletions"], []]);
  });

  test("a large hash counts as many rows, whatever has changed in it", () => {
    const rig = new Rig();
    const hset = (field: string, value: string): void => {
      const args = ["HSET", "h", field, value];
      rig.apply({ kind: "command", db: 0, args, keys: ["h"], write: true });
    };
    hset("large", "x".repeat(500 * CHECKPOINT_ROW_BYTES));
    rig.machine.checkpoints.take();
    assert.is(rig.machine.checkpoints.dirtyRows(), 0);

    hset("small", "x");

    assert.is(rig.machine.checkpoints.dirtyRows(), 501);
    rig.apply(many("delete", "h"));
    assert.is(rig.machine.checkpoints.dirtyRows(), 2, "the hash and the deletion log");
  });

  test("an entry that changes only the time results in a checkpoint without rows", () => {
    const rig = new Rig();
    rig.pass(500).apply();

    const { changed, meta } = rig.machine.checkpoints.take();

    assert.equal(changed, []);
    assert.is(meta.nowMs, rig.nowMs);
  });

  test("a restored machine has the same digest, log index, time, tokens and script cache", () => {
    const rig = new Rig({ tokenEpoch: 3 });
    const known = evaluation({ steps: [get("a")], end: "done" });
    rig.apply(lock("a", "me", 50), { ...set("b", "x"), db: 15 }, known);
    const disk = new Disk();
    disk.write(rig.machine);

    const restored = disk.restore();

    assert.is(restored.digest(), rig.machine.digest());
    assert.is(restored.appliedIndex, rig.machine.appliedIndex);
    assert.is(restored.nowMs, rig.nowMs);
    assert.is(restored.checkpoints.dirtyRows(), 0);
    assert.is(restored.inspect.scriptBody(known.sha), known.body);
    const clock = { nowMs: rig.nowMs, wallMs: rig.wallMs };
    assert.is(restored.read(one("lock-token", "a"), clock), String((3n << 48n) + 1n));
    assert.is(restored.inspect.nextDeadlineMs(), rig.machine.inspect.nextDeadlineMs());
    assert.equal(restored.inspect.counts(0), rig.machine.inspect.counts(0));
  });

  test("every part of a key and of the group counts for the digest", () => {
    const digestAfter = (change: (rig: Rig) => void): string => {
      const rig = new Rig();
      rig.apply(lock("a", "me", 50));
      change(rig);
      return rig.machine.digest();
    };
    const digests = [
      digestAfter(() => undefined),
      digestAfter((rig) => rig.apply(set("a", "me"))),
      digestAfter((rig) => rig.apply(append("a", "\0"))),
      digestAfter((rig) => rig.apply(lock("b", "me", 50))),
      digestAfter((rig) => rig.apply({ ...lock("a", "me", 50), db: 1 })),
      digestAfter((rig) => rig.apply(many("delete", "a"))),
      ...["sadd", "rpush"].map((name) => {
        const args = [name, "c", "x"];
        return digestAfter((rig) =>
          rig.apply({ kind: "command", db: 0, args, keys: ["c"], write: true }),
        );
      }),
      digestAfter((rig) => rig.apply(many("delete", "a"), lock("a", "me", 50))),
      digestAfter((rig) => rig.pass(1).apply()),
      digestAfter((rig) => rig.apply({ kind: "flush", db: 0 })),
      digestAfter((rig) => rig.apply(evaluation({ steps: [], end: "done" }))),
    ];

    assert.is(new Set(digests).size, digests.length);
    assert.is(
      digestAfter(() => undefined),
      digests[0],
    );
    assert.match(digests[0] ?? "", /^[0-9a-f]{16}$/);
  });

  test("a row that changes or ends after its slice is taken again", () => {
    const rig = new Rig();
    const disk = new Disk();
    rig.apply(...["a", "b", "c", "d", "e"].map((key) => set(key, "old")));
    const keysOf = (rows: readonly StateRow[]): string[] =>
      rows.flatMap((row) => (row.kind === "string" ? [row.key] : []));

    assert.equal(keysOf(disk.slice(rig.machine, 3)), ["a", "b", "c"]);
    assert.is(rig.machine.checkpoints.sliceableRows(), 2);
    rig.apply(set("a", "new"), { kind: "delete", db: 0, keys: ["b", "d"] });
    const { changed, removed } = disk.write(rig.machine);

    assert.equal([keysOf(changed), removed], [["a", "e"], [2]]);
    assert.is(disk.restore().digest(), rig.machine.digest());
  });

  test("FLUSHALL hides rows with a watermark, and checkpoints delete them in batches", () => {
    const rig = new Rig();
    const disk = new Disk();
    const total = 3 * CHECKPOINT_LEFTOVERS_MAX;
    for (let key = 0; key < total; key += 1) rig.apply(set(`k${key}`, "v"));
    disk.write(rig.machine);
    rig.apply({ kind: "flush", db: null }, set("new", "v"));

    const portions: number[] = [];
    while (rig.machine.checkpoints.dirtyRows() > 0) {
      assert.ok(
        rig.machine.checkpoints.dirtyRows() >= CHECKPOINT_ROWS || disk.rows.size < CHECKPOINT_ROWS,
        "what is left calls for the next checkpoint",
      );
      portions.push(disk.write(rig.machine).removed.length);
      const restored = disk.restore();
      assert.is(restored.digest(), rig.machine.digest());
      assert.is(restored.inspect.counts(0).keys, 1);
    }

    assert.is(
      portions.reduce((sum, portion) => sum + portion),
      total,
    );
    assert.ok(portions.length >= 3 && Math.max(...portions) <= CHECKPOINT_LEFTOVERS_MAX);
    assert.is(disk.rows.size, 2, "the new key and the deletion log");
  });

  test("a machine restored during the cleanup after a flush deletes the remaining rows", () => {
    const rig = new Rig();
    const disk = new Disk();
    rig.apply(mset({ a: "1", b: "2", c: "3" }));
    disk.write(rig.machine);
    rig.apply({ kind: "flush", db: 0 }, set("d", "4"));
    disk.write(rig.machine, 1);
    assert.is(disk.rows.size, 4);

    const restored = disk.restore();

    assert.is(restored.checkpoints.dirtyRows(), 2);
    assert.is(disk.write(restored, 1).removed.length, 1);
    disk.write(restored);
    assert.equal(
      disk.sorted().map(({ kind }) => kind),
      ["deletions", "string"],
    );
  });

  test("SCRIPT FLUSH removes the rows of scripts", () => {
    const rig = new Rig();
    const disk = new Disk();
    rig.apply(set("k", "v"), evaluation({ steps: [], end: "done" }));
    disk.write(rig.machine);
    assert.is(disk.rows.size, 2);

    rig.apply({ kind: "script-flush" });
    disk.write(rig.machine);

    assert.is(disk.rows.size, 1);
    assert.is(disk.restore().digest(), rig.machine.digest());
  });

  test("a restore detects missing and outdated rows", () => {
    const rig = new Rig();
    const disk = new Disk();
    rig.apply(mset({ a: "1", b: "2", c: "3" }), evaluation({ steps: [], end: "done" }));
    disk.write(rig.machine);
    const old = new Map(disk.rows);
    rig.pass(1).apply(set("b", "2"), { kind: "flush", db: 1 }, set("d", "4"));
    disk.write(rig.machine);
    const faultWithout = (change: (rows: Map<number, StateRow>) => void): string | null => {
      const { meta } = disk;
      assert.ok(meta !== null);
      const rows = new Map(disk.rows);
      change(rows);
      const machine = newMachine();
      machine.checkpoints.restoreMeta(meta);
      for (const row of rows.values()) assert.ok(machine.checkpoints.restoreRow(row));
      return machine.checkpoints.finishRestore(disk.appliedIndex);
    };
    assert.is(disk.rows.size, 5);

    assert.is(
      faultWithout(() => undefined),
      null,
    );
    for (const row of disk.rows.keys()) {
      const fault = faultWithout((rows) => rows.delete(row));
      assert.is(fault, "5 rows were written, 4 are there");
    }
    const fault = faultWithout((rows) => {
      for (const [row, stale] of old) rows.set(row, stale);
    });
    assert.is(fault, "some rows are not those that were written");
  });

  test("a restore begins with the meta record, in a new machine, and must be finished", () => {
    const rig = new Rig();
    const disk = new Disk();
    rig.apply(set("k", "v"));
    disk.write(rig.machine);
    const [row] = disk.sorted();
    const { meta } = disk;
    assert.ok(row !== undefined && meta !== null);
    const machine = newMachine();

    assert.throws(() => {
      machine.checkpoints.restoreRow(row);
    }, /meta record comes first/);
    assert.throws(() => {
      rig.machine.checkpoints.restoreMeta(meta);
    }, /only a new machine/);
    machine.checkpoints.restoreMeta(meta);
    machine.checkpoints.restoreRow(row);
    assert.is(machine.checkpoints.restoreRow(row), false, "a key has one row");
    assert.is(
      machine.checkpoints.restoreRow({ ...row, row: meta.nextRow }),
      false,
      "rows end with the meta",
    );
    assert.throws(
      () => machine.apply(localEntry({ nowMs: 9_999, wallMs: 0, operations: [] }), 9),
      /finished/,
    );
  });
});
