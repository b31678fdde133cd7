/**
 * Lets a follower with many groups apply several small entries of a group at once.
 *
 * With many groups, most entries have one operation, and a group's state has left the CPU cache before its next entry
 * arrives. The follower therefore ignores the commit index of most proposals, and learns it from a later proposal or the
 * next heartbeat. Paxos cannot tell this from a leader that has not committed the entries yet.
 *
 * Scripts' messages, tickets and routing changes are not delayed, because the leader sends a heartbeat for them: see
 * `GroupReplica.notifyCommitIndex`.
 */
import { COMMIT_LAG_ENTRIES_MAX, COMMIT_LAG_ENTRY_BYTES_MAX } from "./thresholds.ts";
import type { EventDemand } from "../../machine/events.ts";
import type { AcceptMessage } from "../../paxos/messages.ts";
import type { GroupReplica } from "../group-replica.ts";

/** Returns the message with the follower's own commit index, or unchanged if its entries should be applied now. */
export function withCommitLag(
  message: AcceptMessage,
  { paxos, proposals }: GroupReplica,
  demand: Readonly<EventDemand>,
): AcceptMessage {
  const { ballot, index, value } = message;
  const chosen = paxos.chosenIndex;
  const lag = message.chosen - chosen;
  if (lag <= 0 || lag >= COMMIT_LAG_ENTRIES_MAX || value.length > COMMIT_LAG_ENTRY_BYTES_MAX) {
    return message;
  }
  // A relayed entry is already committed, and needs no vote. A former leader's clients wait for its own proposals.
  if (index <= message.chosen || proposals.inFlight > 0 || hasObservers(demand)) return message;
  return { kind: "accept", ballot, index, value, chosen };
}

/** True if a client of this node may be waiting for events that the leader does not treat as urgent. */
function hasObservers(demand: Readonly<EventDemand>): boolean {
  const { anyLock, anyNotification } = demand;
  return anyLock + anyNotification + demand["lock-changed"] + demand["key-changed"] > 0;
}
