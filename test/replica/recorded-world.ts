/** A `ClusterWorld` whose disks are the data directories of a crashed cluster of an earlier release. */
import { join } from "node:path";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { NodeId } from "../../src/base/ids.ts";
import type { MapReply, Reply } from "../../src/base/reply.ts";
import { REDIS_VERSION } from "../../src/commands/redis/redis-version.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import type { Machine } from "../../src/machine/machine.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import { createLuaEngine } from "../../src/machine/script/engine.ts";
import { foundingMember } from "../../src/node/cluster.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { loadLua } from "../../src/node/load-lua.ts";
import { readStoppedFolder, type StoppedFolder } from "../../src/storage/read-only.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { CHURN_PREFIX, type ReportedLock } from "../upgrade/lock-report.ts";
import { type RecordedCluster, unpackCluster } from "../upgrade/recorded-clusters.ts";
import { ClusterWorld, type TestDisk, TestNode } from "./cluster-world.ts";

const scripts = createLuaEngine(await loadLua(), { redisVersion: REDIS_VERSION, hashes: HASHES });

/** Higher than the boot counter of any recorded node. */
const BOOT = 100;

interface Directory {
  readonly meta: StoppedFolder["meta"];
  readonly groups: TestDisk["groups"];
}

export class Recording {
  readonly cluster: RecordedCluster;
  readonly #directories: readonly Directory[];

  private constructor(cluster: RecordedCluster, directories: readonly Directory[]) {
    this.cluster = cluster;
    this.#directories = directories;
  }

  static async read(cluster: RecordedCluster): Promise<Recording> {
    const directories: Directory[] = [];
    await withTemporaryDirectory(async (parent) => {
      unpackCluster(cluster.name, parent);
      for (const id of cluster.nodes)
        directories.push(await readStoppedFolder(join(parent, `node-${id}`), copyOf));
    });
    return new Recording(cluster, directories);
  }

  /** Returns a new world, in which only the given nodes run. The absent members have empty disks. */
  start(running: readonly NodeId[] = this.cluster.nodes): ClusterWorld {
    const { groups, clusterId } = present(this.#directories[0], "a cluster has nodes").meta;
    const world = new ClusterWorld({ nodes: 0, groups, scripts });
    const foundersOf = ({ meta }: Directory) =>
      meta.initialMembers.split(",").filter(Boolean).map(foundingMember);
    for (const directory of this.#directories) {
      const node = new TestNode(world, directory.meta.nodeId, foundersOf(directory));
      node.boot = BOOT;
      const stored = directory.groups.map((group) => ({
        ...group,
        log: [...group.log],
        rows: new Map(group.rows),
      }));
      node.disk.groups.splice(0, Infinity, ...stored);
      world.nodes.push(node);
    }
    for (const id of this.cluster.absent)
      world.nodes.push(new TestNode(world, id, this.#directories.flatMap(foundersOf).slice(0, 3)));
    for (const node of world.nodes) node.cluster = clusterId;
    for (const id of running) world.node(id).start();
    return world;
  }

  /** Waits for the migration. Then checks the holders, tokens and waiters, and that the running replicas are equal. */
  check(world: ClusterWorld): void {
    world.until("every replica serves, and no slots are in transit", () => isSettled(world));
    const ids = new Set(replicasOf(world).map(({ id }) => id));
    for (const id of ids) world.answered(world.leader(id).write(id, NO_OP));
    world.until("the replicas are level", () => isSettled(world));
    for (const id of ids) {
      const states = votersOf(world, id).map(({ machine }) => [
        machine.digest(),
        machine.fingerprint,
      ]);
      for (const state of states) assert.equal(state, states[0], `group ${id}`);
    }
    const machines = [...ids].map((id) => world.leader(id).group(id).machine);
    const found = machines.flatMap(locksOf).filter(isLasting);
    const { locks } = this.cluster;
    // At some levels, a hash or a single Redlock vote was no lock. Raising the level gives its holder a token.
    const adopted = [":hash", ":vote"].filter((end) => !locks.some(({ key }) => key.endsWith(end)));
    const textOf = (list: readonly ReportedLock[]): string =>
      list
        .map((lock) => JSON.stringify(lock))
        .sort()
        .join("\n");
    assert.fixture(
      textOf(found.filter(({ key }) => !adopted.some((end) => key.endsWith(end)))),
      textOf(locks.filter(isLasting)),
    );
    for (const { events, disk, isUp } of world.nodes) {
      assert.equal(
        events.filter(({ kind }) => kind === "divergence"),
        [],
      );
      if (isUp) world.until("the checkpoints are released", () => disk.openViews === 0);
    }
  }
}

function copyOf({ meta, recovery }: StoppedFolder): Directory {
  const groups = Array.from({ length: recovery.groups }, (_, id): TestDisk["groups"][number] => {
    const [rows, log] = [new Map<number, Uint8Array>(), [] as TestDisk["groups"][number]["log"]];
    const [stored, dropped] = [recovery.checkpoint(id), recovery.dropped(id)];
    if (stored !== null) recovery.rows(id, (row, bytes) => rows.set(row, Uint8Array.from(bytes)));
    recovery.log(id, (record) => log.push({ ...record, value: Uint8Array.from(record.value) }));
    const checkpoint = stored && {
      appliedIndex: stored.appliedIndex,
      meta: Uint8Array.from(stored.meta),
    };
    return { promise: recovery.promise(id), checkpoint, rows, log, ...(dropped && { dropped }) };
  });
  return { meta, groups };
}

function replicasOf(world: ClusterWorld) {
  return world.up.flatMap(({ core }) => core.replica.groups);
}

/** Returns the running replicas that the group's leader counts as members. */
function votersOf(world: ClusterWorld, id: number) {
  const { members } = world.leader(id).group(id);
  return world.up
    .filter((node) => members.some((member) => member.id === node.id))
    .flatMap(({ core }) => core.replica.find(id) ?? []);
}

function isSettled(world: ClusterWorld): boolean {
  const ids = Array.from({
    length: Math.max(...world.up.map(({ core }) => core.groupCount)),
  }).keys();
  return [...ids].every((id) => {
    if (!world.up.some((node) => node.leads(id))) return false;
    const { machine: leading } = world.leader(id).group(id);
    return votersOf(world, id).every(
      ({ machine }) =>
        machine.level >= REPLAY_FLOOR &&
        machine.appliedIndex === leading.appliedIndex &&
        machine.inspect.ownership.facts.outgoing === null,
    );
  });
}

/** Bound locks and blocked requests end with their sessions, at a time that differs between runs. */
function isLasting({ key }: ReportedLock): boolean {
  return !key.startsWith(CHURN_PREFIX) && !key.endsWith(":bound");
}

function locksOf(machine: Machine): ReportedLock[] {
  const { version } = machine.inspect.ownership.facts;
  const read = (operation: Parameters<Machine["read"]>[0]): Reply[] =>
    machine.read(guarded(operation, { version }), { nowMs: 0, wallMs: 0 }) as Reply[];
  const fieldsOf = (map: Reply) => new Map((map as MapReply).entries);
  const all = { db: 0, count: 1_000_000 };
  const [, locks] = read({
    kind: "lock-list",
    ...all,
    cursor: 0,
    match: null,
    owner: null,
    which: "all",
  });
  return (locks as Reply[]).map(fieldsOf).map((lock) => {
    const key = lock.get("key") as string;
    const holders = (lock.get("holders") as Reply[]).map(fieldsOf);
    const waiters = read({ kind: "lock-queue", ...all, key }).map(fieldsOf);
    return {
      key,
      mode: lock.get("mode") as string,
      holders: holders.map((one) => ({
        owner: one.get("owner") as string,
        token: one.get("token") as string,
      })),
      waiters: waiters.flatMap((one) =>
        one.get("ticket") === null ? [] : (one.get("owner") as string),
      ),
    };
  });
}
