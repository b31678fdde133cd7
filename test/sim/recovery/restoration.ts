/**
 * Destroys the whole cluster, and restores a new one of another size from an earlier backup or from one survivor's
 * disk. Some runs do that twice, because only then does the lost cluster already have the highest token epoch.
 */
import { buildCopy } from "../../../src/backup/build-copy.ts";
import type { ClusterCopy, GroupSnapshot } from "../../../src/backup/copy.ts";
import { CopyError } from "../../../src/backup/copy.ts";
import { floorFor } from "../../../src/backup/counter-floor.ts";
import type { RestorePort } from "../../../src/backup/restore-driver.ts";
import { runRestore } from "../../../src/backup/restore-driver.ts";
import type { RestoreTerms } from "../../../src/backup/restore-steps.ts";
import { survivorSnapshots } from "../../../src/backup/survivor.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { ownGroups } from "../../../src/machine/split/sides.ts";
import { newMachine } from "../../../src/node/recovery.ts";
import type { RecoveredLocks } from "../checkers/recovered-locks.ts";
import type { Ask } from "../dispatch.ts";
import { Operator } from "../operator.ts";
import { SimProcess } from "../process.ts";
import { nativeScripts } from "../script-engine.ts";
import type { SimNode } from "../sim-node.ts";
import { WALL_START_MS } from "../sim-node.ts";
import type { Disaster } from "./disaster.ts";
import { LEASE_MS_MAX, RECOVERY_KEYS } from "./lease-clients.ts";
import type { SharedParts } from "./sim-cluster.ts";
import { SimCluster } from "./sim-cluster.ts";

/** The operator runs the restore again if it has not ended after this long, for example because its node crashed. */
const RESTORE_TIMEOUT_MS = 1_200;

/** The wall clocks of the nodes start up to 100 s apart. The operator's clock is in the middle. */
const OPERATOR_WALL_MS = WALL_START_MS + 50_000;

export class Restoration implements Disaster {
  cluster: SimCluster;
  struckMs = Infinity;
  readonly #shared: SharedParts;
  readonly #random: Prng;
  readonly #locks: RecoveredLocks;
  #disastersLeft: number;
  #backup: ClusterCopy | null = null;
  /** The copies of the running cluster, and the copy that it was restored from with a computed floor. */
  #usable = new Set<ClusterCopy>();
  /** The reason why the new cluster accepts no clients yet, or null. */
  #closed: string | null = null;

  constructor(shared: SharedParts, cluster: SimCluster, random: Prng, locks: RecoveredLocks) {
    this.cluster = cluster;
    this.#shared = shared;
    this.#random = random;
    this.#locks = locks;
    this.#disastersLeft = random.pick([1, 1, 2]);
  }

  get servers(): readonly SimNode[] {
    return this.#closed === null ? this.cluster.living : [];
  }

  start(): void {
    const { ticks } = this.cluster.swarm;
    this.#schedule(this.#random.between(ticks / 4, ticks / 2));
  }

  unrest(): string | null {
    if (this.#disastersLeft > 0) return "a disaster is still to come";
    const moving = this.cluster.living.map(Operator.unrest).find((why) => why !== null);
    return this.#closed ?? moving ?? null;
  }

  #scheduleAfterGrant(): void {
    const isGranted = RECOVERY_KEYS.some((key) => this.#locks.wasGranted(key, this.struckMs));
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

  /** Uses the newest checkpoint of each group, so the groups are from different times and may disagree about slots. */
  #takeBackup(): ClusterCopy | null {
    const { cluster } = this;
    const snapshots: GroupSnapshot[] = [];
    for (const id of ownGroups(cluster.map)) {
      const states = cluster.nodes.flatMap(({ disk }) => disk.state(id) ?? []);
      const [state] = states.sort((a, b) => b.appliedSlot - a.appliedSlot);
      if (state === undefined) continue;
      const { appliedSlot, meta } = state;
      const rows = [...state.rows]
        .sort(([a], [b]) => a - b)
        .map(([row, bytes]) => ({ row, bytes }));
      const wallMs = OPERATOR_WALL_MS + (cluster.newestOf(id).appliedMs[appliedSlot] ?? 0);
      snapshots.push({ id, appliedSlot, meta, rows, wallMs: Math.floor(wallMs) });
    }
    return this.#copyOf(snapshots);
  }

  #readSurvivor({ disk }: SimNode): ClusterCopy | null {
    const { events, swarm } = this.cluster;
    disk.readErrors = 0;
    const process = new SimProcess(events, { turnUs: 0 }, () => undefined);
    const { recovery } = disk.open(process, () => events.nowUs);
    const parts = { groups: swarm.groups, scripts: nativeScripts, commands: machineCommands };
    return this.#copyOf(survivorSnapshots(recovery, (id) => newMachine(parts, id)));
  }

  #copyOf(snapshots: readonly GroupSnapshot[]): ClusterCopy | null {
    if (snapshots[0]?.id !== 0) return null;
    const { groups: foundingGroups } = this.cluster.swarm;
    try {
      const copy = buildCopy({ clusterId: "sim", foundingGroups, snapshots });
      this.#usable.add(copy);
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
    const copy = (survivor && this.#readSurvivor(survivor)) ?? backup;
    tally.add(copy === backup ? "restores from a backup" : "restores from a survivor");
    tally.add("leases across a recovery", this.#locks.heldAt(events.nowMs));
    this.struckMs = events.nowMs;
    this.#disastersLeft -= 1;
    this.#closed = "the restore has not ended";
    const nodes = this.#random.pick([1, 3, 3, 4]);
    const shape = {
      ...{ nodes, groups: this.#random.pick([1, 2, 3]) },
      placement: nodes === 4 ? ("bootstrap" as const) : ("off" as const),
    };
    const random = this.#random.split(`cluster ${this.#disastersLeft}`);
    this.cluster = new SimCluster(this.#shared, { ...swarm, ...shape }, random);
    this.cluster.start();
    this.#usable = new Set(this.#usable.has(copy) ? [copy] : []);
    this.#restore(copy);
  }

  /**
   * The operator names a token only if Paxlock asks for one, or as the manual says: for another copy of a cluster that
   * has already been restored.
   */
  #termsOf(copy: ClusterCopy): RestoreTerms {
    const { counters, wallMs, missingGroups } = copy;
    const nowMs = OPERATOR_WALL_MS + this.cluster.events.nowMs;
    const times = { nowMs, copiedMs: missingGroups.length > 0 ? 0 : wallMs };
    const computed = this.#usable.has(copy) ? floorFor(counters, times, null) : "";
    const floor =
      typeof computed === "string" ? floorFor(counters, times, this.#locks.highestToken) : computed;
    if (floor !== computed) {
      this.cluster.tally.add("token floors given");
      this.#usable.delete(copy);
    }
    if (typeof floor === "string") throw new CopyError(floor);
    return { holdMs: LEASE_MS_MAX, floor };
  }

  #restore(copy: ClusterCopy): void {
    const { cluster } = this;
    const node = this.#random.pick(cluster.nodes);
    let isOver = false;
    const send = (ask: Ask, done: (reply: Reply) => void): void => {
      const resolve = (reply: Reply): void => this.#after(0, () => done(reply));
      if (!isOver) node.request([{ ask, sink: { resolve } }]);
    };
    const port: RestorePort = {
      readAll: (operation, done) => {
        send({ kind: "every-group", operation, merge: (all) => all }, (replies) => {
          done(Array.isArray(replies) ? (replies as readonly Reply[]) : [replies]);
        });
      },
      write: (group, operation, done) => send({ kind: "group", group, operation }, done),
      after: (ms, run) => this.#after(ms, run),
    };
    this.#after(RESTORE_TIMEOUT_MS, () => {
      if (isOver) return;
      isOver = true;
      cluster.tally.add("restores repeated");
      this.#restore(copy);
    });
    runRestore(port, copy, this.#termsOf(copy), (outcome) => {
      if (isOver) return;
      this.#closed = outcome.kind === "failed" ? outcome.reason : null;
      if (outcome.kind === "failed") return;
      isOver = true;
      if (cluster.swarm.moves) cluster.operator.start();
      if (this.#disastersLeft > 0) this.#scheduleAfterGrant();
    });
  }

  #after(ms: number, task: () => void): void {
    this.cluster.events.in(Math.max(0, ms) * 1000, task);
  }
}
