/**
 * Derives from this node's subscriptions the filter that it sends to the hosts of other groups.
 *
 * The filter grows immediately and shrinks only when it is rebuilt, so clients that subscribe and unsubscribe
 * repeatedly cause no traffic.
 */
import type { Millis } from "../../base/ids.ts";
import { FEED_BUCKETS } from "../../base/limits.ts";
import type { PeerContext } from "../../group/context.ts";
import type { EventFilter } from "../../group/subscriptions.ts";
import type { EventKind } from "../../machine/events.ts";
import type { FeedClause } from "../../wire/remote-messages.ts";
import { bucketOf, nameOf } from "./feed-filter.ts";

const REBUILD_INTERVAL_MS: Millis = 10_000;

/** A filter clause with more name hashes than this would exclude too few events to be worth its size. */
const CLAUSE_BUCKETS_MAX = FEED_BUCKETS / 2;

interface Clause {
  readonly kinds: readonly EventKind[];
  buckets: Set<number> | null;
}

export class FeedInterest {
  /** Increases with each change of the filter. */
  version = 1;
  /** While true, adding a key or channel makes its filter clause select all events of its kinds. */
  widens = false;
  readonly #context: PeerContext;
  readonly #onChange: (hasNewKind: boolean) => void;
  /** Keyed by the clause's event kinds, joined into one string. */
  #clauses = new Map<string, Clause>();
  /** For each wanted kind, the version that added it. */
  readonly #kindVersions = new Map<EventKind, number>();
  /** For each kind that was announced with {@link prepare}, the tick of the last call. */
  readonly #prepared = new Map<EventKind, number>();
  #encoded: readonly FeedClause[] | null = null;
  #rebuiltTick = -Infinity;

  constructor(context: PeerContext, onChange: (hasNewKind: boolean) => void) {
    this.#context = context;
    this.#onChange = onChange;
  }

  get kinds(): EventKind[] {
    return [...this.#kindVersions.keys()];
  }

  get clauses(): readonly FeedClause[] {
    return (this.#encoded ??= [...this.#clauses.values()].map(({ kinds, buckets }) => ({
      kinds,
      buckets: buckets === null ? null : [...buckets].sort((a, b) => a - b),
    })));
  }

  get bucketCount(): number {
    let count = 0;
    for (const { buckets } of this.#clauses.values()) count += buckets?.size ?? 0;
    return count;
  }

  /** Adds a subscription, or further names of one. */
  add(filter: EventFilter): void {
    if (this.#include(filter)) this.#changed();
  }

  /** Makes the hosts buffer kinds that are about to be subscribed to. Returns the first version with all wanted kinds. */
  prepare(kinds: readonly EventKind[]): number {
    for (const kind of kinds) this.#prepared.set(kind, this.#context.tick);
    const missing = kinds.filter((kind) => !this.#kindVersions.has(kind));
    if (missing.length > 0) this.add({ kinds: missing, names: () => [] });
    return Math.max(0, ...this.#kindVersions.values());
  }

  tick(): void {
    const { tick, timings, events } = this.#context;
    const intervalTicks = REBUILD_INTERVAL_MS / timings.tickMs;
    if (tick - this.#rebuiltTick < intervalTicks) return;
    this.#rebuiltTick = tick;
    const before = JSON.stringify(this.clauses);
    this.#clauses = new Map();
    this.#encoded = null;
    for (const filter of events.filters()) this.#include(filter);
    for (const [kind, preparedTick] of this.#prepared) {
      if (tick - preparedTick > intervalTicks) this.#prepared.delete(kind);
    }
    this.#include({ kinds: [...this.#prepared.keys()], names: () => [] });
    if (JSON.stringify(this.clauses) !== before) this.#changed();
  }

  /** Returns true if the filter has grown. */
  #include({ kinds: all, about, names, group, hostedOnly }: EventFilter): boolean {
    // Every node has a replica of group 0.
    if (hostedOnly === true || group === 0) return false;
    const id = all.join();
    const known = this.#clauses.get(id);
    if (known?.buckets === null) return false;
    const kinds = known?.kinds ?? all.filter((kind) => kind !== "gap");
    if (kinds.length === 0) return false;
    const buckets = known?.buckets ?? new Set<number>();
    const clause = known ?? { kinds, buckets };
    this.#clauses.set(id, clause);
    const sizeBefore = known === undefined ? -1 : buckets.size;
    const wanted = about === undefined ? (names?.() ?? null) : [nameOf(about)];
    for (const name of wanted ?? []) {
      if (buckets.add(bucketOf(name)).size > CLAUSE_BUCKETS_MAX) break;
    }
    const hasGrown = buckets.size > sizeBefore;
    const isAll = wanted === null || buckets.size > CLAUSE_BUCKETS_MAX || (hasGrown && this.widens);
    if (isAll) clause.buckets = null;
    return hasGrown || isAll;
  }

  #changed(): void {
    this.version += 1;
    this.#encoded = null;
    const kinds = new Set([...this.#clauses.values()].flatMap((clause) => clause.kinds));
    for (const kind of this.#kindVersions.keys()) {
      if (!kinds.has(kind)) this.#kindVersions.delete(kind);
    }
    const added = [...kinds].filter((kind) => !this.#kindVersions.has(kind));
    for (const kind of added) this.#kindVersions.set(kind, this.version);
    this.#onChange(added.length > 0);
  }
}
