/** Deriving wait and hold durations from lock events. */
import * as assert from "uvu/assert";
import { LockTimer } from "../../src/http/lock-times.ts";
import type { LockEventKind } from "../../src/machine/events.ts";
import { LockRig, WAIT } from "../machine/locks/lock-rig.ts";
import { suite } from "../support/suite.ts";
import { lockEvent } from "../support/events.ts";

/** Returns the hold durations, in ms, that the timer reports for these events. */
function holds(
  events: readonly (readonly [atMs: number, kind: LockEventKind, owner: string])[],
): number[] {
  const held: number[] = [];
  const clock = new LockTimer({ waited: () => undefined, held: (seconds) => held.push(seconds) });
  for (const [atMs, kind, owner] of events) clock.record(lockEvent({ kind, owner }), atMs);
  return held;
}

/** Returns the wait durations that the timer reports for the rig's events. */
function waits({ events }: LockRig): number[] {
  const waited: number[] = [];
  const clock = new LockTimer({ waited: (seconds) => waited.push(seconds), held: () => undefined });
  for (const event of events) clock.record(event, 0);
  return waited;
}

suite("http/lock-times", (test) => {
  test("a wait lasts from the first request to the grant", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 60_000 });
    rig.after(1_000).acquire("k", "b", WAIT);
    rig.after(1_000).acquire("k", "b", WAIT);
    rig.after(3_000).release("k", "a");
    assert.equal(waits(rig), [4]);
  });

  test("a wait that timed out is no part of a later grant to its owner", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 60_000 });
    for (const owner of ["b", "c"]) rig.acquire("k", owner, { waitMs: 100 });
    rig.after(20_000).acquire("k", "b", WAIT);
    rig.after(2_000).release("k", "a");
    rig.release("k", "b");
    rig.acquire("k", "c");
    assert.equal(waits(rig), [2]);
  });

  test("a hold lasts from the grant to whatever ends it", () => {
    const held = holds([
      [0, "acquired", "a"],
      [1_000, "queued", "b"],
      [2_000, "renewed", "a"],
      [5_000, "expired", "a"],
      [5_000, "acquired", "b"],
      [6_500, "released", "b"],
    ]);
    assert.equal(held, [5, 1.5]);
  });

  test("with very many locks, hold times are still measured for the newest ones", () => {
    const held: number[] = [];
    let nowMs = 0;
    const times = { waited: () => undefined, held: (seconds: number) => held.push(seconds) };
    const clock = new LockTimer(times);
    const happened = (kind: LockEventKind, key: number, owner = "a"): void => {
      clock.record(lockEvent({ kind, owner, key: `job-${key}` }), nowMs);
    };
    for (let key = 0; key < 200_000; key += 1) happened("acquired", key);
    nowMs = 3_000;
    happened("acquired", 199_999, "b");
    nowMs = 5_000;
    for (const key of [199_998, 199_999, 0]) happened("released", key);
    happened("released", 199_999, "b");
    assert.equal(held, [5, 5, 2]);
  });

  test("a repeated grant does not restart the hold time, and unknown holds are ignored", () => {
    const held = holds([
      [0, "released", "z"],
      [0, "queued", "a"],
      [1_000, "queued", "a"],
      [2_000, "acquired", "a"],
      [3_000, "acquired", "a"],
      [4_000, "broken", "a"],
      [5_000, "released", "a"],
    ]);
    assert.equal(held, [2]);
  });
});
