/** `--nx-wait` during a rolling upgrade, when older nodes would treat the queued request as LOCK.ACQUIRE. */
import * as assert from "uvu/assert";
import { FEATURES } from "../../src/machine/feature-level.ts";
import { NO_GROUP } from "../../src/router/routes.ts";
import type { Connection } from "../../src/server/connection.ts";
import { NxWaits } from "../../src/server/locks/nx-waits.ts";
import type { PendingReply } from "../../src/server/reply-queue.ts";
import { fakeServer, fakeSession } from "../commands/fakes.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { waitersOf } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

const SET_NX = {
  ...({ kind: "set", db: 0, key: "0k", value: "me", when: "nx", compare: "" } as const),
  ...({ expireMode: "after", expireMs: 60_000, answer: "status" } as const),
};

/** Sends SET NX three times to a cluster of the given feature level. */
function contend(
  level: number,
  isInTransit = false,
): { world: ClusterWorld; answers: Answer[]; warnings: string[] } {
  const world = ClusterWorld.ready({ groups: 1, featureLevel: level });
  const { core } = world.follower(0);
  if (isInTransit) core.routes.groupOf = () => NO_GROUP;
  const warnings: string[] = [];
  const waits = new NxWaits({
    locks: core.locks,
    settings: { values: { nxWaitMs: 5_000, nxWaitKeys: "" } },
    // Another group can still be at a lower feature level just after an upgrade.
    port: fakeServer({ featureLevel: () => FEATURES.nxWait - 1 }),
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
  test("at a feature level too low for --nx-wait, SET NX returns nil at once and the node warns once", () => {
    const { answers, warnings } = contend(FEATURES.nxWait - 1);
    assert.equal(
      answers.flatMap(({ replies }) => replies),
      [null, null],
    );
    assert.is(warnings.length, 1);
    assert.match(warnings[0] ?? "", "nx-wait has no effect until all nodes are upgraded");
  });

  test("SET NX waits once the key's own group reaches the feature level for --nx-wait", () => {
    const { world, answers, warnings } = contend(FEATURES.nxWait);
    assert.equal(
      [waitersOf(world, 0), answers.flatMap(({ replies }) => replies), warnings],
      [2, [], []],
    );
  });

  test("SET NX waits even if its node does not currently know which group owns the key", () => {
    assert.is(waitersOf(contend(FEATURES.nxWait, true).world, 0), 2);
  });
});
