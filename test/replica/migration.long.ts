/** Crashes the nodes of recorded clusters at every step of their migration. */
import * as assert from "uvu/assert";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import { suite } from "../support/suite.ts";
import { recordedClusters } from "../upgrade/recorded-clusters.ts";
import type { ClusterWorld, TestNode } from "./cluster-world.ts";
import { Recording } from "./recorded-world.ts";

/** Changes whenever a node has begun a disk write, changed its role or applied an entry. */
function progressOf(world: ClusterWorld): string {
  return JSON.stringify(
    world.up.map(({ disk, core }) => [
      disk.writes,
      core.replica.groups.map((group) => [group.appliedIndex, group.isLeader, group.machine.level]),
    ]),
  );
}

function isMigrating({ core }: TestNode): boolean {
  return core.replica.groups.some(({ migration }) => migration !== null);
}

/** Returns false if the migration has ended before that step. */
function runToStep(world: ClusterWorld, step: number): boolean {
  for (let taken = 0; taken < step; taken += 1) {
    if (!world.up.some(isMigrating) && taken > 0) return false;
    const before = progressOf(world);
    world.until("the next step", () => progressOf(world) !== before);
  }
  return true;
}

suite(
  "replica/migration with crashes",
  (test) => {
    for (const cluster of recordedClusters().filter((one) => one.featureLevel < REPLAY_FLOOR)) {
      test(`[U3] ${cluster.name} survives the crash of one node, or of all, at every step`, async () => {
        const recording = await Recording.read(cluster);
        let step = 1;
        for (; ; step += 1) {
          const one = cluster.nodes[step % cluster.nodes.length];
          for (const victims of [cluster.nodes, cluster.nodes.filter((id) => id === one)]) {
            const world = recording.start();
            if (!runToStep(world, step)) return assert.ok(step > 10, `only ${step} steps`);
            for (const id of victims) world.node(id).kill();
            // Every other time, the rest of the cluster gets on without the node.
            world.pass(step % 2 === 0 ? 1 : 1_500);
            for (const id of victims) world.node(id).start();
            try {
              recording.check(world);
            } catch (cause) {
              throw new Error(`crash of ${victims.join()} at step ${step}: ${String(cause)}`, {
                cause,
              });
            }
          }
        }
      });
    }
  },
  { timeoutMs: 900_000 },
);
