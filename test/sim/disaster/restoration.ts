/**
 * Destroys the whole cluster up to three times. Each time, a new cluster of another size is restored from one survivor's
 * disk or from any earlier copy, by the operator of `restore-operator.ts`.
 */
import { buildCopy } from "../../../src/backup/build-copy.ts";
import type { ClusterCopy, GroupSnapshot } from "../../../src/backup/copy.ts";
import { CopyError } from "../../../src/backup/copy.ts";
import { survivorSnapshots } from "../../../src/backup/survivor.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { ownGroups } from "../../../src/machine/split/sides.ts";
import { newMachine } from "../../../src/node/recovery.ts";
import { frozenMachines } from "../../../src/node/load-frozen.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import type { RestoredLocks } from "../checkers/restored-locks.ts";
import { Operator } from "../operator.ts";
import { SimProcess } from "../host/process.ts";
import { nativeScripts } from "../script-engine.ts";
import type { SimNode } from "../sim-node.ts";
import type { Disaster } from "./disaster.ts";
import { DISASTER_KEYS } from "./lease-clients.ts";
import { OldCluster } from "./old-cluster.ts";
import { TRUE_WALL_MS } from "./restore-command.ts";
import { RestoreOperator } from "./restore-operator.ts";
import type { SharedParts } from "./sim-cluster.ts";
import { SimCluster } from "./sim-cluster.ts";
import { WrongTarget } from "./wrong-target.ts";

export class Restoration implements Disaster {
  cluster: SimCluster;
  struckMs = Infinity;
  readonly #shared: SharedParts;
  readonly #random: Prng;
  readonly #locks: RestoredLocks;
  #disastersLeft: number;
  #backup: ClusterCopy | null = null;
  /** The copies of all clusters so far. */
  readonly #copies: ClusterCopy[] = [];
  readonly #operator: RestoreOperator;
  #wrongTarget: WrongTarget | null = null;
  #old: OldCluster | null = null;
  #generation = 0;
  /** True while the new cluster accepts no clients yet. */
  #isClosed = false;

  constructor(shared: SharedParts, cluster: SimCluster, random: Prng, locks: RestoredLocks) {
    this.cluster = cluster;
    this.#shared = shared;
    this.#random = random;
    this.#locks = locks;
    this.#disastersLeft = random.pick([1, 2, 2, 3]);
    this.#operator = new RestoreOperator(random.split("operator"), locks);
  }

  get servers(): readonly SimNode[] {
    return this.#isClosed ? [] : [...this.cluster.living, ...(this.#old?.servers ?? [])];
  }

  start(): void {
    const { ticks } = this.cluster.swarm;
    this.#schedule(this.#random.between(ticks / 4, ticks / 2));
  }

  unrest(): string | null {
    if (this.#isClosed) return this.#operator.progress;
    if (this.#disastersLeft > 0) return "a disaster is still to come";
    if (this.#old?.isOver === false) return "the old nodes are still in use";
    const moving = this.cluster.living.map(Operator.unrest).find((why) => why !== null);
    return moving ?? this.#wrongTarget?.unrest ?? null;
  }

  #scheduleAfterGrant(): void {
    const isGranted = DISASTER_KEYS.some((key) => this.#locks.wasGranted(key, this.struckMs));
    if (isGranted) this.#schedule(this.#random.between(100, 400));
    else this.#after(50, () => this.#scheduleAfterGrant());
  }

  #schedule(inMs: number): void {
    // The second disaster may use the first backup again.
    if (this.#backup === null || this.#random.chance(1, 2)) {
      this.#after(inMs - this.#random.below(300), () => {
        this.#backup = this.#takeBackup() ?? this.#backup;
      });
    }
    this.#after(inMs, () => this.#strike());
  }

  #takeBackup(): ClusterCopy | null {
    return this.#copyOf(newestCheckpoints(this.cluster));
  }

  #readSurvivor({ disk }: SimNode): ClusterCopy | null {
    const { events, swarm } = this.cluster;
    disk.readErrors = 0;
    const process = new SimProcess(events, { turnUs: 0 }, () => undefined);
    const { recovery } = disk.open(process, () => events.nowUs);
    const parts = { groups: swarm.groups, scripts: nativeScripts, commands: machineCommands };
    return this.#copyOf(
      survivorSnapshots(recovery, {
        newMachine: (id) => newMachine(parts, id),
        newFrozen: frozenMachines(swarm.groups),
      }),
    );
  }

  #copyOf(snapshots: readonly GroupSnapshot[]): ClusterCopy | null {
    if (snapshots[0]?.id !== 0) return null;
    const { groups: foundingGroups } = this.cluster.swarm;
    try {
      const copy = buildCopy(
        { clusterId: `sim-${this.#generation}`, foundingGroups, snapshots },
        HASHES,
      );
      this.#copies.push(copy);
      return copy;
    } catch (thrown) {
      // A replica or checkpoint may be from before the end of the previous restore.
      if (thrown instanceof CopyError && thrown.message.includes("had not completed")) return null;
      throw thrown;
    }
  }

  #strike(): void {
    const { cluster } = this;
    const { events, tally, swarm } = cluster;
    this.#backup ??= this.#takeBackup();
    const backup = this.#backup;
    if (backup === null) {
      for (const { process, core } of cluster.nodes) {
        process?.post(0, () => core?.replica.wantCheckpoint(0));
      }
      this.#after(50, () => this.#strike());
      return;
    }
    cluster.operator.stop();
    for (const node of cluster.nodes) cluster.destroy(node);
    const survivor = this.#random.chance(1, 2) ? this.#random.pick(cluster.nodes) : null;
    const surviving = survivor && this.#readSurvivor(survivor);
    const copy = surviving ?? this.#random.pick([backup, this.#random.pick(this.#copies)]);
    tally.add(surviving === null ? "restores from a backup" : "restores from a survivor");
    tally.add("leases across a recovery", this.#locks.heldAt(events.nowMs));
    this.struckMs = events.nowMs;
    this.#disastersLeft -= 1;
    this.#isClosed = true;
    const nodes = this.#random.pick([1, 3, 3, 4]);
    const shape = {
      ...{ nodes, groups: this.#random.pick([1, 2, 3]) },
      placement: nodes === 4 ? ("bootstrap" as const) : ("off" as const),
    };
    const random = this.#random.split(`cluster ${this.#disastersLeft}`);
    this.#generation += 1;
    const name = `sim-${this.#generation}`;
    this.cluster = new SimCluster(this.#shared, { ...swarm, ...shape }, random, { name });
    this.cluster.start();
    const done = (restored: ClusterCopy): void => {
      // A copy of an earlier cluster does not name the one that was lost last.
      if (restored.clusterId === cluster.cluster.id && this.#disastersLeft === 0)
        this.#old = new OldCluster(cluster, this.cluster);
      this.#isClosed = false;
      if (swarm.moves) this.cluster.operator.start();
      if (this.#disastersLeft > 0) this.#scheduleAfterGrant();
    };
    this.#operator.restore({ cluster: this.cluster, name, copies: this.#copies, done }, copy);
    if (this.#wrongTarget !== null || this.#random.chance(1, 2)) return;
    this.#wrongTarget = new WrongTarget(this.#shared, swarm, this.#random.split("wrong"), copy);
    this.#wrongTarget.start();
  }

  #after(ms: number, task: () => void): void {
    this.cluster.events.in(Math.max(0, ms) * 1000, task);
  }
}

/** Returns the newest checkpoint of each group. They are from different times, and may disagree about slots. */
export function newestCheckpoints(cluster: SimCluster): GroupSnapshot[] {
  const snapshots: GroupSnapshot[] = [];
  for (const id of ownGroups(cluster.map)) {
    const states = cluster.nodes.flatMap(({ disk }) => disk.state(id) ?? []);
    const [state] = states.sort((a, b) => b.appliedIndex - a.appliedIndex);
    if (state === undefined) continue;
    const { appliedIndex, meta } = state;
    const rows = [...state.rows].sort(([a], [b]) => a - b).map(([row, bytes]) => ({ row, bytes }));
    const wallMs = TRUE_WALL_MS + (cluster.newestOf(id).appliedMs[appliedIndex] ?? 0);
    snapshots.push({ id, appliedIndex, meta, rows, wallMs: Math.floor(wallMs) });
  }
  return snapshots;
}
