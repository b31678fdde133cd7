/** The export of history in virtual time: nodes that disagree, sinks that hang, upgrades and splits. */
// runner: slow
import * as assert from "uvu/assert";
import type { GroupMarks, HistoryEvent } from "../../../src/base/history-sink.ts";
import { errorReply, OK } from "../../../src/base/reply.ts";
import { collectMarks } from "../../../src/cluster/history/marks.ts";
import { run } from "../../../src/cluster/task.ts";
import { historyProblems, historyWarnings } from "../../../src/commands/paxos/history-health.ts";
import type { ClusterOptions } from "../../replica/cluster-world.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { Sinks } from "./history-sinks.ts";
import { placedWorld, replicasOf, restart, votersAt } from "../placement/placed-world.ts";
import { SplitWorld } from "../split/split-world.ts";

function lock(world: ClusterWorld, key: string): void {
  assert.is(
    world.answered(
      world.node(1).write(0, { ...setNx(key, "owner"), expireMode: "none", expireMs: 0 }),
    ),
    OK,
  );
  world.pass(2_000);
}

function started(options: ClusterOptions): ClusterWorld {
  const world = new ClusterWorld(options);
  world.pass(3_000);
  return world;
}

suite("cluster/history", (test) => {
  test("a sink that hangs delays no other, and an idle cluster writes no entries", () => {
    const sinks = new Sinks(() => ["good", "hung"]);
    const world = started({ history: sinks.history });
    lock(world, "k");
    const { appliedIndex } = world.node(1).group(0).summary;
    world.pass(10_000);

    assert.equal(sinks.grants("good"), ["k"]);
    assert.is(world.node(1).group(0).summary.appliedIndex, appliedIndex);
    assert.equal(
      world
        .node(2)
        .core.history.status()
        .sinks.map(({ pending }) => pending > 0),
      [false, true],
    );
  });

  test("history is recorded under every leader until the last node restarts without --history", () => {
    const sinks = new Sinks(() => ["db"]);
    const world = started({ history: sinks.history });
    sinks.namesOf = () => [];
    for (const id of [1, 2, 3]) {
      lock(world, `before ${id}`);
      restart(world.node(id));
      world.pass(3_000);
      assert.is(world.node(1).core.history.isOn, id < 3);
      assert.is(/other history options/.test(world.node(1).core.history.status().problem), id < 3);
    }
    lock(world, "unrecorded");

    assert.equal(sinks.grants("db"), ["before 1", "before 2", "before 3"]);
    assert.is(sinks.stored.filter(({ kind }) => kind === "admin").length, 1);
    assert.is(world.node(1).core.history.status().bytes, 0);
  });

  test("a node that replaces a lost one exports the buffered events, each once", () => {
    const sinks = new Sinks(() => ["hung"]);
    const world = started({ history: sinks.history });
    lock(world, "buffered");
    world.node(3).kill();
    world.pass(5_000);
    assert.is(world.answered(world.node(1).admin("PAXOS.REMOVENODE", "3")), OK);
    // Only the new node can reach the sink.
    sinks.isHung = false;
    const added = world.join(4);
    assert.is(world.answered(world.node(1).admin("PAXOS.ADDNODE", "4", "host:4")), OK);
    world.until("node 4 votes", () => votersAt(added, 0).includes(4));
    assert.is(world.answered(world.leader(0).admin("PAXOS.HANDOVER", "0", "4")), OK);
    world.until("node 4 leads", () => added.leads(0));
    lock(world, "later");

    assert.equal(sinks.grants("hung"), ["buffered", "later"]);
  });

  test("the history records an automatic change of a node's address, but not a failed attempt", () => {
    const sinks = new Sinks(() => ["db"]);
    const world = started({ history: sinks.history });
    const { core } = world.leader(0);
    core.onEvent({ kind: "address", node: 2, address: "wrong:1", problem: "it does not answer" });
    core.onEvent({ kind: "address", node: 2, address: "new:1", problem: "" });
    world.pass(2_000);

    assert.equal(
      sinks.stored.map(({ detail }) => detail).filter((detail) => detail.includes("moved")),
      ["node 2 has moved to new:1"],
    );
  });

  test("the history records a leader's new address once, although every follower detects it", () => {
    const sinks = new Sinks(() => ["db"]);
    const world = started({ history: sinks.history });
    const leader = world.leader(0);
    for (const { core } of world.up.filter((node) => node !== leader)) {
      core.outbound.announcedAddressOf = (id) => (id === leader.id ? "new:1" : null);
      core.outbound.probe = (_, address, done) => {
        done(address === "new:1" ? { kind: "reached" } : { kind: "unreachable", reason: "" });
      };
    }
    world.pass(5_000);

    assert.equal(
      sinks.stored.map(({ detail }) => detail).filter((detail) => detail.includes("moved")),
      [`node ${leader.id} has moved to new:1`],
    );
  });

  test("the status reports a sink that never replies, and nodes that disagree about digests", () => {
    const { history } = new Sinks(() => ["hung"]);
    const world = started({
      history: (node, scheduler) => {
        const options = history(node, scheduler);
        return options && { ...options, owners: node === 2 ? "text" : "names" };
      },
    });
    world.pass(16_000);
    const statuses = world.up.map(({ core }) => core.status());

    assert.match(historyProblems(statuses).join(), /^history sink hung is failing on .*no reply/);
    assert.match(historyWarnings(statuses).join(), "owners as text on node 2;");
  });

  test("a new cluster waits a limited time for history recording to start, and the unrecorded time becomes a gap", () => {
    const sinks = new Sinks(() => ["db"]);
    const world = new ClusterWorld({ history: sinks.history });
    let isBlocked = true;
    for (const { core } of world.up) {
      const group = core.group(0);
      const write = group.write.bind(group);
      group.write = (operation, sink) =>
        isBlocked && operation.kind === "history-options"
          ? sink.resolve(errorReply("TRYAGAIN"))
          : write(operation, sink);
    }
    world.pass(3_000);
    const { core } = world.node(1);
    assert.ok(core.history.gate.isClosed);
    world.until("the gate opens", () => !core.history.gate.isClosed, 11_000);
    lock(world, "unrecorded");
    isBlocked = false;
    world.until("a gap is stored", () =>
      sinks.stored.some(({ loss }) => loss?.fromMs !== undefined),
    );
    world.pass(1_000);

    assert.match(historyWarnings([core.status()]).join(), "history sink db has a gap");
  });

  test("[H1] a group that is added while a node is down records history", () => {
    const world = started({ history: new Sinks(() => ["db"]).history });
    world.node(3).kill();
    for (const id of [1, 2]) restart(world.node(id));
    world.pass(5_000);
    const { outbound } = world.node(1).core;
    // A node learns the feature level of a peer only when they connect.
    const level = outbound.releaseLevelOf(2);
    for (const { core } of world.up) core.outbound.releaseLevelOf = (id) => (id === 3 ? 1 : level);
    world.answered(
      world
        .node(1)
        .write(0, { kind: "map-change", change: { kind: "groups", count: 2, spread: null } }),
    );

    world.until(
      "group 1 has the sink",
      () => world.node(1).core.hosted[1]?.outbox.sinks.length === 1,
    );
  });

  test("a group's leader reports a history sink that is configured on none of the group's hosts", () => {
    const world = placedWorld({ history: new Sinks((node) => (node === 1 ? ["db"] : [])).history });
    world.pass(3_000);
    const problems = world.up.map(({ core }) => core.history.status().problem);

    assert.ok(problems.some((problem) => /^no host of group \d+ names the sink db/.test(problem)));
  });

  test("a node learns the history positions of a remote group only while that group has a majority", () => {
    const sinks = new Sinks(() => ["db", "hung"]);
    const world = placedWorld({ history: sinks.history });
    const { core } = world.node(1);
    const marksOfGroup = (): unknown => {
      const results: GroupMarks[] = [];
      run(collectMarks(core, core.admin.ask), (marks) => results.push(marks));
      world.pass(1_000);
      assert.is(results.length, 1);
      return results[0]?.get(1)?.map(({ sequence, untilMs }) => [sequence, untilMs]);
    };
    world.pass(3_000);
    assert.is(core.group(1).hosted, null);
    assert.equal(marksOfGroup(), [[0, undefined]]);

    assert.is(world.answered(world.node(1).write(1, setNx("lock", "owner", 3_600_000))), OK);
    world.pass(2_000);
    const grantMs = sinks.stored.find(({ kind }) => kind === "granted")?.wallMs ?? 0;
    assert.equal(marksOfGroup(), [
      [1, undefined],
      [0, grantMs - 1],
    ]);

    const leader = world.leader(1);
    for (const id of replicasOf(world, 1)) if (id !== leader.id) world.node(id).kill();
    world.pass(core.group(1).summary.leaseMs);
    assert.equal(marksOfGroup(), []);
    leader.kill();
    assert.equal(marksOfGroup(), []);
  });

  test("a split is not committed while a sink lacks events of a leaving group", () => {
    const sinks = new Sinks(() => ["hung"]);
    const rig = new SplitWorld({ history: sinks.history });
    rig.prepare(1);
    assert.match(rig.split(1, "commit force"), "a history sink has not stored the events of group");

    sinks.isHung = false;
    for (const node of rig.world.up) restart(node);
    rig.world.pass(5_000);
    rig.awaitStage(1, "ready");
    assert.is(rig.split(1, "commit"), "OK");
  });

  test("after a split, each cluster records under its own id, and the old one stops tracking the tenant", () => {
    const sinks = new Sinks(() => ["db"]);
    const rig = new SplitWorld({ history: sinks.history });
    rig.complete(1);
    rig.assertServes([1], ["b"]);
    rig.assertServes([4], ["a"]);
    rig.world.pass(3_000);
    const shown = (wanted: (event: HistoryEvent) => boolean): string[] => [
      ...new Set(
        sinks.stored
          .filter(wanted)
          .map(({ cluster, tenant }) => `${cluster.replace(/@\w+$/, "@id")} ${tenant}`)
          .sort(),
      ),
    ];

    assert.equal(
      shown(({ key }) => key.startsWith("new ")),
      ["test-split1@id a", "test@id b"],
    );
    assert.equal(
      shown(({ untracked }) => untracked !== undefined),
      ["test@id a"],
    );
    for (const { core } of rig.world.up) {
      const { problem, bytes, isOn } = core.history.status();
      assert.equal({ problem, bytes, isOn }, { problem: "", bytes: 0, isOn: true });
    }
  });
});
