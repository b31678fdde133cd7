/**
 * Hashes a group's whole state in short steps, for PAXOS.VERIFY. Each step is an operation in the log, so all replicas
 * hash the same rows at the same log index, and clients' requests run between two steps. The result is added to the
 * fingerprint, so the order, the step size and the hashed fields can change only at a feature level.
 */
import { STATE_DATABASES } from "../../base/limits.ts";
import { Digest } from "./digest.ts";
import { extendChain } from "./fingerprint.ts";
import { digestItem } from "../keyspace/item-digest.ts";
import type { LockRecord } from "../locks/lock-records.ts";
import { digestLock, digestRecord } from "../locks/lock-rows.ts";
import type { MachineState } from "../machine-state.ts";
import { digestReceipt } from "../receipts/receipt.ts";
import { digestDeletions } from "../watch/deletion-log.ts";

/** A step ends after this many characters and words, which takes a few milliseconds. It never divides a row or bucket. */
const STEP_WORDS = 400_000;

/** A cursor is the number of a table times this, plus a position in the table. Row IDs have 42 bits. */
const POSITIONS = 2 ** 42;

/** A table without an order is divided by row ID into this many buckets. A prime spreads regular IDs evenly. */
const BUCKETS = 1021;

/** About the most records that a step takes from a table without an order. */
const STEP_RECORDS = 4096;

/** Hashes the rows after a position. Returns the next position, or null at the end of the table. */
type Table = (digest: Digest, position: number) => number | null;

interface Row {
  readonly row: number;
}

interface OrderedRows<T> {
  visitAfter(row: number, visit: (row: T) => boolean): void;
}

/** Runs one step. Returns the next cursor, which is 0 after the last step, and the step's hash. */
export function scanState(state: MachineState, cursor: number): [cursor: number, hash: number] {
  const digest = new Digest();
  const tables = tablesOf(state);
  let next = 0;
  let position = cursor % POSITIONS;
  for (let table = Math.floor(cursor / POSITIONS); table < tables.length; table += 1) {
    const end = digest.words >= STEP_WORDS ? 0 : (tables[table] as Table)(digest, position);
    if (end !== null) {
      next = table * POSITIONS + end;
      break;
    }
    position = 0;
  }
  const hash = digest.toNumber();
  state.fingerprint = extendChain(state.fingerprint, [hash]);
  return [next, hash];
}

function tablesOf({ keyspace, scripts, tenantWork, replyWindows }: MachineState): Table[] {
  const { locks, history, documents, receipts, missingKeys } = keyspace;
  // Reads create databases on one replica only, so an absent table and an empty table must hash alike.
  const databases = Array.from({ length: STATE_DATABASES }, (_, db) => [
    ordered(keyspace.databaseIfInUse(db)?.rows, (digest, item) => {
      digest.addNumber(db);
      digestItem(digest, item);
    }),
    ordered(locks.records.isInUse(db) ? locks.records.of(db) : undefined, digestLock),
  ]);
  return [
    ...databases.flat(),
    ordered(locks.waiters.rows, digestRecord),
    ordered(locks.elements.waiters.rows, digestRecord),
    ordered(locks.sessions.rows, digestRecord),
    unordered(() => locks.elements.answers),
    unordered(() => locks.sessions.lost),
    unordered(() => locks.tickets.byNumber.values(), locks.tickets.byNumber.size),
    unordered(() => locks.sequences.all.values(), locks.sequences.all.size),
    listed(
      () => scripts.all(),
      (digest, { owner, loaded, sha, body }) => {
        digest.addNumber(2 * owner + Number(loaded));
        digest.addString(sha);
        digest.addString(body);
      },
    ),
    listed(
      () => history.chunks.list,
      (digest, chunk) => history.chunks.digestChunk(digest, chunk),
    ),
    (digest) => {
      documents.digest(digest);
      tenantWork.digest(digest);
      // Releases may word an error differently.
      replyWindows.digest(digest, { withReplies: false });
      return null;
    },
    ordered(receipts.all, digestReceipt),
    ...(missingKeys.isOn ? [listed(() => missingKeys.deletions.all, digestDeletions)] : []),
  ];
}

function ordered<T extends Row>(
  rows: OrderedRows<T> | undefined,
  add: (digest: Digest, row: T) => void,
): Table {
  return (digest, after) => {
    let last: number | null = null;
    rows?.visitAfter(after, (row) => {
      add(digest, row);
      if (digest.words >= STEP_WORDS) last = row.row;
      return last === null;
    });
    return last;
  };
}

/** A table of few, large rows, which each step can afford to sort. */
function listed<T extends Row>(
  rows: () => readonly T[],
  add: (digest: Digest, row: T) => void,
): Table {
  const visitAfter = (after: number, visit: (row: T) => boolean): void => {
    const later = rows().filter(({ row }) => row > after);
    later.sort((a, b) => a.row - b.row).every(visit);
  };
  return ordered({ visitAfter }, add);
}

/** A table whose order in memory differs between replicas. Its position is a bucket. */
function unordered(records: () => Iterable<LockRecord>, size?: number): Table {
  return (digest, from) => {
    const count = size ?? [...records()].length;
    const to = from + Math.ceil((BUCKETS * STEP_RECORDS) / Math.max(1, count));
    const selected: LockRecord[] = [];
    for (const record of records()) {
      const bucket = record.row % BUCKETS;
      if (bucket >= from && bucket < to) selected.push(record);
    }
    selected.sort((a, b) => (a.row % BUCKETS) - (b.row % BUCKETS) || a.row - b.row);
    let current = from;
    for (const record of selected) {
      const bucket = record.row % BUCKETS;
      if (bucket > current && digest.words >= STEP_WORDS) return bucket;
      current = bucket;
      digestRecord(digest, record);
    }
    return to < BUCKETS ? to : null;
  };
}
