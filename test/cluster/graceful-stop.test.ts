/** A graceful stop does not cost the other nodes an election timeout. */
import * as assert from "uvu/assert";
import { ClusterWorld, type TestNode } from "../replica/cluster-world.ts";
import { setNx } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

function steadyWorld(groups = 1): ClusterWorld {
  const world = ClusterWorld.ready({ groups });
  world.pass(8_000);
  assert.ok(world.node(1).leads(0));
  return world;
}

/** Waits until the nodes have drained. Their links stay open. */
function stop(world: ClusterWorld, nodes: readonly TestNode[], limitMs: number): void {
  const running = new Set(nodes);
  for (const node of nodes) node.core.stop(() => running.delete(node));
  world.until("the nodes have drained", () => running.size === 0, limitMs);
}

suite("cluster/graceful-stop", (test) => {
  test("a stopping leader votes for its successor while a restarted node may not", () => {
    const world = steadyWorld();
    world.node(3).kill();
    world.node(3).start();
    world.pass(100);
    world.node(2).disk.ms = 60;

    stop(world, [world.node(1)], 300);

    world.until("node 2 leads", () => world.node(2).leads(0), 50);
  });

  test("a stopping node with a forwarded request takes a transferred group and passes it on", () => {
    const world = steadyWorld();
    const stopping = world.node(2);
    const answer = stopping.write(0, setNx("a", "b"));
    assert.ok(world.node(1).group(0).handOver(2));
    world.node(1).core.wake(0);

    stop(world, [stopping], 300);

    assert.is(answer.replies.length, 1);
    assert.ok(world.ledByAnother(0, stopping));
  });

  test("nodes that stop together do not pass their groups in a circle", () => {
    const world = steadyWorld(3);

    stop(world, world.nodes, 400);
  });
});
