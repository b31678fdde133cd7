/** An expensive entry is applied in slices, and the rest of the node never mistakes a part of it for the whole. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import {
  CONGESTION_WAIT_MS_MAX,
  PENDING_READ_BYTES_MAX,
  SLICE_REPLY_BYTES,
} from "../../src/base/limits.ts";
import { OK } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { acquire, LockClient } from "./lock-world.ts";
import type { Answer } from "./world.ts";
import { get, setNx } from "./world.ts";

const LARGE = "x".repeat(SLICE_REPLY_BYTES);

/** A write whose reply ends its slice. */
const HEAVY: Operation = { ...setNx("large", ""), answer: "old" };

function begin(groups = 1): { world: ClusterWorld; leader: TestNode } {
  const world = ClusterWorld.ready({ groups });
  world.pass(12_000);
  const leader = world.leader(0);
  world.answered(leader.write(0, setNx("large", LARGE, 900_000)));
  world.pass(200);
  return { world, leader };
}

/** Keeps a node from running heavy operations until the returned function is called. */
function withhold({ core }: TestNode): () => void {
  const { budgets } = core.replica;
  const renew = budgets.renew.bind(budgets);
  budgets.renew = () => {
    budgets.isWithheld = true;
    budgets.entries.renew(true);
  };
  return () => {
    budgets.renew = renew;
  };
}

/** Stops the leader inside an entry that sets `first`, runs a heavy operation and sets `last`. */
function stopMidEntry(world: ClusterWorld, leader: TestNode): { last: Answer; resume: () => void } {
  const resume = withhold(leader);
  const first = leader.write(0, setNx("first", "1", 900_000));
  leader.write(0, HEAVY);
  const last = leader.write(0, setNx("last", "1", 900_000));
  assert.equal(world.answered(first), OK);
  assert.equal(last.replies, []);
  return { last, resume };
}

function answeredCount(answers: readonly Answer[]): number {
  return answers.filter(({ replies }) => replies.length > 0).length;
}

suite("replica/slices", (test) => {
  test("[L9] a leader that is always inside an expensive entry still ends the sessions of a dead node", () => {
    const { world, leader } = begin();
    const node = world.follower(0);
    world.answered(new LockClient(node).ask(acquire("0key", "first", { bind: true, ttlMs: 0 })));
    const { budgets } = leader.core.replica;
    const renew = budgets.renew.bind(budgets);
    withhold(leader);
    const pause = budgets.renew.bind(budgets);
    for (let count = 0; count < 5; count += 1) leader.write(0, HEAVY);
    node.kill();

    // One slice runs in each round, and the work for another one arrives.
    const { sessionTimeoutMs, sessionGraceMs } = leader.core.timings;
    for (let ms = 0; ms < sessionTimeoutMs + sessionGraceMs + 4_000; ms += 250) {
      leader.write(0, HEAVY);
      budgets.renew = () => {
        budgets.renew = pause;
        renew();
      };
      world.pass(250);
      assert.ok(leader.group(0).isApplying);
    }

    assert.equal(leader.core.group(0).hosted?.queries.sessions(0), []);
  });

  test("a partly applied entry is neither reported as applied nor checkpointed", () => {
    const { world, leader } = begin();
    const group = leader.group(0);
    const { appliedIndex, lockVersion } = group.summary;
    const { resume } = stopMidEntry(world, leader);

    group.requestCheckpoint();
    world.pass(100);

    assert.equal(
      [group.summary.appliedIndex, group.summary.lockVersion],
      [appliedIndex, lockVersion],
    );
    assert.ok(group.checkpoints.durableIndex <= appliedIndex);
    resume();
    world.until("the checkpoint", () => group.checkpoints.durableIndex > appliedIndex);
  });

  test("a partly applied entry causes no fingerprint mismatch", () => {
    const { world, leader } = begin();
    stopMidEntry(world, leader);

    world.pass(5_000);

    for (const node of world.up) assert.equal(node.group(0).agreement.mismatches, []);
  });

  test("a read waits for the rest of the entry, which a follower may have shown already", () => {
    const { world, leader } = begin();
    const { resume } = stopMidEntry(world, leader);

    const reads = [leader, world.follower(0)].map((node) => node.read(0, get("last")));
    world.pass(100);
    resume();

    for (const read of reads) assert.is(world.answered(read), "1");
  });

  test("a former leader finishes its entry and replies once", () => {
    const { world, leader } = begin();
    const { last, resume } = stopMidEntry(world, leader);

    world.cut(leader.id);
    world.until("another node leads", () => world.ledByAnother(0, leader));
    world.heal();
    const later = leader.write(0, setNx("last", "2"));
    resume();

    assert.is(world.answered(later), null);
    assert.equal(last.replies, [OK]);
  });

  test("requests do not time out while earlier ones are being applied", () => {
    const { world, leader } = begin();
    const follower = world.follower(0);
    const resumeFollower = withhold(follower);
    const { resume } = stopMidEntry(world, leader);

    const writes = [leader, follower].map((node) => node.write(0, setNx(`k${node.id}`, "1")));
    world.pass(3 * leader.core.timings.requestTimeoutMs);
    resume();
    resumeFollower();

    for (const write of writes) assert.equal(world.answered(write), OK);
  });

  test("lock requests of other groups do not wait for the budget", () => {
    const { world, leader } = begin(2);
    stopMidEntry(world, leader);
    const { summary } = leader.group(1);
    const before = summary.appliedIndex;

    assert.equal(world.answered(leader.write(1, setNx("k", "1"))), OK);

    world.until("the node applies the entry", () => summary.appliedIndex > before, 500);
  });

  for (const joinsLate of [false, true]) {
    test(`few large replies wait for a confirmation${joinsLate ? ", also behind a proposed write" : ""}`, () => {
      const { world, leader } = begin();
      if (joinsLate) leader.write(0, setNx("k", "1"));
      world.scheduler.settle();
      const { pending } = leader.group(0).reads;

      const reads = Array.from({ length: 40 }, () => leader.readBehindWrites(0, get("large")));

      world.until("all reads have replies", () => {
        assert.ok(pending.size <= PENDING_READ_BYTES_MAX / LARGE.length);
        return answeredCount(reads) === reads.length;
      });
      assert.ok(reads.every(({ replies }) => replies[0] === LARGE));
    });
  }

  test("the leader waits for a peer to read its large replies, but not for ever", () => {
    const { world, leader } = begin();
    present(leader.core.replica.options.transport, "a transport").isCongested = () => true;

    const writes = Array.from({ length: 5 }, () => world.follower(0).write(0, HEAVY));

    world.pass(CONGESTION_WAIT_MS_MAX - 100);
    assert.is(answeredCount(writes), 1);
    world.pass(200);
    assert.is(answeredCount(writes), writes.length);
  });
});
