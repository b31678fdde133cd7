/** Crashes at every disk write of a replica that moves from node 4 to node 3 [G1] [G2]. */
import * as assert from "uvu/assert";
import { get } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { assertIntact, moveTo, restart, settle, smallWorld, votersAt } from "./placed-world.ts";

suite("cluster/hosting", (test) => {
  test("a replica moves although the old host, the new host, the other hosts or all nodes crash at any of its disk writes", () => {
    for (const victims of [[4], [3], [1, 2], [1, 2, 3, 4]]) {
      const world = smallWorld();
      const writes = (): number => world.node(3).disk.writes + world.node(4).disk.writes;
      const isDone = (): boolean =>
        world.node(4).disk.groups[1]?.checkpoint === null &&
        votersAt(world.node(3), 1).length === 3;
      let crashes = 0;
      for (; ; crashes += 1) {
        const start = writes();
        moveTo(world, [1, 2, 3]);
        world.until("the next crash point", () => writes() > start + crashes || isDone());
        if (isDone()) break;
        for (const id of victims) restart(world.node(id));
        settle(world);
        assert.is(world.answered(world.node(4).read(1, get("lock"))), "owner");
        moveTo(world, [1, 2, 4]);
        settle(world);
      }
      assert.ok(crashes >= 8, `${crashes} crash points`);
      settle(world);
      assertIntact(world, [1, 2, 3]);
    }
  });
});
