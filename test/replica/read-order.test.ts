/** A read never observes later writes of its own connection. It either keeps its position or fails. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { OK } from "../../src/base/reply.ts";
import { mergeSum } from "../../src/commands/plans.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { evalOperation } from "../../src/machine/operation.ts";
import { Lane } from "../../src/router/lane.ts";
import { dispatch } from "../sim/dispatch.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import { Answer, get, setNx } from "./world.ts";

const READ_LOST = /^TRYAGAIN .* while this read waited; it had no effect/;

function set(key: string, value: string): Operation {
  return { ...setNx(key, value), when: "always" };
}

/** A connection to the node; the function sends one command over it. */
function connect(node: TestNode, lane = new Lane()): (operation: Operation) => Answer {
  return (operation) => {
    const answer = new Answer();
    const sink = { context: { lane }, resolve: answer.resolve.bind(answer) };
    dispatch(node.core, { kind: "operation", operation }, sink, lane.inFlight === 0);
    return answer;
  };
}

/** A cluster in which `k` is "old". */
function begin(): { world: ClusterWorld; leader: TestNode; follower: TestNode } {
  const world = ClusterWorld.ready({ groups: 1 });
  world.pass(1_000);
  const leader = world.leader(0);
  world.answered(leader.write(0, set("k", "old")));
  return { world, leader, follower: world.follower(0) };
}

/** Lets the leader execute the follower's latest requests, and drops the replies. */
function loseAnswers(world: ClusterWorld, follower: TestNode): void {
  world.pass(1);
  world.cut(follower.id, world.leader(0).id);
  world.pass(50);
}

/** Delays confirmation of the leader's next heartbeat round until the returned function is called. */
function delayRound(leader: TestNode): () => void {
  const { paxos } = leader.group(0);
  Object.defineProperty(paxos, "confirmedRound", { value: 0, configurable: true });
  return () => Reflect.deleteProperty(paxos, "confirmedRound");
}

suite("replica/read-order", (test) => {
  test("a read that is sent again over a new link does not show a later write", () => {
    const { world, follower } = begin();
    const send = connect(follower);
    const [read, write] = [send(get("k")), send(set("k", "new"))];

    loseAnswers(world, follower);
    world.heal();

    assert.match(textOf(world.answered(read)), READ_LOST);
    assert.equal(world.answered(write), OK);
    assert.is(world.answered(send(get("k"))), "new");
  });

  test("a read whose message is overtaken does not show a later write", () => {
    const { world, leader, follower } = begin();
    const { peerRequests } = leader.group(0);
    const send = connect(follower);
    let deliver = (): void => undefined;
    peerRequests.received = (...message) => {
      Reflect.deleteProperty(peerRequests, "received");
      deliver = () => peerRequests.received(...message);
    };
    const read = send(get("k"));
    world.pass(5);
    assert.equal(world.answered(send(set("k", "new"))), OK);

    deliver();

    assert.match(textOf(world.answered(read)), READ_LOST);
  });

  for (const when of ["before", "after"])
    test(`the late first copy of a read does not show a write that followed it ${when} a change of leader`, () => {
      const { world, leader, follower } = begin();
      const other = present(
        world.nodes.find((node) => node !== leader && node !== follower),
        "three",
      );
      const handOver = (from: TestNode, to: TestNode): void => {
        assert.equal(world.answered(from.admin("PAXOS.HANDOVER", "0", String(to.id))), OK);
      };
      const { peerRequests } = leader.group(0);
      const { forwards } = follower.group(0);
      const late: (() => void)[] = [];
      peerRequests.received = (...message) =>
        void late.push(() => peerRequests.received(...message));
      Object.assign(forwards, { received: () => undefined });
      const send = connect(follower);
      const read = send(get("k"));
      let write = when === "before" ? send(set("k", "new")) : null;
      world.pass(5);

      handOver(leader, other);
      world.pass(200);
      write ??= send(set("k", "new"));
      // The follower does not learn of the second change before the reply arrives.
      forwards.setLeader = () => undefined;
      world.until("the write has run", () => world.answered(other.read(0, get("k"))) === "new");
      handOver(other, leader);
      world.pass(50);
      Reflect.deleteProperty(peerRequests, "received");
      Reflect.deleteProperty(forwards, "received");
      late[0]?.();
      world.pass(50);
      Reflect.deleteProperty(forwards, "setLeader");

      assert.match(textOf(world.answered(read)), READ_LOST);
      assert.equal(world.answered(write), OK);
    });

  test("a read that is resent to a new leader, local or remote, does not show a later write", () => {
    for (const isOwn of [true, false]) {
      const { world, leader, follower } = begin();
      const next = world.nodes.find((node) => node !== leader && (node === follower) === isOwn);
      const send = connect(follower);
      const [read, write] = [send(get("k")), send({ kind: "delete", db: 0, keys: ["k"] })];

      loseAnswers(world, follower);
      // Keep the follower from resending its requests to the old leader.
      follower.group(0).forwards.setLeader(0);
      follower.group(0).forwards.setLeader = () => undefined;
      world.heal();
      world.pass(200);
      Reflect.deleteProperty(follower.group(0).forwards, "setLeader");
      assert.equal(world.answered(leader.admin("PAXOS.HANDOVER", "0", String(next?.id))), OK);

      assert.match(textOf(world.answered(read)), READ_LOST);
      assert.is(world.answered(write), 1);
    }
  });

  test("during a leadership transfer, reads on every node succeed and keep their order", () => {
    for (const place of [0, 1, 2]) {
      const { world, leader, follower } = begin();
      const send = connect(present(world.nodes[place], "there are three"));
      const reads = Array.from({ length: 60 }, (_, count) => {
        if (count === 10) leader.admin("PAXOS.HANDOVER", "0", String(follower.id));
        const read = send(get("k"));
        send(set("k", String(count)));
        world.pass(1);
        return read;
      });

      assert.equal(
        reads.map((read) => world.answered(read)),
        reads.map((_, count) => (count === 0 ? "old" : String(count - 1))),
      );
      assert.is(world.leader(0), follower);
    }
  });

  test("the first reply to a read is used, even if slow disks caused a retry", () => {
    const { world, follower } = begin();
    for (const node of world.nodes) node.disk.ms = 2_300;
    const send = connect(follower);
    const answers = [send(set("a", "1")), send(get("k")), send(set("k", "new"))];

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [OK, "old", OK],
    );
  });

  test("a resent read fails after a later write if either of them names no keys", () => {
    const { world, follower } = begin();
    const lane = new Lane();
    const count = new Answer();
    const operation = { kind: "dbsize", db: 0, pick: 0 } as const;
    const plan = { kind: "every-group", operation, merge: mergeSum } as const;
    dispatch(follower.core, plan, { context: { lane }, resolve: count.resolve.bind(count) });
    connect(follower, lane)(set("other", "new"));
    const send = connect(follower);
    const read = send(get("k"));
    const script = { db: 0, sha: "a".repeat(40), body: "body", keys: [], readOnly: false };
    send(evalOperation({ ...script, access: undefined, args: ["SET", "k", "new"] }));

    loseAnswers(world, follower);
    world.heal();

    assert.match(textOf(world.answered(count)), READ_LOST);
    assert.match(textOf(world.answered(read)), READ_LOST);
  });

  test("a resent read is unaffected by earlier writes, other keys and other connections", () => {
    const { world, follower } = begin();
    const [one, two, three] = [connect(follower), connect(follower), connect(follower)];
    const answers = [
      ...[one(get("other")), one(set("a", "1")), one(get("a")), one(set("b", "1"))],
      ...[two(get("k")), three(set("k", "new"))],
    ];

    loseAnswers(world, follower);
    world.heal();

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [null, OK, "1", OK, "new", OK],
    );
  });

  test("a read that waits for a heartbeat round does not see a later write, on any node", () => {
    for (const through of ["leader", "follower"] as const) {
      const cluster = begin();
      const { world } = cluster;
      const confirm = delayRound(cluster.leader);
      const send = connect(cluster[through]);
      const [read, write] = [send(get("k")), send(set("k", "new"))];

      assert.equal(world.answered(write), OK);
      confirm();

      assert.is(world.answered(read), "old", through);
    }
  });

  test("a later write confirms a read, so a transfer before the heartbeat round fails no read", () => {
    const { world, leader, follower } = begin();
    delayRound(leader);
    const send = connect(leader);
    const first = send(get("k"));
    world.answered(send(set("k", "new")));
    assert.equal(first.replies, ["old"]);
    const second = send(get("k"));
    world.pass(5);

    leader.admin("PAXOS.HANDOVER", "0", String(follower.id));
    const write = send(set("k", "newer"));

    assert.is(world.answered(second), "new");
    assert.equal(world.answered(write), OK);
  });

  test("a deposed leader forwards an unconfirmed read, unless a later write has overtaken it", () => {
    const { world, leader } = begin();
    delayRound(leader);
    const send = connect(leader);
    const [overtaken, other] = [send(get("k")), send(get("other"))];
    send(set("k", "new"));
    world.pass(1);

    world.cut(leader.id);
    world.until("another leader", () => world.ledByAnother(0, leader));
    world.heal();

    assert.match(textOf(world.answered(overtaken)), READ_LOST);
    assert.is(world.answered(other), null);
  });

  test("a read that a deposed leader passes on does not see a newer state than the next read", () => {
    for (const isCommitted of [true, false]) {
      const { world, leader } = begin();
      leader.group(0).useFastestMajority(false);
      delayRound(leader);
      if (!isCommitted) world.cut(leader.id);
      const send = connect(leader);
      const first = send(get("k"));
      leader.write(0, set("other", "1"));
      const second = send(get("k"));
      if (!isCommitted) leader.write(0, set("k", "new"));
      world.pass(1);
      world.cut(leader.id);
      world.until("another leader", () => world.ledByAnother(0, leader));
      if (isCommitted) world.answered(world.leader(0).write(0, set("k", "new")));

      world.heal();

      if (isCommitted) {
        assert.is(world.answered(first), "new");
        assert.match(textOf(world.answered(second)), READ_LOST);
      } else assert.equal([world.answered(first), world.answered(second)], ["old", "old"]);
    }
  });

  test("a read that reaches a recovering leader does not see a later write", () => {
    const { world, leader, follower } = begin();
    const confirm = delayRound(follower);
    const group = follower.group(0);
    // The new leader will find an entry that it has to propose again.
    leader.write(0, set("other", "1"));
    leader.admin("PAXOS.HANDOVER", "0", String(follower.id));
    group.pauseApplying();
    world.until("it is elected", () => group.isLeader);
    assert.is(group.leads, false);
    const send = connect(follower);
    const [read, write] = [send(get("k")), send(set("k", "new"))];
    group.resumeApplying();

    assert.equal(world.answered(write), OK);
    confirm();

    assert.is(world.answered(read), "old");
  });

  test("reads in lost batches are resent to the next leader in their original order", () => {
    const { world, leader } = begin();
    world.cut(leader.id);
    const send = connect(leader);
    const answers = ["a", "b", "c"].flatMap((value) => {
      const pair = [send(set("k", value)), send(get("k"))];
      world.pass(10);
      return pair;
    });
    world.until("another leader", () => world.ledByAnother(0, leader));

    world.heal();

    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [OK, "a", OK, "b", OK, "c"],
    );
  });
});
