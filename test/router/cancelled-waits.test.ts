/** A wait returns nil only when its time has run out. */
import * as assert from "uvu/assert";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { WAIT_CANCELLED } from "../../src/machine/error-replies.ts";
import { FEATURES } from "../../src/machine/feature-level.ts";
import type { ClusterOptions } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire, acquireAll, LockClient, release } from "../replica/lock-world.ts";
import { suite } from "../support/suite.ts";

function start(options: ClusterOptions = {}) {
  const world = ClusterWorld.ready({ groups: 1, ...options });
  world.pass(1_000);
  const [leader, node] = [world.leader(0), world.follower(0)];
  world.answered(new LockClient(leader).ask(acquire("0k", "holder")));
  return { world, leader, node, first: new LockClient(node), second: new LockClient(leader) };
}

suite("router/cancelled-waits", (test) => {
  for (const [title, terms] of [
    ["a shorter wait", { waitMs: 100 }],
    ["another priority", { priority: 1 }],
    ["a reentrant request", { reentrant: true }],
    ["a ticket", { async: true }],
  ] as const) {
    test(`a wait that its owner replaces with ${title} gets an error`, () => {
      const { world, first, second } = start();
      const answer = first.ask(acquire("0k", "owner"));
      world.pass(100);

      second.ask(acquire("0k", "owner", terms));

      assert.is(textOf(world.answered(answer)), WAIT_CANCELLED.text);
    });
  }

  test("a replaced wait for several locks gets an error, and its successor times out with nil", () => {
    const { world, first, second } = start();
    const answer = first.askAll(acquireAll(["0k", "0other"], "owner"));
    world.pass(100);

    const next = second.askAll(acquireAll(["0k", "0other"], "owner", { waitMs: 500 }));

    assert.is(textOf(world.answered(answer)), WAIT_CANCELLED.text);
    assert.is(world.answered(next), null);
  });

  test("a numbered wait that is withdrawn on another connection gets an error", () => {
    const { world, leader, first } = start();
    const answer = first.ask(acquire("0k", "owner", { sequence: { id: "a", number: 1 } }));
    world.pass(100);

    leader.write(0, { ...release("0k", "owner"), sequence: { id: "a", number: 2 } });

    assert.is(textOf(world.answered(answer)), WAIT_CANCELLED.text);
  });

  test("a wait whose node pauses until its session has ended gets an error", () => {
    const { world, node, first } = start();
    const answer = first.ask(acquire("0k", "owner"));
    world.pass(100);

    node.freeze();
    world.pass(2 * (DEFAULT_TIMINGS.sessionTimeoutMs + DEFAULT_TIMINGS.sessionGraceMs));
    node.thaw();

    assert.match(textOf(world.answered(answer)), /^TRYAGAIN /);
  });

  test("below the feature level, a replaced wait gets nil", () => {
    const { world, first, second } = start({ featureLevels: { 1: FEATURES.cancelledWaits - 1 } });
    const answer = first.ask(acquire("0k", "owner"));
    world.pass(100);

    second.ask(acquire("0k", "owner", { waitMs: 100 }));

    assert.is(world.answered(answer), null);
  });
});
