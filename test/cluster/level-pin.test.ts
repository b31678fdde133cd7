/** PAXOS.UPGRADE. `upgrade/rolling.e2e.ts` rolls back to a real earlier release. */
// runner: slow
import * as assert from "uvu/assert";
import type { NodeId } from "../../src/base/ids.ts";
import { OK } from "../../src/base/reply.ts";
import { statusText } from "../../src/cli/admin/status-text.ts";
import { viewCluster } from "../../src/commands/paxos/cluster-view.ts";
import { readStatus, statusReply } from "../../src/admin/status.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { definitionOf } from "../../src/machine/operations/table.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { setNx } from "../replica/world.ts";
import { suite } from "../support/suite.ts";
import { placedWorld, restart } from "./placement/placed-world.ts";

/** The feature level of the previous release. */
const OLD = LEAST_FEATURE_LEVEL;

/** The distinct feature levels that the running nodes see in their groups. */
function levels(world: ClusterWorld): number[] {
  return [
    ...new Set(world.up.flatMap(({ core }) => core.groups.map(({ summary }) => summary.level))),
  ];
}

function writeEverywhere(world: ClusterWorld): void {
  for (const node of world.up) {
    for (const { id } of node.core.groups) world.answered(node.write(id, setNx(`${node.id}`, "v")));
  }
  world.pass(1_000);
}

function run(world: ClusterWorld, node: NodeId, line: string): string {
  const reply = world.answered(world.node(node).admin(...line.split(" ")));
  if (typeof reply === "number") return String(reply);
  return reply === OK ? "OK" : textOf(reply);
}

function status(world: ClusterWorld): string {
  const [first, ...others] = world.up.flatMap(
    ({ core }) => readStatus(statusReply(core.status())) ?? [],
  );
  assert.ok(first);
  return statusText(viewCluster(first, others));
}

/** The feature level of the next release. */
const NEXT = FEATURE_LEVEL + 1;

/** Restarts the nodes, one after another, with a release of the given level. */
function install(
  world: ClusterWorld,
  featureLevels: Record<NodeId, number>,
  level: number,
  nodes = world.nodes,
): void {
  for (const node of nodes) {
    featureLevels[node.id] = level;
    restart(node);
    world.pass(2_000);
    world.until("every group has a leader", () => world.allLed());
  }
}

/** Starts a cluster of the previous release, holds its level, and upgrades all nodes. */
function heldWorld(
  start: (options: { featureLevels: Record<NodeId, number> }) => ClusterWorld,
): ClusterWorld {
  const featureLevels = Object.fromEntries([1, 2, 3, 4, 5, 6].map((id) => [id, OLD]));
  const world = start({ featureLevels });
  world.pass(2_000);
  assert.is(run(world, 1, "paxos.upgrade hold"), `${OLD}`);
  install(world, featureLevels, FEATURE_LEVEL);
  return world;
}

suite("cluster/level-pin", (test) => {
  test("PAXOS.UPGRADE HOLD lasts through an upgrade, a rollback and an outage, and CONFIRM ends it for good", () => {
    for (const nodes of [1, 3]) {
      const featureLevels: Record<NodeId, number> = {};
      const world = ClusterWorld.ready({ nodes, groups: 4, featureLevels });
      world.pass(2_000);
      assert.is(run(world, nodes, "paxos.upgrade hold"), `${FEATURE_LEVEL}`);
      assert.match(status(world), "the feature level is held for an upgrade");

      for (const level of [NEXT, FEATURE_LEVEL, NEXT]) install(world, featureLevels, level);
      for (const node of world.nodes) node.kill();
      for (const node of world.nodes) node.start();
      world.until("every group has a leader", () => world.allLed());
      writeEverywhere(world);

      assert.equal(levels(world), [FEATURE_LEVEL]);
      assert.match(status(world), `in use: ${FEATURE_LEVEL}, supported by all nodes: ${NEXT}`);
      assert.match(status(world), "(held by PAXOS.UPGRADE HOLD); run PAXOS.UPGRADE CONFIRM, or");

      assert.is(run(world, nodes, "paxos.upgrade confirm"), "OK");
      assert.ok(world.node(nodes).core.groups.every(({ summary }) => summary.level === NEXT));
      install(world, featureLevels, NEXT + 1);
      world.pass(5_000);
      assert.equal(levels(world), [NEXT + 1]);
      assert.not.match(status(world), "held");
    }
  });

  test("a hold that is in flight while the last node is upgraded returns the level that it really holds", () => {
    const featureLevels = { 1: NEXT, 2: NEXT, 3: FEATURE_LEVEL };
    const world = ClusterWorld.ready({ groups: 1, featureLevels });
    assert.is(run(world, 1, "paxos.handover 0 1"), "OK");
    writeEverywhere(world);
    const [leader, follower, last] = [world.node(1), world.node(2), world.node(3)];
    last.kill();
    for (const { disk } of [leader, follower]) disk.stuck = true;
    const hold = leader.admin("paxos.upgrade", "hold");
    world.pass(20);

    featureLevels[3] = NEXT;
    last.start();
    world.until(
      "the leader knows the release",
      () => leader.core.outbound.releaseLevelOf(3) === NEXT,
    );
    leader.write(0, setNx("k", "v"));
    world.pass(50);
    for (const { disk } of [leader, follower]) disk.release();

    assert.is(world.answered(hold), NEXT);
    world.pass(1_000);
    assert.equal([levels(world), leader.core.catalog.heldLevel], [[NEXT], NEXT]);
  });

  test("no node ends a hold while the releases differ or a node is down, but each does after a rollback", () => {
    const featureLevels: Record<NodeId, number> = {};
    const world = ClusterWorld.ready({ featureLevels });
    world.pass(2_000);
    run(world, 1, "paxos.upgrade hold");
    install(world, featureLevels, NEXT, [world.node(3)]);
    for (const { id } of world.nodes)
      assert.match(run(world, id, "paxos.upgrade confirm"), "upgrade all nodes first");
    world.node(3).kill();
    world.pass(2_000);
    assert.match(run(world, 1, "paxos.upgrade confirm"), /^TRYAGAIN .* node 3/);
    assert.match(status(world), "held");

    featureLevels[3] = FEATURE_LEVEL;
    world.node(3).start();
    world.pass(2_000);
    assert.is(run(world, world.follower(0).id, "paxos.upgrade confirm"), "OK");
    assert.not.match(status(world), "held");
  });

  test("idle groups reach the level that all nodes allow without a write, and then log nothing", () => {
    const featureLevels = { 3: OLD };
    const world = ClusterWorld.ready({ groups: 4, featureLevels });
    const indexes = () => world.node(1).core.groups.map(({ summary }) => summary.chosenIndex);
    const restsAt = (level: number): void => {
      world.pass(5_000);
      assert.equal(levels(world), [level]);
      const before = indexes();
      world.pass(5_000);
      assert.equal(indexes(), before);
    };
    restsAt(OLD);
    featureLevels[3] = FEATURE_LEVEL;
    restart(world.node(3));
    restsAt(FEATURE_LEVEL);
  });

  test("a hold of the previous release keeps every group at its level, whichever node leads", () => {
    const world = heldWorld((options) => ClusterWorld.ready(options));
    for (const leader of [1, 2, 3]) {
      assert.is(run(world, 1, `paxos.handover 0 ${leader}`), "OK");
      writeEverywhere(world);
    }
    const { outbound, catalog } = world.node(3).core;
    assert.equal([outbound.featureLevelOf(1), catalog.supportedLevel], [OLD, OLD]);
    assert.equal(levels(world), [OLD]);
    assert.match(status(world), `or roll back to a release with feature level ${OLD}`);
  });

  test("a hold from before the previous release continues at the level of that release", () => {
    const featureLevels = { 1: OLD - 1, 2: OLD - 1, 3: OLD - 1 };
    const world = ClusterWorld.ready({ featureLevels });
    world.pass(2_000);
    assert.is(run(world, 1, "paxos.upgrade hold"), `${OLD - 1}`);

    install(world, featureLevels, FEATURE_LEVEL);
    writeEverywhere(world);
    world.pass(5_000);

    assert.equal(levels(world), [OLD]);
    assert.match(status(world), `or roll back to a release with feature level ${OLD}`);
    assert.is(run(world, 1, "paxos.upgrade confirm"), "OK");
    world.pass(1_000);
    assert.equal(levels(world), [FEATURE_LEVEL]);
  });

  test("no operation above the held feature level reaches the log, even if its command does not check", () => {
    const world = heldWorld((options) => ClusterWorld.ready(options));
    const operation = setNx("k", "v");
    const definition = definitionOf(operation);
    const { level } = definition;
    // Not every feature level adds an operation.
    Object.assign(definition, { level: () => FEATURE_LEVEL });
    try {
      for (const node of world.nodes)
        assert.match(textOf(world.answered(node.write(0, operation))), "confirm the upgrade");
    } finally {
      Object.assign(definition, { level });
    }
  });

  test("with placement, a node also holds the feature level of groups that it does not host", () => {
    const world = heldWorld(placedWorld);
    writeEverywhere(world);
    assert.equal(levels(world), [OLD]);

    assert.is(run(world, 6, "paxos.upgrade confirm"), "OK");

    world.pass(1_000);
    assert.equal(levels(world), [FEATURE_LEVEL]);
  });
});
