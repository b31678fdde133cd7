/** Reads a copy of a cluster from the data directories of stopped nodes. The newest replica of each group is used. */
import { buildCopy, clusterIdOf, type CopySource } from "../../backup/build-copy.ts";
import type { ClusterCopy, GroupSnapshot } from "../../backup/copy.ts";
import { CopyError } from "../../backup/copy.ts";
import { newerSnapshot, survivorSnapshots } from "../../backup/survivor.ts";
import { present } from "../../base/assert.ts";
import type { GroupId } from "../../base/ids.ts";
import type { AcceptedRecord } from "../../base/ports.ts";
import { machineCommands } from "../../commands/machine-commands.ts";
import { REDIS_VERSION } from "../../commands/redis-version.ts";
import { createLuaEngine } from "../../machine/script/engine.ts";
import { foundingMember } from "../../node/cluster.ts";
import { loadLua } from "../../node/load-lua.ts";
import { newMachine } from "../../node/recovery.ts";
import { isMembersValue } from "../../paxos/members.ts";
import { readStoppedFolder, type StoppedFolder } from "../../storage/read-only.ts";

/** Adds the name of the source to the errors of `read`. */
type Naming = <T>(source: string, read: () => T | Promise<T>) => Promise<T>;

export async function readDirectories(
  paths: readonly string[],
  naming: Naming,
): Promise<ClusterCopy> {
  const scripts = createLuaEngine(await loadLua(), { redisVersion: REDIS_VERSION });
  let founders = "";
  const read = (folder: StoppedFolder): CopySource & { readonly initialMembers: string } => {
    const { clusterId, groups, initialMembers } = folder.meta;
    const parts = { groups, scripts, commands: machineCommands };
    const snapshots = survivorSnapshots(
      folder.recovery,
      (id) => newMachine(parts, id),
      checkpointedEntries(folder),
    );
    const source = { clusterId, foundingGroups: groups, snapshots };
    return { ...source, initialMembers, clusterId: clusterIdOf(source) };
  };
  const newest = new Map<GroupId, GroupSnapshot>();
  let first: CopySource | undefined;
  for (const path of paths) {
    const source = await naming(path, () => readStoppedFolder(path, read));
    first ??= source;
    if (source.clusterId !== first.clusterId) {
      throw new CopyError(
        `${path} belongs to cluster ${source.clusterId}, but ${paths[0]} to ${first.clusterId}`,
      );
    }
    // Many clusters have the default ID. A node that has joined later does not know the initial members.
    founders ||= source.initialMembers;
    if (
      source.foundingGroups !== first.foundingGroups ||
      !["", founders].includes(source.initialMembers)
    ) {
      throw new CopyError(
        `${path} belongs to another cluster with the same ID, because it was bootstrapped with other --peers or --groups than the directories before it`,
      );
    }
    for (const snapshot of source.snapshots) {
      newest.set(snapshot.id, newerSnapshot(newest.get(snapshot.id) ?? snapshot, snapshot));
    }
  }
  const combined = { ...present(first, "a path is given"), snapshots: [...newest.values()] };
  const copy = await naming(paths.join(", "), () => buildCopy(combined));
  // Only a checkpoint or a membership change lists the members.
  if (copy.members.length > 0 || founders === "") return copy;
  return { ...copy, members: founders.split(",").map(foundingMember) };
}

/**
 * A checkpoint has no wall time. The entries that it replaced have one, and usually are still in a log file. Returns the
 * first and the last of them for each group.
 */
function checkpointedEntries({ recovery, visitLogFiles }: StoppedFolder): AcceptedRecord[] {
  const first = new Map<GroupId, AcceptedRecord>();
  const last = new Map<GroupId, AcceptedRecord>();
  visitLogFiles((record) => {
    const { group, slot, value } = record;
    if (value.length === 0 || isMembersValue(value)) return;
    if (slot > (recovery.checkpoint(group)?.appliedSlot ?? 0)) return;
    if (slot <= (first.get(group)?.slot ?? Infinity)) first.set(group, record);
    if (slot >= (last.get(group)?.slot ?? 0)) last.set(group, record);
  });
  return [...first.values(), ...last.values()];
}
