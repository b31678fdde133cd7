/** Helpers for tests of the balancer on whole nodes, in virtual time. */
import * as assert from "uvu/assert";
import type { NodeId } from "../../../src/base/ids.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Timings } from "../../../src/group/timings.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { get, setNx } from "../../replica/world.ts";

export const KEYS = Array.from({ length: 300 }, (_, index) => `lock:${index}`);

export function ask(world: ClusterWorld, node: NodeId, ...args: string[]): string {
  return textOf(world.answered(world.node(node).admin(...args), 70_000));
}

export function untilBalanced(world: ClusterWorld, node: NodeId = 1): void {
  let status = "";
  for (let round = 0; round < 200 && !status.includes('["state","balanced"]'); round += 1) {
    world.pass(300);
    status = ask(world, node, "paxos.balance");
  }
  assert.match(status, '["state","balanced"]', status);
}

export function balanced(nodes: number, timings: Partial<Timings> = {}): ClusterWorld {
  const world = ClusterWorld.ready({ nodes, groups: 1, timings: { balanceMs: 500, ...timings } });
  const writes = KEYS.map((key) => world.node(1).write(0, setNx(key, "owner", 3_600_000)));
  for (const write of writes) assert.is(world.answered(write), OK);
  assert.is(world.answered(world.node(1).admin("paxos.replicas", "3")), OK);
  untilBalanced(world);
  return world;
}

export function add(world: ClusterWorld, node: NodeId): void {
  assert.is(world.answered(world.node(2).admin("paxos.addnode", `${node}`, `host:${node}`)), OK);
}

export function hostedKeys(world: ClusterWorld, node: NodeId): number {
  return world
    .node(node)
    .core.hosted.reduce((keys, { summary }) => keys + summary.counts(0).keys, 0);
}

export function assertKeys(world: ClusterWorld, id: NodeId): void {
  const node = world.node(id);
  const reads = KEYS.map((key) => node.read(node.core.routes.groupOf(0, key), get(key)));
  for (const read of reads) assert.is(world.answered(read), "owner");
}

export function members(world: ClusterWorld): readonly NodeId[] {
  return world.leader(0).core.members.map(({ id }) => id);
}
