/** The key slots that a group owns at this point of its log, and what it remembers of packets. */
import { HASH_SLOTS, slotsOfGroup } from "../../base/hash-slot.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import type { SlotBounds } from "../../base/key-slots.ts";
import { keySlot, KeySlots, namespaceOf } from "../../base/key-slots.ts";
import type { Documents } from "../documents.ts";

/** A packet that has left the group, and was neither forgotten nor taken back yet. */
export interface Outgoing {
  /** Counts the packets of the group, from 1. */
  readonly number: number;
  readonly to: GroupId;
  readonly slots: SlotBounds;
  /** The move of the cluster map that it belongs to; 0 for a tie, and from a group that is being emptied. */
  readonly move: number;
}

/** The newest packet of another group that was taken or refused here. That group has no earlier one any more. */
export interface Verdict {
  readonly number: number;
  readonly isTaken: boolean;
}

export interface OwnershipFacts {
  /** Rises each time slots leave or enter; 0 while the group has those that it was founded with. */
  readonly version: number;
  readonly slots: SlotBounds;
  /** How many groups were open as slots last left or entered. */
  readonly groups: number;
  /** Added to the log index for the versions of LOCK.WATCH, which must rise through a move [M4]. */
  readonly versionBase: number;
  /** No slots leave through this group time. */
  readonly pausedUntilMs: Millis;
  /** The numbers of the last packet that left, and of the last one that came back. */
  readonly sent: number;
  readonly returned: number;
  readonly outgoing: Outgoing | null;
  /** By the group that sent the packet. */
  readonly verdicts: Readonly<Record<GroupId, Verdict>>;
}

export class Ownership {
  readonly group: GroupId;
  /** How many groups the cluster was founded with. A later one begins without slots. */
  readonly foundingGroups: number;
  readonly #documents: Documents;
  #facts: OwnershipFacts;
  #slots: KeySlots;

  constructor(documents: Documents, group: GroupId, foundingGroups: number) {
    this.#documents = documents;
    this.group = group;
    this.foundingGroups = foundingGroups;
    this.#slots =
      group < foundingGroups
        ? KeySlots.ofHashSlots(...slotsOfGroup(group, foundingGroups))
        : KeySlots.NONE;
    this.#facts = {
      ...{ version: 0, slots: this.#slots.bounds, groups: foundingGroups, versionBase: 0 },
      ...{ pausedUntilMs: 0, sent: 0, returned: 0, outgoing: null, verdicts: {} },
    };
  }

  get facts(): OwnershipFacts {
    return this.#facts;
  }

  get slots(): KeySlots {
    return this.#slots;
  }

  /** True once slots have left or entered: from then on a request may come to the wrong group. */
  get hasMoved(): boolean {
    return this.#facts.version !== 0;
  }

  get ownsEverything(): boolean {
    return this.#slots.size === KeySlots.ALL.size;
  }

  owns(db: number, key: string): boolean {
    return this.ownsEverything || this.#slots.has(keySlot(db, key));
  }

  /** The part of the hash slots of a database that the group owns, from 0 to 1. */
  partOf(db: number): number {
    return this.ownsEverything ? 1 : this.#slots.inNamespace(namespaceOf(db)).size / HASH_SLOTS;
  }

  change(changes: Partial<OwnershipFacts>): void {
    this.#take({ ...this.#facts, ...changes });
    this.#documents.set("ownership", JSON.stringify(this.#facts));
  }

  /** The rows of a checkpoint are all there. */
  restored(): void {
    const text = this.#documents.get("ownership");
    if (text !== "") this.#take(JSON.parse(text) as OwnershipFacts);
  }

  #take(facts: OwnershipFacts): void {
    if (facts.slots !== this.#slots.bounds) this.#slots = new KeySlots(facts.slots);
    this.#facts = facts;
  }
}
