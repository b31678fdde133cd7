/** The reply to a queued SET NX matches the state of the lock, whatever races with the grant. */
import * as assert from "uvu/assert";
import { isError, OK } from "../../src/base/reply.ts";
import { NxWait } from "../../src/router/nx-wait.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { acquire, holderOf, LockClient, waitersOf } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

const KEY = "0k";
const FREE_KEY = "0free";

/** A cluster in which a client of the leader holds the key. */
function contended(): {
  world: ClusterWorld;
  holder: LockClient;
  follower: TestNode;
} {
  const world = ClusterWorld.ready({ groups: 1 });
  const holder = new LockClient(world.leader(0));
  world.answered(holder.ask(acquire(KEY, "holder")));
  return { world, holder, follower: world.follower(0) };
}

/** Returns once the request is queued. */
function queue(
  world: ClusterWorld,
  node: TestNode,
  ttlMs = 60_000,
  keys = [KEY],
): [NxWait, Answer] {
  const attempt = { db: 0, keys, value: "me", ttlMs, granted: OK, busy: null };
  const answer = new Answer();
  const wait = new NxWait(node.core.locks, attempt, answer);
  const before = waitersOf(world, 0);
  wait.start(ttlMs / 4, "client");
  world.until("the request is queued", () => waitersOf(world, 0) === before + 1);
  return [wait, answer];
}

function untilIdle(world: ClusterWorld): void {
  world.until("no request or session is left", () =>
    world.up.every(({ core }) => {
      const { requests, cleanups, waiters } = core.locks.statistics;
      return requests + cleanups + waiters === 0;
    }),
  );
}

/** Frees the lock, and runs until the leader has granted it to the waiter, whose node has not learnt that yet. */
function grant(world: ClusterWorld, holder: LockClient): void {
  holder.release(KEY, "holder");
  const { machine } = world.leader(0).group(0);
  const read = () =>
    machine.read({ kind: "get", db: 0, key: KEY }, { nowMs: machine.nowMs, wallMs: 0 });
  world.until("the grant", () => read() === "me");
}

suite("router/nx-wait", (test) => {
  test("an interrupted wait replies OK if it holds the lock, and nil if it does not", () => {
    const seen = new Set<unknown>();
    for (const releaseFirst of [true, false]) {
      for (const gapMs of [0, 1, 2, 5, 20]) {
        const { world, holder, follower } = contended();
        const [wait, answer] = queue(world, follower);
        const steps = [() => holder.release(KEY, "holder"), () => wait.interrupt(null)];
        for (const step of releaseFirst ? steps : steps.reverse()) {
          step();
          world.pass(gapMs);
        }
        const reply = world.answered(answer);
        untilIdle(world);
        assert.is(holderOf(world, KEY), reply === OK ? "me" : "");
        assert.is(follower.core.locks.statistics.sessions, 0);
        seen.add(reply);
      }
    }
    assert.equal([...seen], [OK, null]);
  });

  test("an interrupted SET NX wait replies OK for a grant whose reply was lost", () => {
    const { world, holder, follower } = contended();
    const [wait, answer] = queue(world, follower);
    grant(world, holder);
    world.cut(follower.id);
    wait.interrupt(null);
    world.heal();
    assert.is(world.answered(answer), OK);
    assert.is(holderOf(world, KEY), "me");
  });

  test("a disconnect removes a SET NX from the queue, but does not release a grant", () => {
    for (const isGranted of [false, true]) {
      const { world, holder, follower } = contended();
      const [wait, answer] = queue(world, follower);
      if (isGranted) grant(world, holder);
      world.cut(follower.id);
      wait.gone();
      world.heal();
      untilIdle(world);
      world.pass(3_000);
      assert.equal([holderOf(world, KEY), answer.replies], [isGranted ? "me" : "holder", []]);
    }
  });

  test("a request keeps its position through a failover", () => {
    const { world, follower } = contended();
    const [, answer] = queue(world, follower);
    world.leader(0).kill();
    world.until("there is a new leader", () => world.allLed());
    new LockClient(follower).release(KEY, "holder");
    assert.is(world.answered(answer), OK);
  });

  test("a waiting SET NX gets the lock even if its node missed the notification that the lock is free", () => {
    const { world, holder, follower } = contended();
    const [, answer] = queue(world, follower);
    world.pass(50);
    world.cut(follower.id);
    world.answered(holder.release(KEY, "holder"));
    world.pass(100);
    assert.is(holderOf(world, KEY), "");
    world.heal();
    assert.is(world.answered(answer), OK);
  });

  test("a node that was frozen beyond the end of the wait does not take the lock", () => {
    const { world, holder, follower } = contended();
    const [, answer] = queue(world, follower, 4_000);
    follower.freeze();
    world.answered(holder.release(KEY, "holder"));
    world.pass(1_500);
    follower.thaw();
    assert.equal([world.answered(answer), holderOf(world, KEY)], [null, ""]);
  });

  test("the waiters of a failed node delay a live client by less than a second", () => {
    const { world, holder, follower } = contended();
    for (let count = 0; count < 10; count += 1) queue(world, follower);
    const [, answer] = queue(world, world.leader(0));
    follower.kill();
    holder.release(KEY, "holder");
    assert.is(world.answered(answer, 1_000), OK);
  });

  test("an attempt for several keys reserves the free ones until its node fails, and for less than a second more", () => {
    const { world, follower } = contended();
    queue(world, follower, 60_000, [KEY, FREE_KEY]);
    const [, answer] = queue(world, world.leader(0), 60_000, [FREE_KEY]);
    world.pass(3_000);
    assert.equal(answer.replies, []);
    follower.kill();
    assert.is(world.answered(answer, 1_000), OK);
  });

  test("an attempt for several keys is still granted after its node was briefly silent", () => {
    const { world, holder, follower } = contended();
    const [, answer] = queue(world, follower, 60_000, [KEY, FREE_KEY]);
    world.pass(50);
    follower.freeze();
    world.pass(1_000);
    follower.thaw();
    holder.release(KEY, "holder");
    assert.is(world.answered(answer, 1_000), OK);
  });

  test("a failover does not extend the wait", () => {
    const { world, follower } = contended();
    const [, answer] = queue(world, follower, 16_000);
    world.leader(0).kill();
    assert.is(world.answered(answer, 4_200), null);
    untilIdle(world);
  });

  test("a SET NX grant that arrives with less than half of its lease is released, and the reply is nil", () => {
    const { world, holder, follower } = contended();
    const [, answer] = queue(world, follower, 4_000);
    grant(world, holder);
    follower.freeze();
    world.pass(2_500);
    assert.is(holderOf(world, KEY), "me");
    follower.thaw();
    assert.is(world.answered(answer), null);
    assert.is(holderOf(world, KEY), "");
  });

  test("a node that cannot reach the group replies UNKNOWN, never nil", () => {
    const { world, holder, follower } = contended();
    const [wait, answer] = queue(world, follower);
    grant(world, holder);
    world.cut(follower.id);
    wait.interrupt(null);
    const reply = world.answered(answer, 60_000);
    assert.ok(isError(reply) && reply.text.startsWith("UNKNOWN "));
  });
});
