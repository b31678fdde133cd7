/** The change tracking behind LOCK.WATCH: which locks changed recently, and which watchers are notified. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { LOCK_CHANGES_KEPT_MAX } from "../../src/base/limits.ts";
import type { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { LockChanges } from "../../src/router/lock-changes.ts";
import { suite } from "../support/suite.ts";
import { Disk, get, localEntry, lock, many, mset, Rig, set } from "../machine/machine-fixture.ts";
import { Subscriptions } from "../../src/group/subscriptions.ts";

/** A group's state machine and its change tracker. */
class Stage {
  readonly rig: Rig;
  readonly table = new Subscriptions();
  readonly changes: LockChanges;
  machine: Machine;
  /** Keys whose watchers were called, in order. */
  called: string[] = [];

  constructor(rig = new Rig()) {
    this.rig = rig;
    this.machine = rig.machine;
    const machine = (): Machine => this.machine;
    const delivered = {
      level: 0,
      get lockVersion() {
        return machine().inspect.lockVersion;
      },
      get ownership() {
        return machine().inspect.ownership.facts;
      },
      get slots() {
        return machine().inspect.ownership.slots;
      },
    };
    this.changes = new LockChanges(this.table, {
      id: 0,
      delivered,
      summary: delivered,
      hosted: {},
    });
    this.machine.buildEventsFor(this.table.demand);
  }

  get index(): number {
    return this.machine.appliedIndex;
  }

  /** Replaces the machine, as a snapshot does. */
  install(machine: Machine): void {
    this.machine = machine;
    machine.buildEventsFor(this.table.demand);
    this.table.deliverGap(0, this.index);
  }

  apply(...operations: readonly Operation[]): number {
    const { nowMs, wallMs } = this.rig;
    this.machine.apply(localEntry({ nowMs, wallMs, operations }), this.index + 1);
    this.table.deliver("invalidate", this.machine.events);
    this.table.deliver("notify", this.machine.events);
    return this.index;
  }

  watch(key: string, db = 0): () => void {
    return this.changes.watch({ db, key }, () => {
      this.called.push(db === 0 ? key : `${db}/${key}`);
    });
  }

  took(): string[] {
    const { called } = this;
    this.called = [];
    return called;
  }
}

suite("router/lock-changes", (test) => {
  test("a watcher is called once for each entry that changes its lock, after it, and for no other", () => {
    const stage = new Stage();
    stage.watch("a");
    stage.watch("b", 1);
    stage.changes.watch({ db: 0, key: "a" }, () => {
      stage.called.push(`index ${stage.index}, ${String(stage.rig.read(get("a")))}`);
    });

    stage.apply(set("a", "1"), set("a", "2"), set("b", "1"));
    assert.equal(stage.took(), ["a", "index 1, 2"]);
    stage.apply(get("a"), set("c", "1"), lock("a", "refused", 10));
    assert.equal(stage.took(), []);
    stage.apply(set("b", "1", { db: 1 }), many("delete", "a", "c"));
    assert.equal(stage.took(), ["1/b", "a", "index 3, null"]);
    stage.apply(many("delete", "a"));
    assert.equal(stage.took(), []);
  });

  test("a lease expiry counts as a change of the lock", () => {
    const stage = new Stage();
    stage.watch("a");
    stage.apply(lock("a", "me", 50));
    stage.took();
    stage.rig.pass(51);
    stage.apply();
    assert.equal(stage.took(), ["a"]);
  });

  test("a stopped watcher is never called again, and other watchers are unaffected", () => {
    const stage = new Stage();
    const stopFirst = stage.watch("a");
    const stopSelf = stage.changes.watch({ db: 0, key: "a" }, () => {
      stage.called.push("self");
      stopSelf();
      // A watch that starts inside the callback waits for the next entry.
      stage.watch("a");
    });
    stage.watch("a");
    assert.is(stage.changes.watcherCount, 3);
    stopFirst();
    stopFirst();
    assert.is(stage.changes.watcherCount, 2);
    stage.apply(set("a", "1"));
    assert.equal(stage.took(), ["self", "a"]);
    assert.is(stage.changes.watcherCount, 2);
    stage.apply(set("a", "2"));
    assert.equal(stage.took(), ["a", "a"]);
  });

  test("mayHaveChanged reports whether a lock has changed since a version", () => {
    const stage = new Stage();
    const before = stage.apply(set("a", "1"), set("b", "1"));
    assert.ok(stage.changes.mayHaveChanged(0, "a", before), "nothing is kept without watchers");
    const stop = stage.watch("a");
    assert.not(stage.changes.mayHaveChanged(0, "a", before));
    assert.ok(stage.changes.mayHaveChanged(0, "a", before - 1), "that was before it was kept");
    const after = stage.apply(set("b", "2"));
    assert.not(stage.changes.mayHaveChanged(0, "a", before));
    assert.not(stage.changes.mayHaveChanged(1, "b", before));
    assert.ok(stage.changes.mayHaveChanged(0, "b", before));
    assert.not(stage.changes.mayHaveChanged(0, "b", after));
    stop();
    assert.not(stage.changes.mayHaveChanged(0, "b", after), "kept for a while after the last");
  });

  test("a key counts as changed until the events show that the group owns its slot", () => {
    // Of two groups, group 0 owns "b" but not "a".
    const stage = new Stage(new Rig({ group: 0, groups: 2 }));
    stage.watch("b");
    assert.not(stage.changes.mayHaveChanged(0, "b", stage.index));
    assert.ok(stage.changes.mayHaveChanged(0, "a", stage.index));
  });

  test("a flush notifies all watchers of its database, and invalidates earlier versions", () => {
    const stage = new Stage();
    const before = stage.apply(set("a", "1"));
    stage.watch("a");
    stage.watch("none");
    stage.watch("a", 1);
    const flushed = stage.apply({ kind: "flush", db: 0 });
    assert.equal(stage.took().sort(), ["a", "none"]);
    for (const key of ["a", "none", "other"]) {
      assert.ok(stage.changes.mayHaveChanged(0, key, before), key);
      assert.not(stage.changes.mayHaveChanged(0, key, flushed), key);
    }
    stage.apply(set("b", "1"), set("b", "1", { db: 1 }));
    assert.equal(stage.took(), []);
    stage.apply({ kind: "flush", db: null });
    assert.equal(stage.took().sort(), ["1/a", "a", "none"]);
  });

  test("a snapshot notifies every watcher once, and invalidates earlier versions", () => {
    const stage = new Stage();
    const stop = stage.watch("a");
    const before = stage.apply(set("b", "1"));
    const disk = new Disk();
    const other = new Rig();
    for (let count = 0; count < 5; count += 1) other.apply(set("a", `${count}`));
    disk.write(other.machine);
    const installed = disk.restore();
    stage.install(installed);
    assert.equal(stage.took(), ["a"]);
    assert.ok(stage.changes.mayHaveChanged(0, "a", before));
    assert.not(stage.changes.mayHaveChanged(0, "a", installed.appliedIndex));
    stage.apply(set("a", "again"));
    assert.equal(stage.took(), ["a"]);
    stop();
  });

  test("a change from before a snapshot is not reported again after it", () => {
    const stage = new Stage();
    stage.watch("a");
    stage.rig.apply(set("a", "1"));
    const disk = new Disk();
    disk.write(stage.rig.machine);
    const installed = disk.restore();
    stage.install(installed);
    stage.took();
    stage.apply();
    assert.equal(stage.took(), []);
  });

  test("at the limit, the least recently changed locks are forgotten and count as possibly changed", () => {
    const stage = new Stage();
    stage.watch("x");
    const begun = stage.index;
    const first = stage.apply(set("k", "1"));
    const indexes: number[] = [];
    for (let made = 0; made < LOCK_CHANGES_KEPT_MAX; made += 512) {
      const pairs: [string, string][] = [];
      for (let at = 0; at < 512; at += 1) pairs.push([`k${made + at}`, "1"]);
      indexes.push(stage.apply(mset(Object.fromEntries(pairs))));
    }
    assert.ok(stage.changes.mayHaveChanged(0, "k", begun));
    assert.ok(stage.changes.mayHaveChanged(0, "never", begun), "it may be one that was forgotten");
    assert.not(stage.changes.mayHaveChanged(0, "never", first), "all since then are known");
    assert.ok(stage.changes.mayHaveChanged(0, "k0", first));
    // Changing the key again makes it one of the most recent.
    stage.apply(set("k0", "2"));
    stage.apply(set("more", "1"));
    const second = indexes[0] ?? 0;
    assert.ok(stage.changes.mayHaveChanged(0, "k0", second));
    assert.not(stage.changes.mayHaveChanged(0, "k1", second));
  });

  test("changes are recorded while there are watchers, and for a limited time afterwards", () => {
    const stage = new Stage();
    const { changes, table } = stage;
    const stop = stage.watch("a");
    for (let tick = 0; tick <= 100; tick += 10) changes.tick(tick, 20);
    const version = stage.apply(set("b", "1"));
    stop();
    changes.tick(110, 20);
    assert.not(changes.mayHaveChanged(0, "b", version));
    changes.tick(121, 20);
    assert.ok(changes.mayHaveChanged(0, "b", version));
    assert.is(table.demand["lock-changed"], 0);
    stage.watch("a");
    assert.not(changes.mayHaveChanged(0, "b", version));
    stage.apply(set("a", "1"));
    assert.equal(stage.took(), ["a"]);
  });

  test("mayHaveChanged never misses a change, under random writes, flushes and snapshots", () => {
    const keys = ["a", "b", "c"];
    const step = fc.oneof(
      fc.record({ kind: fc.constant("write"), key: fc.nat(2) }),
      fc.record({ kind: fc.constant("flush"), key: fc.nat(2) }),
      fc.record({ kind: fc.constant("install"), key: fc.nat(2) }),
      fc.record({ kind: fc.constant("watch"), key: fc.nat(2) }),
      fc.record({ kind: fc.constant("stop"), key: fc.nat(2) }),
      fc.record({ kind: fc.constant("idle"), key: fc.nat(2) }),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        const stage = new Stage();
        let { machine } = stage.rig;
        const disk = new Disk();
        let tick = 0;
        let stops: (() => void)[] = [];
        const changedAt = new Map<string, number>();
        const apply = (operation: Operation, changed: readonly string[]): void => {
          const { nowMs, wallMs } = stage.rig;
          const entry = localEntry({ nowMs, wallMs, operations: [operation] });
          machine.apply(entry, machine.appliedIndex + 1);
          stage.table.deliver("invalidate", machine.events);
          for (const key of changed) changedAt.set(key, machine.appliedIndex);
        };
        for (const [at, { kind, key: index }] of steps.entries()) {
          const key = keys[index] ?? "";
          if (kind === "write") apply(set(key, String(at)), [key]);
          else if (kind === "flush") {
            // Flushing an empty database is not a change.
            apply({ kind: "flush", db: 0 }, machine.inspect.counts(0).keys > 0 ? keys : []);
          } else if (kind === "watch") {
            stops.push(stage.changes.watch({ db: 0, key }, () => undefined));
          } else if (kind === "stop") stops.shift()?.();
          else if (kind === "idle") {
            for (const stop of stops) stop();
            stops = [];
            tick += 100;
            stage.changes.tick(tick, 10);
          } else {
            // An entry that the other nodes have committed in the meantime.
            apply(set(key, "meanwhile"), []);
            changedAt.set(key, machine.appliedIndex);
            disk.write(machine);
            machine = disk.restore();
            stage.install(machine);
          }
          for (const one of keys) {
            for (let version = 0; version <= machine.appliedIndex; version += 1) {
              const changed = (changedAt.get(one) ?? 0) > version;
              if (changed) assert.ok(stage.changes.mayHaveChanged(0, one, version), one);
            }
          }
        }
      }),
    );
  });
});
