/** SET NX with a long `--nx-wait`. */
import * as assert from "uvu/assert";
import { NO_GROUP } from "../../../src/router/routes.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { NxWaits } from "../../../src/server/locks/nx-waits.ts";
import type { PendingReply } from "../../../src/server/connections/reply-queue.ts";
import { fakeServer, fakeSession } from "../../commands/fakes.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { waitersOf } from "../../replica/lock-world.ts";
import { Answer } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";

const SET_NX = {
  ...({ kind: "set", db: 0, key: "0k", value: "me", when: "nx", compare: "" } as const),
  ...({ expireMode: "after", expireMs: 60_000, answer: "status" } as const),
};

/** Sends SET NX three times. */
function contend(isInTransit = false): {
  world: ClusterWorld;
  answers: Answer[];
  warnings: string[];
} {
  const world = ClusterWorld.ready({ groups: 1 });
  const { core } = world.follower(0);
  if (isInTransit) core.routes.groupOf = () => NO_GROUP;
  const warnings: string[] = [];
  const waits = new NxWaits({
    locks: core.locks,
    settings: { values: { nxWaitMs: 5_000, nxWaitKeys: "" } },
    port: fakeServer(),
    lockLog: null,
    warn: (text: string) => warnings.push(text),
  } as unknown as ConstructorParameters<typeof NxWaits>[0]);
  assert.match(warnings.shift() ?? "", /^nx-wait is 5000 ms: .* pool.* timeout/);
  const answers = [new Answer(), new Answer(), new Answer()];
  for (const answer of answers) {
    const connection = { session: fakeSession(), isQuiet: true, blockUntilInput: () => undefined };
    const pending = Object.assign(answer, { startedAtMs: core.locks.context.clock.monotonicMs() });
    const sink = waits.sinkOfWrite(
      SET_NX,
      connection as unknown as Connection,
      pending as unknown as PendingReply,
    );
    core.router.send(0, SET_NX, "write", sink);
    world.pass(200);
  }
  return { world, answers: answers.slice(1), warnings };
}

suite("server/nx-waits", (test) => {
  test("SET NX waits in the lock's queue", () => {
    const { world, answers, warnings } = contend();
    assert.equal(
      [waitersOf(world, 0), answers.flatMap(({ replies }) => replies), warnings],
      [2, [], []],
    );
  });

  test("SET NX waits even if its node does not currently know which group owns the key", () => {
    assert.is(waitersOf(contend(true).world, 0), 2);
  });
});
