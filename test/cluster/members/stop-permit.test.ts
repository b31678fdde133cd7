/** PAXOS.STATUS BEFORE-STOP: nodes that ask at the same time never take a majority away together. */
// runner: slow
import * as assert from "uvu/assert";
import type { NodeId } from "../../../src/base/ids.ts";
import { STOP_PERMIT_MS } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { OK } from "../../../src/base/reply.ts";
import { BEFORE_STOP } from "../../../src/commands/paxos/stop-check.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";
import { placedWorld, restart } from "../placement/placed-world.ts";

function ask(world: ClusterWorld, node: NodeId): string {
  const reply = world.answered(world.node(node).admin(BEFORE_STOP));
  return reply === OK ? "OK" : textOf(reply);
}

suite("cluster/stop-permit", (test) => {
  test("one node's permit to stop keeps a second node of three waiting until the first has restarted", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    assert.equal([ask(world, 1), ask(world, 1)], ["OK", "OK"]);

    assert.match(ask(world, 2), /^TRYAGAIN .* because node 1 is about to stop$/);
    world.node(1).kill();
    assert.match(ask(world, 2), "only 1 of the 3 voters");
    world.node(1).start();

    world.until("node 2 may stop", () => ask(world, 2) === "OK");
    assert.match(ask(world, 1), "node 2 is about to stop");
  });

  test("if nodes ask to stop at the same instant, never too many are permitted, and eventually enough are", () => {
    for (let seed = 0; seed < 20; seed += 1) {
      const random = new Prng(`stop/${seed}`);
      const nodes = seed % 2 === 0 ? 3 : 5;
      const world = ClusterWorld.ready({ nodes, groups: 1 });
      const permitted = new Set<NodeId>();
      for (let round = 0; round < 30; round += 1) {
        const asking = world.up.filter(() => round === 0 || random.chance(1, 3));
        const answers = asking.map((node) => {
          if (round > 0 && random.chance(1, 2)) world.pass(1);
          return { id: node.id, answer: node.admin(BEFORE_STOP) };
        });
        for (const { id, answer } of answers) if (world.answered(answer) === OK) permitted.add(id);
      }
      assert.is(permitted.size, (nodes - 1) / 2, `seed ${seed}`);
    }
  });

  test("the permit for a stop that was called off expires", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    assert.is(ask(world, 1), "OK");

    world.pass(STOP_PERMIT_MS - 1_000);
    assert.match(ask(world, 2), "node 1 is about to stop");
    world.pass(1_000);
    assert.is(ask(world, 2), "OK");
  });

  test("a node may not stop while its peer is paused, but may once the majority is certainly lost", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.node(2).kill();
    world.node(3).freeze();

    assert.is(ask(world, 1), "TRYAGAIN node 3 is connected but does not reply");
    world.node(3).kill();
    assert.is(ask(world, 1), "OK");
  });

  test("with placement, only nodes that share a group wait for each other", () => {
    const world = placedWorld();

    assert.equal([ask(world, 1), ask(world, 4)], ["OK", "OK"]);
    assert.match(ask(world, 5), "voters of group 1");
    assert.match(ask(world, 2), "voters of group 0");
  });

  test("a permit to stop works in a mixed-version cluster, and writes nothing to the log", () => {
    const held = FEATURE_LEVEL - 1;
    const world = ClusterWorld.ready({ groups: 1, featureLevels: { 3: held } });
    restart(world.follower(0));
    world.pass(3_000);
    const { chosenIndex } = world.leader(0).core.group(0).summary;

    assert.is(ask(world, 1), "OK");
    assert.match(ask(world, 2), "node 1 is about to stop");
    assert.is(world.leader(0).core.group(0).summary.chosenIndex, chosenIndex);
  });
});
