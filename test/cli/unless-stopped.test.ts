/** Waiting for work that is abandoned when the command is asked to stop. */
import { getEventListeners } from "node:events";
import * as assert from "uvu/assert";
import { unlessStopped } from "../../src/cli/unless-stopped.ts";
import { suite } from "../support/suite.ts";

suite("cli/unless-stopped", (test) => {
  test("repeated calls leave no listeners on the abort signal", async () => {
    const { signal } = new AbortController();
    for (let look = 0; look < 20; look += 1) {
      assert.is(await unlessStopped(Promise.resolve(look), signal), look);
      const failing = unlessStopped(Promise.reject<number>(new Error("refused")), signal);
      assert.match(String(await failing.catch(String)), "refused");
    }

    assert.is(getEventListeners(signal, "abort").length, 0);
  });

  test("an abort ends the wait for a pending promise", async () => {
    const stop = new AbortController();
    const never = new Promise<number>(() => undefined);
    const waiting = unlessStopped(never, stop.signal);
    stop.abort();

    assert.is(await waiting, null);
    assert.is(await unlessStopped(never, stop.signal), null);
  });
});
