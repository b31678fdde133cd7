/** How a node cancels the waits of an agent's ended streams while a group has failed or a slot is in transit. */
// runner: slow
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import { streamSessionId } from "../../../src/machine/locks/stream-session.ts";
import { moveOperation } from "../../../src/machine/moves/move-steps.ts";
import { LockSession } from "../../../src/router/lock-session.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { cancelWaits } from "../../../src/server/streams/stream-cancels.ts";
import { placedWorld } from "../../cluster/placement/placed-world.ts";
import { get } from "../../machine/machine-fixture.ts";
import { nameOf, streamId } from "../../machine/receipts/named.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { acquire } from "../../replica/lock-world.ts";
import { Answer } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";

const STREAM = streamId("ended");

/** Grants the lock "b", which is in group 0, to a stream whose agent never delivers the reply. */
function strandLock(world: ClusterWorld): void {
  world.pass(3_000);
  const name = nameOf(10, world.clock.wallMs(), { stream: STREAM, attempt: 0 });
  const answer = Object.assign(new Answer(), { context: { name } });
  const session = new LockSession(streamSessionId(name.user, STREAM, HASHES), "agent");
  const operation = acquire("b", "me", { ttlMs: 600_000 });
  world.node(1).core.locks.requests.ask(session, { group: 0, operation }, answer);
  world.answered(answer);
  assert.is(world.answered(world.node(1).read(0, get("b"))), "me");
}

/** Returns true if the agent need not ask again. */
function cancel(world: ClusterWorld, node: TestNode, limitMs?: number): boolean {
  const answer = new Answer();
  const streams = [{ stream: STREAM, answered: 0, attempt: 1 }];
  cancelWaits(node.core, streams, (isDone) => answer.resolve(Number(isDone)));
  return world.answered(answer, limitMs) === 1;
}

suite("cancelling the waits of ended streams", (test) => {
  test("a failed group delays neither the other groups nor the reply", () => {
    const world = placedWorld();
    strandLock(world);
    for (const id of [4, 5, 6]) world.node(id).kill();
    const node = world.node(1);
    world.until("group 1 has failed", () => node.core.outages.failedGroups().has(1));

    assert.is(cancel(world, node, 100), false);
    assert.is(world.answered(node.read(0, get("b"))), null);
  });

  test("a slot in transit pauses no moves, and its wait is cancelled once it has arrived", () => {
    const world = ClusterWorld.ready();
    strandLock(world);
    const node = world.leader(0);
    // The slot stays in transit until its new group has elected a leader.
    const target = present(
      [1, 2].find((id) => !node.leads(id)),
      "the leaders are spread",
    );
    world.leader(target).freeze();
    const { text } = KeySlots.of([keySlot(0, "b")]);
    node.write(0, moveOperation({ step: "leave", slots: text, to: target, move: 0, groups: 3 }));
    world.until("the node misses the slot", () => !node.core.routes.isWhole);

    assert.is(cancel(world, node), false);
    world.until("the lock has arrived", () => node.core.routes.isWhole);
    assert.is(cancel(world, node), true);

    assert.is(world.answered(node.read(target, get("b"))), null);
    for (const group of [0, 1, 2])
      assert.is(node.group(group).machine.inspect.ownership.facts.pausedUntilMs, 0);
  });
});
