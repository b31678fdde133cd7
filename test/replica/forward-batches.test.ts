/** The requests that a node forwards in one turn share a message, and so do their replies. */
import * as assert from "uvu/assert";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import {
  BYTES_IN_FLIGHT_MAX,
  FORWARD_BATCH_REQUESTS_MAX,
  FORWARDED_OPERATIONS_MAX,
} from "../../src/base/limits.ts";
import { NO_LEADER_IN_TIME, TOO_MANY_IN_FLIGHT } from "../../src/group/error-replies.ts";
import { encodePeerBody } from "../../src/wire/peer-codec.ts";
import { batchLength } from "../../src/wire/peer-messages.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import type { Answer } from "./world.ts";
import { get } from "./world.ts";

function increments(node: TestNode, count: number): Answer[] {
  return Array.from({ length: count }, () =>
    node.write(0, { kind: "increment", db: 0, key: "n", by: 1n }),
  );
}

/** Returns the first sequence number, the length and the attempt of each such message that the node has sent. */
function rangesOf({ sent }: TestNode, kind: "forward" | "forwarded"): number[][] {
  return sent
    .flatMap(({ messages }) => messages)
    .flatMap((each) =>
      each.kind === kind ? [[each.sequence, batchLength(each), each.attempt]] : [],
    );
}

function lengthsOf(node: TestNode, kind: "forward" | "forwarded"): unknown[] {
  return rangesOf(node, kind).map(([, length]) => length);
}

/** Drops all bodies to the node, until the result is called. */
function deafen(node: TestNode): () => void {
  const received = node.received.bind(node);
  node.received = () => undefined;
  return () => {
    node.received = received;
  };
}

function ready(options: Parameters<typeof ClusterWorld.ready>[0] = {}) {
  const world = ClusterWorld.ready(options);
  world.pass(200);
  return { world, leader: world.leader(0), origin: world.follower(0) };
}

suite("replica/forward-batches", (test) => {
  test("requests beyond the reply window wait in order, while the node reports a backlog", () => {
    const { world, origin } = ready();

    const answers = increments(origin, 2 * FORWARDED_OPERATIONS_MAX + 1);
    assert.ok(origin.core.isBacklogged());

    const replies = answers.map((answer) => world.answered(answer));
    assert.is(replies.pop(), TOO_MANY_IN_FLIGHT);
    assert.ok(replies.every((reply, index) => reply === index + 1));
    assert.not.ok(origin.core.isBacklogged());
  });

  test("a leader that is full of large values still accepts small forwarded writes, up to twice its limit", () => {
    const { world, leader, origin } = ready();
    const release = (key: string) =>
      world.answered(origin.write(0, { kind: "delete", db: 0, keys: [key] }));

    leader.core.load.add(1, BYTES_IN_FLIGHT_MAX);
    assert.equal(release("k".repeat(20_000)), TOO_MANY_IN_FLIGHT);
    assert.is(release("k"), 0);
    leader.core.load.add(1, BYTES_IN_FLIGHT_MAX);
    assert.equal(release("k"), TOO_MANY_IN_FLIGHT);
  });

  test("a group that has stopped replying is no backlog, so it does not delay other groups", () => {
    const { world, origin } = ready();
    for (const node of world.nodes) if (node !== origin) node.kill();

    increments(origin, FORWARDED_OPERATIONS_MAX);
    world.pass(1_000);
    assert.ok(origin.core.isBacklogged());
    world.pass(600);
    assert.not.ok(origin.core.isBacklogged());
  });

  test("the writes and reads of one turn share a message, and run in their order", () => {
    const { world, origin } = ready();

    const answers = [...increments(origin, 2), origin.read(0, get("n")), ...increments(origin, 1)];

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [1, 2, "2", 3],
    );
    assert.equal(rangesOf(origin, "forward"), [[1, 4, 1]]);
  });

  test("the replies to a batch of writes share a message", () => {
    const { world, leader, origin } = ready();

    const answers = increments(origin, 5);

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [1, 2, 3, 4, 5],
    );
    assert.equal(rangesOf(leader, "forwarded"), [[1, 5, 1]]);
  });

  test("a single request does not wait for others", () => {
    const { world, origin } = ready();

    increments(origin, 1);
    world.scheduler.settle();

    assert.equal(rangesOf(origin, "forward"), [[1, 1, 1]]);
  });

  test("a full batch continues in the next message", () => {
    const { world, leader, origin } = ready();

    const answers = increments(origin, FORWARD_BATCH_REQUESTS_MAX + 2);

    for (const [index, answer] of answers.entries()) assert.is(world.answered(answer), index + 1);
    assert.equal(lengthsOf(origin, "forward"), [FORWARD_BATCH_REQUESTS_MAX, 2]);
    assert.equal(lengthsOf(leader, "forwarded"), [FORWARD_BATCH_REQUESTS_MAX, 2]);
  });

  test("a resend skips the answered requests of a batch, and runs no write twice", () => {
    const { world, leader, origin } = ready();
    const hear = deafen(origin);
    const answers = increments(origin, 5);
    world.pass(50);
    const header = {
      kind: "forwarded",
      group: 0,
      boot: origin.boot,
      attempt: 1,
      leader: leader.id,
    } as const;
    const body = new ByteWriter();
    encodePeerBody(body, [{ ...header, outcome: "reply", sequence: 3, replies: [3] }]);
    origin.core.received(leader.id, body.take());
    hear();

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [1, 2, 3, 4, 5],
    );
    assert.equal(rangesOf(origin, "forward"), [
      [1, 5, 1],
      [1, 2, 2],
      [4, 2, 2],
    ]);
    assert.is(world.answered(origin.read(0, get("n"))), "5");
  });

  test("requests with different attempts do not share a message", () => {
    const { world, origin } = ready();
    const hear = deafen(origin);
    const answers = increments(origin, 2);
    world.pass(20);
    origin.core.group(0).forwards.resendAll();
    answers.push(...increments(origin, 2));
    world.pass(20);
    hear();
    origin.sent.length = 0;

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [1, 2, 3, 4],
    );
    assert.equal(rangesOf(origin, "forward"), [
      [1, 2, 3],
      [3, 2, 2],
    ]);
  });

  test("cancelling one write of a lost batch keeps the others", () => {
    const { world, leader, origin } = ready();
    const hear = deafen(leader);
    const [first, cancelled, last] = increments(origin, 3) as [Answer, Answer, Answer];
    world.pass(5);
    hear();
    cancelled.context.isAbandoned = true;

    assert.equal([world.answered(first), world.answered(last)], [1, 2]);
    assert.match(textOf(world.answered(cancelled)), /^UNKNOWN .* closed the connection/);
  });

  test("every write of a batch that the transport drops fails with a definite error", () => {
    const { world, origin } = ready();
    const { transport } = origin.core.options;
    assert.ok(transport);
    transport.send = () => false;

    const answers = increments(origin, 3);

    for (const answer of answers) assert.equal(world.answered(answer), NO_LEADER_IN_TIME);
    assert.is(world.answered(world.leader(0).read(0, get("n"))), null);
  });
});
