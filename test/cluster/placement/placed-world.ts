/** Helpers for tests of clusters with placement. Balancing is off, so only the test edits the map. */
import * as assert from "uvu/assert";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { placementOperation } from "../../../src/machine/moves/map-operations.ts";
import type { PlacementEdit } from "../../../src/machine/cluster/placement.ts";
import { hostsOf } from "../../../src/machine/cluster/placement.ts";
import { encodePeerBody } from "../../../src/wire/peer-codec.ts";
import type { PeerMessage } from "../../../src/wire/peer-messages.ts";
import type { ClusterOptions, TestNode } from "../../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { get, setNx } from "../../replica/world.ts";

/** By default, nodes 1 to 3 vote in group 0, and nodes 4 to 6 host group 1. */
export function placedWorld(options: ClusterOptions = {}): ClusterWorld {
  const world = ClusterWorld.ready({ nodes: 6, groups: 2, ...options });
  assert.is(world.answered(world.node(1).admin("paxos.replicas", "3")), OK);
  edit(world, { kind: "balancing", on: false });
  settle(world);
  return world;
}

export function edit(world: ClusterWorld, change: PlacementEdit): void {
  world.until("group 0 has a leader", () => world.up.some((node) => node.leads(0)));
  const reply = world.answered(world.leader(0).write(0, placementOperation(change)));
  assert.not.ok(isError(reply), textOf(reply));
}

/** Returns the running nodes that have a replica of the group. */
export function replicasOf(world: ClusterWorld, group: GroupId): readonly NodeId[] {
  return world.up.filter(({ core }) => core.replica.find(group) !== undefined).map(({ id }) => id);
}

export function votersAt(node: TestNode, group: GroupId): readonly NodeId[] {
  const { members } = node.core.group(group).summary;
  return members.filter(({ voter }) => voter).map(({ id }) => id);
}

/** Waits until every running member agrees that each group runs on its hosts, and has deleted its other replicas. */
export function settle(world: ClusterWorld): void {
  const isSettled = (node: TestNode): boolean =>
    node.core.groups.every(({ id, hosted, summary }) => {
      const hosts = hostsOf(node.core.routes.map, id);
      if (summary.leader === 0 || votersAt(node, id).join() !== hosts.join()) return false;
      if (summary.clusterNodes.length !== node.core.members.length) return false;
      if (id !== 0 && summary.members.length !== hosts.length) return false;
      return id === 0 || (hosted !== null) === hosts.includes(node.id);
    });
  // Followers learn of the last map change with the next heartbeat.
  world.pass(150);
  world.until("every group runs on its hosts", () => world.up.every(isSettled), 60_000);
  world.pass(10);
}

/** Four nodes. Group 1 runs on nodes 1, 2 and 4, and holds one key. */
export function smallWorld(): ClusterWorld {
  const world = placedWorld({ nodes: 4 });
  assert.is(world.answered(world.node(3).write(1, setNx("lock", "owner", 3_600_000))), OK);
  return world;
}

export function moveTo(world: ClusterWorld, hosts: readonly NodeId[]): void {
  edit(world, { kind: "hosts", group: 1, hosts });
}

export function deliver(to: TestNode, from: NodeId, message: PeerMessage): void {
  const writer = new ByteWriter();
  encodePeerBody(writer, [message]);
  to.received(from, writer.take());
}

export function restart(node: TestNode): void {
  node.kill();
  node.start();
}

export function assertIntact(world: ClusterWorld, hosts: readonly NodeId[]): void {
  assert.equal(replicasOf(world, 1), hosts);
  for (const node of world.up) assert.is(world.answered(node.read(1, get("lock"))), "owner");
  const applied = (): Set<number> =>
    new Set(hosts.map((id) => world.node(id).group(1).machine.appliedIndex));
  world.until("all hosts have applied the same entries", () => applied().size === 1);
  assert.is(new Set(hosts.map((id) => world.node(id).group(1).machine.digest())).size, 1);
}
