/** How administrative commands are forwarded, repeated and timed out. */
import * as assert from "uvu/assert";
import * as errors from "../../src/admin/errors.ts";
import { ADMIN_REQUESTS_MAX } from "../../src/base/limits.ts";
import { OK } from "../../src/base/reply.ts";
import type { Timings } from "../../src/group/timings.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { deliver } from "../cluster/placement/placed-world.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";

function threeNodes(timings: Partial<Timings> = {}): {
  world: ClusterWorld;
  leader: TestNode;
  asked: TestNode;
  other: TestNode;
} {
  const world = ClusterWorld.ready({ groups: 1, timings });
  world.pass(1_000);
  const [asked, other] = world.up.filter((node) => !node.leads(0)) as [TestNode, TestNode];
  return { world, leader: world.leader(0), asked, other };
}

/** Returns the requests and replies that the node has sent. Reports between nodes have the id 0. */
function sentBy(node: TestNode): (PeerMessage & { readonly id: number })[] {
  return node.sent
    .flatMap(({ messages }) => messages)
    .filter(
      (message) =>
        message.kind === "admin" ||
        message.kind === "client-admin" ||
        message.kind === "admin-reply",
    )
    .filter(({ id }) => id !== 0);
}

suite("admin/dispatcher", (test) => {
  test("a command is forwarded unparsed, with the identity of its client", () => {
    const { world, asked } = threeNodes();
    const args = ["Paxos.Replicas"];

    assert.is(world.answered(asked.admin(...args)), 0);
    asked.core.admin.request(args, { context: { client: "c" }, resolve: () => undefined });
    world.pass(10);

    assert.equal(sentBy(asked), [
      { kind: "admin", id: 1, args },
      { kind: "client-admin", id: 2, args, client: "c" },
    ]);
  });

  test("a command is never forwarded twice", () => {
    const { world, asked, other } = threeNodes();

    deliver(asked, other.id, { kind: "admin", id: 7, args: ["paxos.replicas"] });
    world.pass(10);

    assert.equal(sentBy(asked), [{ kind: "admin-reply", id: 7, reply: errors.ASK_ANOTHER }]);
  });

  test("a command that reached a former leader is sent again", () => {
    const { world, leader, asked } = threeNodes();
    const answer = asked.admin("paxos.replicas");

    deliver(asked, leader.id, { kind: "admin-reply", id: 1, reply: errors.ASK_ANOTHER });

    assert.is(world.answered(answer), 0);
  });

  test("a reply from a node that was not asked is ignored", () => {
    const { world, asked, other } = threeNodes();
    const answer = asked.admin("paxos.replicas");

    deliver(asked, other.id, { kind: "admin-reply", id: 1, reply: 5 });

    assert.is(world.answered(answer), 0);
  });

  test("when the leader fails, a change goes to its successor and a status query fails", () => {
    const { world, leader, asked } = threeNodes();
    const change = asked.admin("paxos.addnode", "4", "host:4");
    const query = asked.admin("paxos.status", String(leader.id));

    leader.kill();

    assert.equal(world.answered(query), errors.linkBroke(leader.id));
    assert.equal(world.answered(change), OK);
  });

  test("a timeout reports that nothing was changed only if no node received the command", () => {
    const { world, leader, asked, other } = threeNodes();
    const forwarded = asked.admin("paxos.addnode", "4", "host:4");
    for (const node of [leader, other]) node.kill();
    world.pass(100);
    const unsent = asked.admin("paxos.addnode", "5", "host:5");

    assert.is(world.answered(forwarded), errors.CHANGE_UNFINISHED);
    assert.is(world.answered(unsent), errors.NO_LEADER_FOR_CHANGE);
  });

  test("a command that has timed out has no second reply", () => {
    const { world, leader } = threeNodes({ adminTimeoutMs: 200 });
    for (const { disk } of world.up) disk.stuck = true;
    const answer = leader.admin("paxos.prefer", "none");
    world.answered(answer);

    for (const { disk } of world.up) disk.release();
    world.pass(2_000);

    assert.equal(answer.replies, [errors.CHANGE_UNFINISHED]);
  });

  test("the number of pending commands is limited, and timed-out ones no longer count", () => {
    const { world, asked, other } = threeNodes();
    other.freeze();
    const query = () => asked.admin("paxos.status", String(other.id));
    const answers = Array.from({ length: ADMIN_REQUESTS_MAX }, query);

    assert.equal(query().replies, [errors.TOO_MANY_ADMIN_REQUESTS]);
    for (const answer of answers)
      assert.equal(world.answered(answer), errors.noAnswerInTime(other.id));
    assert.is(world.answered(asked.admin("paxos.replicas")), 0);
  });
});
