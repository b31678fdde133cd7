/** Backpressure for floods, with a clock and timers that the test controls. */
import * as assert from "uvu/assert";
import { TENANT_PACE_EXTRA, TENANT_PACE_FACTOR } from "../../src/base/limits.ts";
import { TenantPacer } from "../../src/server/tenants/tenant-pacer.ts";
import { suite } from "../support/suite.ts";

const [LOUD, QUIET] = [34, 35];
const RATE = 500;
const PACE = TENANT_PACE_FACTOR * RATE + TENANT_PACE_EXTRA;

class Stage {
  nowMs = 0;
  rate = RATE;
  #timers: (() => void)[] = [];
  readonly pacer = new TenantPacer(
    { monotonicMs: () => this.nowMs },
    {
      after: (_ms, callback) => {
        this.#timers.push(callback);
        return () => undefined;
      },
    },
    () => this.rate,
  );

  /** A connection that has received this many commands. Returns how many of them have run. */
  connect(db: number, commands: number, isPipeline = true): () => number {
    let [done, isThrottled] = [0, false];
    const connection = {
      hasUnparsed: isPipeline,
      throttle: (): void => {
        isThrottled = true;
      },
      unthrottle: (): void => {
        isThrottled = false;
        const mayRun = (): boolean => !isThrottled && done < commands;
        for (; mayRun(); done += 1) this.pacer.spend(db, connection, 1);
      },
    };
    connection.unthrottle();
    return () => done;
  }

  advance(durationMs: number): void {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 10) {
      this.nowMs += 10;
      for (const timer of this.#timers.splice(0)) timer();
    }
  }
}

suite("server/tenant-pacer", (test) => {
  test("flooding connections share their tenant's pace, and another tenant is not throttled", () => {
    const stage = new Stage();
    const floods = Array.from({ length: 50 }, () => stage.connect(LOUD, 1_000_000));
    assert.is(stage.connect(QUIET, 100)(), 100);
    stage.advance(10_000);
    const counts = floods.map((done) => done());
    const total = counts.reduce((sum, count) => sum + count);
    assert.ok(total >= 10 * PACE && total <= 10.2 * PACE, `${total} commands ran`);
    assert.ok(Math.min(...counts) >= (9 * PACE) / 50, "no connection starves");
  });

  test("a connection without a pipeline does not wait for its tenant's floods", () => {
    const stage = new Stage();
    for (let n = 0; n < 500; n += 1) stage.connect(LOUD, 1_000_000);
    const done = stage.connect(LOUD, 3, false);
    stage.advance(20);
    assert.is(done(), 3);
  });

  test("removing the limit resumes throttled connections, and setting it again throttles them", () => {
    const stage = new Stage();
    const done = stage.connect(LOUD, 10_000);
    assert.ok(done() < 10_000);
    stage.rate = Infinity;
    stage.advance(10);
    assert.is(done(), 10_000);
    stage.rate = RATE;
    assert.ok(stage.connect(LOUD, 10_000)() < 10_000);
  });
});
