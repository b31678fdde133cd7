/** Lists the latest arrivals of slots in a group, because its deletion log lacks what happened to them elsewhere. */
import type { GroupId } from "../../base/ids.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { Documents } from "../checkpoint/documents.ts";

/** The limits of the list, which a checkpoint writes as a whole. The newest arrival is always kept. */
const ARRIVALS_MAX = 256;
const ARRIVALS_BYTES_MAX = 64 * 1024;

/** Positions in a deletion log, by database. A missing position is 0. */
export type Positions = Readonly<Record<number, number | undefined>>;

/** What the source group knows about the slots that it sends. This is a stored format. */
export interface SlotHistory {
  readonly group: GroupId;
  /** The source has had all the slots since it issued this row ID. */
  readonly arrivedRow: number;
  /** The source has deleted no key of the slots from these positions on. */
  readonly quietFrom: Positions;
}

/** This is a stored format. */
export interface Arrival {
  /** A row ID that the group issued at the arrival. */
  readonly row: number;
  /** See `KeySlots.text`. */
  readonly slots: string;
  /** The ends of the group's deletion log at the arrival. */
  readonly ends: Positions;
  /** Absent for slots from a backup, or from a group below the feature `missingKeyVersions`. */
  readonly source?: SlotHistory | undefined;
}

interface Listed {
  readonly arrival: Arrival;
  readonly line: string;
  readonly slots: KeySlots;
}

/** The document `arrivals` has the row of the newest forgotten arrival, and then one line of JSON per arrival. */
export class Arrivals {
  readonly #documents: Documents;
  #forgottenRow = 0;
  /** Oldest first. */
  #list: Listed[] = [];

  constructor(documents: Documents) {
    this.#documents = documents;
  }

  /** Any slot may have arrived at or before this row ID. */
  get forgottenRow(): number {
    return this.#forgottenRow;
  }

  /** The row ID of the newest arrival, or 0. */
  get latestRow(): number {
    return this.#list.at(-1)?.arrival.row ?? 0;
  }

  latestOf(slot: KeySlot): Arrival | undefined {
    return this.#list.findLast(({ slots }) => slots.has(slot))?.arrival;
  }

  add(slots: KeySlots, fields: Omit<Arrival, "slots">): void {
    const list = this.#list;
    const arrival = { ...fields, slots: slots.text };
    list.push({ arrival, line: JSON.stringify(arrival), slots });
    let bytes = list.reduce((sum, { line }) => sum + line.length, 0);
    while (list.length > ARRIVALS_MAX || (bytes > ARRIVALS_BYTES_MAX && list.length > 1)) {
      const oldest = list.shift() as Listed;
      bytes -= oldest.line.length;
      this.#forgottenRow = oldest.arrival.row;
    }
    const lines = [this.#forgottenRow, ...list.map(({ line }) => line)];
    this.#documents.set("arrivals", () => lines.join("\n"));
  }

  /** Call this when all rows of a checkpoint have been restored. */
  restored(): void {
    const [forgottenRow, ...lines] = this.#documents.get("arrivals").split("\n");
    this.#forgottenRow = Number(forgottenRow);
    this.#list = lines.map((line) => {
      const arrival = JSON.parse(line) as Arrival;
      return { arrival, line, slots: new KeySlots(arrival.slots) };
    });
  }
}
