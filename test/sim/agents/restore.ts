/** Loses a cluster under load, and restores its backup into a new one, as a careful operator does. */
import { buildCopy } from "../../../src/backup/build-copy.ts";
import type { ClusterCopy } from "../../../src/backup/copy.ts";
import { planRestore } from "../../../src/backup/restore-plan.ts";
import type { Steps } from "../../../src/backup/restore-steps.ts";
import { readTarget, restoreSteps } from "../../../src/backup/restore-steps.ts";
import { AGENT_PATIENCE_MS } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { ownGroups } from "../../../src/machine/split/sides.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { newestCheckpoints } from "../disaster/restoration.ts";
import { CAREFUL_ORDER, runCommand, TRUE_WALL_MS } from "../disaster/restore-command.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";
import type { SimNode } from "../sim-node.ts";
import type { Wires } from "./wires.ts";
import { LEASE_MS } from "./workloads.ts";

/** The last output of a node has reached the applications within this time. */
export const IN_TRANSIT_MS = 100;

/** Returns a function that returns the backup, or null until it has every write so far. */
export function startBackup(cluster: SimCluster): () => ClusterCopy | null {
  const wanted = ownGroups(cluster.map).map((id) => cluster.newestOf(id).appliedMs.length - 1);
  return () => {
    const snapshots = newestCheckpoints(cluster);
    if (wanted.every((index, at) => (snapshots[at]?.appliedIndex ?? -1) >= index)) {
      const { id: clusterId = "", swarm } = cluster.cluster;
      const copy = buildCopy({ clusterId, foundingGroups: swarm.groups, snapshots }, HASHES);
      // A group may have been opened since the backup began.
      if (copy.missingGroups.length === 0) return copy;
    }
    for (const { process, core } of cluster.nodes)
      for (const { id } of core?.replica.groups ?? [])
        process?.post(0, () => core?.replica.wantCheckpoint(id));
    return null;
  };
}

interface Loss {
  /** No output of the cluster can arrive after this time. */
  readonly goneAtMs: number;
  /** No link claims after this long that the cluster is ready. Agents without an identity need that. */
  readonly evidentMs: number;
}

/** One node may keep its links for a while. */
export function destroyCluster(cluster: SimCluster, wires: Wires, random: Prng): Loss {
  const { events, nodes, operator } = cluster;
  const [survivor, survivesMs] = [random.pick(nodes), random.pick([0, 0, 3_000, 12_000])];
  // Without power, a node does not reset its connections.
  const silentMs = random.pick([0, 6_000]);
  operator.stop();
  for (const node of nodes) {
    if (node === survivor && survivesMs > 0) {
      events.in(survivesMs * 1000, () => cluster.destroy(node));
      continue;
    }
    wires.cut(node.id, ["up", "down"], silentMs);
    cluster.destroy(node);
  }
  const evidentMs = survivesMs + silentMs === 0 ? IN_TRANSIT_MS : AGENT_PATIENCE_MS + 1_000;
  return { goneAtMs: events.nowMs + survivesMs + IN_TRANSIT_MS, evidentMs };
}

/** Returns one or two nodes that keep running with their links, although their addresses will lead to the successor. */
export function destroyAllButSurvivors(cluster: SimCluster, random: Prng): SimNode[] {
  const doomed = random.shuffle([...cluster.nodes]);
  const survivors = doomed.splice(0, random.pick([1, 2]));
  cluster.operator.stop();
  for (const node of doomed) cluster.destroy(node);
  return survivors;
}

/** Returns a function that describes the unfinished restore, or returns null once it is done. */
export function startRestore(
  cluster: SimCluster,
  random: Prng,
  copy: ClusterCopy,
): () => string | null {
  let unrest: string | null = "the restore has not ended";
  function* command(): Steps<{ readonly kind: string }> {
    const reports = yield* readTarget(copy);
    const operatorMs = TRUE_WALL_MS + cluster.events.nowMs;
    const { id = "" } = cluster.cluster;
    const target = {
      cluster: id,
      isGuarded: true,
      reports,
      clocksMs: [operatorMs],
    };
    // Waiting workloads have leases of up to an hour, but their applications end with the lost cluster.
    const order = {
      ...CAREFUL_ORDER,
      holdMs: LEASE_MS,
      forceFreeze: true,
      oldClusterStopped: true,
    };
    const plan = planRestore(copy, order, { target, operatorMs, probes: [] });
    return plan.kind === "load" ? yield* restoreSteps(copy, plan) : plan;
  }
  const run = (): void =>
    runCommand({ cluster, random }, command(), (outcome) => {
      const isDone = outcome?.kind === "restored" || outcome?.kind === "already-restored";
      unrest = isDone ? null : `the restore ended with ${JSON.stringify(outcome)}`;
      if (isDone) cluster.tally.add("restores from a backup");
      else cluster.events.in(100_000, run);
    });
  run();
  return () => unrest;
}
