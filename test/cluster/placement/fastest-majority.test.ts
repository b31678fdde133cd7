/** With placement, a leader sends proposals to the fastest majority while no other busy group shares its hosts. */
// runner: slow
import * as assert from "uvu/assert";
import type { GroupId } from "../../../src/base/ids.ts";
import { NO_OP } from "../../../src/group/no-op.ts";
import type { ClusterWorld } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";
import { edit, placedWorld, settle } from "./placed-world.ts";

/** Writes to the groups for three seconds. Returns for each whether its leader skipped a follower near the end. */
function sparesUnderLoad(world: ClusterWorld, groups: readonly GroupId[]): boolean[] {
  const sparing = new Set<GroupId>();
  for (let step = 0; step < 150; step += 1) {
    for (const group of groups) {
      const leader = world.leader(group);
      world.answered(leader.write(group, NO_OP));
      const spares = world.nodes.some(({ id }) => leader.group(group).paxos.spares(id));
      if (spares && step >= 130) sparing.add(group);
    }
    world.pass(20);
  }
  return groups.map((group) => sparing.has(group));
}

suite("cluster/fastest-majority", (test) => {
  test("a leader replicates to the fastest majority unless another busy group shares one of its hosts", () => {
    const world = placedWorld({ groups: 3 });
    edit(world, { kind: "hosts", group: 1, hosts: [4, 5, 6] });
    edit(world, { kind: "hosts", group: 2, hosts: [1, 2, 3] });
    settle(world);
    assert.equal(sparesUnderLoad(world, [1, 2]), [true, true]);

    edit(world, { kind: "hosts", group: 2, hosts: [1, 2, 4] });
    settle(world);
    assert.equal(sparesUnderLoad(world, [1, 2]), [false, false]);
    assert.equal(sparesUnderLoad(world, [1]), [true]);
  });
});
