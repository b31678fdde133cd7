/**
 * The group of each key, as far as this node has applied the groups' logs. A route may be out of date: the group
 * then says so, which costs a hop and never a lock [M2].
 */
import { present } from "../base/assert.ts";
import { groupOfHashSlot, groupOfKey, HASH_SLOTS } from "../base/hash-slot.ts";
import type { GroupId } from "../base/ids.ts";
import type { KeySlot } from "../base/key-slots.ts";
import { keySlot, KeySlots, namespaceOf } from "../base/key-slots.ts";
import type { ClusterMap } from "../machine/cluster-map.ts";
import { decodeMap } from "../machine/cluster-map.ts";
import type { Machine } from "../machine/machine.ts";
import { databaseOf, slotsOf } from "../machine/operations/table.ts";
import type { Operation } from "../machine/operation.ts";
import type { GroupReplica } from "../replica/group-replica.ts";

/** Stands for a group where the keys belong to several, or are on their way from one to another. */
export const NO_GROUP = -1;

export class Routes {
  readonly #groups: readonly GroupReplica[];
  #foundingGroups = 1;
  #version = 0;
  /** By namespace, made when it is asked for. */
  readonly #owners = new Map<number, Int16Array>();
  #claims: { readonly owned: KeySlots; readonly contested: KeySlots } | null = null;
  #map: { readonly text: string; readonly map: ClusterMap } | null = null;

  constructor(groups: readonly GroupReplica[]) {
    this.#groups = groups;
  }

  /** True once any slot is known to have left the group that it was in at first. */
  get hasMoved(): boolean {
    return this.#version !== 0;
  }

  get foundingGroups(): number {
    return this.#foundingGroups;
  }

  /** Another one whenever a route has changed. */
  get version(): number {
    return this.#version;
  }

  get map(): ClusterMap {
    const text = this.#first.document("cluster-map");
    if (this.#map?.text !== text) this.#map = { text, map: decodeMap(text, this.#foundingGroups) };
    return this.#map.map;
  }

  /** Slots that two groups seem to own, since this node has applied more of one log than of the other. */
  get contested(): KeySlots {
    return this.#claimed().contested;
  }

  /** True when each slot has one owner: none is on its way. */
  get isWhole(): boolean {
    const { owned, contested } = this.#claimed();
    return owned.size === KeySlots.ALL.size && contested.size === 0;
  }

  /** To be called when a group was added, or may own other slots. */
  refresh(): void {
    let version = 0;
    for (const { machine } of this.#groups) version += machine.ownership.facts.version;
    this.#foundingGroups = this.#first.ownership.foundingGroups;
    if (version === this.#version) return;
    this.#version = version;
    this.#owners.clear();
    this.#claims = null;
  }

  /** False for {@link NO_GROUP}, and for a group that this node has no replica of yet. */
  knows(group: GroupId): boolean {
    return group !== NO_GROUP && group < this.#groups.length;
  }

  groupOf(db: number, key: string): GroupId {
    if (this.hasMoved) return this.groupOfSlot(keySlot(db, key));
    return groupOfKey(key, this.#foundingGroups);
  }

  groupOfSlot(slot: KeySlot): GroupId {
    if (!this.hasMoved) return groupOfHashSlot(slot % HASH_SLOTS, this.#foundingGroups);
    const namespace = Math.floor(slot / HASH_SLOTS);
    const owners = this.#owners.get(namespace) ?? this.#findOwners(namespace);
    return owners[slot % HASH_SLOTS] ?? NO_GROUP;
  }

  groupOfKeys(db: number, keys: readonly string[]): GroupId {
    if (!this.hasMoved && this.#foundingGroups === 1) return 0;
    return this.groupOfSlots(
      keys.map((key) => keySlot(db, key)),
      db,
    );
  }

  groupOfOperation(operation: Operation): GroupId {
    if (!this.hasMoved && this.#foundingGroups === 1) return 0;
    return this.groupOfSlots(slotsOf(operation), databaseOf(operation));
  }

  /** Without any slot it is the group of the first one of the database, which may own all of them. */
  groupOfSlots(slots: readonly KeySlot[], db: number): GroupId {
    const group = this.groupOfSlot(slots[0] ?? namespaceOf(db) * HASH_SLOTS);
    return slots.every((slot) => this.groupOfSlot(slot) === group) ? group : NO_GROUP;
  }

  ownedBy(group: GroupId): KeySlots {
    return this.#groups[group]?.machine.ownership.slots ?? KeySlots.NONE;
  }

  /** Checks whether the group owns every hash slot of the database. */
  ownsDatabase(group: GroupId, db: number): boolean {
    const slots = this.ownedBy(group);
    return (
      slots.size === KeySlots.ALL.size || slots.inNamespace(namespaceOf(db)).size === HASH_SLOTS
    );
  }

  get #first(): Machine {
    return present(this.#groups[0], "there is a first group").machine;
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

  #findOwners(namespace: number): Int16Array {
    const owners = new Int16Array(HASH_SLOTS).fill(NO_GROUP);
    const base = namespace * HASH_SLOTS;
    const fill = (slots: KeySlots, group: GroupId): void => {
      for (const [from, to] of slots.inNamespace(namespace).ranges()) {
        owners.fill(group, from - base, to - base);
      }
    };
    for (const { id } of this.#groups) fill(this.ownedBy(id), id);
    fill(this.contested, NO_GROUP);
    this.#owners.set(namespace, owners);
    return owners;
  }
}
