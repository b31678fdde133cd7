/** The Sentinel ports under faults that last: dead and frozen nodes, broken links, and full outages. */
import * as assert from "uvu/assert";
import type { NodeId } from "../../../src/base/ids.ts";
import { Prng } from "../../../src/base/prng.ts";
import { SplitWorld } from "../../cluster/split/split-world.ts";
import { sentinelProblem } from "../../sim/checkers/sentinel.ts";
import { suite } from "../../support/suite.ts";
import { SentinelScene } from "./sentinel-scene.ts";

const SEEDS = Number(process.env["SENTINEL_SEEDS"] ?? 8);
const SETTLE_MS = 10_000;

function placedScene(leader: NodeId, groups = 4): SentinelScene {
  const replicas = Object.fromEntries([1, 2, 3, 4, 5, 6].map((id) => [id, 3]));
  const scene = new SentinelScene(leader, { nodes: 6, groups, replicas });
  scene.world.pass(15_000);
  return scene;
}

/** Checks the running nodes, and that their master then stays. Returns the ready nodes. */
function check(scene: SentinelScene, where: string, frozen: readonly NodeId[] = []): NodeId[] {
  const ids = scene.world.up.map(({ id }) => id).filter((id) => !frozen.includes(id));
  const ready = (): NodeId[] => ids.filter((id) => scene.port(id).isReady);
  const switches = (): number[] => ids.map((id) => scene.at(id).switches.length);
  scene.world.pass(SETTLE_MS);
  const [before, switchesBefore] = [ready().join(), switches()];
  // Leaders may still move, and that changes which nodes are ready.
  let isSteady = true;
  for (let ms = 0; ms < SETTLE_MS; ms += 100) {
    scene.world.pass(100);
    isSteady &&= ready().join() === before;
  }
  if (!isSteady) return [];
  assert.is(sentinelProblem(ids.map((id) => scene.port(id))), null, where);
  assert.equal(switches(), switchesBefore, `${where}: the master keeps changing`);
  return ready();
}

suite("server/sentinel-faults", (test) => {
  test("one broken link between two leaders makes the third node the master", () => {
    const scene = new SentinelScene(2, { groups: 3 });
    const { world } = scene;
    for (const [group, leader] of [2, 1, 3].entries()) {
      world.answered(world.leader(group).admin("PAXOS.HANDOVER", String(group), String(leader)));
      world.pass(100);
    }
    world.cut(1, 2);
    assert.equal(check(scene, "link 1-2"), [3]);
    scene.expectMasters([1, 2, 3], 3);
  });

  test("when group 0 has lost its majority, the ready nodes replace a dead or frozen master once", () => {
    for (const fault of ["kill", "freeze"] as const) {
      const scene = placedScene(2);
      for (const id of [1, 2]) scene.world.node(id)[fault]();
      assert.equal(check(scene, fault, [1, 2]), [3, 4, 5, 6]);
      scene.expectMasters([3, 4, 5, 6], 3);
    }
  });

  test("when group 0 has lost its majority, a working master stays, even for a node without a link to it", () => {
    const scene = placedScene(2, 2);
    const { world } = scene;
    for (const id of [1, 3]) world.node(id).kill();
    const follower = [4, 5, 6].find((id) => !world.node(id).leads(1)) ?? 0;
    world.cut(2, follower);
    assert.equal(check(scene, "a broken link"), [2, 4, 5, 6]);
    scene.expectMasters([2, 4, 5, 6]);
  });

  test("after a split, the master keeps its own side, and the other side gets a master of its own", () => {
    const split = new SplitWorld();
    const cores = split.world.nodes.map(({ core }) => core);
    const ignore = (): void => undefined;
    for (const { clients, master } of cores) {
      clients.start({
        isReady: () => true,
        finishEvacuation: () => true,
        evacuate: ignore,
        resume: ignore,
      });
      master.start(12);
    }
    split.prepare(1);
    assert.equal(
      cores.map(({ master }) => master.node),
      [1, 1, 1, 1, 1, 1],
    );
    assert.is(split.split(1, "commit"), "OK");
    split.awaitStage(1, "done");
    split.world.pass(SETTLE_MS);
    const masters = cores.map(({ master }) => master.node);
    const other = [4, 5, 6].find((id) => id === masters[3]);
    assert.equal(masters, [1, 1, 1, other, other, other]);
  });

  test("under random faults that last, the ready nodes name and announce a ready master, and keep it", () => {
    let checked = 0;
    for (let seed = 0; seed < SEEDS; seed += 1) {
      const random = new Prng(`lasting ${seed}`);
      const leader = random.between(1, 3);
      const scene = random.chance(1, 2)
        ? placedScene(leader)
        : new SentinelScene(leader, { nodes: random.pick([3, 5]), groups: random.pick([1, 3]) });
      const { world } = scene;
      const frozen: NodeId[] = [];
      const done: string[] = [];
      for (let step = 0; step < 3; step += 1) {
        const running = world.up.filter(({ id }) => !frozen.includes(id));
        const [one, other] = random.shuffle(running);
        if (one === undefined || other === undefined) break;
        const fault = random.pick(["kill", "freeze", "cut", "cut", "unready", "outage"] as const);
        done.push(`${fault} ${one.id} ${other.id}`);
        if (fault === "kill") one.kill();
        else if (fault === "cut") world.cut(one.id, other.id);
        else if (fault === "unready") scene.at(one.id).isReady = false;
        else if (fault === "freeze") {
          one.freeze();
          frozen.push(one.id);
        } else {
          for (const node of running) node.kill();
          for (const { id } of running) if (id !== one.id) scene.restart(id);
        }
        if (check(scene, `seed ${seed}: ${done.join(", ")}`, frozen).length > 0) checked += 1;
      }
    }
    assert.ok(checked > SEEDS, `only ${checked} states had a ready node`);
  });
});
