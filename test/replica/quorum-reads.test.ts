/** Without a leader lease, a majority confirms reads, and followers replace a leader as soon as its links close. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { OK } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import type { ClusterOptions, TestNode } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import { get, setNx } from "./world.ts";

function set(key: string, value: string): Operation {
  return { ...setNx(key, value), when: "always" };
}

/** A cluster in which `k` is "old", all nodes may vote, and the leadership has settled. */
function begin(options: ClusterOptions = {}): { world: ClusterWorld; leader: TestNode } {
  const world = ClusterWorld.ready({ groups: 1, ...options });
  world.pass(12_000);
  const leader = world.leader(0);
  world.answered(leader.write(0, set("k", "old")));
  return { world, leader };
}

/** Returns the time until a write through a follower succeeds. */
function failoverMs(world: ClusterWorld, fail: () => void): number {
  const follower = world.follower(0);
  const sinceMs = world.clock.monotonic;
  fail();
  assert.equal(world.answered(follower.write(0, set("k", "new"))), OK);
  return world.clock.monotonic - sinceMs;
}

suite("replica/quorum-reads", (test) => {
  test("the reads of one event-loop iteration share one heartbeat round and write nothing to the log", () => {
    const { world, leader } = begin();
    const { paxos } = leader.group(0);
    const { nextIndex } = paxos;
    leader.sent.length = 0;

    const answers = Array.from({ length: 10 }, () => leader.read(0, get("k")));

    assert.equal(answers[0]?.replies, []);
    for (const answer of answers) assert.is(world.answered(answer, 5), "old");
    const rounds = leader.sent
      .flatMap(({ messages }) => messages)
      .flatMap((sent) =>
        sent.kind === "paxos" && sent.message.kind === "heartbeat" ? [sent.message.round] : [],
      );
    assert.is(new Set(rounds).size, 1);
    assert.is(paxos.nextIndex, nextIndex);
  });

  test("reads ask one follower, and the other one within a tick if the first is silent", () => {
    const { world, leader } = begin();
    const { ballot } = leader.group(0).paxos;
    world.pass(20);
    leader.sent.length = 0;
    world.answered(leader.read(0, get("k")));
    assert.is(leader.sent.length, 1);

    world.node(present(leader.sent[0], "one was sent").to).freeze();

    assert.is(world.answered(leader.read(0, get("k")), 55), "old");
    assert.is(world.answered(leader.read(0, get("k")), 5), "old");
    assert.is(leader.group(0).paxos.ballot, ballot);
  });

  test("continuous reads do not keep heartbeats from the other follower", () => {
    const { world, leader } = begin();

    for (let count = 0; count < 1_000; count += 1) world.answered(leader.read(0, get("k")));

    assert.ok(world.nodes.every((node) => node === leader || node.group(0).paxos.hearsLeader));
  });

  test("a leader that is cut off answers no read, although it was confirmed a moment ago", () => {
    const { world, leader } = begin();
    assert.ok(failoverMs(world, () => world.cut(leader.id)) < 50);
    assert.ok(leader.leads(0));

    const answer = leader.read(0, get("k"));
    world.pass(200);

    assert.equal(answer.replies, []);
    world.heal();
    assert.is(world.answered(answer), "new");
  });

  test("a deposed leader that is elected again does not answer a read from its earlier term", () => {
    const { world, leader } = begin();
    leader.group(0).useFastestMajority(false);
    const write = leader.write(0, set("other", "1"));
    world.pass(1);
    world.cut(leader.id);
    world.until("another leader", () => world.ledByAnother(0, leader));
    const second = world.leader(0);
    const third = present(
      world.nodes.find((node) => node !== leader && node !== second),
      "three nodes",
    );
    assert.equal(world.answered(second.write(0, set("k", "new"))), OK);

    const read = leader.readBehindWrites(0, get("k"));
    // After its restart, the third node does not know that the entries are committed.
    second.kill();
    third.kill();
    third.start();
    world.heal();

    assert.equal(world.answered(write), OK);
    assert.ok(leader.group(0).isLeader);
    assert.match(textOf(world.answered(read)), /^TRYAGAIN .* while this read waited/);
  });

  test("a killed leader is replaced without a timeout, also by a follower that lags", () => {
    for (const nodes of [3, 5]) {
      for (let writes = 0; writes < 8; writes += 1) {
        const { world, leader } = begin({ nodes });
        for (let count = 0; count < writes; count += 1) {
          world.answered(leader.write(0, set("other", String(count))));
        }

        const tookMs = failoverMs(world, () => leader.kill());

        assert.ok(tookMs < 25, `${tookMs} ms with ${nodes} nodes after ${writes} writes`);
      }
    }
  });

  test("the leader's --leader-lease setting decides whether a failover waits for a lease to expire", () => {
    const { id } = begin().leader;
    const others = [1, 2, 3].filter((other) => other !== id);
    const [withLease, without] = [begin({ leases: [id] }), begin({ leases: others })];

    assert.ok(failoverMs(withLease.world, () => withLease.world.cut(id)) >= 500);
    assert.ok(failoverMs(without.world, () => without.world.cut(id)) < 25);
  });

  test("one broken link or one flapping node does not depose the leader", () => {
    const { world, leader } = begin();
    const { ballot } = leader.group(0).paxos;
    const flapping = world.follower(0);

    world.cut(leader.id, flapping.id);
    world.pass(3_000);
    for (let flap = 0; flap < 40; flap += 1) {
      world.heal();
      world.pass(7 * flap);
      world.cut(flapping.id, flap % 2 === 0 ? leader.id : undefined);
      world.pass(300 - 7 * flap);
    }

    assert.is(leader.group(0).paxos.ballot, ballot);
    assert.is(world.answered(leader.read(0, get("k"))), "old");
  });
});
