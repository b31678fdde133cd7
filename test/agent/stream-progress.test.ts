/** The decisions about a resent wait on a lagging node. `stream-progress.long.ts` tries the schedules around them. */
import * as assert from "uvu/assert";
import type { CommandFacts } from "../../src/server/streams/stream-progress.ts";
import { StreamProgress } from "../../src/server/streams/stream-progress.ts";
import { suite } from "../support/suite.ts";

const SELECT: CommandFacts = { offset: 1, kind: "setting", redirect: "assumed", exec: "none" };
const ACQUIRE: CommandFacts = { offset: 2, kind: "acquiring", redirect: "none", exec: "none" };

const LAGGING = { isInTurn: true, hasTransaction: false, hasNamedWaits: false };

/** Resends both commands. The wait arrives before the reply to SELECT, which no real connection allows. */
function resend(reply: { readonly isError: boolean }): StreamProgress {
  const history = { tiedThrough: 0, waitedMs: 0, attempt: 1, noBarrierThrough: 0 };
  const progress = new StreamProgress({ restart: 0, answered: 0, resentThrough: 2, history });
  progress.restored("open");
  progress.decide(SELECT, LAGGING);
  assert.is(progress.decide(ACQUIRE, { ...LAGGING, isInTurn: false }).action, "hold");
  progress.replied(SELECT, { ...reply, wasNamedWait: false, hasTransaction: false, received: 2 });
  return progress;
}

suite("a resent wait on a node that lacks the feature level", (test) => {
  test("runs under its name once the node has caught up", () => {
    const progress = resend({ isError: false });

    assert.equal(progress.decide(ACQUIRE, LAGGING), { action: "hold", until: "level" });
    progress.caughtUp();
    assert.equal(progress.decide(ACQUIRE, { ...LAGGING, hasNamedWaits: true }), {
      action: "run",
      as: "named-wait",
      refusesUnnamed: false,
    });
  });

  test("[S1] is refused behind a SELECT that the node rejects late", () => {
    const progress = resend({ isError: true });

    assert.equal(progress.decide(ACQUIRE, LAGGING), { action: "refuse", because: "resent" });
  });
});
