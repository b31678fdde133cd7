/** The runner of generator-based tasks. */
import * as assert from "uvu/assert";
import type { Scheduler } from "../../../src/base/ports.ts";
import type { Task } from "../../../src/base/scheduling/task.ts";
import { all, nextTick, run, sleep, until, wait } from "../../../src/base/scheduling/task.ts";
import { suite } from "../../support/suite.ts";

function rig() {
  const log: unknown[] = [];
  const timers = new Set<() => void>();
  const callbacks = new Map<string, (value: string) => void>();
  const scheduler: Scheduler = {
    defer: () => assert.unreachable(),
    after: (_, task) => {
      timers.add(task);
      return () => timers.delete(task);
    },
  };
  return {
    log,
    timers,
    scheduler,
    start: (task: Task<unknown>) => run(task, (result) => log.push(result)),
    request: (name: string) => wait<string>((resume) => callbacks.set(name, resume)),
    reply: (name: string) => callbacks.get(name)?.(name.toUpperCase()),
    *withCleanup(task: Task<unknown>): Task<unknown> {
      try {
        return yield* task;
      } finally {
        log.push("cleanup");
      }
    },
  };
}

suite("base/task", (test) => {
  test("a task resumes inside the callback, even if the callback is synchronous", () => {
    const { log, start } = rig();
    start(
      wait<string>((resume) => {
        resume("result");
        log.push("after");
      }),
    );
    assert.equal(log, ["result", "after"]);
  });

  test("a task that waits for a callback is not resumed by a tick or by a repeat of an earlier callback", () => {
    const { log, start, request, reply } = rig();
    function* both(): Task<string> {
      return (yield* request("a")) + (yield* request("b"));
    }
    const running = start(both());
    reply("a");
    reply("a");
    running.tick();
    assert.equal(log, []);
    reply("b");
    reply("b");
    assert.equal(log, ["AB"]);
  });

  test("a tick completes one nextTick() per task, also after a synchronous callback and inside all()", () => {
    const { log, start } = rig();
    function* twoTicks(): Task<string> {
      yield* wait((resume) => resume());
      yield* all([nextTick(), nextTick()]);
      yield* nextTick();
      return "done";
    }
    const running = start(twoTicks());
    running.tick();
    assert.equal(log, []);
    running.tick();
    assert.equal(log, ["done"]);
  });

  test("until() checks its condition at once and then on every tick", () => {
    const { log, start } = rig();
    let checks = 0;
    const running = start(until(() => (checks += 1) === 3));
    assert.is(checks, 1);
    for (let tick = 0; tick < 5; tick += 1) running.tick();
    assert.equal([checks, log.length], [3, 1]);
  });

  test("all() returns results in the order of the tasks, and stops its timer", () => {
    const { log, start, request, reply, scheduler, timers } = rig();
    start(all([], { scheduler, ms: 1 }));
    start(all([request("a"), request("b")], { scheduler, ms: 1 }));
    reply("b");
    reply("a");
    assert.equal(log, [[], ["A", "B"]]);
    assert.is(timers.size, 0);
  });

  test("a task that misses the deadline is cancelled and has the result null", () => {
    const { log, start, request, reply, scheduler, timers, withCleanup } = rig();
    start(all([withCleanup(request("a")), request("b")], { scheduler, ms: 1 }));
    reply("b");
    for (const fire of timers) fire();
    reply("a");
    assert.equal(log, ["cleanup", [null, "B"]]);
  });

  test("cancelling stops timers, runs finally blocks and ignores later replies", () => {
    const { log, start, request, reply, scheduler, timers, withCleanup } = rig();
    const children = [sleep(scheduler, 1), request("a")].map(withCleanup);
    const running = start(withCleanup(all(children, { scheduler, ms: 1 })));
    running.cancel();
    running.cancel();
    reply("a");
    assert.equal(log, ["cleanup", "cleanup", "cleanup"]);
    assert.is(timers.size, 0);
  });

  test("a task that is cancelled during its own step begins no further wait", () => {
    const { log, start, withCleanup } = rig();
    function* cancelsItself(): Task {
      yield* nextTick();
      running.cancel();
      yield* wait(() => log.push("sent"));
    }
    const running = start(withCleanup(cancelsItself()));
    running.tick();
    assert.equal(log, ["cleanup"]);
  });

  test("an exception in a task reaches the caller that resumed it", () => {
    function* fails(): Task {
      yield* nextTick();
      throw new Error("broken");
    }
    const running = run(fails());
    assert.throws(() => running.tick(), /broken/);
  });
});
