/**
 * Tracks the key slots that a group owns at the current point of its log, and the batches of slots (packets) that it
 * has sent and received.
 */
import { HASH_SLOTS, slotsOfGroup } from "../../base/slots/hash-slot.ts";
import type { GroupId, Millis, LogIndex } from "../../base/ids.ts";
import type { EncodedSlots } from "../../base/slots/key-slots.ts";
import { keySlot, KeySlots, namespaceOf } from "../../base/slots/key-slots.ts";
import type { Documents } from "../checkpoint/documents.ts";

/** A batch of slots that has left the group, and whose transfer has been neither completed nor undone yet. */
export interface Outgoing {
  /** The sequence number of this transfer among those that the group has sent, from 1. */
  readonly number: number;
  readonly to: GroupId;
  readonly slots: EncodedSlots;
  /**
   * The id of the move in the cluster map. It is 0 when a multi-key command caused the transfer, and when a closed
   * group is being emptied.
   */
  readonly move: number;
}

/**
 * Whether this group accepted the newest slot transfer from another group. That group has completed all its earlier
 * transfers.
 */
export interface Verdict {
  readonly number: number;
  readonly isTaken: boolean;
}

/** Stops a group from sending slots to the other side of a cluster split, see `split/seal.ts`. */
export interface Seal {
  readonly version: number;
  /** The groups to which no slots may be sent. */
  readonly closed: readonly GroupId[];
  /** The log index at which this version took effect. */
  readonly since: LogIndex;
}

export interface OwnershipFacts {
  /** Increases whenever slots leave or enter. It is 0 while the group has its initial slots. */
  readonly version: number;
  /** The number of open groups when slots last left or entered. */
  readonly groups: number;
  /** Added to the log index to form the versions of LOCK.WATCH, which must keep increasing across a move [M4]. */
  readonly versionBase: number;
  /** No slots leave until after this group time. */
  readonly pausedUntilMs: Millis;
  /** The sequence numbers of the last outgoing slot transfer, and of the last one that was refused and taken back. */
  readonly sent: number;
  readonly returned: number;
  readonly outgoing: Outgoing | null;
  /** For each source group, whether its newest slot transfer was accepted. */
  readonly verdicts: Readonly<Record<GroupId, Verdict>>;
  /** The id of the newest move that is known to have this group as its destination [B1]. Absent if there is none. */
  readonly fence?: number;
  /**
   * The groups that a split has closed to this group's slots. Absent until the first split. Only a local replica knows
   * it: leaders do not send it with their summaries.
   */
  readonly seal?: Seal;
  /** The abandoned groups and the abandon attempt of the latest `abandon-seal`. Only a local replica knows it. */
  readonly abandoned?: { readonly round: number; readonly groups: readonly GroupId[] };
}

type StoredOwnership = OwnershipFacts & { readonly slots: EncodedSlots };

/** Returns the ownership with which a group starts. A group that is added later starts without slots. */
export function foundingOwnership(
  group: GroupId,
  foundingGroups: number,
): { readonly facts: OwnershipFacts; readonly slots: KeySlots } {
  const slots =
    group < foundingGroups
      ? KeySlots.ofHashSlots(...slotsOfGroup(group, foundingGroups))
      : KeySlots.NONE;
  const facts = {
    ...{ version: 0, groups: foundingGroups, versionBase: 0 },
    ...{ pausedUntilMs: 0, sent: 0, returned: 0, outgoing: null, verdicts: {} },
  };
  return { facts, slots };
}

/** Decodes the document `ownership`. Returns null if it was never written. */
export function decodeOwnership(text: string): ReturnType<typeof foundingOwnership> | null {
  if (text === "") return null;
  const { slots, ...facts } = JSON.parse(text) as StoredOwnership;
  return { facts, slots: new KeySlots(slots) };
}

export class Ownership {
  readonly group: GroupId;
  /** The number of groups that the cluster was created with. Groups added later start without slots. */
  readonly foundingGroups: number;
  readonly #documents: Documents;
  #facts: OwnershipFacts;
  #slots: KeySlots;

  constructor(documents: Documents, group: GroupId, foundingGroups: number) {
    this.#documents = documents;
    this.group = group;
    this.foundingGroups = foundingGroups;
    const { facts, slots } = foundingOwnership(group, foundingGroups);
    this.#facts = facts;
    this.#slots = slots;
  }

  get facts(): OwnershipFacts {
    return this.#facts;
  }

  get slots(): KeySlots {
    return this.#slots;
  }

  /** True once slots have left or entered. From then on, a request may reach the wrong group. */
  get hasMoved(): boolean {
    return this.#facts.version !== 0;
  }

  get ownsEverything(): boolean {
    return this.#slots.size === KeySlots.ALL.size;
  }

  owns(db: number, key: string): boolean {
    return this.ownsEverything || this.#slots.has(keySlot(db, key));
  }

  /** Returns the fraction of a database's hash slots that the group owns, from 0 to 1. */
  partOf(db: number): number {
    return this.#slots.sizeIn(namespaceOf(db)) / HASH_SLOTS;
  }

  change(changes: Partial<OwnershipFacts>, slots = this.#slots): void {
    this.#facts = { ...this.#facts, ...changes };
    this.#slots = slots;
    const { version, ...rest } = this.#facts;
    // The order of the properties is part of the digest.
    this.#documents.set("ownership", () => JSON.stringify({ version, slots: slots.text, ...rest }));
  }

  /** Call this when all rows of a checkpoint have been restored. */
  restored(): void {
    const stored = decodeOwnership(this.#documents.get("ownership"));
    if (stored === null) return;
    this.#facts = stored.facts;
    this.#slots = stored.slots;
  }
}
