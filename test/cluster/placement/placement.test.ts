/** Turning placement on, and steering groups toward their hosts. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { chooseHosts } from "../../../src/cluster/placement/choose-hosts.ts";
import {
  changeMapOperation,
  placementOperation,
} from "../../../src/machine/moves/map-operations.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { PlacementEdit } from "../../../src/machine/cluster/placement.ts";
import {
  hostsOf,
  placementVersion,
  recentActions,
  zoneOf,
} from "../../../src/machine/cluster/placement.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { get, setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { edit, placedWorld, replicasOf, settle, votersAt } from "./placed-world.ts";

function ask(world: ClusterWorld, node: number, ...args: string[]): string {
  return textOf(world.answered(world.node(node).admin(...args)));
}

suite("cluster/placement", (test) => {
  test("PAXOS.REPLICAS spreads each group over the zones, and every node still serves it", () => {
    const zones = { 1: "a", 2: "a", 3: "b", 4: "b", 5: "c", 6: "c" };
    const world = placedWorld({ zones });

    assert.equal(votersAt(world.node(6), 0), [1, 3, 5]);
    assert.equal(
      [replicasOf(world, 0), replicasOf(world, 1)],
      [
        [1, 2, 3, 4, 5, 6],
        [2, 4, 6],
      ],
    );
    assert.is(zoneOf(world.node(2).core.routes.map, 5), "c");
    for (const node of world.up) {
      assert.is(world.answered(node.write(1, setNx(`k${node.id}`, "v"))), OK);
      assert.is(world.answered(node.write(0, setNx(`k${node.id}`, "v"))), OK);
      assert.is(ask(world, node.id, "paxos.replicas"), "3");
    }
  });

  test("with as many nodes as replicas, no member changes and nothing is deleted", () => {
    const world = placedWorld({ nodes: 3 });

    const kinds = world.up.flatMap(({ events }) => events.map(({ kind }) => kind));
    assert.not.ok(kinds.includes("members") || kinds.includes("dropped"));
  });

  test("PAXOS.REPLICAS names the reason why placement cannot start", () => {
    const world = ClusterWorld.ready();
    assert.is(ask(world, 2, "paxos.replicas"), "0");
    assert.match(ask(world, 2, "paxos.replicas", "5"), "5 replicas need at least 5 nodes");
    const learner = world.join(4);
    learner.disk.stuck = true;
    learner.freeze();
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "4", "host:4")), OK);
    assert.match(ask(world, 1, "paxos.replicas", "3"), "still in progress in group 0");
    learner.kill();
    assert.match(ask(world, 1, "paxos.replicas", "3"), "node 4 cannot be reached");
    assert.is(world.node(1).core.routes.map.placement, undefined);
  });

  test("--replicas takes effect only once all nodes have it, and never changes an existing count", () => {
    const replicas: Record<number, number> = { 1: 3, 2: 3, 3: 3, 4: 3 };
    const world = ClusterWorld.ready({ nodes: 5, groups: 1, replicas });
    const restart = (count: number): void => {
      replicas[5] = count;
      world.node(5).kill();
      world.node(5).start();
      world.pass(2_000);
    };
    const warnings = (id: number): string[] =>
      world
        .node(id)
        .events.flatMap((event) => (event.kind === "replicas-ignored" ? event.reason : []));
    world.pass(2_000);
    assert.is(ask(world, 1, "paxos.replicas"), "0");
    assert.equal(warnings(1), ["node 5 was started without the same value"]);

    restart(3);
    assert.is(ask(world, 1, "paxos.replicas"), "3");
    restart(5);
    assert.is(ask(world, 1, "paxos.replicas"), "3");
    assert.match(warnings(5).join(), /already keeps 3 replicas|without the same value/);
  });

  test("the replica count can go from 3 to 5 and back", () => {
    const world = placedWorld();
    assert.is(world.answered(world.node(1).write(1, setNx("k", "v"))), OK);

    for (const count of [5, 3]) {
      assert.is(world.answered(world.node(4).admin("paxos.replicas", `${count}`)), OK);
      settle(world);
      assert.equal(
        [votersAt(world.node(1), 0).length, replicasOf(world, 1).length],
        [count, count],
      );
    }
    assert.is(world.answered(world.node(1).read(1, get("k"))), "v");
  });

  test("the voters of group 0 change without any node leaving it, and a later node stays a learner", () => {
    const world = placedWorld();
    edit(world, { kind: "hosts", group: 0, hosts: [4, 5, 6] });
    settle(world);
    const added = world.join(7);
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "7", "host:7")), OK);
    settle(world);

    assert.is(added.core.members.length, 7);
    assert.equal(votersAt(added, 0), [4, 5, 6]);
    // The new node has replayed demotions without knowing the initial members.
    assert.is(added.group(0).machine.digest(), world.leader(0).group(0).machine.digest());
    assert.equal(replicasOf(world, 1), [4, 5, 6]);
    for (const id of [1, 2, 3, 4]) world.node(id).kill();
    assert.is(world.answered(added.write(0, setNx("k", "v"))), OK);
  });

  test("a working voter stays until all desired hosts work", () => {
    const world = placedWorld();
    world.node(1).kill();
    edit(world, { kind: "hosts", group: 1, hosts: [1, 2, 4] });
    world.pass(4_000);
    assert.equal(votersAt(world.node(4), 1), [2, 4, 5, 6]);

    world.node(1).start();
    settle(world);
    assert.equal(replicasOf(world, 1), [1, 2, 4]);
  });

  test("a new group starts on its hosts only, also if one of them is down", () => {
    const world = placedWorld();
    world.node(3).kill();
    edit(world, { kind: "open", hosts: [1, 2, 3].map((id) => ({ id, address: `host:${id}` })) });
    world.answered(
      world.node(1).write(0, changeMapOperation({ kind: "groups", count: 4, spread: null })),
    );
    world.until("all groups exist", () => world.up.every(({ core }) => core.groups.length === 4));
    settle(world);
    world.node(3).start();
    world.until("node 3 has all groups", () => world.node(3).core.groups.length === 4);
    settle(world);

    assert.equal(replicasOf(world, 2), [1, 2, 3]);
    assert.equal(replicasOf(world, 3), [4, 5, 6]);
    assert.is(world.node(4).disk.groups[2]?.dropped, undefined);
  });

  test("PAXOS.GROUPS and PAXOS.REPLICAS choose no host that is down or has a full disk", () => {
    const world = placedWorld({ groups: 1 });
    const hosts = (group: number): readonly number[] =>
      hostsOf(world.leader(0).core.routes.map, group);
    for (const id of [4, 5]) world.node(id).disk.failing = "ENOSPC";
    edit(world, { kind: "note" });
    world.pass(2_000);
    world.answered(
      world.node(1).write(0, changeMapOperation({ kind: "groups", count: 2, spread: null })),
    );
    world.until("group 1 exists", () => hosts(1).length > 0);
    assert.equal(hosts(1), [1, 2, 6]);

    world.node(5).disk.failing = null;
    world.node(4).kill();
    world.pass(3_000);
    assert.is(world.answered(world.node(1).admin("paxos.replicas", "5")), OK);
    for (const group of [0, 1]) assert.equal(hosts(group), [1, 2, 3, 5, 6]);
  });

  test("raising the replica count takes no replica from a node that is restarting", () => {
    const world = placedWorld();
    world.node(4).kill();
    world.pass(3_000);

    assert.is(world.answered(world.node(1).admin("paxos.replicas", "5")), OK);

    const { map } = world.leader(0).core.routes;
    assert.equal(hostsOf(map, 0), [1, 2, 3, 5, 6]);
    assert.equal(hostsOf(map, 1), [1, 2, 4, 5, 6]);
  });

  test("a placement change is rejected if it is stale or invalid, and then records no action", () => {
    const world = placedWorld({ nodes: 4 });
    const node = world.leader(0);
    const write = (operation: Operation): string =>
      textOf(world.answered(node.write(0, operation)));
    const note = { action: "replace node 1", reason: "it is lost" };
    const tryEdit = (change: PlacementEdit): string => write(placementOperation(change, { note }));
    const expected = placementVersion(node.core.routes.map);
    const actions = recentActions(node.core.routes.map).length;
    assert.equal(hostsOf(node.core.routes.map, 1), [1, 2, 4]);
    edit(world, { kind: "drain", node: 3, draining: true });

    assert.match(
      write(placementOperation({ kind: "note" }, { expected, note })),
      "at the same time",
    );
    assert.match(tryEdit({ kind: "hosts", group: 1, hosts: [2, 3, 4] }), "node 3 is being drained");
    assert.match(tryEdit({ kind: "hosts", group: 1, hosts: [2, 2, 4] }), "3 different hosts");
    assert.match(tryEdit({ kind: "hosts", group: 2, hosts: [1, 2, 4] }), "no group 2");
    assert.is(recentActions(node.core.routes.map).length, actions);
    assert.is(tryEdit({ kind: "note" }), `${expected + 2}`);
    assert.is(recentActions(node.core.routes.map).at(-1)?.reason, note.reason);
  });

  test("with fewer zones than replicas, hosts are spread over the zones that exist", () => {
    const candidates = ["a", "a", "a", "b"].map((zone, index) => ({ id: index + 1, zone }));

    assert.equal(chooseHosts(candidates, 3, { others: [] }), [1, 2, 4]);
    assert.equal(chooseHosts(candidates, 3, { others: [], current: [2, 3] }), [2, 3, 4]);
  });
});
