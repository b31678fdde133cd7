/**
 * A *copy* is the state of a cluster as restore reads it, from a backup file or from the data directories of
 * surviving nodes. It never contains the latest grants, and its groups were copied at slightly different times.
 */
import type { GroupId, Millis, LogIndex, WallMillis } from "../base/ids.ts";
import type { KeySlots } from "../base/slots/key-slots.ts";
import { isMalformed, malformation } from "../base/encoding/malformed.ts";
import type { Hashes, RowWrite } from "../base/ports.ts";
import type { ClusterMap } from "../machine/cluster/cluster-map.ts";
import type { DocumentName } from "../machine/checkpoint/documents.ts";
import type { PacketHead, PacketRow } from "../machine/moves/packet.ts";
import type { ClusterRecord } from "../machine/access/records.ts";
import type { CounterFloor } from "../machine/restore/fields.ts";
import type { Script } from "../machine/script/script-cache.ts";
import type { Member } from "../paxos/members.ts";

/** The checkpoint of one group, from which a copy is built. */
export interface GroupSnapshot {
  readonly id: GroupId;
  readonly appliedIndex: LogIndex;
  /** The snapshot has every write that was acknowledged before this time. 0 if no such time is known. */
  readonly wallMs: WallMillis;
  /** See `wire/state-codec.ts`. */
  readonly meta: Uint8Array;
  /** By ascending row id. It is iterated several times. */
  readonly rows: Iterable<RowWrite>;
  readonly omission?: Omission;
  /** The level at which the state was written, if the frozen machine has raised it since. */
  readonly oldLevel?: number | undefined;
}

export type Checkpoint = Pick<GroupSnapshot, "appliedIndex" | "meta" | "rows" | "oldLevel">;

/** The end of a survivor's log that a copy leaves out, because its first entry is missing or cannot be applied [R4]. */
export interface Omission {
  readonly group: GroupId;
  readonly first: LogIndex;
  readonly last: LogIndex;
  readonly operations: number;
  /** The longest lease that those operations request. Another node may have granted it. */
  readonly leaseMs: Millis;
  /** If true, {@link leaseMs} may miss a lease that a script requests. */
  readonly hasScripts: boolean;
  /** The error of the first entry. Null if it is missing, or contradicts an uncommitted entry of another leader. */
  readonly failure: string | null;
}

export interface CopiedGroup {
  readonly id: GroupId;
  readonly appliedIndex: LogIndex;
  /** See {@link GroupSnapshot.wallMs}. */
  readonly wallMs: WallMillis;
  /** The level at which the state was written. */
  readonly level: number;
  readonly tokenEpoch: number;
  readonly tokenCounter: number;
  readonly nextRow: number;
  /** The version that LOCK.WATCH reported. */
  readonly lockVersion: number;
}

/** The slots of one group, or of one transfer between groups. Row ids and times are comparable only within a part. */
export interface CopyPart extends Pick<
  PacketHead,
  "nowMs" | "nextRow" | "tokenEpoch" | "tokenCounter" | "lockVersion"
> {
  /** The group that owned or sent the slots. */
  readonly group: GroupId;
  readonly slots: KeySlots;
  /** True for the packet of an old state, whose rows a migration leaves as they are. Any collection may be a lock. */
  readonly hasUnmarkedLocks?: boolean;
  /**
   * Decodes the rows of these slots and all sessions of the part, by ascending row id. Each call returns new objects.
   * Keys that were flushed, or belong to a deleted tenant, are left out. Overdue keys are not. A caller that needs
   * no string keys can say so, which may save decoding them.
   */
  rows(wanted?: { readonly needsStrings: false }): Iterable<PacketRow>;
}

/** The contents of one namespace: that of a tenant, or namespace 0. */
export interface NamespaceContents {
  readonly keys: number;
  readonly locks: number;
  /** The longest lease that was granted or requested, plus the longest lock delay. Later leases may have been longer. */
  readonly longestLeaseMs: Millis;
  readonly longestDelayMs: Millis;
}

export interface ClusterCopy {
  /** Computes the identities that derive from the copy. */
  readonly hashes: Hashes;
  readonly clusterId: string;
  /** The earliest {@link CopiedGroup.wallMs}. Any later write may be missing. 0 if the time is unknown. */
  readonly wallMs: WallMillis;
  /** The highest feature level of all groups. */
  readonly level: number;
  /** By ascending id. It includes groups without slots, because their token counters matter too. */
  readonly groups: readonly CopiedGroup[];
  /**
   * The counters of {@link groups}, the floors of abandoned groups and, for missing groups, the counter mark. The token
   * floor starts from the highest.
   */
  readonly counters: readonly CounterFloor[];
  /** No group, not even a missing one, had higher {@link counters} at this time. 0 if no such time is known. */
  readonly countersMs: WallMillis;
  /** The groups that no survivor hosted, or that a partial backup left out. */
  readonly missingGroups: readonly GroupId[];
  readonly omissions: readonly Omission[];
  /** The slots of the cluster that are in no part. */
  readonly missingSlots: KeySlots;
  /** The nodes and their peer addresses. Empty if the copy does not know them. */
  readonly members: readonly Member[];
  /** The client address from which a backup was taken. Empty for other copies. */
  readonly address: string;
  readonly map: ClusterMap;
  /** The documents of group 0, which include the replicated settings. */
  readonly documents: ReadonlyMap<DocumentName, string>;
  readonly users: ReadonlyMap<string, ClusterRecord>;
  /** The fields, which include the limits, are listed in `commands/access/tenant.ts`. */
  readonly tenants: ReadonlyMap<string, ClusterRecord>;
  /** The cached scripts of all groups, once per owner. */
  readonly scripts: readonly Pick<Script, "sha" | "body" | "owner" | "loaded">[];
  /** By namespace. Empty namespaces are left out. */
  readonly contents: ReadonlyMap<number, NamespaceContents>;
  /** The highest {@link NamespaceContents.longestLeaseMs}, {@link Omission.leaseMs} or rest of an earlier restore's freeze. */
  readonly longestLeaseMs: Millis;
  readonly longestDelayMs: Millis;
  /** No slot is in two parts. */
  readonly parts: readonly CopyPart[];
}

export function isPartial({ missingGroups, missingSlots }: ClusterCopy): boolean {
  return missingGroups.length + missingSlots.size > 0;
}

/** A copy cannot be read. The message is one line for an operator, and does not name the file. */
export class CopyError extends Error {
  override readonly name = "CopyError";
}

export function damagedGroup(id: GroupId, reason: string): CopyError {
  return new CopyError(`the data of group ${id} is damaged: ${reason}`);
}

/** Runs `read`, and reports data that it cannot interpret as a {@link CopyError}. */
export function interpreting<T>(read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (!isMalformed(cause)) throw cause;
    throw new CopyError(`the data has valid checksums, but is malformed (${malformation(cause)})`, {
      cause,
    });
  }
}
