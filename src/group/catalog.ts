/** The cluster-wide records in group 0. Every node has a replica of that group, so they can be read synchronously. */
import type { Roster } from "../base/identity/roster.ts";
import type { TenantRecord } from "../machine/access/tenants.ts";
import type { UserRecord } from "../machine/access/users.ts";

export interface Catalog {
  /** Records are immutable: a change replaces the record, so callers can compare by identity. */
  user(name: string): UserRecord | null;
  /** The names of the users stored in group 0, sorted. */
  userNames(): readonly string[];
  tenant(name: string): TenantRecord | null;
  tenantNames(): readonly string[];
  /** The encoded cluster map. `Routes.map` caches the decoded form. */
  readonly clusterMap: string;
  /** The encoded history options of all nodes; empty if history was never on. */
  readonly historyOptions: string;
  /** The encoded secrets of the history, see `machine/history/secrets.ts`. Never show them. */
  readonly historySecrets: string;
  /** The wall time of the last completed backup, or 0. */
  readonly lastBackupMs: number;
  /** The encoded token counters of all groups, as last recorded; see `machine/abandon/counter-mark.ts`. */
  readonly counterMark: string;
  /** The members' data directory ids. It is the same object until the roster changes. */
  readonly roster: Roster;
  /** The `replaces` of {@link roster}, which is cheap enough to read for each command. */
  readonly replaces: readonly string[];
  /** The highest node ID that PAXOS.NEWID has reserved, or 0. */
  readonly reservedNodeId: number;
  /** This object is replaced whenever SCRIPT FLUSH is applied, or may have been applied. */
  readonly scriptGeneration: object;
  /** The number of groups with which the cluster was bootstrapped. */
  readonly foundingGroups: number;
  /** The highest feature level that this node may use. It is below {@link releaseLevel} while an upgrade is held. */
  readonly supportedLevel: number;
  /** The feature level that PAXOS.UPGRADE HOLD keeps, or 0. */
  readonly heldLevel: number;
  /** The highest feature level that this node can apply. */
  readonly releaseLevel: number;
  /** The memory limit of a group whose log entries specify none. */
  readonly defaultBytesMax: number;
}
