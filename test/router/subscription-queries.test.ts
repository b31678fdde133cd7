/** PUBSUB counts the subscribers of all nodes, or returns an error that names the unresponsive node. */
import * as assert from "uvu/assert";
import { SUBSCRIPTION_QUERIES_BYTES_MAX } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";
import { encodePeerBody } from "../../src/wire/peer-codec.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { Answer } from "../replica/world.ts";

function bodyOf(message: PeerMessage): Uint8Array {
  const writer = new ByteWriter();
  encodePeerBody(writer, [message]);
  return writer.take();
}

const SILENT = /^TRYAGAIN node 3 does not reply to node 1, .* PAXOS\.REMOVENODE$/;

suite("router/subscription-queries", (test) => {
  test("each query collects the current subscriptions of all nodes", () => {
    const world = ClusterWorld.ready();
    world.node(3).subscribers = 1;
    assert.equal(world.answered(world.node(1).askSubscriptions()), [0, 0, 1]);
    world.node(2).subscribers = 2;
    const reply = world.answered(world.node(1).askSubscriptions(), 10);
    assert.equal([...(reply as number[])].sort(), [0, 1, 2]);
  });

  test("if two clients subscribe on different nodes and then count, at least one sees both", () => {
    for (let lead = 0; lead <= 4; lead += 1) {
      const world = ClusterWorld.ready();
      const [one, other] = [world.node(1), world.node(2)];
      one.subscribers = 1;
      const first = one.askSubscriptions();
      world.pass(lead);
      other.subscribers = 1;
      const second = other.askSubscriptions();
      const seen = [first, second].map((answer) =>
        (world.answered(answer) as number[]).reduce((sum, count) => sum + count),
      );
      assert.is(Math.max(...seen), 2, `with ${lead} ms between them`);
    }
  });

  test("a single node answers at once", () => {
    const world = ClusterWorld.ready({ nodes: 1 });
    world.node(1).subscribers = 4;
    assert.equal(world.node(1).askSubscriptions().replies, [[4]]);
  });

  test("an unreachable node causes an error, and does not count as zero subscribers", () => {
    const world = ClusterWorld.ready();
    const [one, three] = [world.node(1), world.node(3)];
    three.freeze();
    const unanswered = one.askSubscriptions();
    world.pass(4_900);
    assert.equal(unanswered.replies, []);
    assert.match(textOf(world.answered(unanswered, 200)), SILENT);

    const broken = one.askSubscriptions();
    world.cut(1, 3);
    assert.match(textOf(world.answered(broken, 1)), SILENT);
    assert.match(textOf(world.answered(one.askSubscriptions(), 0)), SILENT);

    world.heal();
    three.thaw();
    world.until("all answer", () => Array.isArray(world.answered(one.askSubscriptions())));
  });

  test("a node that was removed is not asked, and cannot ask", () => {
    const world = ClusterWorld.ready();
    world.until("it is removed", () =>
      textOf(world.answered(world.node(1).admin("PAXOS.REMOVENODE", "3"))).includes("OK"),
    );
    assert.equal(world.answered(world.node(1).askSubscriptions()), [0, 0]);
    world.until("it knows", () =>
      /not a member/.test(textOf(world.answered(world.node(3).askSubscriptions()))),
    );
  });

  test("a removed node is not assumed to have no subscribers until it is ordered to stop", () => {
    const world = ClusterWorld.ready({ hasDirectories: true });
    const count = (): string => textOf(world.answered(world.node(1).askSubscriptions()));
    world.pass(1_000);
    world.cut(3);
    world.until("it is removed", () =>
      textOf(world.answered(world.node(1).admin("PAXOS.REMOVENODE", "3"))).includes("OK"),
    );

    world.pass(3_000);
    assert.match(count(), /^TRYAGAIN node 3 is stopping or being removed/);
    world.until("it no longer counts", () => count() === "[0,0]");
  });

  test("the subscribers of an evacuated node, which may be on their way to another, cannot be counted", () => {
    const world = ClusterWorld.ready();
    world.node(3).core.clients.state = "evacuated";

    for (const id of [1, 3])
      assert.match(
        textOf(world.answered(world.node(id).askSubscriptions())),
        /^TRYAGAIN node 3 is stopping/,
      );
  });

  test("a node replies TRYAGAIN if the query's member list is incomplete", () => {
    const world = ClusterWorld.ready();
    const message = {
      kind: "subscriptions",
      id: 1,
      nodes: [1, 2],
      question: ["patterns"],
    } as const;
    world.node(1).core.received(2, bodyOf(message));
    world.pass(2);
    const replies = world
      .node(1)
      .sent.flatMap(({ messages }) => messages)
      .filter(({ kind }) => kind === "subscriptions-reply");
    assert.is(replies.length, 1);
    assert.match(JSON.stringify(replies[0]), /TRYAGAIN the cluster's membership is changing/);
  });

  test("the total size of pending subscription queries is limited", () => {
    const world = ClusterWorld.ready();
    const { core } = world.node(1);
    world.node(3).freeze();
    const ask = (name: string): Answer => {
      const answer = new Answer();
      core.subscriptions.ask(["subscribers", name], answer);
      return answer;
    };
    const large = ask("x".repeat(SUBSCRIPTION_QUERIES_BYTES_MAX));
    assert.equal(large.replies, []);
    assert.match(textOf(ask("c").replies[0] ?? null), /^TRYAGAIN too many commands/);
    world.pass(5_100);
    assert.match(textOf(large.replies[0] ?? null), SILENT);
    assert.equal(ask("c").replies, []);
  });
});
