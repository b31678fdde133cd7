/** A distant follower answers after one round trip, and nobody can then read an older state. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../src/base/reply.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { NEAR_FOR_MS } from "../../src/paxos/shared-votes.ts";
import { Lane } from "../../src/router/lane.ts";
import { READ_VERSION, versionOf } from "../../src/router/lock-version.ts";
import { pttl } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import type { ClusterOptions } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import { plant, skipsTokens } from "./determinism-bugs.ts";
import { acquire, LockClient } from "./lock-world.ts";
import { Answer, get, setNx } from "./world.ts";

const ROUND_TRIP_MS = 30;

function start(options: ClusterOptions = {}, roundTripMs = ROUND_TRIP_MS) {
  const world = new ClusterWorld({ groups: 1, ...options });
  world.linkMs = roundTripMs / 2;
  world.until("node 1 leads", () => world.node(1).leads(0));
  world.answered(world.node(1).write(0, setNx("first", "x")));
  world.pass(3_000);
  /** Waits for the reply, and returns the number of whole round trips that it took. */
  const trips = (answer: Answer): number => {
    const sinceMs = world.clock.monotonicMs();
    world.answered(answer);
    return Math.floor((world.clock.monotonicMs() - sinceMs) / ROUND_TRIP_MS);
  };
  return { world, trips, leader: world.node(1), two: world.node(2), three: world.node(3) };
}

/** Returns a function that sends requests as one client connection. */
function connect({ core }: ClusterWorld["nodes"][number]): (operation: Operation) => Answer {
  const context = { lane: new Lane() };
  return (operation) => {
    const answer = new Answer();
    core.router.send(0, operation, isWrite(operation) ? "write" : "readBehindWrites", {
      context,
      resolve: (reply) => answer.resolve(reply),
    });
    return answer;
  };
}

suite("replica/early-answers", (test) => {
  test("a write takes one round trip at every node, and has one reply", () => {
    const { world, trips } = start();
    for (const node of world.nodes) {
      const answer = node.write(0, setNx(`key ${node.id}`, "owner"));
      assert.is(trips(answer), 1);
      world.pass(200);
      assert.equal(answer.replies, [OK]);
      assert.is(node.group(0).early.count, node.leads(0) ? 0 : 1);
    }
  });

  test("the leader replies if it has five voters or a lease", () => {
    for (const options of [{ nodes: 5 }, { leases: [1] }]) {
      const { trips, two } = start(options);
      assert.is(trips(two.write(0, setNx("k", "owner"))), 2, JSON.stringify(options));
      assert.is(two.group(0).early.count, 0);
    }
  });

  test("a leader shares no vote with a follower that was near recently", () => {
    const { world, leader, two } = start({}, 0);
    world.answered(two.write(0, setNx("k", "owner")));
    assert.not.ok(leader.group(0).paxos.hasDistantMembers);
    world.linkMs = ROUND_TRIP_MS / 2;
    world.pass(NEAR_FOR_MS - 1_000);
    assert.not.ok(leader.group(0).paxos.hasDistantMembers);
    world.pass(2_000);
    assert.ok(leader.group(0).paxos.hasDistantMembers);
  });

  test("a read at any node sees a write that the leader has not applied", () => {
    const { world, leader, two } = start();
    const write = two.write(0, setNx("k", "owner"));
    world.pass(1);
    world.inputDelays.set(1, 50);
    world.answered(write);
    assert.ok(leader.group(0).paxos.chosenIndex < two.group(0).paxos.chosenIndex);
    assert.ok((leader.group(0).behindSinceMs ?? Infinity) <= world.clock.wallMs());
    const reads = world.nodes.map((node) => node.read(0, get("k")));
    for (const read of reads) assert.is(world.answered(read), "owner");
    assert.is(leader.group(0).behindSinceMs, null);
  });

  test("a read during an early answer takes one round trip, and needs no entry", () => {
    const { world, trips, leader, two } = start();
    for (const { disk } of world.nodes) disk.ms = 20;
    two.write(0, setNx("k", "owner"));
    world.until("the vote has left", () => leader.group(0).paxos.mayBeOvertaken);
    const { nextIndex } = leader.group(0).paxos;
    const sinceMs = world.clock.monotonicMs();
    const read = leader.read(0, get("k"));
    assert.is(trips(read), 1);
    assert.ok(world.clock.monotonicMs() - sinceMs < ROUND_TRIP_MS + 5);
    assert.equal([read.replies, leader.group(0).paxos.nextIndex], [["owner"], nextIndex]);
  });

  test("a read during an early answer sees the leases of its own time", () => {
    const { world, leader, two } = start();
    const sinceMs = world.clock.monotonicMs();
    leader.write(0, setNx("short", "owner", 100));
    world.answered(leader.write(0, setNx("long", "owner", 1_000)));
    world.pass(40);
    two.write(0, setNx("k", "owner"));
    world.pass(sinceMs + 101 - world.clock.monotonicMs());
    assert.ok(leader.group(0).paxos.mayBeOvertaken);
    const [left, expired] = [leader.read(0, pttl("long")), leader.read(0, get("short"))];
    assert.ok((world.answered(left) as number) <= 900, textOf(world.answered(left)));
    assert.is(world.answered(expired), null);
  });

  test("a key whose TTL is shorter than its commit causes no error, and has no time left", () => {
    const { world, leader, two } = start();
    world.answered(two.write(0, setNx("k", "owner", 10)));
    world.pass(2);
    assert.is(world.answered(leader.read(0, pttl("k"))), 0);
    assert.is(world.answered(leader.read(0, get("k"))), null);
  });

  test("a forwarded read behind a read that joined an entry does not see an expired key", () => {
    const { world, leader, two, three } = start({}, 140);
    leader.write(0, setNx("k", "owner", 1_000));
    world.pass(920);
    two.write(0, setNx("other", "owner"));
    world.pass(125);
    three.read(0, get("first"));
    assert.is(world.answered(three.read(0, get("k"))), null);
  });

  test("a read during an early answer counts as one keyspace hit", () => {
    const { world, leader, two } = start();
    world.answered(two.write(0, setNx("k", "owner")));
    const { inspect } = leader.group(0).machine;
    const { keyspaceHits, keyspaceMisses } = inspect;
    world.answered(leader.read(0, get("k")));
    assert.equal(
      [inspect.keyspaceHits, inspect.keyspaceMisses],
      [keyspaceHits + 1, keyspaceMisses],
    );
  });

  test("a deposed leader does not answer a read from an entry that it commits late", () => {
    const { world, leader, two } = start();
    const first = two.write(0, setNx("k", "owner"));
    world.until("the vote has left", () => leader.group(0).paxos.mayBeOvertaken);
    leader.freeze();
    world.answered(first);
    // The follower's vote is on its way, but the news of the election will be late.
    world.inputDelays.set(1, 5_000);
    world.until("another node leads", () => world.ledByAnother(0, leader));
    world.answered(world.leader(0).write(0, setNx("later", "owner")));
    assert.ok(leader.group(0).paxos.mayBeOvertaken);
    const read = leader.read(0, get("later"));
    leader.thaw();
    assert.is.not(world.answered(read), null);
  });

  test("a read behind an entry that no follower can store gets a retryable error", () => {
    const { world, leader, two, three } = start();
    for (const { disk } of [two, three]) disk.failing = "no space left";
    two.write(0, setNx("k", "owner"));
    world.pass(1_000);
    assert.match(textOf(world.answered(leader.read(0, get("first")))), /^TRYAGAIN this read/);
  });

  test("a leader shares no vote with a follower that is silent or differs", () => {
    for (const fault of ["silent", "differs"]) {
      const { world, leader, two } = start();
      for (const node of world.nodes) Reflect.set(node.group(0).agreement, "isEnforced", false);
      world.answered(new LockClient(leader).ask(acquire("0", "holder")));
      new LockClient(leader).ask(acquire("0", "waiter"));
      if (fault === "differs") plant(two, skipsTokens(500));
      world.answered(two.write(0, setNx("k", "owner")));
      if (fault === "silent") two.kill();
      world.pass(3_000);
      leader.write(0, setNx("other", "owner"));
      world.pass(10);
      assert.ok(leader.group(0).machine.inspect.waiterCount > 0);
      assert.not.ok(leader.group(0).paxos.mayBeOvertaken, fault);
    }
  });

  test("an answered write survives the loss of the follower and a crash of the leader", () => {
    const { world, trips, leader, two, three } = start();
    world.cut(3);
    assert.is(trips(two.write(0, setNx("k", "owner"))), 1);
    two.kill();
    leader.kill();
    world.heal();
    leader.start();
    assert.is(world.answered(three.read(0, get("k"))), "owner");
  });

  test("the leader's reply arrives if either disk is stuck", () => {
    for (const id of [1, 2]) {
      const { world, trips, two } = start();
      world.node(id).disk.stuck = true;
      assert.is(trips(two.write(0, setNx("k", "owner"))), 2);
    }
  });

  test("an early answer waits for an earlier read, and no longer", () => {
    const { world, two } = start();
    const read = two.read(0, get("k"));
    world.pass(10);
    const write = two.write(0, setNx("k", "owner"));
    world.until("a reply", () => read.replies.length + write.replies.length > 0);
    assert.equal([read.replies, write.replies], [[null], [OK]]);
  });

  test("an early answer passes the reads of other connections", () => {
    const { world, trips, two } = start();
    const [one, other] = [connect(two), connect(two)];
    for (const [key, reader, writer] of [
      ["a", one, other],
      ["b", other, one],
    ] as const) {
      const reads = [reader(get(key)), reader(get(key))];
      assert.is(trips(writer(setNx(key, "owner"))), 1);
      assert.equal(
        reads.flatMap(({ replies }) => replies),
        [],
      );
      reads.push(reader(get(key)));
      assert.equal(
        reads.map((read) => world.answered(read)),
        [null, null, "owner"],
      );
    }
  });

  test("an early answer passes no read of its own connection, even if another answer has", () => {
    const { trips, two } = start();
    const own = connect(two);
    const read = own(get("k"));
    const [other, write] = [connect(two)(setNx("other", "owner")), own(setNx("k", "owner"))];
    assert.is(trips(other), 1);
    assert.equal(write.replies, []);
    trips(write);
    assert.equal([read.replies, write.replies], [[null], [OK]]);
  });

  test("an early answer passes no write, and no read of a key by the node itself", () => {
    const { trips, two } = start();
    two.read(0, get("a"));
    assert.is(trips(connect(two)(setNx("a", "owner"))), 2);
    // Only the leader answers a write without keys.
    connect(two)(NO_OP);
    assert.is(trips(connect(two)(setNx("b", "owner"))), 2);
  });

  test("a check of the leader delays no early answer", () => {
    const { world, trips, two } = start();
    const check = two.read(0, READ_VERSION);
    assert.is(trips(connect(two)(setNx("a", "owner"))), 1);
    assert.is.not(versionOf(world.answered(check)), null);
  });

  test("a read that an early answer has passed is repeated at the next leader", () => {
    const { world, trips, leader, two } = start();
    const read = connect(two)(get("k"));
    assert.is(trips(connect(two)(setNx("k", "owner"))), 1);
    leader.kill();
    assert.is(world.answered(read), "owner");
  });

  test("an early answer is unconfirmed until the leader has replied, or its reply is overdue", () => {
    for (const isLost of [false, true]) {
      const { world, two } = start();
      const lane = new Lane();
      two.core.router.send(0, setNx("k", "owner"), "write", {
        context: { lane },
        resolve: () => undefined,
      });
      world.until("the early answer", () => lane.unconfirmedGroups === 1);
      if (isLost) world.cut(2);
      world.pass(ROUND_TRIP_MS + 5);
      assert.is(lane.unconfirmedGroups, Number(isLost));
      world.pass(2_000);
      assert.is(lane.unconfirmedGroups, 0);
    }
  });

  test("a waiter's early grant has no more than the remaining lease", () => {
    const { world, trips, leader, two } = start();
    const holder = new LockClient(leader);
    world.answered(holder.ask(acquire("0", "holder")));
    const waiter = new LockClient(two).ask(acquire("0", "waiter", { ttlMs: 1_000 }));
    world.pass(1_000);
    const releasedMs = world.clock.monotonicMs();
    holder.release("0", "holder");
    assert.is(trips(waiter), 0);
    assert.is(two.group(0).early.count, 1);
    const [, toldMs] = world.answered(waiter) as [string, number];
    const leftMs = releasedMs + 1_000 - world.clock.monotonicMs();
    assert.ok(toldMs <= leftMs && toldMs > leftMs - ROUND_TRIP_MS, `${toldMs} of ${leftMs} ms`);
  });

  test("reads continue if all disks fail before the leader's vote has left", () => {
    const { world, leader, two } = start();
    for (const { disk } of world.nodes) disk.failing = "no space left";
    two.write(0, setNx("k", "owner"));
    world.pass(3_000);
    assert.is(world.answered(leader.read(0, get("first"))), "x");
  });

  test("a waiter does not keep reads in the log", () => {
    const { world, leader, two } = start();
    world.answered(new LockClient(leader).ask(acquire("0", "holder")));
    new LockClient(two).ask(acquire("0", "waiter"));
    const indexAfterReads = (): number => {
      for (let count = 0; count < 50; count += 1) {
        leader.read(0, get("first"));
        world.pass(5);
      }
      return leader.group(0).paxos.nextIndex;
    };
    assert.is(indexAfterReads(), indexAfterReads());
  });

  test("a lock that is read before a grant in the same entry has an older version than the grant", () => {
    const { world, leader } = start();
    const state = { kind: "lock-state", db: 0, key: "k" } as const;
    leader.write(0, setNx("other", "owner"));
    const before = leader.readBehindWrites(0, state);
    leader.write(0, setNx("k", "owner"));
    const after = leader.readBehindWrites(0, state);
    const [version] = world.answered(after) as [number];
    assert.equal(world.answered(before), [version - 1, null]);
  });

  test("a follower that differs gives no answers, even if it keeps serving", () => {
    const { world, trips, leader, two } = start();
    for (const node of world.nodes) Reflect.set(node.group(0).agreement, "isEnforced", false);
    plant(two, skipsTokens(500));
    world.answered(leader.write(0, setNx("wrong", "owner")));
    world.until("the mismatch is found", () => two.group(0).agreement.mismatches.length > 0);
    const write = two.write(0, setNx("k", "owner"));
    assert.is(trips(write), 2);
    assert.is(textOf(world.answered(write)), textOf(OK));
  });
});
