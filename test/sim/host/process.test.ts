/** A simulated process that is paused, resumed and killed. */
import * as assert from "uvu/assert";
import { EventQueue } from "../event-queue.ts";
import { SimProcess } from "./process.ts";
import { suite } from "../../support/suite.ts";

function processWith(): { events: EventQueue; process: SimProcess; ran: string[] } {
  const events = new EventQueue();
  const process = new SimProcess(events, { turnUs: 0 }, () => undefined);
  const ran: string[] = [];
  for (const [delayUs, name] of [
    [100, "first"],
    [200, "second"],
  ] as const) {
    process.post(delayUs, () => ran.push(`${name} at ${events.nowUs}`));
  }
  return { events, process, ran };
}

suite("sim/process", (test) => {
  test("events that arrive during a pause run in order when it ends", () => {
    const { events, process, ran } = processWith();
    process.pause(1_000);
    process.post(999, () => ran.push(`third at ${events.nowUs}`));
    events.runUntil(5_000);
    assert.equal(ran, ["first at 1000", "second at 1000", "third at 1000"]);
  });

  test("a pause within a pause ends with the longer one", () => {
    const { events, process, ran } = processWith();
    process.pause(1_000);
    process.pause(400);
    events.runUntil(500);
    assert.equal(ran, []);
    events.runUntil(5_000);
    assert.equal(ran, ["first at 1000", "second at 1000"]);
  });

  // Regression: events were held until the planned end of the pause, long after healing.
  test("resuming a process runs its delayed events immediately", () => {
    const { events, process, ran } = processWith();
    process.pause(1_000);
    events.runUntil(150);
    process.resume();
    events.runUntil(5_000);
    assert.equal(ran, ["first at 150", "second at 200"]);
  });

  test("killing a paused process discards its delayed events", () => {
    const { events, process, ran } = processWith();
    process.pause(1_000);
    events.runUntil(500);
    process.kill();
    events.runUntil(5_000);
    assert.equal(ran, []);
  });

  // Regression: a removed node ran on after the faults had ended, and its subscribers waited forever.
  test("a process that is killed during a stall dies even if it is resumed first", () => {
    const events = new EventQueue();
    const process = new SimProcess(events, { turnUs: 0 }, () => undefined);
    process.stallAfter(1, 1_000);
    events.in(500, () => {
      process.kill();
      process.resume();
    });
    process.enter(() => {
      process.read();
      process.called();
    });

    assert.is(process.alive, false);
  });
});
