/** A node never sends an operation in an encoding that its peer's release cannot decode. */
import * as assert from "uvu/assert";
import { NO_OP } from "../../src/group/no-op.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { decodeEntry } from "../../src/wire/entry-codec.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";

const CHANGE = changeMapOperation({ kind: "groups", count: 1, spread: null });

/** The kinds of the operations that a node has sent to a peer, forwarded or in log entries. */
function kindsSent(from: TestNode, peer: TestNode): string[] {
  const operations = from.sent
    .flatMap(({ to, messages }) => (to === peer.id ? messages : []))
    .flatMap((each) => {
      if (each.kind === "forward") return each.requests.map(({ operation }) => operation);
      if (each.kind !== "paxos" || each.message.kind !== "accept") return [];
      return decodeEntry(each.message.value)?.operations ?? [];
    });
  return [...new Set(operations.map(({ kind }) => kind))];
}

/** Node 1 leads. It and node 2 run this release, and node 3 knows the given feature level. */
function cluster(level: number): readonly [ClusterWorld, TestNode, TestNode, TestNode] {
  const world = ClusterWorld.ready({ groups: 1, featureLevels: { 3: level } });
  const [one, two, three] = [world.node(1), world.node(2), world.node(3)];
  world.answered(one.admin("paxos.handover", "0", "1"));
  world.pass(200);
  for (const { sent } of world.up) sent.length = 0;
  return [world, one, two, three];
}

suite("replica/mixed-releases", (test) => {
  for (const [level, logged] of [
    [4, "command"],
    [5, "command"],
    [6, "map-change"],
  ] as const) {
    test(`with a member of level ${level}, an internal operation is logged as ${logged}`, () => {
      const [world, one, two, three] = cluster(level);

      assert.is(world.answered(two.write(0, CHANGE)), 0);
      world.pass(200);

      assert.equal([kindsSent(two, one), kindsSent(one, three)], [["map-change"], [logged]]);
      assert.is(new Set(world.up.map((node) => node.group(0).machine.digest())).size, 1);
    });
  }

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

  test("an operation that was forwarded in binary is forwarded again as JSON to an older leader", () => {
    const [world, one, two, three] = cluster(5);
    one.admin("paxos.handover", "0", "3");
    const answer = two.write(0, CHANGE);

    assert.is(world.answered(answer), 0);
    assert.equal([kindsSent(two, one), kindsSent(two, three)], [["map-change"], ["command"]]);
    assert.is(world.leader(0), three);
  });
});
