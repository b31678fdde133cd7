/** Records the counter mark periodically, on the leader of group 0. See `machine/abandon/counter-mark.ts`. */
import type { GroupId, WallMillis } from "../../base/ids.ts";
import type { Group } from "../../group/group.ts";
import { hasLeader } from "../../group/group.ts";
import { IGNORE_REPLY } from "../../group/request.ts";
import { decodeCounterMark, highestCounters } from "../../machine/abandon/counter-mark.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import type { CounterFloor } from "../../machine/restore/fields.ts";
import { ownGroups } from "../../machine/split/sides.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../split/survey.ts";
import { agreedOffset } from "./clocks.ts";
import { askSurvivor } from "./survivors.ts";

/**
 * A new leader makes its first mark after this fraction of the interval, and then doubles the delay. Groups that are
 * still electing their first leaders are therefore marked soon.
 */
const FIRST_MARK_FRACTION = 1 / 256;

/** Reads the counters of the groups. The result lacks the groups that have no leader or do not reply. */
export function readCounters(
  groups: readonly Group[],
  done: (counters: ReadonlyMap<GroupId, CounterFloor>) => void,
): void {
  const counters = new Map<GroupId, CounterFloor>();
  const asked = groups.filter(hasLeader);
  let pending = asked.length;
  if (pending === 0) done(counters);
  for (const group of asked) {
    const resolve = (reply: unknown): void => {
      if (Array.isArray(reply)) {
        const [tokenCounter, nextRow, lockVersion] = reply as [number, number, number];
        counters.set(group.id, { tokenCounter, nextRow, lockVersion });
      }
      pending -= 1;
      if (pending === 0) done(counters);
    };
    group.read({ kind: "abandon-read", subject: "counters" }, { resolve });
  }
}

export class CounterMarks {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  /** The tick of the next mark, and the fraction of the interval before it. Null unless this node makes the marks. */
  #next: { readonly tick: number; readonly fraction: number } | null = null;

  constructor(context: NodeContext, ask: AskNode) {
    this.#context = context;
    this.#ask = ask;
  }

  /** Call this periodically. */
  run(): void {
    const { routes, tick, timings } = this.#context;
    const first = this.#context.group(0);
    const isUsed = routes.map.placement !== undefined && first.summary.level >= FEATURES.abandon;
    if (!isUsed || first.hosted?.leads !== true) {
      this.#next = null;
      return;
    }
    const intervalTicks = timings.counterMarkMs / timings.tickMs;
    const after = (fraction: number) => ({ tick: tick + fraction * intervalTicks, fraction });
    this.#next ??= after(FIRST_MARK_FRACTION);
    if (tick < this.#next.tick) return;
    this.#next = after(Math.min(1, 2 * this.#next.fraction));
    this.#readTime((wallMs) => this.#mark(wallMs));
  }

  /** If the voters of group 0 disagree, the mark keeps its time. Counters only rise, so an earlier time is safe. */
  #readTime(done: (wallMs: WallMillis) => void): void {
    const { clock, catalog } = this.#context;
    const voters = this.#context.group(0).summary.members.filter(({ voter }) => voter);
    const offsetsMs: number[] = [];
    let pending = voters.length;
    for (const { id: node } of voters) {
      askSurvivor(this.#context, this.#ask, { node, group: 0 }, (report) => {
        // A node of an older release reports no time, and is taken to agree.
        if (report !== null) offsetsMs.push(report.clockOffsetMs ?? 0);
        pending -= 1;
        if (pending > 0) return;
        const offsetMs = offsetsMs.length < 2 ? null : agreedOffset(offsetsMs);
        done(
          offsetMs === null
            ? decodeCounterMark(catalog.counterMark).wallMs
            : clock.wallMs() + offsetMs,
        );
      });
    }
  }

  #mark(wallMs: WallMillis): void {
    const { routes, groups } = this.#context;
    const first = this.#context.group(0);
    readCounters(groups, (counters) => {
      const silent = ownGroups(routes.map).filter((group) => !counters.has(group));
      const highest = highestCounters([...counters.values()]);
      first.write({ kind: "counter-mark", counters: highest, wallMs, silent }, IGNORE_REPLY);
    });
  }
}
