/** The assignment of node IDs. */
import * as assert from "uvu/assert";
import { NODE_ID_MAX } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { NO_NODE_ID_LEFT } from "../../../src/machine/error-replies.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { suite } from "../../support/suite.ts";
import { Rig } from "../machine-fixture.ts";

function newId(rig: Rig, request: string, members: readonly number[], above = 0): Reply {
  return rig.apply({
    kind: "new-node-id",
    requestId: request,
    above: Math.max(above, ...members),
    members,
  });
}

suite("machine/node-ids", (test) => {
  test("different requests get different node IDs, and a repeated request gets the same one", () => {
    const rig = new Rig();
    const ids = ["ab", "b", "c", "b", "ab"].map((request) => newId(rig, request, [1, 2, 3]));
    assert.equal(ids, [4, 5, 6, 5, 4]);
  });

  test("an assigned node ID exceeds the IDs that operators chose, also after their nodes have left", () => {
    const rig = new Rig();
    assert.equal([newId(rig, "a", [1, 2, 3], 9), newId(rig, "b", [1, 2, 3])], [10, 11]);
  });

  test("FLUSHALL frees no node ID", () => {
    const rig = new Rig();
    newId(rig, "a", [1, 2, 3]);
    rig.apply({ kind: "flush", db: null });
    assert.is(newId(rig, "b", [1, 2, 3]), 5);
  });

  test("one of three nodes can be replaced 200 times without sharing a Redlock database", () => {
    const rig = new Rig();
    let members = [1, 2, 3];
    for (let round = 0; round < 200; round += 1) {
      const id = Number(newId(rig, `r${round}`, members));
      assert.ok(id > Math.max(...members));
      assert.not.ok(members.map(redlockDatabase).includes(redlockDatabase(id)), `node ${id}`);
      members = [1, 2, id];
    }
  });

  test("the last ID is assigned even if it shares a Redlock database, and then requests fail", () => {
    const rig = new Rig();
    const members = [NODE_ID_MAX - 16, NODE_ID_MAX - 1];
    assert.is(newId(rig, "a", members), NODE_ID_MAX);
    assert.equal(newId(rig, "b", members), NO_NODE_ID_LEFT);
    assert.is(newId(rig, "a", members), NODE_ID_MAX);
  });
});
