/** Restores each group from its last checkpoint and its log at startup. */
import { assert } from "../base/assert.ts";
import { latin1 } from "../base/encoding/bytes.ts";
import type { GroupId, NodeId, LogIndex } from "../base/ids.ts";
import { DISTANT_MS, WINDOW_ENTRIES } from "../base/limits.ts";
import type { AcceptedRecord, Recovery } from "../base/ports.ts";
import type { Prng } from "../base/prng.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import { isMalformed, malformation } from "../base/encoding/malformed.ts";
import { decodeMap, foundedGroups, foundersOf } from "../machine/cluster/cluster-map.ts";
import { FEATURE_LEVEL, levelRefusal } from "../machine/feature-level.ts";
import type { MachineOptions } from "../machine/machine.ts";
import { Machine } from "../machine/machine.ts";
import type { MachineCommands, ScriptEngine } from "../machine/script/port.ts";
import { groupStateBytesMax } from "../machine/state-bytes.ts";
import { PaxosGroup } from "../paxos/group.ts";
import type { Member } from "../paxos/members.ts";
import { isMembersValue } from "../paxos/members.ts";
import type { GroupOptions } from "../paxos/options.ts";
import type { AbsentGroup, GroupSeed, RecoveredGroup } from "../replica/options.ts";
import { neverHosted } from "../replica/options.ts";
import { HASHES } from "../server/hashes.ts";
import { featureLevelOf } from "../wire/entry-codec.ts";
import { decodeGroupMeta, decodeStateRow, isNewerMeta } from "../wire/state-codec.ts";
import { StartError } from "./start-error.ts";

/** The inputs of a state machine that are not stored on disk. */
export interface MachineParts {
  /** See {@link MachineOptions.featureLevel}. */
  readonly featureLevel?: number;
  /** The number of groups that the cluster was bootstrapped with. */
  readonly groups: number;
  readonly scripts: ScriptEngine;
  readonly commands: MachineCommands;
  /** Lower limits, for tests. */
  readonly limits?: MachineOptions["limits"];
}

/** Creates an empty state machine, for a new group or for loading a snapshot. */
export function newMachine(parts: MachineParts, id: GroupId): Machine {
  const { featureLevel = FEATURE_LEVEL, groups, scripts, commands, limits = {} } = parts;
  return new Machine({
    hashes: HASHES,
    featureLevel,
    scripts,
    commands,
    limits,
    group: id,
    groups,
    stateBytesMax: groupStateBytesMax(groups),
  });
}

/** A recovered group, with the facts about its log that the node needs before it serves clients. */
export interface Recovered extends RecoveredGroup {
  /** True if log entries that are not applied yet may change users or their permissions. */
  readonly changesUsers: boolean;
}

/** Matches every command that changes users or tenants. A false match, such as a key name, only delays startup briefly. */
const CHANGES_USERS = /(?:set|del)user|tenant/i;

export interface RecoveryOptions {
  readonly id: GroupId;
  readonly self: NodeId;
  readonly recovery: Recovery;
  readonly machine: MachineParts;
  /** The members to use if there is no checkpoint: the bootstrap members, or none for a joining node. */
  readonly initialMembers: readonly Member[];
  /** The source of random election timeouts. Each group gets its own stream. */
  readonly random: Prng;
  /** Overrides the group's default Paxos options, such as its timeouts. */
  readonly paxos?: Omit<Partial<GroupOptions>, "self" | "members" | "random">;
}

/** The options that are the same for all groups. */
export type GroupParts = Omit<RecoveryOptions, "id" | "recovery" | "initialMembers">;

/** Recovers the cluster's initial groups, and the groups that the stored cluster map has added since. */
export function recoverGroups(
  options: Omit<RecoveryOptions, "id">,
): readonly (Recovered | AbsentGroup)[] {
  try {
    return recoverAll(options);
  } catch (cause) {
    if (!isMalformed(cause)) throw cause;
    // A bug would show on every node, so the advice must not be to replace them all.
    throw new StartError(
      "folder-damaged",
      `the data directory has valid checksums, but is malformed (${malformation(cause)}); keep it and report this. ` +
        "If the other nodes run, replace this node (see docs/operations.md)",
      { cause },
    );
  }
}

function recoverAll(options: Omit<RecoveryOptions, "id">): readonly (Recovered | AbsentGroup)[] {
  const first = recoverGroup({ ...options, id: 0 });
  const map = decodeMap(first.machine.inspect.document("cluster-map"), options.machine.groups);
  const count = foundedGroups(map);
  if (count > GROUPS_MAX)
    throw options.recovery.damage("the cluster map", "it has too many groups");
  if (options.recovery.groups > count) {
    throw options.recovery.damage(
      `group ${options.recovery.groups - 1}`,
      "it was never initialized",
    );
  }
  return Array.from({ length: count }, (_, id) => {
    if (id === 0) return first;
    const initialMembers =
      id < options.machine.groups ? options.initialMembers : foundersOf(map, id);
    const mark = options.recovery.dropped(id);
    // Rely only on the stored "dropped" marker, because the checkpointed cluster map may predate the drop [G1].
    if (mark !== null && options.recovery.checkpoint(id) === null) return { id, mark };
    const group = recoverGroup({ ...options, id, initialMembers });
    const { nextIndex, promised, members } = group.paxos;
    const isUsed =
      nextIndex > 1 || promised > 0 || members.some((member) => member.id === options.self);
    return isUsed || map.placement === undefined ? group : neverHosted(id);
  });
}

/** Creates a replica while the node is running: that of a new group, or one that starts from a snapshot. */
export function newGroup(
  options: GroupParts,
  { id, members, snapshot }: GroupSeed,
): RecoveredGroup {
  const { machine, promised } = snapshot ?? {
    machine: newMachine(options.machine, id),
    promised: 0,
  };
  const stored = { promised, accepted: [], appliedIndex: machine.appliedIndex };
  return { id, paxos: newPaxos({ ...options, id }, members, stored), machine };
}

function newPaxos(
  { id, self, random, paxos }: GroupParts & { readonly id: GroupId },
  members: readonly Member[],
  stored: ConstructorParameters<typeof PaxosGroup>[1],
): PaxosGroup {
  const own = { self, members, random: random.split(`group ${id}`) };
  const defaults = { window: WINDOW_ENTRIES, fastestMajority: true, distantMs: DISTANT_MS };
  return new PaxosGroup({ ...defaults, ...paxos, ...own }, stored);
}

/** Restores a group from its checkpoint, and loads its log without applying it. Throws if stored data is missing. */
export function recoverGroup(options: RecoveryOptions): Recovered {
  const { id, recovery } = options;
  const machine = newMachine(options.machine, id);
  const checkpoint = recovery.checkpoint(id);
  const appliedIndex = checkpoint === null ? 0 : checkpoint.appliedIndex;
  let members = options.initialMembers;
  if (checkpoint !== null) {
    if (isNewerMeta(checkpoint.meta)) {
      throw new StartError(
        "folder-has-newer-format",
        "the data directory has a checkpoint from a later release; start the newest release that the cluster has run",
      );
    }
    const meta = decodeGroupMeta(checkpoint.meta);
    assert(meta !== null, "the storage has verified the checkpoint's bytes");
    checkLevel(meta.machine.level, machine);
    // A checkpoint without members was written by an early version that supported only a single node.
    if (meta.members.length > 0) members = meta.members;
    machine.checkpoints.restoreMeta(meta.machine);
    recovery.rows(id, (row, bytes) => {
      const stateRow = decodeStateRow(bytes);
      assert(stateRow !== null, "the storage has verified the row's bytes");
      if (stateRow.row !== row || !machine.checkpoints.restoreRow(stateRow)) {
        throw recovery.damage(`row ${row} of group ${id}`, "it does not belong there");
      }
    });
    const fault = machine.checkpoints.finishRestore(appliedIndex);
    if (fault !== null) throw recovery.damage(`the state of group ${id}`, fault);
  }
  // An entry that was accepted again under a higher ballot appears again later in the log, and replaces the first.
  const accepted = new Map<LogIndex, AcceptedRecord>();
  recovery.log(id, (record) => {
    if (record.index <= appliedIndex) return;
    checkLevel(featureLevelOf(record.value), machine);
    accepted.set(record.index, record);
  });
  const changesMembers = [...accepted.values()].some(({ value }) => isMembersValue(value));
  if (isAlone(options.self, members) && !changesMembers) {
    checkGapless(options, appliedIndex, accepted);
  }
  const changesUsers =
    id === 0 &&
    [...accepted.values()].some(({ value }) => CHANGES_USERS.test(latin1(value, 0, value.length)));
  const stored = { promised: recovery.promise(id), accepted: [...accepted.values()], appliedIndex };
  // An earlier replica of the group may have promised more than it had written to the log [G1].
  stored.promised = Math.max(stored.promised, recovery.dropped(id)?.promised ?? 0);
  const paxos = newPaxos(options, members, stored);
  return { id, paxos, machine, changesUsers };
}

/** Throws if the data directory needs a higher feature level, because this release would apply its entries differently. */
function checkLevel(level: number, { featureLevel }: Machine): void {
  if (level <= featureLevel) return;
  const message = levelRefusal("the data directory", level, featureLevel);
  throw new StartError("folder-has-newer-format", message);
}

/**
 * A sole member accepts log entries in order, so a gap in its log means that data was lost. In a larger group, a gap is
 * normal: a majority of the other members has accepted the missing entry.
 */
function checkGapless(
  { id, recovery }: RecoveryOptions,
  appliedIndex: LogIndex,
  accepted: ReadonlyMap<LogIndex, AcceptedRecord>,
): void {
  for (let index = appliedIndex + 1; index <= appliedIndex + accepted.size; index += 1) {
    if (accepted.has(index)) continue;
    throw recovery.damage(`the log of group ${id}`, `log index ${index} is missing`);
  }
}

function isAlone(self: NodeId, members: readonly Member[]): boolean {
  return members.length === 1 && members[0]?.id === self;
}
