/**
 * Maps keys to groups, based on the groups' summaries. A route may be stale. The group then rejects the request, which
 * costs a retry but can never cause a double grant [M2].
 */
import { groupOfHashSlot, groupOfKey, HASH_SLOTS } from "../base/slots/hash-slot.ts";
import type { GroupId } from "../base/ids.ts";
import type { KeySlot } from "../base/slots/key-slots.ts";
import { keySlot, KeySlots, namespaceOf, NAMESPACES } from "../base/slots/key-slots.ts";
import type { ErrorReply } from "../base/reply.ts";
import type { Catalog } from "../group/catalog.ts";
import type { Group } from "../group/group.ts";
import { findGroup } from "../group/group.ts";
import type { ClusterMap, ForeignPart } from "../machine/cluster/cluster-map.ts";
import { decodeMap } from "../machine/cluster/cluster-map.ts";
import { clusterOfDefaultDatabases } from "../machine/split/default-databases.ts";
import { foreignParts } from "../machine/split/sides.ts";
import { wrongCluster } from "../machine/error-replies.ts";
import { withTlsAddresses } from "../machine/replies/result-encoding.ts";
import { databaseOf, slotsOf, soleSlotOf } from "../machine/operations/table.ts";
import type { Operation } from "../machine/operation.ts";

/** Returned instead of a group if the keys belong to several groups or are being moved. */
export const NO_GROUP = -1;

/** Marks a slot whose owner has not been looked up since the routes changed. */
const UNRESOLVED = -2;

export class Routes {
  /** The splits that this node has carried out. The map can be ahead of this list. */
  foreign: readonly ForeignPart[] = [];
  /** The abandoned groups that this node has stopped using. */
  abandoned: readonly GroupId[] = [];
  #foreignByNamespace: readonly (ForeignPart | undefined)[] = [];
  /** The versions of the groups that were abandoned or taken away by splits, so that {@link version} keeps increasing. */
  #foreignVersion = 0;
  readonly #groups: readonly Group[];
  readonly #catalog: Catalog;
  #foundingGroups = 1;
  #version = 0;
  /** Caches the owner of each hash slot, by namespace. */
  readonly #owners = new Map<number, Int16Array>();
  #claims: { readonly owned: KeySlots; readonly contested: KeySlots } | null = null;
  #map: { readonly json: string; readonly map: ClusterMap } | null = null;

  constructor(groups: readonly Group[], catalog: Catalog) {
    this.#groups = groups;
    this.#catalog = catalog;
  }

  /** True once a slot is known to have left its initial group. */
  get hasMoved(): boolean {
    return this.#version !== 0;
  }

  get foundingGroups(): number {
    return this.#foundingGroups;
  }

  /** Changes whenever a route changes. */
  get version(): number {
    return this.#version;
  }

  get map(): ClusterMap {
    const json = this.#catalog.clusterMap;
    if (this.#map?.json !== json) this.#map = { json, map: decodeMap(json, this.#foundingGroups) };
    return this.#map.map;
  }

  /** The slots that two groups claim, because one of their summaries is older than the other. */
  get contested(): KeySlots {
    return this.#claimed().contested;
  }

  /** True if every slot has exactly one owner, so no move is in transit. */
  get isWhole(): boolean {
    const { owned, contested } = this.#claimed();
    const foreignSlots = HASH_SLOTS * this.foreign.flatMap(({ namespaces }) => namespaces).length;
    return owned.size + foreignSlots === KeySlots.ALL.size && contested.size === 0;
  }

  /** Call this when a group has been added or its slots may have changed. */
  refresh(): void {
    let version = this.#foreignVersion;
    for (const { summary } of this.#groups) version += summary.ownership.version;
    this.#foundingGroups = this.#catalog.foundingGroups;
    if (version === this.#version) return;
    this.#version = version;
    this.#owners.clear();
    this.#claims = null;
  }

  /** Call this after `removed` have been taken out of the list of groups. */
  separate(parts: readonly ForeignPart[], removed: readonly Group[]): void {
    this.foreign = parts;
    this.#foreignByNamespace = Array.from({ length: NAMESPACES }, (_, namespace) =>
      parts.find(({ namespaces }) => namespaces.includes(namespace)),
    );
    this.#remove(removed);
  }

  /** Call this after the group has been taken out of the list of groups. It is absent if this node has not added it yet. */
  abandon(id: GroupId, removed: Group | undefined): void {
    this.abandoned = [...new Set([...this.abandoned, id])];
    this.#remove(removed === undefined ? [] : [removed]);
  }

  #remove(groups: readonly Group[]): void {
    for (const { summary } of groups) this.#foreignVersion += summary.ownership.version + 1;
    this.refresh();
  }

  foreignPartOf(namespace: number): ForeignPart | undefined {
    return this.foreign.length === 0 ? undefined : this.#foreignByNamespace[namespace];
  }

  /** Returns the error for a database that a split has given to another cluster, or null [X1]. */
  databaseError(db: number): ErrorReply | null {
    const namespace = namespaceOf(db);
    // A cluster that was restored from the new cluster of a split lacks the default databases too.
    const part =
      this.foreignPartOf(namespace) ??
      (namespace === 0 ? clusterOfDefaultDatabases(this.#catalog) : undefined);
    if (part === undefined) return null;
    return wrongCluster(namespace === 0 ? "the default databases" : "this tenant", part);
  }

  userError(name: string): ErrorReply | null {
    const part = this.foreign.find(({ users }) => users.includes(name));
    return part === undefined ? null : wrongCluster(`user ${name}`, part);
  }

  /** Rewrites an error that points to another cluster, so that it names that cluster's TLS addresses. */
  tlsError(error: ErrorReply): ErrorReply {
    const other = clusterOfDefaultDatabases(this.#catalog);
    return withTlsAddresses(error, [...foreignParts(this.map), ...(other ? [other] : [])]);
  }

  tenantError(name: string): ErrorReply | null {
    const part = this.foreign.find(({ tenants }) => tenants.includes(name));
    return part === undefined ? null : wrongCluster(`tenant ${name}`, part);
  }

  /** Returns false for {@link NO_GROUP}, for an abandoned or foreign group, and for one that this node has not added yet. */
  knows(group: GroupId): boolean {
    return group !== NO_GROUP && findGroup(this.#groups, group) !== undefined;
  }

  groupOf(db: number, key: string): GroupId {
    if (this.hasMoved) return this.groupOfSlot(keySlot(db, key));
    return groupOfKey(key, this.#foundingGroups);
  }

  groupOfSlot(slot: KeySlot): GroupId {
    if (!this.hasMoved) return groupOfHashSlot(slot % HASH_SLOTS, this.#foundingGroups);
    const namespace = Math.floor(slot / HASH_SLOTS);
    const owner = this.#owners.get(namespace)?.[slot % HASH_SLOTS] ?? UNRESOLVED;
    return owner === UNRESOLVED ? this.#resolve(namespace, slot) : owner;
  }

  groupOfKeys(db: number, keys: readonly string[]): GroupId {
    if (!this.hasMoved && this.#foundingGroups === 1) return 0;
    if (keys.length === 1) return this.groupOfSlot(keySlot(db, keys[0] as string));
    return this.groupOfSlots(
      keys.map((key) => keySlot(db, key)),
      db,
    );
  }

  groupOfOperation(operation: Operation): GroupId {
    if (!this.hasMoved && this.#foundingGroups === 1) return 0;
    const sole = soleSlotOf(operation);
    if (sole >= 0) return this.groupOfSlot(sole);
    return this.groupOfSlots(slotsOf(operation), databaseOf(operation));
  }

  /** For an empty list, returns the owner of the database's first slot, which may own the whole database. */
  groupOfSlots(slots: readonly KeySlot[], db: number): GroupId {
    const group = this.groupOfSlot(slots[0] ?? namespaceOf(db) * HASH_SLOTS);
    return slots.every((slot) => this.groupOfSlot(slot) === group) ? group : NO_GROUP;
  }

  ownedBy(group: GroupId): KeySlots {
    return findGroup(this.#groups, group)?.summary.slots ?? KeySlots.NONE;
  }

  /** Checks whether the group owns every hash slot of the database. */
  ownsDatabase(group: GroupId, db: number): boolean {
    return this.ownedBy(group).sizeIn(namespaceOf(db)) === HASH_SLOTS;
  }

  #claimed(): { readonly owned: KeySlots; readonly contested: KeySlots } {
    if (this.#claims !== null) return this.#claims;
    let owned = KeySlots.NONE;
    let contested = KeySlots.NONE;
    for (const { id } of this.#groups) {
      contested = contested.union(owned.intersection(this.ownedBy(id)));
      owned = owned.union(this.ownedBy(id));
    }
    this.#claims = { owned, contested };
    return this.#claims;
  }

  #resolve(namespace: number, slot: KeySlot): GroupId {
    const [first, second] = this.#groups.filter(({ summary }) => summary.slots.has(slot));
    const owner = first === undefined || second !== undefined ? NO_GROUP : first.id;
    const owners = this.#owners.get(namespace) ?? new Int16Array(HASH_SLOTS).fill(UNRESOLVED);
    this.#owners.set(namespace, owners);
    owners[slot % HASH_SLOTS] = owner;
    return owner;
  }
}
