/** Replicas that come and go [G1] [G2], and nodes that write through groups which they do not host [G3]. */
// runner: slow
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { PaxosMessage } from "../../../src/paxos/messages.ts";
import { set } from "../../machine/machine-fixture.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { acquire, LockClient, release } from "../../replica/lock-world.ts";
import { get, setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import {
  assertIntact,
  deliver,
  edit,
  moveTo,
  placedWorld,
  replicasOf,
  restart,
  settle,
  smallWorld,
  votersAt,
} from "./placed-world.ts";

/** Returns the node's replies to a Paxos message for group 1. */
function repliesTo(
  world: ClusterWorld,
  node: TestNode,
  message: PaxosMessage,
): readonly PaxosMessage[] {
  node.sent.length = 0;
  deliver(node, 3, { kind: "paxos", group: 1, message });
  world.pass(5);
  return node.sent
    .flatMap(({ to, messages }) => (to === 3 ? messages : []))
    .flatMap((sent) => (sent.kind === "paxos" && sent.group === 1 ? sent.message : []));
}

/** Four nodes that have just turned placement on. Group 0 has no node list yet. */
function justPlaced(): { readonly world: ClusterWorld; readonly leader: TestNode } {
  const world = ClusterWorld.ready({ nodes: 4, groups: 1 });
  const leader = world.leader(0);
  edit(world, { kind: "replicas", count: 3, hosts: [[1, 2, 3]] });
  assert.equal(leader.group(0).summary.clusterNodes, []);
  return { world, leader };
}

/** Delivers a copy of the first write of node `from` to group 0. */
function forwardAppend(leader: TestNode, from: number): void {
  const operation: Operation = { kind: "append", db: 0, key: "runs", value: "x" };
  const header = { group: 0, boot: 1, attempt: 1, floor: 1, deadlineMs: 1_000 };
  const requests = [{ read: false, operation, client: "", name: null }];
  deliver(leader, from, { kind: "forward", ...header, sequence: 1, requests });
}

suite("cluster/hosting", (test) => {
  test("[G1] a dropped replica leaves only a tombstone on disk, and does not start again", () => {
    const world = smallWorld();
    const node = world.node(4);
    const { promised } = node.group(1).paxos;
    moveTo(world, [1, 2, 3]);
    settle(world);
    // Node 4 is an initial member, and this checkpoint of group 0 makes it believe that placement is off.
    node.kill();
    Object.assign(present(node.disk.groups[0], "group 0"), { checkpoint: null, rows: new Map() });
    node.start();

    const { checkpoint, rows, log, dropped } = present(node.disk.groups[1], "group 1");
    assert.equal([checkpoint, rows.size, log], [null, 0, []]);
    assert.ok((dropped?.promised ?? 0) >= promised);
    assert.is(node.core.replica.find(1), undefined);
    const ballot = promised + 1_024 + 3;
    assert.equal(repliesTo(world, node, { kind: "prepare", ballot, from: 1, released: 0 }), []);
    const value = Uint8Array.of(1);
    assert.equal(
      repliesTo(world, node, { kind: "accept", ballot, index: 99, value, chosen: 0 }),
      [],
    );
  });

  test("[G1] a replica is kept while its removal cannot be committed", () => {
    const world = smallWorld();
    world.node(3).disk.stuck = true;
    moveTo(world, [1, 2, 3]);
    world.pass(3_000);

    assert.equal(votersAt(world.node(1), 1), [1, 2, 4]);
    assert.ok(replicasOf(world, 1).includes(4));
  });

  test("[G1] a group survives the loss of its leader just after a replica was deleted", () => {
    const world = smallWorld();
    const leader = world.leader(1);
    assert.is.not(leader.id, 4);
    // Only node 4 learns that its removal is committed.
    const hasRemoved = (): boolean =>
      leader.isUp && leader.group(1).paxos.members.every(({ id }) => id !== 4);
    for (const node of [1, 2, 3].map((id) => world.node(id))) {
      const received = node.received.bind(node);
      node.received = (from, body) => {
        if (from !== leader.id || !hasRemoved()) received(from, body);
      };
    }
    moveTo(world, [1, 2, 3]);
    world.until("node 4 has deleted its replica", () => !replicasOf(world, 1).includes(4));
    leader.kill();

    world.until("group 1 has a new leader", () => world.ledByAnother(1, leader));
    assert.is(world.answered(world.node(4).read(1, get("lock"))), "owner");
  });

  test("[G1] a node that was down while all hosts changed deletes its replica when it returns", () => {
    const world = placedWorld();
    assert.is(world.answered(world.node(4).write(1, setNx("lock", "owner", 3_600_000))), OK);
    world.node(6).kill();
    moveTo(world, [1, 2, 3]);
    settle(world);
    world.node(6).start();

    assert.is(world.answered(world.node(6).write(1, setNx("lock", "thief"))), null);
    assertIntact(world, [1, 2, 3]);
  });

  test("a group that replaces a lost host survives the failure of the new one at its promotion", () => {
    const world = placedWorld({ nodes: 4, timings: { replaceAfterMs: 2_000 } });
    world.node(4).kill();
    world.pass(3_000);
    moveTo(world, [1, 2, 3]);
    const voters = (): string => votersAt(world.leader(1), 1).join();
    world.until("node 4 is demoted", () => voters() !== "1,2,4");
    assert.is(voters(), "1,2");
    world.until("node 3 votes without waiting again", () => voters() === "1,2,3", 300);
    world.node(3).kill();
    world.pass(3_000);

    assert.is(world.answered(world.node(1).write(1, setNx("other", "owner"))), OK);
  });

  test("a host that may only be restarting keeps its vote until its successor has one", () => {
    const world = smallWorld();
    world.node(4).kill();
    world.pass(3_000);
    moveTo(world, [1, 2, 3]);
    const voters = (): string => votersAt(world.leader(1), 1).join();
    world.until("the voters change", () => voters() !== "1,2,4");

    assert.is(voters(), "1,2,3,4");
  });

  test("[G2] a new member has no replica until it has a snapshot", () => {
    const world = smallWorld();
    const node = world.join(5);
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "5", "host:5")), OK);
    settle(world);
    let fetches = 0;
    node.core.replica.fetchSnapshot = () => void (fetches += 1);
    moveTo(world, [1, 2, 5]);
    world.pass(3_000);

    assert.ok(fetches > 0);
    assert.is(node.core.replica.find(1), undefined);
  });

  test("[G2] a node that is added back keeps its promise, and sends a stale candidate to fetch a snapshot", () => {
    const world = smallWorld();
    const node = world.node(4);
    moveTo(world, [1, 2, 3]);
    settle(world);
    const mark = present(node.disk.groups[1]?.dropped, "the replica is dropped");
    moveTo(world, [2, 3, 4]);
    world.until("node 4 has a replica", () => replicasOf(world, 1).includes(4));

    assert.ok(node.group(1).members.some(({ id }) => id === 4));
    assert.ok(node.group(1).paxos.promised >= mark.promised && mark.promised > 0);
    const ballot = mark.promised + 1_024;
    const replies = repliesTo(world, node, {
      kind: "prepare",
      ballot,
      from: mark.through,
      released: 0,
    });
    assert.ok(replies.some((reply) => reply.kind === "nack" && reply.reason === "cut"));
    settle(world);
    restart(node);
    settle(world);
    assertIntact(world, [2, 3, 4]);
  });

  test("[P3] a node that is added back sends no vote before it is durable", () => {
    const world = smallWorld();
    const node = world.node(4);
    moveTo(world, [1, 2, 3]);
    settle(world);
    moveTo(world, [2, 3, 4]);
    world.until("node 4 has a replica", () => replicasOf(world, 1).includes(4));
    node.disk.stuck = true;

    const { promised, nextIndex: index } = node.group(1).paxos;
    const accept = { ballot: promised + 1_024, index, value: Uint8Array.of(1), chosen: 0 };
    const replies = repliesTo(world, node, { kind: "accept", ...accept });
    assert.is(node.group(1).paxos.promised, accept.ballot);
    assert.not.ok(replies.some(({ kind }) => kind === "accepted"));
  });

  test("[G2] a leader that is removed during a partition answers its pending writes correctly, and can be added back", () => {
    const world = placedWorld();
    // A key with a TTL would make the group log its time, and so catch up with the old leader's open entries.
    assert.is(world.answered(world.node(1).write(1, set("lock", "owner"))), OK);
    const old = world.leader(1);
    const hosts = [4, 5, 6].map((id) => (id === old.id ? 1 : id));
    world.cut(old.id);
    const open = Array.from({ length: 12 }, (_, index) => {
      world.pass(20);
      return old.write(1, setNx(`open${index}`, "v"));
    });
    moveTo(world, hosts);
    world.until("it is replaced", () => !votersAt(world.node(1), 1).includes(old.id));
    world.heal();
    settle(world);
    const through = old.disk.groups[1]?.dropped?.through ?? 0;

    for (const [index, answer] of open.entries()) {
      const reply = world.answered(answer);
      assert.is(world.answered(old.read(1, get(`open${index}`))), isError(reply) ? null : "v");
    }
    assert.ok(
      through > world.leader(1).group(1).paxos.chosenIndex + 1,
      "it had accepted more than was chosen",
    );
    moveTo(world, [4, 5, 6]);
    settle(world);
    assert.ok(old.group(1).paxos.cutIndex >= through);
    assertIntact(world, [4, 5, 6]);
  });

  test("writes pause only briefly when the leader is replaced by the node that takes over from it", () => {
    const world = placedWorld({ nodes: 4 });
    // Among the voters 1 to 4, the preferred leader of group 1 is node 2.
    moveTo(world, [1, 3, 4]);
    settle(world);
    assert.is(world.answered(world.node(1).admin("paxos.handover", "1", "3")), OK);
    moveTo(world, [1, 2, 4]);

    for (let index = 0; replicasOf(world, 1).includes(3); index += 1) {
      assert.is(world.answered(world.node(1).write(1, setNx(`k${index}`, "v")), 150), OK);
      world.pass(20);
    }
  });

  test("a replica deletion that the disk rejects is retried, and the node does not rejoin before it is durable", () => {
    const world = smallWorld();
    const node = world.node(4);
    node.disk.dropFailure = "no space left on device";
    moveTo(world, [1, 2, 3]);
    world.until("the replica is closed", () => !replicasOf(world, 1).includes(4));
    moveTo(world, [2, 3, 4]);
    world.pass(2_000);
    assert.match(node.core.diskFailure, "no space left");
    assert.equal(replicasOf(world, 1), [1, 2, 3]);

    node.disk.dropFailure = null;
    settle(world);
    assertIntact(world, [2, 3, 4]);
  });

  test("a replica moves although all nodes crash while the new host installs it, and again during the drop", () => {
    const world = smallWorld();
    moveTo(world, [1, 2, 3]);
    const isInstalling = (): boolean =>
      world.node(3).core.replica.find(1) === undefined &&
      world.node(3).events.some(({ kind }) => kind === "snapshot");
    for (const isDue of [isInstalling, () => !replicasOf(world, 1).includes(4)]) {
      world.until("the crash point", isDue);
      for (const node of world.up) restart(node);
    }
    assert.ok(replicasOf(world, 1).includes(4), "the drop was not durable");
    settle(world);
    assertIntact(world, [1, 2, 3]);
  });

  test("[G3] writes run exactly once while their node leaves the group and joins it again", () => {
    const world = smallWorld();
    const increment: Operation = { kind: "append", db: 0, key: "n", value: "x" };
    const node = world.node(4);
    const answers = [];
    for (const hosts of [
      [1, 2, 3],
      [1, 3, 4],
    ]) {
      moveTo(world, hosts);
      for (let round = 0; round < 40; round += 1) {
        answers.push(node.write(1, increment));
        // The request arrives, but its reply is lost with the connection, so the node sends it again.
        world.pass(2);
        if (round % 4 === 0) world.cut(4);
        world.pass(1);
        world.heal();
        world.pass(50);
      }
      settle(world);
    }

    assert.equal(
      answers.map((answer) => textOf(world.answered(answer))),
      answers.map((_, index) => `${index + 1}`),
    );
  });

  test("[G3] a bound lock survives while its quiet node leaves the group, and ends when that node restarts", () => {
    const world = smallWorld();
    const node = world.node(4);
    const isHeld = (): boolean => world.leader(1).group(1).machine.inspect.sessionCount > 0;
    world.answered(new LockClient(node).ask(acquire("1k", "bound", { bind: true })));
    moveTo(world, [1, 2, 3]);
    settle(world);
    const { sessionTimeoutMs, sessionGraceMs } = node.core.timings;
    world.pass(sessionTimeoutMs + sessionGraceMs + 1_000);
    assert.ok(isHeld());

    restart(node);
    world.until("the session has ended", () => !isHeld(), sessionGraceMs + 3_000);
  });

  test("a node without a replica does not deliver an expired grant that a new leader sent over a stalled link", () => {
    const world = placedWorld();
    const node = world.node(1);
    const next = world.follower(1);
    const other = new LockClient(world.node(2));
    world.answered(other.ask(acquire("1k", "first", { ttlMs: 60_000 })));
    const late = new LockClient(node).ask(acquire("1k", "late", { ttlMs: 200, waitMs: 60_000 }));
    world.pass(50);
    const received = node.received.bind(node);
    const stalled: Uint8Array[] = [];
    node.received = (from, body) => {
      if (from === next.id) stalled.push(body.slice());
      else received(from, body);
    };
    world.answered(world.leader(1).admin("paxos.handover", "1", String(next.id)));
    world.answered(next.write(1, release("1k", "first")));
    world.pass(1_000);
    assert.ok(Array.isArray(world.answered(other.ask(acquire("1k", "third", { ttlMs: 60_000 })))));

    node.received = received;
    for (const body of stalled) received(next.id, body);
    assert.ok(isError(world.answered(late)), late.told);
  });

  test("[G3] a leader runs no write of a node before the group lists it, and then keeps their order", () => {
    const world = smallWorld();
    const leader = world.leader(1);
    const send = (sequence: number): void => {
      const operation: Operation = { kind: "append", db: 0, key: "order", value: `${sequence}` };
      const header = { group: 1, boot: 1, attempt: 1, floor: 1, deadlineMs: 1_000 };
      const requests = [{ read: false, operation, client: "", name: null }];
      deliver(leader, 5, { kind: "forward", ...header, sequence, requests });
      world.pass(20);
    };
    send(1);
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "5", "host:5")), OK);
    world.until("group 1 lists node 5", () => leader.group(1).summary.clusterNodes.includes(5));
    send(2);
    assert.is(world.answered(leader.read(1, get("order"))), null);

    send(1);
    send(2);
    assert.is(world.answered(leader.read(1, get("order"))), "12");
  });

  test("[G3] a first node list that predates a new member of group 0 does not let its write run twice", () => {
    const { world, leader } = justPlaced();
    const stale = { asOf: leader.group(0).machine.appliedIndex, nodes: [1, 2, 3, 4] };
    assert.is(leader.group(0).changeMembers({ kind: "add", id: 5, address: "host:5" }), null);
    leader.core.wake(0);
    world.until("node 5 is a member", () => leader.core.members.length === 5);
    forwardAppend(leader, 5);
    assert.is(world.answered(leader.write(0, { kind: "cluster-nodes", ...stale })), 1);
    world.until("group 0 lists node 5", () => leader.group(0).summary.clusterNodes.includes(5));
    settle(world);

    forwardAppend(world.leader(0), 5);
    world.pass(20);
    assert.is(world.answered(leader.read(0, get("runs"))), "x");
  });

  test("[G3] the first node list of group 0 does not readmit a node that is being removed", () => {
    const { world, leader } = justPlaced();
    const others = world.up.filter((node) => node !== leader);
    const { id } = present(others[0], "a follower");
    for (const { disk } of others) disk.stuck = true;
    assert.is(leader.group(0).changeMembers({ kind: "remove", id }), null);
    leader.core.wake(0);
    world.pass(300);
    for (const { disk } of others) disk.release();

    world.until("group 0 has a list", () => leader.group(0).summary.clusterNodes.length > 0);
    assert.ok(leader.group(0).machine.inspect.isRetired(id));
  });

  test("[G3] a first node list that follows a removal in the log does not readmit the node", () => {
    const { world, leader } = justPlaced();
    const stale = { asOf: leader.group(0).machine.appliedIndex, nodes: [1, 2, 3, 4] };
    const { id } = present(
      world.up.find((node) => node !== leader),
      "a follower",
    );
    assert.is(leader.group(0).changeMembers({ kind: "remove", id }), null);
    leader.core.wake(0);
    world.until("the node is removed", () => leader.core.members.length === 3);
    assert.equal(leader.group(0).summary.clusterNodes, []);

    assert.is(world.answered(leader.write(0, { kind: "cluster-nodes", ...stale })), 0);
    world.until("group 0 has a list", () => leader.group(0).summary.clusterNodes.length === 3);
    assert.ok(leader.group(0).machine.inspect.isRetired(id));
  });

  test("[G3] a group admits a new node after fencing the Redlock votes, and rejects a node that has left", () => {
    const world = smallWorld();
    const fence = (): string => world.leader(1).group(1).machine.inspect.document("vote-fence");
    const fenceOfFour = fence();
    moveTo(world, [1, 2, 3]);
    settle(world);
    assert.is(fence(), fenceOfFour);

    const added = world.join(5);
    const answers = [added.write(1, setNx("new", "first")), added.write(1, setNx("new", "second"))];
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "5", "host:5")), OK);
    assert.equal(
      answers.map((answer) => world.answered(answer)),
      [OK, null],
    );
    assert.is.not(fence(), fenceOfFour);

    const forward = added.sent
      .flatMap(({ messages }) => messages)
      .find(({ kind }) => kind === "forward");
    assert.ok(forward?.kind === "forward");
    const leader = world.leader(1);
    const stale = { asOf: leader.group(0).machine.appliedIndex, nodes: [1, 2, 3, 4, 5] };
    added.kill();
    assert.is(world.leader(0).group(0).changeMembers({ kind: "remove", id: 5 }), null);
    world.until(
      "group 1 has the new list",
      () => leader.group(1).summary.clusterNodes.length === 4,
    );
    assert.is(world.answered(leader.write(1, { kind: "cluster-nodes", ...stale })), 0);
    const requests = [{ read: false, operation: setNx("late", "v"), client: "", name: null }];
    deliver(leader, 5, { ...forward, sequence: 9, requests });
    world.pass(100);
    assert.is(world.answered(leader.read(1, get("late"))), null);
  });
});
