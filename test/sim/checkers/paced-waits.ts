/** Counts how the waits of `replica/batching/pacer.ts` end, and checks that none delays a batch beyond the limit. */
import type { GroupId } from "../../../src/base/ids.ts";
import { PACED_COMMIT_MS_MAX } from "../../../src/replica/batching/thresholds.ts";
import type { GroupReplica } from "../../../src/replica/group-replica.ts";
import { COMPLETE_PART } from "../../../src/replica/batching/pacer.ts";
import type { SimNode } from "../sim-node.ts";
import type { Tally } from "../tally.ts";
import { Violation } from "./checker.ts";

const NAME = "a paced batch waits for a limited time";

/** The longest wait is 1.5 commit times. The rest allows for clock drift and the rounding of timers. */
const WAIT_MS_MAX = 2 * PACED_COMMIT_MS_MAX;

interface Wait {
  /** For how long the process has been able to run since the leader delayed the batch. Null if no batch is delayed. */
  ms: number | null;
}

export class PacedWaits {
  readonly #tally: Tally;
  readonly #began: (group: GroupId) => void;
  readonly #waits = new WeakMap<GroupReplica, Wait>();

  /** `began` is called when the leader of a group begins to delay a batch. */
  constructor(tally: Tally, began: (group: GroupId) => void) {
    this.#tally = tally;
    this.#began = began;
  }

  /** Call it every `elapsedMs`. Time in which a process is paused or stalled does not count. */
  check(nodes: readonly SimNode[], elapsedMs: number): void {
    for (const { id, core, process } of nodes) {
      if (core === null || process?.running !== true) continue;
      for (const group of core.replica.groups) {
        const wait = this.#waits.get(group) ?? this.#observe(group);
        if (wait.ms === null) continue;
        if (!group.proposals.hasWaiting) {
          this.#tally.add("paced waits interrupted");
          wait.ms = null;
        } else if (wait.ms >= WAIT_MS_MAX) {
          const what = `node ${id} has delayed a batch of group ${group.id} for ${wait.ms} ms`;
          throw new Violation(NAME, what);
        } else wait.ms += elapsedMs;
      }
    }
  }

  /** Wraps methods of the production object, as `observe.ts` does. */
  #observe(group: GroupReplica): Wait {
    const { proposals } = group;
    const decided = proposals.decided.bind(proposals);
    const isPaced = proposals.timing.isPaced.bind(proposals.timing);
    const newestOperations = (): number => proposals.newest?.operations.length ?? 0;
    const wait: Wait = { ms: null };
    let expected = 0;
    proposals.decided = (index) => {
      const flight = decided(index);
      if (flight !== undefined) expected = flight.batch.operations.length + newestOperations();
      return flight;
    };
    proposals.timing.isPaced = (paxos) => {
      const isDelayed = isPaced(paxos);
      if (isDelayed) {
        if (wait.ms === null) this.#began(group.id);
        wait.ms ??= 0;
      } else if (wait.ms !== null) {
        wait.ms = null;
        const isComplete = newestOperations() >= COMPLETE_PART * expected;
        // A leadership transfer proposes the batch without asking the pacer.
        if (proposals.inFlight > 0) this.#tally.add("paced waits interrupted");
        else this.#tally.add(isComplete ? "paced waits completed" : "paced waits timed out");
      }
      return isDelayed;
    };
    this.#waits.set(group, wait);
    return wait;
  }
}
