/**
 * Forms a lock from a quorum of Redlock votes, whose size the leader logs.
 *
 * [V6] Raising the quorum does not end a lock. Its holder may still use the shorter list of addresses.
 */
import { REDLOCK_LOCKS_DATABASE } from "../../base/limits.ts";
import type { TallyHost } from "../keyspace/votes.ts";
import {
  completesRenewal,
  liveVotesOf,
  mostAgreeing,
  moveDeadline,
  nthLatest,
} from "../keyspace/votes.ts";
import type { Ending } from "../locks/keyspace-port.ts";

/** `heldVotes` is the number of votes that the holder had before the running operation. */
export function countQuorum(
  keyspace: TallyHost,
  key: string,
  quorum: number,
  { heldVotes, ending }: { readonly heldVotes: number; readonly ending: Ending },
): void {
  const votes = liveVotesOf(keyspace, key);
  const leading = mostAgreeing(votes);
  const lock = keyspace.lookup(REDLOCK_LOCKS_DATABASE, key);
  if (lock !== null) {
    const own = votes.filter(({ value }) => value === lock.value);
    // Two values can have a quorum if it is less than a majority, as it is just after the cluster has shrunk.
    const isOutvoted = leading.length >= quorum && leading.length > own.length;
    const needed = Math.max(1, Math.min(quorum, heldVotes)); // [V6]
    if (own.length >= needed && !isOutvoted) {
      const count = Math.min(quorum, own.length);
      const deadlineMs = nthLatest(own, "deadlineMs", count);
      if (deadlineMs === lock.deadlineMs) return;
      if (completesRenewal(keyspace, lock, own, count))
        keyspace.update(lock, lock.value, deadlineMs);
      else moveDeadline(keyspace, lock, deadlineMs);
      return;
    }
    keyspace.displace(lock, own.length >= needed ? "broken" : ending);
  }
  const vote = leading[quorum - 1];
  if (vote === undefined) return;
  const { value: owner, client } = vote;
  // Create no lock if memory is full; the next write to a vote tries again [K5]. A new vote has already been checked
  // for this space (`write-limits.ts`).
  if (keyspace.limits.checkValueNow(REDLOCK_LOCKS_DATABASE, key, null, owner.length) !== null)
    return;
  const deadlineMs = nthLatest(leading, "deadlineMs", quorum);
  keyspace.create(REDLOCK_LOCKS_DATABASE, key, owner, deadlineMs, client);
}
