/** With placement, the memory limit applies to the groups that a node hosts. */
// runner: slow
import * as assert from "uvu/assert";
import type { GroupId } from "../../../src/base/ids.ts";
import { OK } from "../../../src/base/reply.ts";
import type { ClusterWorld } from "../../replica/cluster-world.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { edit, placedWorld, settle } from "./placed-world.ts";

const LIMIT = 8 * 1024 * 1024;
const VALUE = "v".repeat(256 * 1024);

function worldWith(hostsOfGroup2: readonly number[]): ClusterWorld {
  // The lowest limit of any node applies to all nodes.
  const world = placedWorld({ groups: 3, stateBytesMax: { 6: LIMIT } });
  edit(world, { kind: "hosts", group: 1, hosts: [1, 2, 3] });
  edit(world, { kind: "hosts", group: 2, hosts: hostsOfGroup2 });
  settle(world);
  return world;
}

/** Writes to the groups at the same time until all are full. Returns the bytes that each node then stores. */
function fill(world: ClusterWorld, groups: readonly GroupId[]): readonly number[] {
  for (let round = 0; ; round += 1) {
    const replies = groups
      .map((group) => world.leader(group).write(group, setNx(`${round}`, VALUE, 3_600_000)))
      .map((answer) => world.answered(answer));
    world.pass(100);
    if (replies.includes(OK)) continue;
    for (const reply of replies) assert.match(textOf(reply), /^OOM/);
    return world.up.map(({ core }) => core.stateBytes);
  }
}

suite("cluster/memory with placement", (test) => {
  test("six nodes store twice the limit of one node", () => {
    const stored = fill(worldWith([4, 5, 6]), [1, 2]);
    assert.ok(
      stored.every((bytes) => bytes > 0.9 * LIMIT && bytes <= LIMIT),
      stored.join(),
    );
  });

  test("groups that share one host stay within its limit together", () => {
    const [, , shared = 0, , , idle] = fill(worldWith([3, 4, 5]), [1, 2]);
    assert.ok(shared > 0.85 * LIMIT && shared <= LIMIT, `${shared}`);
    assert.is(idle, 0);
  });
});
