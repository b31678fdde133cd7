/**
 * The *fingerprint* is a 32-bit hash chain over the executed log entries and the state after each of them. Replicas
 * compare it at equal log indexes, see `replica/comparison.ts`. Once two chains differ, they stay different.
 *
 * A false mismatch is an outage. Every input is therefore a function of the log or of the stored rows, and never of
 * how a release executes an operation. Replies and memory estimates are left out. Changing an input needs a feature
 * level.
 */
import type { Entry } from "../entry.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";

/** Adds the lower 32 bits of each number to a chain. */
export function extendChain(chain: number, numbers: readonly number[]): number {
  let hash = chain | 0;
  for (let index = 0; index < numbers.length; index += 1) {
    hash = Math.imul(hash ^ (numbers[index] as number), 0x85ebca6b) + 0x27d4eb2f;
    hash ^= hash >>> 13;
  }
  return hash >>> 0;
}

/** Returns the chain after an entry has been executed. The proposal and the timestamps identify the entry. */
export function chainAfter(chain: number, entry: Entry, keyspace: Keyspace): number {
  const { proposal } = entry;
  const identity = [
    keyspace.events.index,
    entry.nowMs,
    entry.wallMs,
    entry.operations.length,
    proposal?.node ?? 0,
    proposal?.boot ?? 0,
    proposal?.number ?? 0,
  ];
  return extendChain(extendChain(chain, identity), effectsOf(keyspace));
}

/** Returns the numbers through which the state enters the fingerprint. */
export function effectsOf(keyspace: Keyspace): number[] {
  const { locks, tokenCounter, receipts } = keyspace;
  const effects = [
    keyspace.tokenEpoch,
    tokenCounter,
    tokenCounter / 2 ** 32,
    keyspace.nextRow,
    keyspace.checksum,
    locks.waiters.rows.size,
    locks.ledger.heap.peek()?.deadlineMs ?? 0,
  ];
  // Stored fingerprints leave out a count of zero.
  if (receipts.all.size > 0) effects.push(receipts.all.size);
  return effects;
}
