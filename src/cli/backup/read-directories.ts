/** Reads a copy of a cluster from the data directories of stopped nodes. The newest replica of each group is used. */
import { buildCopy, clusterIdOf, type CopySource } from "../../backup/build-copy.ts";
import type { ClusterCopy, GroupSnapshot } from "../../backup/copy.ts";
import { CopyError } from "../../backup/copy.ts";
import { selectSnapshots, survivorSnapshots } from "../../backup/survivor.ts";
import { present } from "../../base/assert.ts";
import type { GroupId } from "../../base/ids.ts";
import type { AcceptedRecord } from "../../base/ports.ts";
import { machineCommands } from "../../commands/machine-commands.ts";
import { REDIS_VERSION } from "../../commands/redis/redis-version.ts";
import { createLuaEngine } from "../../machine/script/engine.ts";
import { foundingMember } from "../../node/cluster.ts";
import { frozenMachines } from "../../node/load-frozen.ts";
import { loadLua } from "../../node/load-lua.ts";
import { newMachine } from "../../node/recovery.ts";
import { isMembersValue } from "../../paxos/members.ts";
import { HASHES } from "../../server/hashes.ts";
import { readStoppedFolder, type StoppedFolder } from "../../storage/read-only.ts";
import { isEmptyDirectory } from "../../transport/bootstrap-check.ts";

interface Identity extends Pick<StoppedFolder, "meta" | "peers"> {
  readonly isEmpty: boolean;
}

/** Adds the name of the source to the errors of `read`. */
type Naming = <T>(source: string, read: () => T | Promise<T>) => Promise<T>;

export async function readDirectories(
  paths: readonly string[],
  naming: Naming,
): Promise<ClusterCopy> {
  const scripts = createLuaEngine(await loadLua(), { hashes: HASHES, redisVersion: REDIS_VERSION });
  let founders = "";
  const read = (folder: StoppedFolder): CopySource & Identity => {
    const { meta, peers } = folder;
    const { clusterId, groups } = meta;
    const parts = { groups, scripts, commands: machineCommands };
    const snapshots = survivorSnapshots(
      folder.recovery,
      { newMachine: (id) => newMachine(parts, id), newFrozen: frozenMachines(groups) },
      checkpointedEntries(folder),
    );
    const source = { clusterId, foundingGroups: groups, snapshots };
    const isEmpty = isEmptyDirectory(folder.recovery, peers.size);
    return { ...source, meta, peers, isEmpty, clusterId: clusterIdOf(source) };
  };
  const replicas: GroupSnapshot[] = [];
  const earlier = new Map<string, Identity>();
  let first: CopySource | undefined;
  for (const path of paths) {
    const source = await naming(path, () => readStoppedFolder(path, read));
    first ??= source;
    if (source.clusterId !== first.clusterId) {
      throw new CopyError(
        `${path} belongs to cluster ${source.clusterId}, but ${paths[0]} to ${first.clusterId}`,
      );
    }
    // Compare the initial members too, because many clusters have the default ID. A node that joined later has none
    // stored.
    founders ||= source.meta.initialMembers;
    if (
      source.foundingGroups !== first.foundingGroups ||
      !["", founders].includes(source.meta.initialMembers)
    ) {
      throw new CopyError(
        `${path} belongs to another cluster with the same ID, because it was bootstrapped with other --peers or --groups than the directories before it`,
      );
    }
    for (const [otherPath, other] of earlier) {
      if (!contradicts(source, other) && !contradicts(other, source)) continue;
      throw new CopyError(
        `${path} belongs to another cluster with the same ID as ${otherPath}, because they record different data directories for one node`,
      );
    }
    earlier.set(path, { meta: source.meta, peers: source.peers, isEmpty: source.isEmpty });
    replicas.push(...source.snapshots);
  }
  const combined = { ...present(first, "a path is given"), ...selectSnapshots(replicas) };
  const copy = await naming(paths.join(", "), () => buildCopy(combined, HASHES));
  // Fall back to the initial members, because only a checkpoint or a membership change records the current ones.
  if (copy.members.length > 0 || founders === "") return copy;
  return { ...copy, members: founders.split(",").map(foundingMember) };
}

/** True if `one` knows the node of `other` by a different data directory. An empty directory adds nothing to a copy. */
function contradicts(one: Identity, other: Identity): boolean {
  if (one.isEmpty || other.isEmpty) return false;
  const { nodeId, incarnation } = other.meta;
  const known = nodeId === one.meta.nodeId ? one.meta : one.peers.get(nodeId);
  return known !== undefined && known.incarnation !== incarnation;
}

/**
 * A checkpoint has no wall time. The entries that it replaced have one, and usually are still in a log file. Returns the
 * first and the last of them for each group.
 */
function checkpointedEntries({ recovery, visitLogFiles }: StoppedFolder): AcceptedRecord[] {
  const first = new Map<GroupId, AcceptedRecord>();
  const last = new Map<GroupId, AcceptedRecord>();
  visitLogFiles((record) => {
    const { group, index, value } = record;
    if (value.length === 0 || isMembersValue(value)) return;
    if (index > (recovery.checkpoint(group)?.appliedIndex ?? 0)) return;
    if (index <= (first.get(group)?.index ?? Infinity)) first.set(group, record);
    if (index >= (last.get(group)?.index ?? 0)) last.set(group, record);
  });
  return [...first.values(), ...last.values()];
}
