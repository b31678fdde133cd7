/**
 * Encodes packets. A packet carries all rows of some key slots from one group to another. It is stored as JSON in the
 * source's state and the destination's log, so every later release must be able to read it.
 */
import type { Millis, WallMillis } from "../../base/ids.ts";
import type { EncodedSlots } from "../../base/slots/key-slots.ts";
import type { HistorySettings } from "../history/settings.ts";
import type { StoredHorizons } from "../receipts/horizons.ts";
import type { KeyMarks } from "../receipts/key-marks.ts";
import type { WaitRecord } from "../receipts/wait-record.ts";
import type { MovedFreeze } from "../restore/restore-state.ts";
import type { RowFields, RowFormat } from "../checkpoint/row-fields.ts";
import type { StateRow } from "../checkpoint/state.ts";
import { ROW_FORMATS } from "../checkpoint/state.ts";
import type { SlotHistory } from "../watch/arrivals.ts";

/** The rows that belong to keys, and the sessions that those rows refer to. */
export type PacketRow = Exclude<
  StateRow,
  {
    readonly kind:
      | "script"
      | "tenant-script"
      | "reply-window"
      | "receipt"
      | "wait-receipt"
      | "element-answer"
      | "document"
      | "history"
      | "deletions"
      | "lost-session";
  }
>;

/** The reply is JSON. It is absent or null if it was too large to store. */
export type MovedReceipt = readonly [
  user: string,
  stream: string,
  offset: number,
  stamp: WallMillis,
  kinds: string,
  marks: KeyMarks,
  ranMs: Millis,
  reply?: string | null,
  wait?: WaitRecord,
];

export interface MovedReceipts {
  readonly horizons: StoredHorizons;
  /** Oldest first. */
  readonly receipts: readonly MovedReceipt[];
}

/**
 * The state of the source group when the slots left it. The destination raises its counters above these values [M4].
 */
export interface PacketHead {
  readonly slots: EncodedSlots;
  /** The memory that the rows count against the group's limit. */
  readonly bytes: number;
  readonly nowMs: Millis;
  readonly nextRow: number;
  readonly tokenEpoch: number;
  readonly tokenCounter: number;
  /** The version that LOCK.WATCH reports. */
  readonly lockVersion: number;
  /** The number of open groups. */
  readonly groups: number;
  /** Set only if a multi-key command caused the transfer: the database of that command. */
  readonly tiedFor?: number | undefined;
  /** The source group's encoded `VoteFence`, see `redlock-votes.ts`. Absent if stored below feature level 5. */
  readonly voteFence?: string | undefined;
  /**
   * The number of Redlock votes that make a lock in the source group, see `vote-tally.ts`. Absent if it counts no
   * votes.
   */
  readonly redlockQuorum?: number | undefined;
  /**
   * The source group's history settings. Absent if history was never on. A new group must record the moved locks before
   * its leader has configured it.
   */
  readonly history?: HistorySettings | undefined;
  /** The source group's step limit, see `step-limit.ts`. Absent unless it is raised. */
  readonly stepLimit?: number | undefined;
  /** The write freezes on the moved slots after a restore or abandon [R1]. Absent if there are none. */
  readonly holds?: readonly MovedFreeze[] | undefined;
  /** The receipts and horizons of the moved slots [S1]. Absent if there are none. */
  readonly receipts?: MovedReceipts | undefined;
  /** Lets the versions of missing keys survive the move [W2]. Absent below the feature `missingKeyVersions`. */
  readonly slotHistory?: SlotHistory | undefined;
  /** The names and fields of all tenants. A group without slots may have missed changes to them. */
  readonly tenants: readonly (readonly [string, readonly (readonly [string, string])[]])[];
}

export interface Packet extends PacketHead {
  readonly rows: readonly PacketRow[];
}

const FORMATS = ROW_FORMATS as unknown as Readonly<
  Record<PacketRow["kind"], RowFormat<never, PacketRow>>
>;

/** The values of the row that is being encoded. Sharing {@link COLLECT} saves several allocations per row. */
let collected: unknown[] = [];

const COLLECT = fieldsOf((value) => {
  collected.push(value);
  return value;
});

/**
 * Encodes rows as JSON arrays, separated by commas. Each array has the row's kind, followed by its fields in the order
 * of its format.
 */
export function encodePacketRows(rows: readonly PacketRow[]): string {
  const arrays = rows.map((row) => {
    collected = [row.kind];
    FORMATS[row.kind](COLLECT, row);
    return collected;
  });
  return JSON.stringify(arrays).slice(1, -1);
}

/** Encodes a batch of moving slots. `rows` are results of {@link encodePacketRows}, in any order. */
export function encodePacket(head: PacketHead, rows: readonly string[]): string {
  return `[${JSON.stringify(head)},[${rows.join(",")}]]`;
}

export function decodePacket(text: string): Packet {
  const [head, encoded] = JSON.parse(text) as readonly [PacketHead, readonly unknown[][]];
  let values: readonly unknown[] = [];
  let next = 0;
  const fields = fieldsOf(<T>() => values[next++] as T);
  const rows = encoded.map((row) => {
    values = row;
    next = 1;
    return FORMATS[row[0] as PacketRow["kind"]](fields, {} as never);
  });
  return { ...head, rows };
}

/** Returns an implementation of `RowFields` that treats every field as a single JSON value. */
function fieldsOf(take: <T>(value: T) => T): RowFields {
  const second = <T>(_how: unknown, value: T): T => take(value);
  return {
    varint: take,
    number: take,
    text: take,
    // An empty string is not encoded. When a row is decoded, the argument and a missing value are both undefined.
    lastText: (value) => (value === "" ? value : (take<string | undefined>(value) ?? "")),
    texts: take,
    db: take,
    node: take,
    optionalNode: take,
    word: second,
    flag: second,
    part: second,
    optionalPart: second,
    replies: second,
  };
}
