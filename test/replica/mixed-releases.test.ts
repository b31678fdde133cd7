/** The feature level of a cluster in which some nodes run the previous release. */
import * as assert from "uvu/assert";
import { errorReply } from "../../src/base/reply.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";

suite("replica/mixed-releases", (test) => {
  test("group 0 keeps its level until the last older node has left every group", () => {
    const older = FEATURE_LEVEL - 1;
    const world = ClusterWorld.ready({ groups: 2, featureLevels: { 3: older } });
    const one = world.node(1);
    const isIn = (group: number): boolean => one.group(group).members.some(({ id }) => id === 3);
    world.pass(1_000);
    for (const node of world.up) node.group(1).changeMembers = () => "delayed by the test";
    one.admin("PAXOS.REMOVENODE", "3");
    world.until("node 3 has left group 0", () => !isIn(0));
    world.answered(one.write(0, NO_OP));
    world.pass(500);

    assert.equal([isIn(1), one.group(0).machine.level], [true, older]);

    for (const node of world.up) Reflect.deleteProperty(node.group(1), "changeMembers");
    world.until("the level rises", () => one.group(0).machine.level === FEATURE_LEVEL);
    assert.not.ok(isIn(1));
  });

  test("a renewal with data gets a final error until every node can apply it", () => {
    const level = FEATURES.renewalData;
    const world = ClusterWorld.ready({ featureLevels: { 3: level - 1 } });
    const hold = { kind: "lock-renew", db: 0, key: "k", owner: "a", ttlMs: 1, token: "" } as const;
    const text = `ERR this command needs feature level ${level}; start and upgrade all nodes, and confirm the upgrade if it is held`;

    assert.equal(world.answered(world.node(1).write(0, { ...hold, data: "x" })), errorReply(text));
    assert.is(world.answered(world.node(1).write(0, hold)), null);
  });
});
