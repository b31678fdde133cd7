/** The conversion from group time to wall time, when the process is preempted between two clock readings. */
import * as assert from "uvu/assert";
import { GroupTime } from "../../src/replica/group-time.ts";
import { suite } from "../support/suite.ts";
import { ManualClock } from "./world.ts";

/** The wall clock ticks 0.6 ms before the monotonic clock, so the rounded difference has two values. */
class PreemptedClock extends ManualClock {
  /** The time that passes before the next reading of the wall clock. */
  delayMs = 0;

  override wallMs(): number {
    this.monotonic += this.delayMs;
    this.delayMs = 0;
    return Math.floor(this.wall + this.monotonic + 0.6);
  }
}

function offsetOf(time: GroupTime): number {
  const nowMs = time.nowMs();
  return time.wallMs(nowMs) - nowMs;
}

suite("replica/group time", (test) => {
  test("preemption does not change the offset to the wall clock", () => {
    const clock = new PreemptedClock();
    const time = new GroupTime(clock);
    time.start(0);
    const offsets = new Set<number>();
    for (let step = 0; step < 100; step += 1) {
      clock.monotonic += 0.13;
      clock.delayMs = step % 4;
      offsets.add(offsetOf(time));
    }

    assert.is(offsets.size, 1);
  });

  test("preemption during the first measurement does not cause a later correction", () => {
    const clock = new PreemptedClock();
    const time = new GroupTime(clock);
    time.start(0);
    // The first reading finds no offset, and the second one measures it.
    const read = clock.wallMs.bind(clock);
    let readings = 0;
    clock.wallMs = () => {
      readings += 1;
      if (readings === 2) clock.delayMs = 1.9;
      return read();
    };
    const offsets = new Set<number>();
    for (let step = 0; step < 100; step += 1) {
      offsets.add(offsetOf(time));
      clock.monotonic += 0.13;
    }

    assert.is(offsets.size, 1);
  });
});
