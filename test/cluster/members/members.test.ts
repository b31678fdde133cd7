/** Nodes that join and leave, and how they fetch log entries, snapshots and scripts. */
// runner: slow
import * as assert from "uvu/assert";
import { ReadFailure } from "../../../src/base/ports.ts";
import { OK } from "../../../src/base/reply.ts";
import { readStatus } from "../../../src/admin/status.ts";
import type { EvalOperation } from "../../../src/machine/operation.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { decodePeerBody } from "../../../src/wire/peer-codec.ts";
import { suite } from "../../support/suite.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { get, setNx } from "../../replica/world.ts";

const SHA = "a".repeat(40);

function script(body: string | null): EvalOperation {
  return { kind: "eval", db: 0, sha: SHA, body, keys: [], args: [], readOnly: false };
}

/** Writes so much that a node that was away needs a snapshot. */
function fill(world: ClusterWorld, node: TestNode, keys = 100): void {
  for (let index = 0; index < keys; index += 1) {
    node.write(0, setNx(`k${index}`, "v", 3_600_000));
    if (index % 10 === 0) world.pass(1);
  }
  world.pass(3_000);
}

/** Compacts the logs of all nodes, as would happen after thousands of entries. */
function cutLogs(world: ClusterWorld): void {
  for (const node of world.up) {
    for (const group of node.core.replica.groups) group.paxos.compact(group.paxos.appliedIndex);
  }
}

function voters(node: TestNode, group: number): readonly number[] {
  return node
    .group(group)
    .members.filter(({ voter }) => voter)
    .map(({ id }) => id);
}

suite("cluster/snapshots", (test) => {
  test("a follower that was down briefly catches up from the log", () => {
    const world = ClusterWorld.ready();
    const away = world.follower(0);
    away.kill();
    fill(world, world.leader(0));

    away.start();
    world.until("it has caught up", () => away.group(0).machine.inspect.counts(0).keys === 100);

    assert.is(away.events.filter(({ kind }) => kind === "snapshot").length, 0);
  });

  test("a follower whose missing entries were compacted gets a snapshot, while serving goes on", () => {
    const world = ClusterWorld.ready();
    const away = world.follower(0);
    away.kill();
    fill(world, world.leader(0));
    cutLogs(world);

    away.start();
    let served = 0;
    world.until("it has caught up", () => {
      const answer = world.leader(0).write(0, setNx(`s${served}`, "v"));
      world.pass(5);
      served += answer.replies.length;
      return away.group(0).machine.inspect.counts(0).keys >= 100;
    });

    const states = away.events.flatMap((event) => (event.kind === "snapshot" ? event.state : []));
    assert.equal(states, ["begun", "installed"]);
    assert.ok(served > 0);
    world.pass(500);
    const leader = world.leader(0);
    assert.is(away.group(0).machine.digest(), leader.group(0).machine.digest());
    assert.is(leader.disk.openViews, 0, "no view stays open");
    // The installed snapshot survives a restart.
    away.kill();
    away.start();
    world.pass(1_000);
    assert.is(away.group(0).machine.digest(), world.leader(0).group(0).machine.digest());
  });

  test("a snapshot that is interrupted leaves the old state, and is fetched again", () => {
    const world = ClusterWorld.ready();
    const away = world.follower(0);
    world.answered(away.write(0, setNx("old", "me", 3_600_000)));
    world.pass(3_000);
    away.kill();
    fill(world, world.leader(0));
    cutLogs(world);

    away.start();
    const begun = (): boolean =>
      away.events.some((event) => event.kind === "snapshot" && event.state === "begun");
    world.until("the transfer has begun", begun);
    world.pass(4);
    world.cut(away.id);
    world.pass(100);
    assert.is(away.group(0).machine.inspect.counts(0).keys, 1, "the old state");
    away.kill();
    away.start();
    assert.is(away.group(0).machine.inspect.counts(0).keys, 1, "also after a restart");
    world.heal();

    world.until("it has caught up", () => away.group(0).machine.inspect.counts(0).keys === 101);
  });

  test("a follower fetches the snapshot from another node if the leader cannot read it", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const away = world.follower(0);
    away.kill();
    fill(world, world.leader(0));
    cutLogs(world);
    world.leader(0).disk.openSnapshot = () => {
      throw new ReadFailure("the rows are damaged");
    };

    away.start();

    world.until(
      "it has caught up",
      () => away.group(0).machine.inspect.counts(0).keys === 100,
      8_000,
    );
  });

  test("a leader aborts a snapshot after a read error, and sends it once the disk recovers", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const away = world.follower(0);
    away.kill();
    fill(world, world.leader(0));
    cutLogs(world);
    const leader = world.leader(0);
    const { disk } = leader;
    const open = disk.openSnapshot.bind(disk);
    const fail = (): never => {
      throw new ReadFailure("EIO: i/o error, read");
    };
    for (const other of world.nodes) if (other !== leader) other.disk.openSnapshot = fail;
    // The disk fails as the state is opened, at its first rows, and in the middle.
    let [opened, readsLeft] = [0, 0];
    disk.openSnapshot = (group) => {
      opened += 1;
      if (opened === 1) fail();
      readsLeft = [0, 3][opened - 2] ?? Infinity;
      const view = open(group);
      return (
        view && { ...view, next: (bytesMax) => (readsLeft-- > 0 ? view.next(bytesMax) : fail()) }
      );
    };

    away.start();
    world.until(
      "it has caught up",
      () => away.group(0).machine.inspect.counts(0).keys === 100,
      60_000,
    );

    assert.is(opened, 4);
    assert.is(disk.openViews, 0, "no view stays open");
    const failures = leader.events.filter(({ kind }) => kind === "unread-snapshot");
    const event = {
      kind: "unread-snapshot",
      group: 0,
      to: away.id,
      reason: "EIO: i/o error, read",
    };
    assert.equal(failures, [event, event, event]);
  });

  test("a retried write gets its stored reply from a snapshot, and does not run twice", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const [writer, third] = world.nodes.filter((node) => node !== leader);
    if (writer === undefined || third === undefined) throw new Error("there are three nodes");
    world.cut(writer.id, third.id);
    third.kill();
    // The leader executes the write, but the link fails before the reply arrives.
    const answer = writer.write(0, { kind: "increment", db: 0, key: "n", by: 1n });
    world.until("it is executed", () => leader.group(0).machine.inspect.counts(0).keys === 1);
    world.cut(leader.id, writer.id);
    world.heal();
    world.cut(writer.id);
    third.start();
    world.pass(2_000);
    cutLogs(world);
    world.heal();

    assert.is(world.answered(answer, 5_000), 1);
    assert.is(world.answered(third.read(0, get("n"))), "1");
  });
});

suite("cluster/members", (test) => {
  test("the only member leads again after it crashed while adding the second", () => {
    const world = ClusterWorld.ready({ nodes: 1, groups: 1 });
    const first = world.node(1);
    world.join(2);
    // The change reaches the log, but no checkpoint.
    first.disk.full = "no space";
    first.admin("PAXOS.ADDNODE", "2", "host:2");
    world.until("the change is chosen", () => first.group(0).paxos.members.length === 2);
    first.kill();
    first.disk.full = null;

    first.start();

    world.until("node 2 votes", () => voters(first, 0).includes(2));
    assert.equal(world.answered(first.write(0, setNx("a", "me"))), OK);
  });

  test("a node that joins a single node by replaying its log gets the same state", () => {
    const world = ClusterWorld.ready({ nodes: 1, groups: 1 });
    const first = world.node(1);
    assert.equal(world.answered(first.write(0, setNx("a", "me"))), OK);
    const second = world.join(2);

    assert.equal(world.answered(first.admin("PAXOS.ADDNODE", "2", "host:2")), OK);
    world.until("node 2 votes", () => voters(second, 0).includes(2));

    assert.is(second.events.filter(({ kind }) => kind === "snapshot").length, 0);
    assert.is(second.group(0).machine.digest(), first.group(0).machine.digest());
  });

  test("a node that joins after an initial member was removed gets the same state", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const first = world.node(1);
    assert.equal(world.answered(first.write(0, setNx("a", "me"))), OK);
    assert.equal(world.answered(first.admin("PAXOS.REMOVENODE", "3")), OK);
    world.pass(3_000);
    const second = world.join(4);
    assert.equal(world.answered(first.admin("PAXOS.ADDNODE", "4", "host:4")), OK);
    world.until("node 4 votes", () => voters(second, 0).includes(4));
    world.pass(3_000);

    assert.is(second.group(0).machine.digest(), first.group(0).machine.digest());
  });

  test("Redlock votes are protected when a node joins a cluster that has been idle", () => {
    const world = ClusterWorld.ready();
    const first = world.node(1);
    const fourth = world.join(4);
    assert.equal(world.answered(first.admin("PAXOS.ADDNODE", "4", "host:4")), OK);
    world.until("node 4 votes", () => voters(fourth, 0).includes(4));
    const vote = (owner: string, node: number) =>
      world.answered(
        world.node(node).write(0, { ...setNx("k", owner), db: redlockDatabase(node) }),
      );

    assert.equal([vote("alice", 1), vote("alice", 2)], [OK, OK]);
    assert.equal([vote("bob", 3), vote("bob", 4)], [null, null]);
  });

  test("a dead node is replaced by an empty one, in every group, and the new one votes", () => {
    const world = ClusterWorld.ready();
    fill(world, world.leader(0));
    cutLogs(world);
    world.node(3).kill();
    world.pass(3_000);
    const asked = world.node(1);

    const joining = world.join(4);
    assert.match(
      textOf(world.answered(joining.write(0, setNx("a", "me")))),
      /not a member .*ADDNODE/,
    );
    assert.equal(world.answered(asked.admin("PAXOS.ADDNODE", "4", "host:4")), OK);
    const votesEverywhere = (): boolean =>
      joining.core.replica.groups.every((group) => voters(world.node(1), group.id).includes(4));
    world.until("node 4 votes in every group", votesEverywhere, 30_000);
    assert.equal(world.answered(asked.admin("PAXOS.REMOVENODE", "3")), OK);
    const isGone = (): boolean =>
      asked.core.replica.groups.every((group) => !voters(asked, group.id).includes(3));
    world.until("node 3 is gone everywhere", isGone, 30_000);

    for (const group of asked.core.replica.groups) assert.equal(voters(asked, group.id), [1, 2, 4]);
    assert.equal(asked.peers, [1, 2, 4], "links follow the members");
    // The new node votes, so it forms a majority with one other node.
    world.node(2).kill();
    world.until("every group has a leader", () => world.allLed(), 30_000);
    assert.is(world.answered(joining.read(0, get("k7"))), "v");
  });

  test("an added node serves requests that arrive before it has learned of its membership", () => {
    for (const ms of [0, 1, 2, 5, 10, 20, 50, 100, 200]) {
      const world = ClusterWorld.ready();
      fill(world, world.leader(0));
      cutLogs(world);
      const joining = world.join(4);
      world.cut(4);
      assert.equal(world.answered(world.node(1).admin("PAXOS.ADDNODE", "4", "host:4")), OK);
      world.pass(1_000);
      world.heal();

      world.pass(ms);
      const read = joining.read(0, get("k7"));
      const written = joining.write(1, setNx("1a", "me"));

      assert.is(world.answered(read), "v", `${ms} ms after the link came up`);
      assert.equal(world.answered(written), OK, `${ms} ms after the link came up`);
    }
  });

  test("an added node that is still catching up returns CLUSTERDOWN after the request timeout", () => {
    const world = ClusterWorld.ready();
    fill(world, world.leader(0));
    cutLogs(world);
    const joining = world.join(4);
    for (const { core } of world.nodes) {
      const received = core.received.bind(core);
      core.received = (from, body) => {
        const messages = decodePeerBody(body);
        const isAsked = Array.isArray(messages)
          ? messages.some(({ kind }) => kind === "snapshot-request")
          : false;
        if (!isAsked) received(from, body);
      };
    }
    assert.equal(world.answered(world.node(1).admin("PAXOS.ADDNODE", "4", "host:4")), OK);
    world.pass(200);

    const began = world.clock.monotonic;
    const reply = world.answered(joining.read(0, get("k7")));

    assert.match(textOf(reply), /^CLUSTERDOWN this node was added .* is still catching up/);
    assert.ok(world.clock.monotonic - began >= 4_900, `${world.clock.monotonic - began} ms`);
  });

  test("a removed node promptly replies that it is not a member", () => {
    const world = ClusterWorld.ready({ nodes: 4 });
    world.pass(1_000);
    assert.equal(world.answered(world.leader(0).admin("PAXOS.REMOVENODE", "4")), OK);
    world.pass(3_000);

    const began = world.clock.monotonic;
    const reply = world.answered(world.node(4).read(0, get("k7")));

    assert.match(textOf(reply), /not a member .*ADDNODE/);
    assert.ok(world.clock.monotonic - began <= 1_100);
  });

  test("PAXOS.ADDNODE completes under the next leader if the leader dies", () => {
    for (const ms of [0, 1, 2, 3, 4, 5, 6, 8, 20]) {
      const world = ClusterWorld.ready();
      world.pass(1_000);
      const old = world.leader(0);
      const asked = world.follower(0);

      const added = asked.admin("PAXOS.ADDNODE", "9", "host:9");
      world.pass(ms);
      old.kill();

      assert.equal(world.answered(added), OK, `killed after ${ms} ms`);
      assert.ok(asked.group(0).members.some(({ id }) => id === 9));
    }
  });

  test("PAXOS.REMOVENODE completes under the next leader if the leader dies", () => {
    for (const ms of [0, 1, 2, 3, 4, 6, 10, 60, 100, 200]) {
      for (const at of [0, 1, 2]) {
        const world = ClusterWorld.ready({ nodes: 4 });
        world.pass(1_000);
        const old = world.leader(0);
        const others = world.nodes.filter((node) => node !== old);
        const [asked, leaving] = [...others.slice(at), ...others.slice(0, at)];
        if (asked === undefined || leaving === undefined) throw new Error("there are four");

        const removed = asked.admin("PAXOS.REMOVENODE", String(leaving.id));
        world.pass(ms);
        old.kill();

        const reply = world.answered(removed);
        assert.equal(reply, OK, `by way of ${asked.id}, killed after ${ms} ms: ${textOf(reply)}`);
        for (const group of asked.core.replica.groups) {
          assert.ok(voters(asked, group.id).every((id) => id !== leaving.id));
        }
      }
    }
  });

  test("a command that arrives during a leadership transfer waits for the next leader", () => {
    const commands = [
      ["PAXOS.ADDNODE", "9", "host:9"],
      ["PAXOS.UPDATENODE", "1", "elsewhere:1"],
      ["PAXOS.REMOVENODE", "1"],
      ["PAXOS.HANDOVER", "0", "3"],
    ];
    for (const command of commands) {
      const world = ClusterWorld.ready({ nodes: 4, groups: 1 });
      world.pass(1_000);
      const leader = world.leader(0);
      assert.is(leader.id, 4);
      // The transfer cannot finish before this write is committed.
      leader.write(0, setNx("k", "v"));
      world.until("the write is proposed", () => {
        const { progress, machine } = leader.group(0);
        return progress.nextIndex > machine.appliedIndex + 1;
      });
      assert.ok(leader.group(0).handOver(2));

      const answer = leader.admin(...command);

      assert.is(textOf(world.answered(answer)), textOf(OK), command.join(" "));
    }
  });

  test("a command waits for a node that pauses briefly, and fails if the pause lasts", () => {
    const cases = [
      [["PAXOS.HANDOVER", "0", "2"], "ERR node 2 cannot take over group 0 now"],
      [["PAXOS.REMOVENODE", "3"], "ERR of the voters 1, 2 only 1 answered lately"],
    ] as const;
    for (const [command, error] of cases) {
      const world = ClusterWorld.ready({ groups: 1 });
      world.until("the preferred node leads", () => world.node(1).leads(0));
      world.node(2).freeze();
      world.pass(1_100);

      assert.match(textOf(world.answered(world.node(1).admin(...command))), error);
      const answer = world.node(1).admin(...command);
      world.pass(500);
      world.node(2).thaw();

      assert.is(textOf(world.answered(answer)), textOf(OK), command.join(" "));
    }
  });

  test("repeating a removal in progress returns OK once the removal completes", () => {
    const world = ClusterWorld.ready({ nodes: 4 });
    world.pass(1_000);
    const leader = world.leader(0);
    const others = world.nodes.filter((node) => node !== leader);
    const leaving = String(others[0]?.id);
    const first = leader.admin("PAXOS.REMOVENODE", leaving);
    world.until("group 0 lets go of it", () =>
      leader.group(0).members.every(({ id }) => String(id) !== leaving),
    );
    assert.equal(first.replies, []);

    const again = leader.admin("PAXOS.REMOVENODE", leaving);

    assert.equal(world.answered(again), OK);
    assert.equal(world.answered(first), OK);
    assert.match(
      textOf(world.answered(leader.admin("PAXOS.REMOVENODE", leaving))),
      /^ERR node \d is no member/,
    );
  });

  test("adding an existing member with the same address succeeds and changes nothing", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const index = world.leader(0).group(0).machine.appliedIndex;

    assert.equal(world.answered(world.node(1).admin("PAXOS.ADDNODE", "2", "host:2")), OK);

    assert.is(world.leader(0).group(0).machine.appliedIndex, index);
  });

  test("a cluster of one grows to three while it serves, and survives the loss of its first node", () => {
    const world = ClusterWorld.ready({ nodes: 1 });
    const founder = world.node(1);
    let written = 0;
    const grow = (id: number): void => {
      world.join(id);
      const asked = founder.admin("PAXOS.ADDNODE", String(id), `host:${id}`);
      const done = (): boolean => {
        const answer = founder.write(0, { kind: "increment", db: 0, key: "n", by: 1n });
        if (world.answered(answer, 2_000) === written + 1) written += 1;
        return [0, 1, 2].every((group) => voters(founder, group).includes(id));
      };
      world.until(`node ${id} votes everywhere`, done, 30_000);
      assert.equal(asked.replies, [OK]);
    };

    grow(2);
    grow(3);
    founder.kill();

    assert.is(world.answered(world.node(2).read(0, get("n"))), String(written));
    assert.ok(written > 10);
  });

  test("a leader that is removed hands over first", () => {
    const world = ClusterWorld.ready({ nodes: 4 });
    world.pass(1_000);
    const old = world.leader(0);

    assert.equal(world.answered(old.admin("PAXOS.REMOVENODE", String(old.id))), OK);
    const isGone = (): boolean =>
      world.up.every(
        (node) => node === old || [0, 1, 2].every((id) => !voters(node, id).includes(old.id)),
      );
    world.until("it is gone everywhere", isGone, 30_000);

    assert.is.not(world.leader(0), old);
    const other = world.up.find((node) => node !== old);
    if (other === undefined) throw new Error("there are others");
    assert.equal(world.answered(other.write(0, setNx("a", "me"))), OK);
  });

  test("unsafe or invalid membership changes are rejected with their cause", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const node = world.node(1);
    const refused = (...args: string[]): string => textOf(world.answered(node.admin(...args)));

    assert.match(refused("PAXOS.ADDNODE", "2", "host:9"), /^ERR node 2 is already a member/);
    assert.match(
      refused("PAXOS.ADDNODE", "4", "host:2"),
      /^ERR node 2 already has the address host:2/,
    );
    assert.match(refused("PAXOS.REMOVENODE", "7"), /^ERR node 7 is no member/);
    world.node(3).kill();
    world.pass(2_000);
    assert.match(refused("PAXOS.REMOVENODE", "2"), /^ERR .*not a majority/);
    assert.equal(voters(node, 0), [1, 2, 3]);
  });

  test("the leader of group 0 is removed through another node", () => {
    const world = ClusterWorld.ready({ nodes: 4 });
    world.pass(1_000);
    const old = world.leader(0);
    const asked = world.nodes.find((node) => node !== old);
    if (asked === undefined) throw new Error("there are others");

    const answer = asked.admin("PAXOS.REMOVENODE", String(old.id));

    assert.equal(world.answered(answer, 4_000), OK);
    for (const { members } of asked.core.replica.groups) {
      assert.ok(members.every(({ id }) => id !== old.id));
    }
  });

  test("after one of two nodes is removed, the other serves every group alone", () => {
    const world = ClusterWorld.ready({ nodes: 2 });
    world.pass(1_000);
    const stays = world.leader(0);
    const goes = world.nodes.find((node) => node !== stays);
    if (goes === undefined) throw new Error("there is another");

    assert.equal(world.answered(stays.admin("PAXOS.REMOVENODE", String(goes.id)), 5_000), OK);
    goes.kill();

    for (const group of [0, 1, 2]) {
      assert.equal(world.answered(stays.write(group, setNx(`a${group}`, "me"))), OK);
    }
    const late = world.join(9);
    assert.match(textOf(world.answered(late.admin("PAXOS.REMOVENODE", "1"))), /is not a member/);
  });

  test("nobody is removed while another change is under way in any group", () => {
    const world = ClusterWorld.ready();
    fill(world, world.leader(0));
    cutLogs(world);
    world.node(2).kill();
    world.pass(3_000);
    const asked = world.node(1);
    world.join(4);
    assert.equal(world.answered(asked.admin("PAXOS.ADDNODE", "4", "host:4")), OK);

    // Remove a live node as soon as that is allowed. The remaining nodes must then be a majority of every group.
    const refusals: string[] = [];
    world.until(
      "the removal is taken",
      () => {
        const reply = world.answered(asked.admin("PAXOS.REMOVENODE", "3"), 10_000);
        if (reply !== OK) refusals.push(textOf(reply));
        return reply === OK;
      },
      30_000,
    );

    assert.ok(refusals.length > 0);
    for (const text of refusals) assert.match(text, /^ERR an earlier membership change is still/);
    for (const group of asked.core.replica.groups) assert.ok(voters(asked, group.id).includes(4));
    const isGone = (): boolean =>
      asked.core.replica.groups.every((group) => !voters(asked, group.id).includes(3));
    world.until("node 3 is gone everywhere", isGone, 30_000);
    assert.equal(world.answered(asked.write(0, setNx("b", "me"))), OK);
  });

  test("a node can be removed while it is still being added", () => {
    const world = ClusterWorld.ready();
    const asked = world.node(1);
    world.pass(1_000);
    // No node runs at this address, so the new member never catches up.
    assert.equal(world.answered(asked.admin("PAXOS.ADDNODE", "5", "host:5")), OK);
    assert.match(
      textOf(world.answered(asked.admin("PAXOS.REMOVENODE", "3"))),
      /^ERR an earlier membership change/,
    );

    assert.equal(world.answered(asked.admin("PAXOS.REMOVENODE", "5")), OK);

    const isGone = (): boolean =>
      asked.core.replica.groups.every(({ members }) => members.every(({ id }) => id !== 5));
    world.until("node 5 is gone everywhere", isGone, 30_000);
  });

  test("a membership change without a leader is refused in time, and changes nothing", () => {
    const world = ClusterWorld.ready();
    const node = world.node(1);
    world.node(2).kill();
    world.node(3).kill();
    world.pass(3_000);

    assert.match(
      textOf(world.answered(node.admin("PAXOS.ADDNODE", "4", "host:4"))),
      /^CLUSTERDOWN .*nothing was changed/,
    );
  });

  test("PAXOS.STATUS reports another node's peers, role, lease and member progress", () => {
    const world = ClusterWorld.ready();
    world.answered(world.leader(0).write(0, setNx("a", "me")));
    world.pass(1_000);
    const leader = world.leader(0);
    const asked = world.follower(0);

    const status = readStatus(world.answered(asked.admin("PAXOS.STATUS", String(leader.id))));

    assert.is(status?.node, leader.id);
    assert.equal(
      status?.nodes.map(({ node, address, connected }) => [node, address, connected]),
      [1, 2, 3].map((id) => [id, `host:${id}`, true]),
    );
    const group = status?.groups[0];
    assert.is(group?.role, "leader");
    assert.ok((group?.leaseMs ?? 0) > 0);
    assert.equal(
      group?.members.map(({ chosenIndex }) => chosenIndex),
      [1, 1, 1],
    );
    assert.match(
      textOf(world.answered(asked.admin("PAXOS.STATUS", "9"))),
      /^ERR node 9 is no member/,
    );
  });
});

suite("cluster/scripts of a cluster", (test) => {
  test("EVALSHA through a node that has not heard of the script finds it", () => {
    const world = ClusterWorld.ready();
    const behind = world.follower(0);
    const loader = world.nodes.find((node) => node !== behind && !node.group(0).isLeader);
    if (loader === undefined) throw new Error("there is another follower");
    world.cut(behind.id);
    const loads = [0, 1, 2].map((id) =>
      loader.write(id, { kind: "script-load", sha: SHA, body: "body" }),
    );
    for (const load of loads) world.answered(load);
    assert.is(behind.core.scripts.body(SHA), null);
    world.heal();

    assert.is(world.answered(behind.write(0, script(null))), "body");
  });

  test("a script that nobody has is NOSCRIPT through any node", () => {
    const world = ClusterWorld.ready();

    for (const node of world.nodes) {
      assert.match(textOf(world.answered(node.write(0, script(null)))), /^NOSCRIPT /);
    }
  });
});
