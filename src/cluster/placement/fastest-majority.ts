/**
 * Decides, under placement, which groups send their proposals to the fastest majority (the `fastestMajority` option of Paxos).
 *
 * That pays off only while a group has its hosts to itself. Two busy groups would skip different followers, so every
 * node would fsync as often as before and would relay entries as well.
 */
import type { GroupId, Millis, NodeId, LogIndex } from "../../base/ids.ts";
import type { Group } from "../../group/group.ts";
import type { NodeContext } from "../../router/node-context.ts";

/** Long enough to span several summaries of a group that has no replica here. */
const INTERVAL_MS: Millis = 1_000;

/** A group that logs fewer entries than this causes too few fsyncs to matter. */
const BUSY_ENTRIES_PER_SECOND = 25;

export class FastestMajority {
  readonly #context: NodeContext;
  /** The applied log index of each group at the last check. */
  readonly #applied = new Map<GroupId, LogIndex>();
  #checkedTick = 0;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  run(): void {
    const { groups, hosted, routes, tick, timings } = this.#context;
    const elapsedMs = (tick - this.#checkedTick) * timings.tickMs;
    if (elapsedMs < INTERVAL_MS || routes.map.placement === undefined) return;
    this.#checkedTick = tick;
    const busy = groups.filter(({ id, summary: { appliedIndex } }) => {
      const entries = appliedIndex - (this.#applied.get(id) ?? appliedIndex);
      return (entries * 1000) / elapsedMs >= BUSY_ENTRIES_PER_SECOND;
    });
    for (const { id, summary } of groups) this.#applied.set(id, summary.appliedIndex);
    for (const group of hosted) {
      const hosts = hostsOf(group);
      const sharesHost = (other: Group): boolean =>
        other.id !== group.id && hostsOf(other).some((node) => hosts.includes(node));
      group.useFastestMajority(!busy.some(sharesHost));
    }
  }
}

function hostsOf({ summary }: Pick<Group, "summary">): readonly NodeId[] {
  return summary.members.map(({ id }) => id);
}
