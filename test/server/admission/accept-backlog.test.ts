/** Commands yield to a backlog of new connections, within limits. */
import * as assert from "uvu/assert";
import type { Clock, Scheduler } from "../../../src/base/ports.ts";
import {
  BACKLOG_WARNING_MS,
  YIELD_ITERATIONS_MAX,
  YIELD_MS_MAX,
} from "../../../src/server/admission/accept-backlog.ts";
import { Intake, INTAKE_COMMANDS_MAX } from "../../../src/server/admission/intake.ts";
import { suite } from "../../support/suite.ts";

/** An event loop with one client, which counts its turns. */
class Loop {
  nowMs = 0;
  turns = 0;
  readonly tasks: (() => void)[] = [];
  readonly client = {
    isReadFirst: false,
    isNextOverdue: false,
    markOverdue: () => undefined,
    resumeDispatch: () => void (this.turns += 1),
  };
  readonly intake = new Intake({
    clock: { monotonicMs: () => this.nowMs } as Clock,
    scheduler: { defer: (task) => void this.tasks.push(task) } as Scheduler,
  });

  iterate(): void {
    for (const task of this.tasks.splice(0)) task();
  }

  accept(iterations: number, eachMs = 0): void {
    for (let done = 0; done < iterations; done += 1) {
      this.nowMs += eachMs;
      this.intake.backlog.accepted();
      this.iterate();
    }
  }
}

suite("server/accept-backlog", (test) => {
  test("a single new connection delays no command", () => {
    const loop = new Loop();
    for (let round = 0; round < 3; round += 1) {
      loop.accept(1);
      assert.not.ok(loop.intake.postpones(loop.client));
      loop.iterate();
    }
    assert.is(loop.tasks.length, 0);
  });

  test("new input waits until the listen queue is empty", () => {
    const loop = new Loop();
    loop.accept(2);
    assert.ok(loop.intake.postpones(loop.client));
    loop.accept(50);
    assert.is(loop.turns, 0);
    loop.iterate();
    assert.is(loop.turns, 1);
    assert.not.ok(loop.intake.postpones(loop.client));
  });

  test("an endless backlog does not starve a pipeline", () => {
    const loop = new Loop();
    loop.accept(2);
    for (let sent = 0; sent <= INTAKE_COMMANDS_MAX; sent += 1) loop.intake.admits(loop.client);
    loop.accept(YIELD_ITERATIONS_MAX - 3);
    assert.is(loop.turns, 0);
    loop.accept(1);
    assert.is(loop.turns, 1);
  });

  test("an accept backlog delays a command only up to a time limit, even if the event loop is slow", () => {
    const loop = new Loop();
    loop.accept(2);
    loop.intake.postpones(loop.client);
    loop.accept(2, YIELD_MS_MAX / 2);
    assert.is(loop.turns, 1);
  });

  test("a client that disconnects while it is delayed by an accept backlog is not scheduled again", () => {
    const loop = new Loop();
    loop.accept(2);
    loop.intake.postpones(loop.client);
    loop.accept(1, 7);
    assert.is(loop.intake.leave(loop.client), 7);
    loop.iterate();
    assert.is(loop.turns, 0);
  });

  test("a persistent backlog is reported once", () => {
    const loop = new Loop();
    let warnings = 0;
    loop.intake.backlog.onPersistent = () => void (warnings += 1);
    loop.accept(BACKLOG_WARNING_MS, 1);
    assert.is(warnings, 0);
    loop.accept(BACKLOG_WARNING_MS, 1);
    assert.is(warnings, 1);
  });
});
