/** Changes of the cluster map that race with each other. */
import * as assert from "uvu/assert";
import type { ClusterMap } from "../../../src/machine/cluster/cluster-map.ts";
import { changedMap, decodeMap, foundedGroups } from "../../../src/machine/cluster/cluster-map.ts";
import { changedPlacement } from "../../../src/machine/cluster/placement.ts";
import { suite } from "../../support/suite.ts";

/** The number of groups after a second one is created on `nodes` nodes, in a cluster with three replicas. */
function groupsAfterFounding(nodes: number): number {
  const edit = { kind: "replicas", count: 3, hosts: [[1, 2, 3]] } as const;
  const map = changedPlacement(decodeMap("", 1), { expected: null, edit, note: null }, 0);
  const members = Array.from({ length: nodes }, (_, index) => ({
    id: index + 1,
    address: `node${index + 1}:7379`,
    voter: true,
  }));
  const change = { kind: "found", groups: 2, members } as const;
  return foundedGroups(changedMap(map as ClusterMap, change, 0) as ClusterMap);
}

suite("machine/cluster-map", (test) => {
  test("a group is not created with the members that were chosen before PAXOS.REPLICAS", () => {
    assert.is(groupsAfterFounding(5), 1);
    assert.is(groupsAfterFounding(3), 2);
  });
});
