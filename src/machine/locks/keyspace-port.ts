/** The keyspace as the records of locks need it. */
import type { Millis, WallMillis } from "../../base/ids.ts";
import type { EventRecorder } from "../event-recorder.ts";
import type { Database } from "../keyspace/database.ts";
import type { Item } from "../keyspace/item.ts";
import type { UndoRecord } from "../keyspace/undo-journal.ts";

/** How a holder's time ended, as its event is called. */
export type Ending = "released" | "expired" | "broken" | "lost";

export interface KeyspacePort {
  /** The feature level, which decides how operations behave, see `feature-level.ts`. */
  readonly level: number;
  readonly nowMs: Millis;
  readonly wallMs: WallMillis;
  readonly lockVersion: number;
  readonly events: EventRecorder;
  readonly reading: boolean;
  /** The memory limit of the group for this entry. */
  readonly limits: { readonly entryBytesMax: number };
  /** Changes of the running script so far; null outside of one. */
  readonly undoRecords: UndoRecord[] | null;
  database(db: number): Database;
  /** Writes value and deadline of an item, which keeps its token. */
  rewrite(item: Item, value: string, deadlineMs: Millis): void;
  /** Frees a key: ends all its holders, and the item. */
  remove(item: Item, ending?: Ending, reason?: string): void;
  /** The same where all keys go, of which nobody is told one by one. */
  displace(item: Item): void;
}
