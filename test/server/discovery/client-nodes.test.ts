/** The master that Sentinel ports report. Clients drop their connections when it changes, and resend their requests. */
// runner: slow
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { OK } from "../../../src/base/reply.ts";
import { suite } from "../../support/suite.ts";
import { SentinelScene } from "./sentinel-scene.ts";

const ALL = [1, 2, 3];
const OTHERS = [1, 3];

/** Returns the nodes that the Cluster port reports without waiting. */
function advertised(scene: SentinelScene, id: number): number[] {
  const ids: number[] = [];
  scene.at(id).nodes.ask("", (nodes) => ids.push(...nodes.map(({ node }) => node)));
  return ids;
}

suite("server/client-nodes", (test) => {
  test("the Cluster port never waits for a frozen node, and soon omits it", () => {
    const scene = new SentinelScene(1);
    scene.world.node(2).freeze();
    for (let ms = 0; ms < 1_600; ms += 100) {
      assert.ok(advertised(scene, 1).includes(3));
      scene.world.pass(100);
    }
    assert.equal(advertised(scene, 1), OTHERS);
  });

  test("a node that is cut off never claims all hash slots", () => {
    const scene = new SentinelScene(1);
    scene.world.cut(2);
    for (let ms = 0; ms < 6_000; ms += 50) {
      if (ms === 4_000) scene.world.heal();
      scene.world.pass(50);
      assert.ok(advertised(scene, 2).length > 1, `after ${ms} ms`);
    }
  });

  test("handovers do not change the master", () => {
    const scene = new SentinelScene(1);
    for (const id of [3, 2, 1]) scene.handOver(id);
    scene.expectMasters(ALL);
  });

  test("the master stays when another node fails as the leader, restarts and leads again", () => {
    const scene = new SentinelScene(1);
    scene.world.node(1).kill();
    scene.world.pass(1_000);
    scene.restart(1);

    assert.is(scene.lookUp(1), 2);
    scene.expectMasters(ALL);
    assert.is(scene.world.leader(0).id, 1);
  });

  test("a leader that was frozen or cut off does not take the clients when it returns", () => {
    for (const isFrozen of [true, false]) {
      const scene = new SentinelScene(1);
      const { world } = scene;
      if (isFrozen) world.node(1).freeze();
      else world.cut(1);
      world.pass(4_000);
      world.node(1).thaw();
      world.heal();
      scene.expectMasters(ALL);
    }
  });

  test("the master stays through the loss of the majority", () => {
    const scene = new SentinelScene(1);
    for (const id of OTHERS) scene.world.node(id).kill();
    scene.world.pass(5_000);
    for (const id of OTHERS) scene.restart(id);
    scene.expectMasters(ALL);
  });

  test("a master that is not ready is replaced once another node is, if possible by the leader", () => {
    for (const ready of [[1], [3], [1, 3]]) {
      const scene = new SentinelScene(3);
      for (const id of ALL) scene.at(id).isReady = false;
      scene.expectMasters(ALL);
      for (const id of ready) scene.at(id).isReady = true;
      scene.expectMasters(ALL, ready.at(-1) ?? 0);
    }
  });

  test("a master that leads and is not ready is replaced by a follower", () => {
    const scene = new SentinelScene(2);
    scene.at(2).isReady = false;
    scene.expectMasters(ALL, 1);
  });

  test("the first master after a restart is announced only to the clients that found none", () => {
    const scene = new SentinelScene(1);
    for (const id of ALL) scene.world.node(id).kill();
    for (const id of OTHERS) scene.restart(id);
    scene.world.pass(5_000);
    for (const id of OTHERS) {
      assert.ok(OTHERS.includes(scene.masterAt(id)));
      assert.equal([scene.at(id).followed, scene.at(id).switches], [scene.masterAt(id), []]);
    }
  });

  for (const leader of [2, 3]) {
    const master = leader === 2 ? "a master that leads" : "a master that follows";

    test(`${master} stays through a short pause`, () => {
      const scene = new SentinelScene(leader);
      scene.world.node(2).freeze();
      scene.world.pass(400);

      assert.is(scene.lookUp(1), 2);
      scene.world.node(2).thaw();
      scene.expectMasters(ALL);
    });

    test(`${master} is still reported by a node that has lost its links`, () => {
      for (const other of [2, undefined]) {
        const scene = new SentinelScene(leader);
        scene.world.cut(1, other);
        scene.world.pass(1_000);

        assert.is(scene.lookUp(1), 2);
        scene.world.heal();
        scene.expectMasters(ALL);
      }
    });

    test(`${master} is replaced once when it is killed, and the first lookup gets its successor`, () => {
      const scene = new SentinelScene(leader);
      scene.world.node(2).kill();
      const successor = scene.lookUp(1);
      scene.restart(2);

      scene.expectMasters(OTHERS, successor);
      assert.is(scene.lookUp(2), successor);
    });

    test(`${master} is replaced within an election when it freezes`, () => {
      const scene = new SentinelScene(leader);
      const { world } = scene;
      world.pass(1_000);
      world.node(2).freeze();
      world.pass(600);
      world.until("another node leads", () => world.ledByAnother(0, world.node(2)));
      world.pass(50);
      const successor = scene.masterAt(1);
      world.node(2).thaw();

      scene.expectMasters(ALL, successor);
    });

    test(`${master} does not report itself once it has lost the majority`, () => {
      const scene = new SentinelScene(leader);
      for (const id of OTHERS) scene.world.node(id).freeze();
      scene.world.until("node 2 reports no master", () => scene.masterAt(2) === 0, 1_300);
    });

    test(`${master} and stops is replaced only after it has delivered its replies`, () => {
      const scene = new SentinelScene(leader);
      scene.at(2).owesReplies = true;
      scene.stop(2);
      scene.expectMasters(OTHERS);
      assert.not(scene.at(2).runsRequests);

      scene.at(2).owesReplies = false;
      scene.expectMasters(OTHERS, scene.lookUp(1));
    });

    for (const replicas of [0, 3]) {
      test(`${master} is removed only after it has delivered its replies, with --replicas ${replicas}`, () => {
        const options = {
          nodes: 4,
          replicas: Object.fromEntries([1, 2, 3, 4].map((id) => [id, replicas])),
        };
        const scene = new SentinelScene(leader, options);
        const { world } = scene;
        world.pass(10_000);
        scene.at(2).owesReplies = true;
        const removal = world.node(1).admin("PAXOS.REMOVENODE", "2");
        world.until("node 2 runs no requests", () => !scene.at(2).runsRequests);
        world.pass(3_000);
        assert.equal([world.node(1).core.members.length, scene.masterAt(1)], [4, 2]);

        scene.at(2).owesReplies = false;
        assert.equal(world.answered(removal), OK);
        scene.expectMasters(OTHERS, scene.lookUp(1));
      });
    }
  }

  test("a node serves again if the leader fails before it has removed the node", () => {
    const scene = new SentinelScene(1);
    scene.at(2).owesReplies = true;
    scene.world.node(1).admin("PAXOS.REMOVENODE", "2");
    scene.world.until("node 2 runs no requests", () => !scene.at(2).runsRequests);
    scene.world.node(1).kill();

    scene.expectMasters([2, 3]);
    assert.ok(scene.at(2).runsRequests);
  });

  test("a frozen node can be removed", () => {
    const { world } = new SentinelScene(1);
    world.node(2).freeze();
    assert.equal(world.answered(world.node(3).admin("PAXOS.REMOVENODE", "2")), OK);
  });

  test("under random handovers, stops and kills, no port directs clients away from a master that runs requests", () => {
    for (let seed = 0; seed < 6; seed += 1) {
      const random = new Prng(`master ${seed}`);
      const scene = new SentinelScene(1, {
        nodes: random.pick([3, 5]),
        groups: random.pick([1, 3]),
      });
      const { world } = scene;
      world.linkMs = random.pick([1, 20]);
      let master = 2;
      for (let step = 0; step < 8; step += 1) {
        const node = random.pick(world.nodes);
        const action = random.pick(["handover", "stop", "kill"] as const);
        if (action === "handover") node.admin("PAXOS.HANDOVER", "0", String(node.id));
        else if (action === "stop") scene.stop(node.id);
        else node.kill();
        const reported = new Set([0, master]);
        const restartMs = random.between(0, 1_500);
        for (let ms = 0; ms < 4_000; ms += 5) {
          world.pass(5);
          if (!node.isUp && ms >= restartMs) scene.restart(node.id);
          for (const { id } of world.up) reported.add(scene.masterAt(id));
        }
        const mayMove = node.id === master && action !== "handover";
        const where = `seed ${seed}, step ${step}: ${action} ${node.id}`;
        assert.ok(reported.size <= (mayMove ? 3 : 2), where);
        master = [...reported].at(-1) ?? 0;
        for (const { id } of world.nodes) assert.is(scene.masterAt(id), master, where);
      }
    }
  });
});
