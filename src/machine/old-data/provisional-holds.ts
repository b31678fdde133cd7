/**
 * Provisional holds, which only old logs create. LOCK.ACQUIREALL used to lock keys in several groups in two phases:
 * each group granted its keys provisionally, and `confirm.ts` then made the holds final. Today the keys are moved into
 * one group first.
 *
 * - A provisional hold has no lease. It ends with its session, or when the requesting node is lost.
 * - If the owner already held a key, the request added a *pending reacquire*: an auxiliary holder that has no effect
 *   until it is confirmed. If the hold expires first, the pending reacquire replaces it as a provisional hold.
 */
import type { Millis } from "../../base/ids.ts";
import type { HolderTable } from "../locks/holder-table.ts";
import type { LockLedger } from "../locks/lock-ledger.ts";
import type { Asker } from "../locks/lock-operation.ts";
import type { Holder, Session, Terms } from "../locks/lock-records.ts";

/** The parts of the lock table that this file uses. */
interface Tables {
  readonly holders: HolderTable;
  readonly ledger: LockLedger;
}

type Hold = Pick<Holder, "lock" | "owner">;

/** A placeholder token: an exclusive hold's real token is stored in the key's item. */
const TOKEN_IN_ITEM = { tokenEpoch: 0, tokenCounter: 0, sinceMs: 0 } as const;

/** Returns the owner's unconfirmed repeat request, which takes over if the hold expires, or null if there is none. */
export function successorOf({ holders, ledger }: Tables, hold: Hold): Holder | null {
  if (hold.lock.auxiliaryHolders === null) return null;
  const isLive = (one: Holder): boolean => !one.isBinding && !ledger.isPast(holders.endOf(one));
  return holders.auxiliariesOf(hold).find(isLive) ?? null;
}

/**
 * Turns an unconfirmed repeat request into an unconfirmed grant. It inherits the token of an ended shared hold,
 * if any.
 */
export function promoteSuccessor(
  { holders, ledger }: Tables,
  successor: Holder,
  ended: Pick<Holder, "tokenEpoch" | "tokenCounter" | "sinceMs"> = TOKEN_IN_ITEM,
): void {
  holders.change(successor);
  holders.unlink(successor);
  successor.tokenEpoch = ended.tokenEpoch;
  successor.tokenCounter = ended.tokenCounter;
  successor.sinceMs = ended.sinceMs;
  successor.auxiliary = false;
  successor.provisional = true;
  successor.superseded = false;
  holders.link(successor);
  ledger.undoable(() => {
    holders.unlink(successor);
    successor.auxiliary = true;
    holders.link(successor);
  });
}

/** Marks the owner's unconfirmed repeat requests as obsolete, so that they cannot override its newer request. */
export function supersedeReacquires({ holders }: Tables, hold: Hold): void {
  for (const reacquire of holders.auxiliariesOf(hold)) {
    if (reacquire.provisional || reacquire.superseded || reacquire.isBinding) continue;
    holders.change(reacquire);
    reacquire.superseded = true;
  }
}

/**
 * Makes a provisional hold final for another request of its owner. No client knows of the hold, so the new request
 * sets its terms. The caller must start the lease.
 */
export function adoptProvisionalHold(
  { holders }: Tables,
  holder: Holder,
  terms: Asker & Pick<Terms, "bind"> & { readonly delayMs: Millis },
): void {
  holders.clearRequest(holder);
  holders.change(holder);
  holder.provisional = false;
  holder.delayMs = terms.delayMs;
  holders.handOver(holder, terms);
}

/**
 * Returns a session's unconfirmed grants that were requested through a node it no longer uses. Only that node
 * could confirm them, so they are released if it fails.
 */
export function strandedHolds(session: Session): Holder[] {
  const stranded: Holder[] = [];
  for (let holder = session.holders; holder !== null; holder = holder.next) {
    if (holder.isBinding || (!holder.provisional && !holder.auxiliary)) continue;
    if (!session.isAt(holder)) stranded.push(holder);
  }
  return stranded;
}
