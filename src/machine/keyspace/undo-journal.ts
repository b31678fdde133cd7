/**
 * The undo journal, which rolls back the keyspace changes of a script or transaction.
 *
 * Records are undone in reverse order. They reference removed items instead of copying them, so even undoing
 * FLUSHALL is cheap.
 */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import type { Database } from "./database.ts";
import type { Item } from "./item.ts";
import type { ContentChange } from "./value-type.ts";

export type UndoRecord =
  | { readonly kind: "created"; readonly item: Item }
  | { readonly kind: "removed"; readonly item: Item }
  | {
      readonly kind: "changed";
      readonly item: Item;
      readonly value: string;
      readonly client: ClientIdentity;
      readonly isPlain: boolean;
      readonly deadlineMs: Millis;
      readonly tokenEpoch: number;
      readonly tokenCounter: number;
      readonly sinceMs: Millis;
      readonly writtenMs: Millis;
    }
  | {
      readonly kind: "flushed";
      readonly db: number;
      readonly database: Database;
      readonly flushedBelow: number;
    }
  | {
      readonly kind: "element";
      readonly item: Item;
      readonly change: ContentChange;
      /** True if the change removes an ended lease. */
      readonly isPurge: boolean;
    }
  /** Notes a LOCK.RELEASE for `net-effect.ts`. Other records undo it. */
  | { readonly kind: "released"; readonly item: Item }
  /** A change to something other than a key, such as a lock queue, with its own undo function. */
  | { readonly kind: "other"; readonly undo: () => void };

export interface UndoJournal {
  readonly records: UndoRecord[];
  /** True for a single command, whose limits are checked at once. Only its new holders are judged at the end. */
  readonly isCommand: boolean;
  /** The size of the old values that the journal retains. */
  bytes: number;
  /** The usage at the start: of the group, and of the tenant if there is one. */
  readonly before: {
    readonly stateBytes: number;
    readonly tenantKeys: number;
    readonly tenantBytes: number;
  };
  /** The databases in which a write has exceeded a limit, so that the net effect must be checked. Null if none. */
  overdrawn: Set<number> | null;
  readonly nextRow: number;
  readonly tokenCounter: number;
  readonly expired: number;
}

/** The record that restores an item's fields as they are now. */
export function changeOf(item: Item): UndoRecord {
  return {
    kind: "changed",
    item,
    value: item.value,
    client: item.client,
    isPlain: item.isPlain,
    deadlineMs: item.deadlineMs,
    tokenEpoch: item.tokenEpoch,
    tokenCounter: item.tokenCounter,
    sinceMs: item.sinceMs,
    writtenMs: item.writtenMs,
  };
}
