/** Faults that need a node to be behind: stalled links, late checkpoints and an outdated copy of group 0. */
// runner: slow
import * as assert from "uvu/assert";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { isError, OK } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { decodePeerBody, encodePeerBody } from "../../src/wire/peer-codec.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire, LockClient, release } from "../replica/lock-world.ts";
import { get } from "../replica/world.ts";
import { suite } from "../support/suite.ts";
import {
  deliver,
  moveTo,
  placedWorld,
  replicasOf,
  restart,
  settle,
  smallWorld,
  votersAt,
} from "./placement/placed-world.ts";

const APPEND: Operation = { kind: "append", db: 0, key: "n", value: "x" };

/** Holds back the matching messages to a node. The returned function ends that, and returns them in order. */
function intercept(
  node: TestNode,
  matches: (message: PeerMessage, from: NodeId) => boolean,
): () => readonly PeerMessage[] {
  const received = node.received.bind(node);
  const held: PeerMessage[] = [];
  node.received = (from, body) => {
    const passed: PeerMessage[] = [];
    for (const message of decodePeerBody(body.slice()) as readonly PeerMessage[]) {
      (matches(message, from) ? held : passed).push(message);
    }
    if (passed.length === 0) return;
    const writer = new ByteWriter();
    encodePeerBody(writer, passed);
    received(from, writer.take());
  };
  return () => {
    node.received = received;
    return held;
  };
}

const isOfGroup0 = (message: PeerMessage): boolean =>
  message.kind === "paxos" && message.group === 0;

function handOver(world: ClusterWorld, group: number, to: TestNode): void {
  const leader = world.leader(group);
  assert.is(world.answered(leader.admin("paxos.handover", `${group}`, `${to.id}`)), OK);
  world.until("the successor leads", () => to.leads(group));
}

function assertGranted(world: ClusterWorld, node: TestNode, owner: string): void {
  const reply = world.answered(new LockClient(node).ask(acquire("1k", owner, { ttlMs: 60_000 })));
  assert.ok(Array.isArray(reply));
}

suite("cluster/lagging nodes", (test) => {
  test("an expired immediate grant is not delivered if it arrives before a new leader's first group summary", () => {
    const world = placedWorld();
    const [node, next] = [world.node(1), world.follower(1)];
    const resume = intercept(node, (_, from) => from === next.id);
    handOver(world, 1, next);
    const late = new LockClient(node).ask(acquire("1k", "late", { ttlMs: 200, waitMs: 60_000 }));
    world.pass(1_000);
    assertGranted(world, world.node(2), "next");

    const replies = resume().filter(({ kind }) => kind === "forwarded");
    assert.is(replies.length, 1);
    for (const reply of replies) deliver(node, next.id, reply);
    assert.ok(isError(world.answered(late)), late.told);
  });

  test("an expired grant is not delivered if a slow status check reports it", () => {
    const world = placedWorld();
    const [node, next] = [world.node(1), world.follower(1)];
    assertGranted(world, world.node(2), "first");
    const late = new LockClient(node).ask(acquire("1k", "late", { ttlMs: 300, waitMs: 60_000 }));
    world.pass(50);
    const resume = intercept(node, (_, from) => from === next.id);
    handOver(world, 1, next);
    world.answered(next.write(1, release("1k", "first")));
    node.core.locks.askAgain();
    world.pass(1_000);
    assertGranted(world, world.node(2), "next");

    const replies = resume().filter(({ kind }) => kind === "forwarded");
    assert.ok(replies.length > 0);
    for (const reply of replies) deliver(node, next.id, reply);
    assert.ok(isError(world.answered(late)), late.told);
  });

  for (const [ttlMs, outcome] of [
    [200, "is not delivered once it has expired"],
    [60_000, "has its lease shortened"],
  ] as const) {
    test(`an immediate grant that the next leader repeats from its stored replies ${outcome}`, () => {
      const world = ClusterWorld.ready({ groups: 2 });
      const leader = world.leader(1);
      const [node, next] = world.up.filter((other) => other !== leader) as [TestNode, TestNode];
      intercept(node, ({ kind }, from) => from === leader.id && kind === "forwarded");
      const late = new LockClient(node).ask(acquire("1k", "late", { ttlMs, waitMs: 60_000 }));
      world.pass(1_000);
      handOver(world, 1, next);

      const reply = world.answered(late);
      if (ttlMs < 1_000) assert.ok(isError(reply), late.told);
      else assert.ok(Array.isArray(reply) && Number(reply[1]) <= ttlMs - 1_000, late.told);
    });
  }

  test("a short lease that is granted after a failover is delivered", () => {
    const world = placedWorld();
    world.leader(1).kill();
    const request = acquire("1k", "owner", { ttlMs: 200, waitMs: 60_000 });
    const answer = new LockClient(world.node(1)).ask(request);

    assert.ok(Array.isArray(world.answered(answer)), answer.told);
  });

  test("[G1] a replica is kept until a majority of the remaining voters has checkpointed its demotion", () => {
    const world = smallWorld();
    const leader = world.leader(1);
    const followers = [1, 2, 3].filter((id) => id !== leader.id).map((id) => world.node(id));
    moveTo(world, [1, 2, 3]);
    world.until("node 3 votes", () => votersAt(leader, 1).includes(3));
    world.pass(150);
    assert.equal(votersAt(leader, 1), [1, 2, 3, 4]);
    for (const { disk } of followers) disk.checkpoint = () => undefined;
    world.pass(3_000);
    assert.equal(votersAt(leader, 1), [1, 2, 3]);

    leader.kill();
    for (const node of followers) {
      Reflect.deleteProperty(node.disk, "checkpoint");
      restart(node);
    }
    assert.is(world.answered(world.node(4).read(1, get("lock"))), "owner");
    world.until("node 4 has deleted its replica", () => !replicasOf(world, 1).includes(4));
  });

  test("[G1] a drained node stays until a majority of group 0 has checkpointed its demotion", () => {
    const world = placedWorld({ nodes: 4 });
    const leader = world.leader(0);
    const removal = leader.admin("paxos.removenode", "3");
    world.until("node 4 votes", () => votersAt(leader, 0).includes(4));
    world.pass(150);
    const followers = [2, 4].map((id) => world.node(id));
    for (const { disk } of followers) disk.checkpoint = () => undefined;
    world.pass(3_000);
    assert.equal(votersAt(leader, 0), [1, 2, 4]);
    assert.equal(removal.replies, []);

    for (const node of followers) {
      Reflect.deleteProperty(node.disk, "checkpoint");
      restart(node);
    }
    assert.is(world.answered(removal), OK);
  });

  test("[G3] a leader that has missed PAXOS.REPLICAS and PAXOS.ADDNODE runs the new node's write once", () => {
    const world = ClusterWorld.ready({ groups: 2 });
    const leader = world.node(2);
    handOver(world, 0, world.node(1));
    handOver(world, 1, leader);
    for (const group of [0, 1]) world.answered(leader.write(group, APPEND));
    world.pass(1_500);
    const resume = intercept(leader, isOfGroup0);
    assert.is(world.answered(world.leader(0).admin("paxos.replicas", "3")), OK);
    const beforeAdding = world.leader(0).group(0).paxos.chosenIndex;
    assert.is(world.answered(world.leader(0).admin("paxos.addnode", "4", "host:4")), OK);
    const send = (attempt: number): void => {
      const header = { group: 1, boot: 1, sequence: 1, floor: 1, deadlineMs: 5_000 };
      const requests = [{ read: false, operation: APPEND, client: "", name: null }];
      deliver(leader, 4, { kind: "forward", ...header, attempt, requests });
      world.pass(20);
    };
    const listed = (): number => leader.group(1).summary.clusterNodes.length;
    send(1);

    resume();
    const resumeAgain = intercept(leader, isOfGroup0);
    const from = leader.group(0).paxos.chosenIndex + 1;
    const entries = world
      .leader(0)
      .disk.groups[0]?.log.filter(({ index }) => index >= from && index <= beforeAdding);
    const page = { from, entries: entries ?? [], chosen: beforeAdding, cut: 0 };
    leader.group(0).paxos.step(1, { kind: "learned", ...page }, world.clock.monotonicMs());
    world.until("group 1 logs the list without node 4", () => listed() === 3);
    resumeAgain();
    world.until("group 1 lists node 4", () => listed() === 4);
    send(2);
    assert.is(world.answered(leader.read(1, get("n"))), "xx");
  });

  test("a leader that has missed PAXOS.ADDNODE does not remove the new node from its group", () => {
    const world = ClusterWorld.ready({ groups: 2, timings: { steadyMs: 60_000 } });
    const behind = world.node(3);
    intercept(behind, isOfGroup0);
    world.join(4);
    assert.is(world.answered(world.leader(0).admin("paxos.addnode", "4", "host:4")), OK);
    world.until("node 4 votes in group 1", () => votersAt(behind, 1).includes(4));
    handOver(world, 1, behind);
    world.pass(1_000);

    assert.equal(votersAt(behind, 1), [1, 2, 3, 4]);
  });

  for (const [mode, create] of [
    ["with", () => placedWorld({ nodes: 4 })],
    ["without", () => ClusterWorld.ready({ groups: 1 })],
  ] as const) {
    test(`a deposed leader does not report a new node as no member, ${mode} placement`, () => {
      const world = create();
      const deposed = world.leader(0);
      deposed.freeze();
      world.until("another node leads", () => world.ledByAnother(0, deposed));
      const next = world.up.find((node) => node !== deposed && node.leads(0));
      assert.ok(next);
      world.join(9);
      assert.is(world.answered(next.admin("paxos.addnode", "9", "host:9")), OK);
      const resume = intercept(deposed, () => true);
      deposed.thaw();
      const removal = deposed.admin("paxos.removenode", "9");
      resume();

      assert.not.match(textOf(world.answered(removal)), "is no member");
    });
  }

  test("[G3] a write runs once although its node is removed and added again at once", () => {
    const world = smallWorld();
    moveTo(world, [1, 2, 3]);
    settle(world);
    const node = world.node(4);
    const resume = intercept(node, ({ kind }) => kind === "forwarded");
    const write = node.write(1, APPEND);
    world.pass(20);
    assert.is(world.answered(world.node(1).admin("paxos.removenode", "4")), OK);
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "4", "host:4")), OK);
    resume();
    world.answered(write);

    assert.is(world.answered(node.read(1, get("n"))), "x");
  });
});
