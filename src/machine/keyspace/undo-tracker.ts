/** Rolls back a script or transaction, using the records that its writes have added to the undo journal. */
import { assert } from "../../base/assert.ts";
import type { EventRecorder } from "../event-recorder.ts";
import type { Outbox } from "../history/outbox.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import type { KeyStorage } from "./key-storage.ts";
import type { TenantQuotas } from "./tenant-quotas.ts";
import type { UndoJournal, UndoRecord } from "./undo-journal.ts";

/** The part of the keyspace that a rollback uses. */
interface Host {
  expired: number;
  readonly stateBytes: number;
  readonly events: EventRecorder;
  readonly history: Outbox;
  readonly quotas: TenantQuotas;
  readonly votes: { undone(): void };
  readonly collections: { forget(): void };
  readonly missingKeys: { kept(records: readonly UndoRecord[]): void };
}

export class UndoTracker {
  /** Null outside a script or transaction. Only this class assigns it; a getter would add a call to every write. */
  journal: UndoJournal | null = null;
  readonly #storage: KeyStorage;
  readonly #host: Host;

  constructor(storage: KeyStorage, host: Host) {
    this.#storage = storage;
    this.#host = host;
  }

  /** Starts an undo journal, which {@link keep} or {@link rollBack} must end. `tenantDb` is null unless a tenant is writing. */
  begin(tenantDb: number | null, isCommand: boolean): void {
    assert(this.journal === null, "journals do not nest");
    const { quotas } = this.#host;
    this.journal = {
      records: [],
      isCommand,
      bytes: 0,
      before: {
        stateBytes: this.#host.stateBytes,
        tenantKeys: tenantDb === null ? 0 : quotas.keysOf(tenantDb),
        tenantBytes: tenantDb === null ? 0 : quotas.bytesOf(tenantDb),
      },
      overdrawn: null,
      nextRow: this.#storage.rows.next,
      tokenCounter: this.#storage.tokens.counter,
      expired: this.#host.expired,
    };
    this.#host.events.beginUndo();
    if (this.#host.history.isOn) this.#host.history.beginUndo();
  }

  /** Keeps the changes since {@link begin}. */
  keep(): void {
    if (this.journal !== null) this.#host.missingKeys.kept(this.journal.records);
    this.journal = null;
  }

  /** Rolls back every change since {@link begin}, including row ids, deadlines and tokens. */
  rollBack(): void {
    const journal = this.journal;
    assert(journal !== null, "undo needs a journal");
    this.journal = null;
    for (let index = journal.records.length - 1; index >= 0; index -= 1) {
      this.#undoOne(journal.records[index] as UndoRecord);
    }
    this.#storage.rows.next = journal.nextRow;
    this.#storage.tokens.counter = journal.tokenCounter;
    this.#host.expired = journal.expired;
    this.#host.events.undo();
    if (this.#host.history.isOn) this.#host.history.undo();
    this.#host.votes.undone();
    this.#host.collections.forget();
  }

  #undoOne(record: UndoRecord): void {
    switch (record.kind) {
      case "created":
        this.#storage.databases.of(record.item.db).remove(record.item);
        return;
      case "removed": {
        const { item } = record;
        const database = this.#storage.databases.of(item.db);
        database.restore(item);
        if (item.storedMark !== NOT_STORED) this.#storage.rows.unremove();
        // The item may be unchanged since the last checkpoint, but writing it again is harmless.
        database.touch(item);
        return;
      }
      case "changed": {
        const { item } = record;
        const database = this.#storage.databases.of(item.db);
        database.setDeadline(item, record.deadlineMs);
        database.setValue(item, record.value);
        database.setClient(item, record.client);
        item.isPlain = record.isPlain;
        item.tokenEpoch = record.tokenEpoch;
        item.tokenCounter = record.tokenCounter;
        item.sinceMs = record.sinceMs;
        item.writtenMs = record.writtenMs;
        return;
      }
      case "element":
        record.change.undo();
        this.#storage.databases.of(record.item.db).resized(record.item, -record.change.growth);
        return;
      case "released":
        return;
      case "other":
        record.undo();
        return;
      case "flushed":
        this.#storage.total.bytes += record.database.bytes;
        this.#storage.databases.replace(record.db, record.database);
        this.#storage.leftovers.unadd(record.db, record.flushedBelow);
        return;
    }
  }
}
