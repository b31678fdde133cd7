/** The part of the keyspace that the lock tables use. */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import type { EventRecorder } from "../event-recorder.ts";
import type { Outbox } from "../history/outbox.ts";
import type { Database } from "../keyspace/database.ts";
import type { Item } from "../keyspace/item.ts";
import type { UndoJournal } from "../keyspace/undo-journal.ts";
import type { ReceiptTable } from "../receipts/receipt-table.ts";
import type { KeptElements } from "./pops/kept-elements.ts";

/** The reason why a hold ended. It is also the kind of the resulting event. */
export type Ending = "released" | "expired" | "broken" | "lost";

export interface KeyspacePort {
  /** The feature level, which decides how operations behave, see `feature-level.ts`. */
  readonly level: number;
  readonly nowMs: Millis;
  readonly wallMs: WallMillis;
  /** The client that sent the running write, if it is known. */
  readonly client: ClientIdentity;
  readonly lockVersion: number;
  readonly events: EventRecorder;
  readonly history: Outbox;
  readonly receipts: Pick<ReceiptTable, "waitEnded">;
  readonly keptElements: KeptElements;
  readonly reading: boolean;
  /** The memory limit of the group for this entry. */
  readonly limits: { readonly entryBytesMax: number };
  /** The undo journal of the running script or transaction, or null if there is none. */
  readonly undo: { readonly journal: UndoJournal | null };
  database(db: number): Database;
  isHeldElsewhere(db: number, key: string): boolean;
  delayEnded(name: Pick<Item, "db" | "key">): void;
  /** Changes the value and deadline of an item, and keeps its token. */
  rewrite(item: Item, value: string, deadlineMs: Millis): void;
  /** Deletes an item and ends all its holds. */
  remove(item: Item, ending?: Ending, reason?: string): void;
  /** Like {@link remove}, for an item that is deleted by a flush of its database. */
  displace(item: Item): void;
}
