/**
 * Sends the summary of each group that this node leads to all other nodes: several times per lease, and immediately
 * after an election or a change of members or slots. The large parts are sent only when they are needed.
 *
 * [G4] Summaries are hints. A newer one replaces an older one, and the group's own log decides who owns a slot.
 * [G5] The acknowledgement of a summary is a sign of life. Otherwise a leader would end the sessions of a quiet node.
 */
import type { Ballot, GroupId, Millis, NodeId } from "../../base/ids.ts";
import { STATE_DATABASES } from "../../base/limits.ts";
import { findGroup } from "../../group/group.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import type { GroupSummary } from "../../group/summary.ts";
import type { SummaryAckMessage, SummaryMessage } from "../../wire/remote-messages.ts";
import type { DatabaseCounts, SummaryFigures } from "../../wire/summary-fields.ts";
import { FIGURE_NAMES } from "../../wire/summary-fields.ts";
import type { NodeContext } from "../node-context.ts";
import { peersOf } from "./peers.ts";

/** The default heartbeat rate. `StalenessGuard` needs more than two messages per lease. */
const SUMMARIES_PER_LEASE = 6;

const COUNTS_INTERVAL_MS: Millis = 1_000;

/** The last summary that this node has sent during one term as leader. */
interface Term extends Pick<GroupSummary, "members" | "ownership"> {
  readonly ballot: Ballot;
  readonly tick: number;
  readonly countsTick: number;
}

export function figuresOf(summary: GroupSummary): SummaryFigures {
  const figures: Record<string, unknown> = {};
  for (const name of FIGURE_NAMES) figures[name] = summary[name];
  return figures as SummaryFigures;
}

/** Lists the databases that are not empty. */
export function countsOf(summary: GroupSummary): DatabaseCounts[] {
  if (summary.slots.size === 0) return [];
  const used: DatabaseCounts[] = [];
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    const counts = summary.counts(db);
    if (counts.keys + counts.bytes + counts.waiters > 0) used.push({ db, ...counts });
  }
  return used;
}

export class SummarySender {
  readonly #context: NodeContext;
  readonly #terms = new Map<GroupId, Term>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Sends the summaries that are due. Called in each round of the replica loop. */
  flush(): void {
    for (const group of this.#context.hosted) {
      if (group.isLeader) this.#sendIfDue(group);
    }
  }

  acknowledged(from: NodeId, { group, needsSlots }: SummaryAckMessage): void {
    const hosted = findGroup(this.#context.groups, group)?.hosted;
    if (!needsSlots || hosted?.isLeader !== true || !this.#hasMajority(hosted)) return;
    this.#context.outbound.add(from, messageOf(hosted, { slots: true, counts: false }));
  }

  #sendIfDue(group: HostedGroup): void {
    const { tick, timings, outbound } = this.#context;
    const { ballot, members, ownership, leaseMs, slots } = group.summary;
    const known = this.#terms.get(group.id);
    const last = known?.ballot === ballot ? known : undefined;
    if (last?.members === members && last.ownership === ownership) {
      // A group without slots serves no requests, so its summary only has to show that it has a leader.
      const isUnused = slots.size === 0 && ownership.outgoing === null;
      const intervalMs = isUnused ? leaseMs : leaseMs / SUMMARIES_PER_LEASE;
      if ((tick - last.tick) * timings.tickMs < intervalMs) return;
    }
    if (!this.#hasMajority(group)) return;
    const lastCountsTick = last?.countsTick ?? -Infinity;
    const hasNewSlots = last !== undefined && last.ownership.version !== ownership.version;
    // Outdated counts would charge moved keys to their tenant twice.
    const counts = hasNewSlots || (tick - lastCountsTick) * timings.tickMs >= COUNTS_INTERVAL_MS;
    const countsTick = counts ? tick : lastCountsTick;
    this.#terms.set(group.id, { ballot, members, ownership, tick, countsTick });
    const message = messageOf(group, { slots: hasNewSlots, counts });
    for (const peer of peersOf(this.#context)) outbound.add(peer, message);
  }

  /**
   * True if a majority has recently confirmed this leader. Otherwise it sends no summaries, so that other nodes see the
   * group as leaderless.
   */
  #hasMajority({ alone, progress }: HostedGroup): boolean {
    if (progress.role !== "leader") return false;
    return alone || this.#context.clock.monotonicMs() < progress.confirmedUntil;
  }
}

function messageOf(
  { id, summary }: HostedGroup,
  include: { readonly slots: boolean; readonly counts: boolean },
): SummaryMessage {
  const { slots, ownership } = summary;
  return {
    kind: "summary",
    group: id,
    figures: figuresOf(summary),
    ownership,
    slots: include.slots ? slots.text : null,
    counts: include.counts ? countsOf(summary) : null,
  };
}
