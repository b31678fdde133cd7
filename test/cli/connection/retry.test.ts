/** The loop in which CLI commands poll and retry. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import {
  PENDING,
  repeat,
  retryCount,
  timeSinceFailure,
  timeSinceProgress,
} from "../../../src/cli/connection/retry.ts";
import { CommandFailed, EXIT, Unavailable } from "../../../src/cli/output/complain.ts";
import { suite } from "../../support/suite.ts";

const DOWN = new Unavailable("down");

/** Each step returns or throws the next outcome. Returns the loop's result or error. */
function run(
  outcomes: unknown[],
  schedule: Partial<Parameters<typeof repeat>[1]> = {},
): Promise<unknown> {
  const step = (): Promise<unknown> => {
    const next = outcomes.shift();
    return next instanceof Error ? Promise.reject(next) : Promise.resolve(next);
  };
  return repeat(step, { pauseMs: 0, ...schedule }).catch((thrown: unknown) => thrown);
}

suite("cli/retry", (test) => {
  test("a failed step is not retried unless a retry limit is given", async () => {
    assert.is(await run([PENDING, DOWN, "done"]), DOWN);
  });

  test("a permanent failure is never retried", async () => {
    const denied = new CommandFailed("denied");
    assert.is(await run([denied, "done"], { limit: retryCount(5) }), denied);
  });

  test("the last failure is reported when the retry limit is reached", async () => {
    const last = new Unavailable("still down");
    assert.is(await run([DOWN, DOWN, last, "done"], { limit: retryCount(2) }), last);
  });

  test("a successful poll resets the retry limit", async () => {
    assert.is(await run([DOWN, PENDING, DOWN, "done"], { limit: retryCount(1) }), "done");
  });

  test("a step that outlasts the retry time limit is retried only if time counts from the failure", async () => {
    const limits = [timeSinceProgress(1), timeSinceFailure(1)];
    const allowed = (): boolean[] => limits.map((limit) => limit.allowsRetry());
    await sleep(10);
    assert.equal(allowed(), [false, true]);
    await sleep(10);
    assert.equal(allowed(), [false, false]);
  });

  test("no further step runs after an interrupt", async () => {
    const stop = new AbortController();
    const schedule = { limit: retryCount(5), signal: stop.signal, onRetry: () => stop.abort() };
    assert.is(((await run([DOWN, "done"], schedule)) as CommandFailed).exitCode, EXIT.interrupted);
  });
});
