/**
 * [L17] Applies the requests that a client has numbered with SEQ, and rejects one that a newer request has overtaken.
 *
 * The ID names one acquisition: a request for a lock with all its retries, renewals, mode changes and its release.
 */
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import { staleRequest } from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { acquire, acquireAll } from "./acquire.ts";
import { cancelWait } from "./end-wait-ungranted.ts";
import { findGrant, recordGrant } from "./grant.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
  LockReleaseOperation,
  LockRenewOperation,
  Sequence,
} from "./lock-operation.ts";
import type { SequenceRecord } from "./lock-records.ts";
import { release, renew } from "./release.ts";
import { sequenceBytes } from "./sequence-table.ts";

type Numbered = { readonly db: number; readonly owner: string; readonly sequence?: Sequence };

export function acquireInOrder(keyspace: Keyspace, operation: LockAcquireOperation): Reply {
  if (operation.sequence === undefined) return acquire(keyspace, operation);
  const { db, key, owner, token } = operation;
  return request(keyspace, operation, [key], () =>
    token !== undefined && findGrant(keyspace, { db, key, owner, token }) === null
      ? null
      : acquire(keyspace, operation),
  );
}

export function acquireAllInOrder(keyspace: Keyspace, operation: LockAcquireAllOperation): Reply {
  if (operation.sequence === undefined) return acquireAll(keyspace, operation);
  return request(keyspace, operation, operation.keys, () => acquireAll(keyspace, operation));
}

export function renewInOrder(keyspace: Keyspace, operation: LockRenewOperation): Reply {
  const { db, key, owner, sequence } = operation;
  const reply =
    sequence === undefined
      ? renew(keyspace, operation)
      : inOrder(keyspace, operation, [key], () => renew(keyspace, operation));
  if (reply === null) keyspace.events.sampler?.missed(db, key, [owner]);
  return reply;
}

export function releaseInOrder(keyspace: Keyspace, operation: LockReleaseOperation): Reply {
  const { db, key, owner, sequence, withdraw } = operation;
  const reply =
    sequence === undefined ? release(keyspace, operation) : releaseNumbered(keyspace, operation);
  if (reply === 0 && withdraw !== true) keyspace.events.sampler?.missed(db, key, [owner]);
  return reply;
}

function releaseNumbered(keyspace: Keyspace, operation: LockReleaseOperation): Reply {
  return inOrder(keyspace, operation, [operation.key], (records) => {
    const record = records[0] as SequenceRecord;
    const hadWaiter = endWait(keyspace, record);
    if (operation.withdraw !== true) return releaseOnce(keyspace, record, operation);
    return withdrawHolds(keyspace, record, operation.token) || hadWaiter ? 1 : 0;
  });
}

/** Runs `apply` with the acquisition's record of each key, unless a newer request has been applied to one of them. */
function inOrder(
  keyspace: Keyspace,
  { db, owner, sequence }: Numbered,
  keys: readonly string[],
  apply: (records: readonly SequenceRecord[]) => Reply,
): Reply {
  const { sequences } = keyspace.locks;
  const { id, number } = sequence as Sequence;
  const known = keys.map((key) => sequences.find({ db, key, owner, id }));
  for (const record of known) {
    if (record !== null && number <= record.number) return staleRequest(number, record.number);
  }
  // An overdue hold ends here, so that the records show only present holds.
  for (const key of keys) keyspace.lookup(db, key);
  const records = keys.map(
    (key, index) => known[index] ?? sequences.create({ db, key, owner, id }),
  );
  for (const record of records) sequences.advance(record, number);
  sequences.running = id;
  const reply = apply(records);
  sequences.running = "";
  return reply;
}

/** Applies a request for locks, which replaces the acquisition's queued request. */
function request(
  keyspace: Keyspace,
  operation: LockAcquireOperation | LockAcquireAllOperation,
  keys: readonly string[],
  apply: () => Reply,
): Reply {
  const { sequences } = keyspace.locks;
  return inOrder(keyspace, operation, keys, (records) => {
    const reply = checkMemory(keyspace, operation.db, records) ?? apply();
    for (const record of records) {
      // The older request ends only now, so that the new one has inherited its queue position.
      endWait(keyspace, record);
      if (reply === null || isError(reply)) continue;
      if (!sequences.queued(record, operation)) recordGrant(keyspace, record, operation);
    }
    return reply;
  });
}

/**
 * Checks that there is room for the SEQ records that a grant or a wait would keep. The group has already counted them.
 */
function checkMemory(
  { limits, locks }: Keyspace,
  db: number,
  records: readonly SequenceRecord[],
): Reply {
  let bytes = 0;
  for (const record of records) if (!record.isActive) bytes += sequenceBytes(record);
  if (bytes === 0) return null;
  const tenantBytes = bytes + locks.sequences.activeBytes(db);
  return (
    limits.checkGrowth(bytes, -bytes) ?? limits.checkTenant(db, { keys: 0, bytes: tenantBytes })
  );
}

/** Ends the acquisition's queued request. Returns false if there is none. */
function endWait(keyspace: Keyspace, record: SequenceRecord): boolean {
  const waiter = keyspace.locks.sequences.waiterOf(record);
  if (waiter !== null) cancelWait(keyspace, waiter);
  return waiter !== null;
}

/** Releases only a hold that the acquisition has, so that a retry cannot remove a second reentrant hold. */
function releaseOnce(
  keyspace: Keyspace,
  record: SequenceRecord,
  { db, key, owner, all, token: named }: LockReleaseOperation,
): Reply {
  const token = named === "" ? record.token : named;
  if (!record.has(token)) return 0;
  const reply = release(keyspace, { kind: "lock-release", db, key, owner, token, all });
  if (token === record.token) record.dropHold();
  else record.suspendedToken = "";
  return reply;
}

/**
 * Gives up the acquisition's holds, except the one with the token `kept`. A hold on which another request relies stays
 * with the owner. Returns true if a hold was released.
 */
function withdrawHolds(keyspace: Keyspace, record: SequenceRecord, kept: string): boolean {
  const { holders } = keyspace.locks;
  let isReleased = false;
  while (record.token !== "" && record.token !== kept) {
    const holder = record.isOwn ? (findGrant(keyspace, record)?.holder ?? null) : null;
    record.dropHold();
    if (holder === null) continue;
    isReleased = true;
    if (holder.holds === 1) keyspace.locks.endHolder(holder, "released");
    else {
      holders.change(holder);
      holder.holds -= 1;
    }
  }
  return isReleased;
}
