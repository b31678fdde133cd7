/** Tests the suspend-aware clock with fake system clocks. */
import * as assert from "uvu/assert";
import { SuspendAwareClock } from "../../../src/base/scheduling/suspend-aware-clock.ts";
import { suite } from "../../support/suite.ts";

/** The clocks of a machine on Linux. */
class Machine {
  monotonic = 5_000;
  wall = 1_700_000_000_000;
  uptime = 900_000;
  /** The number of uptime reads. Each one costs a system call. */
  uptimeReadings = 0;
  readonly clock = new SuspendAwareClock({
    monotonicMs: () => this.monotonic,
    wallMs: () => Math.floor(this.wall),
    uptimeMs: () => {
      this.uptimeReadings += 1;
      return Math.floor(this.uptime / 10) * 10;
    },
  });

  run(ms: number): void {
    this.monotonic += ms;
    this.wall += ms;
    this.uptime += ms;
  }

  suspend(ms: number): void {
    this.wall += ms;
    this.uptime += ms;
  }
}

suite("base/suspend-aware-clock", (test) => {
  test("the first reading after a suspend includes at least the suspended time", () => {
    const machine = new Machine();
    const beforeMs = machine.clock.boottimeMs();

    machine.suspend(30_000);
    const sleptMs = machine.clock.boottimeMs() - beforeMs;
    machine.run(70);

    assert.ok(sleptMs >= 30_000 && sleptMs < 32_000, `${sleptMs} ms`);
    assert.is(machine.clock.boottimeMs() - beforeMs, sleptMs + 70);
    assert.is(machine.clock.monotonicMs(), 5_070, "this one has stood still");
  });

  test("the durations of several suspends add up", () => {
    const machine = new Machine();
    const beforeMs = machine.clock.boottimeMs();

    for (let round = 0; round < 3; round += 1) {
      machine.suspend(400);
      machine.run(1);
      machine.clock.boottimeMs();
    }

    assert.ok(machine.clock.boottimeMs() - beforeMs >= 1_203);
  });

  test("awakeSinceMs returns the resume time from its first call after a suspend", () => {
    const machine = new Machine();
    machine.run(100);
    const { clock } = machine;
    assert.is(clock.awakeSinceMs(clock.monotonicMs()), -Infinity);

    machine.suspend(2_000);

    assert.is(clock.awakeSinceMs(clock.monotonicMs()), 5_100);
    machine.run(50);
    assert.is(clock.awakeSinceMs(clock.monotonicMs()), 5_100);
  });

  test("a wall clock jump resets awakeSinceMs once, and adds no elapsed time", () => {
    for (const byMs of [-86_400_000, -300, 300, 86_400_000]) {
      const machine = new Machine();
      const { clock } = machine;
      const beforeMs = clock.boottimeMs();

      machine.wall += byMs;

      assert.is(clock.awakeSinceMs(clock.monotonicMs()), 5_000, `set by ${byMs} ms`);
      machine.run(100);
      assert.is(clock.awakeSinceMs(clock.monotonicMs()), 5_000, "the doubt is over");
      assert.is(clock.boottimeMs() - beforeMs, 100);
      machine.suspend(2_000);
      assert.ok(clock.boottimeMs() - beforeMs >= 2_100, "a suspend is still noticed");
    }
  });

  test("the system uptime is not read unless a clock jumps", () => {
    const machine = new Machine();
    const before = machine.uptimeReadings;

    for (let at = 0; at < 1_000; at += 1) {
      machine.run(3.7);
      machine.clock.boottimeMs();
      machine.clock.awakeSinceMs(machine.clock.monotonicMs());
    }

    assert.is(machine.uptimeReadings, before);
  });

  test("a suspend is not counted twice if the monotonic clock already includes it", () => {
    let nowMs = 1_000;
    const wallMs = (): number => 1_700_000_000_000 + nowMs;
    const clock = new SuspendAwareClock({
      monotonicMs: () => nowMs,
      wallMs,
      uptimeMs: () => nowMs,
    });

    nowMs += 60_000;

    assert.is(clock.boottimeMs(), 61_000);
    assert.is(clock.awakeSinceMs(nowMs), -Infinity);
  });
});
