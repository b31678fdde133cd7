/** A former leader's decision that a node is lost must not end the sessions that the node has opened since. */
// runner: slow
import * as assert from "uvu/assert";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { acquire, holderOf, LockClient } from "../replica/lock-world.ts";
import { suite } from "../support/suite.ts";

function bind(world: ClusterWorld, node: TestNode, key: string): void {
  const answer = new LockClient(node).ask(acquire(key, "first", { bind: true, ttlMs: 0 }));
  world.answered(answer);
  assert.match(answer.told, /^\d+$/);
}

function forwardedKinds(node: TestNode): string[] {
  return node.sent
    .flatMap(({ messages }) => messages)
    .flatMap((message) => (message.kind === "forward" ? message.requests : []))
    .map(({ operation }) => operation.kind);
}

suite("router/late-node-lost", (test) => {
  for (const [fault, awayMs, leadsAgain] of [
    ["cut off", 1_000, false],
    ["cut off", 60_000, false],
    ["frozen", 60_000, false],
    ["frozen", 60_000, true],
    ["cut off", 1_000, true],
  ] as const) {
    test(`[L9] a leader that was ${fault} for ${awayMs} ms${leadsAgain ? " and replaces its successor" : ""} spares a returned node`, () => {
      const world = ClusterWorld.ready({ groups: 1 });
      const [leader, node] = [world.leader(0), world.follower(0)];
      bind(world, node, "0old");
      world.cut(node.id);
      world.until("the leader decides", () => leader.core.locks.cleanups.has("lock-node-lost"));
      world.heal();
      world.cut(leader.id);
      if (fault === "frozen") leader.freeze();
      world.until("there is a new leader", () => world.ledByAnother(0, leader));
      bind(world, node, "0new");
      world.pass(awayMs);
      assert.is(holderOf(world, "0new"), "first");
      if (leadsAgain) world.nodes.find((one) => one !== leader && one !== node)?.kill();
      if (fault === "frozen") leader.thaw();
      world.heal();
      world.pass(10_000);

      const second = new LockClient(leader).ask(acquire("0new", "second", { waitMs: 0 }));
      world.answered(second);
      assert.is(holderOf(world, "0new"), "first");
      assert.not(forwardedKinds(leader).includes("lock-node-lost"), "the loss was forwarded");
    });
  }

  test("[L9] a forwarded loss ends only the sender's own sessions", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    const [node, other] = world.nodes.filter((one) => one !== leader) as [TestNode, TestNode];
    bind(world, node, "0key");

    for (const [sender, holder] of [
      [other, "first"],
      [node, ""],
    ] as const) {
      const { cleanups } = sender.core.locks;
      const loss = { kind: "lock-node-lost", node: node.id, boot: node.boot, graceMs: 0 } as const;
      cleanups.send(0, loss, { name: "late" });
      world.pass(2_000);
      assert.is(holderOf(world, "0key"), holder);
      assert.not(cleanups.has("lock-node-lost"));
    }
  });

  test("[L9] a leader that is elected again starts the timeout afresh", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    const [node, other] = world.nodes.filter((one) => one !== leader) as [TestNode, TestNode];
    world.pass(3_000);
    bind(world, node, "0old");
    // The links stay open, so the leader does not report itself as degraded.
    const { core } = leader;
    const received = leader.received.bind(leader);
    leader.received = (from, body) => void (from !== node.id && received(from, body));
    world.pass(4_000);
    const { ballot } = leader.group(0).paxos;
    for (const [from, to] of [
      [leader, other],
      [other, leader],
    ] as const) {
      world.until("the handover starts", () => from.group(0).handOver(to.id));
      core.wake(0);
      world.until("the handover ends", () => to.leads(0));
    }
    assert.ok(leader.group(0).paxos.ballot > ballot);

    world.pass(4_000);

    assert.is(holderOf(world, "0old"), "first");
  });
});
