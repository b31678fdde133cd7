/** The event for a new waiter reports its position in each queue, and is the same on every replica. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { Disk, localEntry } from "../machine-fixture.ts";
import { asking, askingAll, LockRig, SHARED, WAIT, withOptions } from "./lock-rig.ts";
import { ALL_EVENTS, lockEventsOf } from "../../support/events.ts";

function places({ events }: LockRig): string[] {
  return events
    .filter(({ kind }) => kind === "queued")
    .map(({ key, owner, queuePosition }) => `${key} ${owner} ${queuePosition}`);
}

suite("machine/locks/queued events", (test) => {
  test("a queued event has the waiter's position, taking priority into account", () => {
    const rig = new LockRig();
    rig.acquire("k", "holder");
    rig.apply(withOptions("k", { policy: "priority" }));
    rig.apply(asking("k", "a", WAIT), asking("k", "b", { ...WAIT, priority: 2 }));
    rig.acquire("k", "c", { ...WAIT, priority: 1 });
    assert.equal(places(rig), ["k a 1", "k b 1", "k c 2"]);
    assert.ok(
      rig.events.every(({ kind, queuePosition }) => kind === "queued" || queuePosition === 0),
    );
  });

  test("a multi-key waiter has a queued event and a position for each key", () => {
    const rig = new LockRig();
    rig.acquire("x", "holder");
    rig.acquire("y", "holder");
    rig.acquire("y", "first", WAIT);
    rig.apply(askingAll(["x", "y"], "all", WAIT));
    assert.equal(places(rig), ["y first 1", "x all 1", "y all 2"]);
  });

  test("an upgrade is queued at position 1", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "writer", WAIT);
    rig.acquire("k", "a", WAIT);
    assert.equal(places(rig), ["k writer 1", "k a 1"]);
  });

  test("positions in a long queue are correct, also after a restore from a checkpoint", () => {
    const rig = new LockRig();
    rig.acquire("k", "holder");
    for (let at = 1; at <= 1_000; at += 1) rig.acquire("k", `w${at}`, WAIT);
    assert.is(places(rig).at(-1), "k w1000 1000");
    const disk = new Disk();
    disk.write(rig.machine);
    const restored = disk.restore();
    restored.buildEventsFor(ALL_EVENTS);
    const { nowMs, wallMs } = rig;
    const operations = [asking("k", "last", WAIT)];
    const entry = localEntry({ nowMs, wallMs, operations });
    restored.apply(entry, rig.machine.appliedIndex + 1);
    assert.equal(
      lockEventsOf(restored).map(({ owner, queuePosition }) => [owner, queuePosition]),
      [["last", 1_001]],
    );
  });
});
