/**
 * The *counter mark* in group 0 records the highest counters of all groups at a recent time. A group that is lost with
 * all of its replicas leaves no other trace of its fencing tokens, so the mark is the basis of its token floor [R2].
 */
import type { GroupId, WallMillis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { OperationOf } from "../operation.ts";
import type { CounterFloor } from "../restore/fields.ts";

interface CounterMark {
  readonly counters: CounterFloor;
  /**
   * No group exceeded the recorded counters at this time, except for those in `silent`. It is 0 before the first mark.
   */
  readonly wallMs: WallMillis;
  /** The groups that did not report their counters, each with the time of the last mark that includes them. */
  readonly silent: readonly { readonly group: GroupId; readonly wallMs: WallMillis }[];
}

const NO_MARK: CounterMark = { counters: highestCounters([]), wallMs: 0, silent: [] };

export function decodeCounterMark(text: string): CounterMark {
  return text === "" ? NO_MARK : (JSON.parse(text) as CounterMark);
}

/**
 * Returns a time at which the group's counters were not above the maximum recorded in group 0, or 0 if none is known.
 */
export function markedTimeOf({ wallMs, silent }: CounterMark, group: GroupId): WallMillis {
  return silent.find((one) => one.group === group)?.wallMs ?? wallMs;
}

export function countersOf({ tokenCounter, nextRow, lockVersion }: Keyspace): CounterFloor {
  return { tokenCounter, nextRow, lockVersion };
}

export function highestCounters(all: readonly CounterFloor[]): CounterFloor {
  const highest = (name: keyof CounterFloor): number => Math.max(0, ...all.map((one) => one[name]));
  return {
    tokenCounter: highest("tokenCounter"),
    nextRow: highest("nextRow"),
    lockVersion: highest("lockVersion"),
  };
}

export function setCounterMark(keyspace: Keyspace, wanted: OperationOf<"counter-mark">): Reply {
  const mark = decodeCounterMark(keyspace.documents.get("counter-mark"));
  const silent = wanted.silent.map((group) => ({ group, wallMs: markedTimeOf(mark, group) }));
  const counters = highestCounters([mark.counters, wanted.counters]);
  store(keyspace, { counters, wallMs: wanted.wallMs, silent });
  return OK;
}

/** Raises the highest counters that group 0 has recorded. After a jump, the next periodic update would be too late. */
export function raiseCounterMark(keyspace: Keyspace, counters: CounterFloor): void {
  const mark = decodeCounterMark(keyspace.documents.get("counter-mark"));
  store(keyspace, { ...mark, counters: highestCounters([mark.counters, counters]) });
}

function store({ documents }: Keyspace, mark: CounterMark): void {
  documents.set("counter-mark", JSON.stringify(mark));
}
