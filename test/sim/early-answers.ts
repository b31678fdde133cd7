/** Counts the replies and grants that followers take from their own log. The ordinary checkers judge them. */
import type { GroupId } from "../../src/base/ids.ts";
import type { NodeCore } from "../../src/core/node-core.ts";
import { ForwardQueue } from "../../src/router/forwarding.ts";
import type { Tally } from "./tally.ts";

/** Wraps methods of the production objects, as `observe.ts` does. */
export function countEarlyAnswers(
  { replica, locks }: NodeCore,
  tally: Tally,
  answered: (group: GroupId) => void,
): void {
  const addGroup = replica.addGroup.bind(replica);
  replica.addGroup = (recovered, forwards) => {
    const answerInOrder = ForwardQueue.prototype.answerInOrder.bind(forwards);
    forwards.answerInOrder = (sequence, reply) => {
      const wasOpen = forwards.sentMsOf(sequence) !== null;
      const isDone = answerInOrder(sequence, reply);
      if (wasOpen) tally.add(isDone ? "early answers" : "early answers held");
      if (wasOpen && isDone && forwards.sentMsOf(sequence - 1) !== null)
        tally.add("early answers before a read");
      if (wasOpen && isDone) answered(recovered.id);
      return isDone;
    };
    return addGroup(recovered, forwards);
  };
  const { requests } = locks;
  const grantedEarly = requests.grantedEarly.bind(requests);
  requests.grantedEarly = (group, end, ageMs) => {
    const request = requests.table.waits.get(end.request);
    grantedEarly(group, end, ageMs);
    if (request?.isFinished === true) tally.add("early grants");
  };
}
