/**
 * Detects deadlocks across all groups and aborts one waiter of each cycle, the _victim_.
 *
 * The leader of group 0 searches every 250 ms. Any group's leader also starts an _early search_ when it queues a
 * request that may close a cycle. A search has these steps:
 *
 *     1. filter   rule out deadlocks cheaply, which usually succeeds: see `wait-suspects.ts`
 *     2. scan     query the wait-for edges of all groups; they may be stale, and so may the cycles that they form
 *     3. fence    write `lock-look` with a unique search number to each group that is part of a cycle
 *     4. confirm  read those waiters' edges again from each group's leader, and keep the unchanged ones
 *     5. abort    write `lock-victim`, with the search number, for the youngest waiter of each remaining cycle
 *
 * Every victim was in a real deadlock. Waiter ids and tokens are never reused, so an edge that both the scan and the
 * confirmation contain existed the whole time in between. The scan returns committed state, however stale, and the
 * fence is written only after the scan has ended. So the whole cycle existed at the moment when the scan ended, and a
 * cycle lasts until a waiter gives up. A failed abort is not retried, because a waiter may have given up since.
 *
 * Each cycle has only one victim, even if an abort is delayed or two nodes search at once. A group accepts fences only
 * in increasing order, and accepts aborts only with the number of its latest fence. Suppose that two searches choose
 * different victims in one cycle. The later search has fenced the group of the earlier victim and found that victim
 * still waiting. So the earlier abort had not been applied, and the fence has made it void.
 *
 * An unavailable group does not delay the others for long. Steps 1 and 2 continue without a group that does not answer,
 * which can only hide cycles. If step 3 or 4 times out, a new search starts with the cycles among the groups that did
 * reply. No search starts while an abort is in flight, because its fence would make that abort void.
 *
 * An early search also covers all groups, so it breaks the cycles of any search that it supersedes. Early searches have
 * a time budget. A node whose fence or abort was rejected loses that budget for one period. Otherwise two nodes could
 * void each other's aborts forever.
 */
import { gather } from "../../base/scheduling/gather.ts";
import { groupBy } from "../../base/collections/group-by.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import {
  DEADLOCK_ANSWER_MS,
  DEADLOCK_EARLY_CREDIT_MS,
  LOCK_EDGES_LOOKED_MAX,
} from "../../base/limits.ts";
import { NameSet } from "../../base/collections/name-map.ts";
import type { Reply } from "../../base/reply.ts";
import { edgesOf } from "../../commands/lock/lock-deadlocks.ts";
import type { QueryArguments, QueryName, QueryResult } from "../../group/queries.ts";
import { mayBeDeadlocked, mergeFronts } from "../../group/wait-suspects.ts";
import type { LockEdge } from "../../machine/locks/lock-views.ts";
import { ballotAbove } from "../../paxos/ballot.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { Task } from "../task.ts";
import { run, wait } from "../task.ts";
import type { GroupEdge, WaitCycle } from "./wait-graph.ts";
import { findCycles, ownersOf } from "./wait-graph.ts";

/** The interval of periodic searches. It allows four searches in the second within which a deadlock must be found. */
export const DEADLOCK_SEARCH_MS: Millis = 250;

/** The rate at which the CPU budget refills for deadlock searches that start before the next periodic one. */
const CREDIT_PER_MS = DEADLOCK_EARLY_CREDIT_MS / 500;

/** How many cycles one search breaks. The next search finds the rest. */
const CYCLES_MAX = 100;

/** A deadlock search that has found cycles and is waiting for the group leaders to confirm them. */
interface Confirmation {
  readonly number: number;
  readonly startMs: Millis;
  readonly unanswered: Set<GroupId>;
  /** The edges that the leaders have confirmed so far. */
  readonly confirmed: GroupEdge[];
}

export class Deadlocks {
  readonly #context: NodeContext;
  /** The tick from which the current step's timeout and the interval to the next periodic search are measured. */
  #startTick = 0;
  /** The number of this node's latest search. */
  #number = 0;
  /** While queries are in flight, continues the search with the results that have arrived. Otherwise null. */
  #endQueries: (() => void) | null = null;
  #confirmation: Confirmation | null = null;
  #confirmTimeoutMs: Millis = DEADLOCK_ANSWER_MS;
  /** The groups that did not reply in time to the previous search's confirmation. */
  #silent: ReadonlySet<GroupId> = new Set();
  #abortsInFlight = 0;
  #victims = 0;
  /** True if a request that may close a cycle was queued after the latest search started. */
  #needsEarlySearch = false;
  /** The remaining CPU budget for searches between the periodic ones. An expensive search can make it negative. */
  #creditMs: Millis = DEADLOCK_EARLY_CREDIT_MS;

  constructor(context: NodeContext) {
    this.#context = context;
    context.events.subscribe({ kinds: ["cycle-possible"], hostedOnly: true }, ([{ group }]) => {
      if (context.group(group).hosted?.leads === true) this.#needsEarlySearch = true;
      if (this.#needsEarlySearch) this.#searchIfDue();
    });
  }

  /** The number of waiters that this node has aborted. */
  get victims(): number {
    return this.#victims;
  }

  tick(): void {
    const earnedMs = this.#context.timings.tickMs * CREDIT_PER_MS;
    this.#creditMs = Math.min(this.#creditMs + earnedMs, DEADLOCK_EARLY_CREDIT_MS);
    this.#searchIfDue();
  }

  #searchIfDue(): void {
    if (this.#abortsInFlight > 0) return;
    const { tick, timings, clock, groups } = this.#context;
    const elapsedMs = (tick - this.#startTick) * timings.tickMs;
    if (this.#endQueries !== null) {
      if (elapsedMs >= DEADLOCK_ANSWER_MS) this.#endQueries();
      return;
    }
    if (this.#confirmation !== null && elapsedMs < this.#confirmTimeoutMs) return;
    if (elapsedMs >= DEADLOCK_SEARCH_MS && groups[0]?.hosted?.leads === true) this.#search();
    else if (this.#needsEarlySearch && this.#creditMs > 0) {
      const startMs = clock.monotonicMs();
      this.#search(() => {
        this.#creditMs -= clock.monotonicMs() - startMs;
      });
    } else this.#confirmation = null;
  }

  /** Starts a deadlock search. `onScanned` is called once the wait-for edges have been collected. */
  #search(onScanned?: () => void): void {
    const { tick, timings } = this.#context;
    // If the previous confirmation has timed out, the cluster may just be slow, so the next one gets more time.
    const doubledMs = Math.min(2 * this.#confirmTimeoutMs, timings.requestTimeoutMs);
    this.#confirmTimeoutMs = this.#confirmation === null ? DEADLOCK_ANSWER_MS : doubledMs;
    this.#silent = this.#confirmation?.unanswered ?? new Set();
    this.#confirmation = null;
    this.#startTick = tick;
    this.#needsEarlySearch = false;
    run(this.#scan(), (edges) => {
      const cycles = this.#findCycles(edges);
      if (cycles.length > 0) this.#fence(cycles);
      onScanned?.();
    });
  }

  /** Collects the wait-for edges of all groups, or none if the filter rules out a deadlock. */
  *#scan(): Task<readonly GroupEdge[]> {
    const waiting = this.#context.groups.filter(({ summary }) => summary.waiterCount > 0);
    const ids = waiting.map(({ id }) => id);
    const fronts = yield* this.#queryAll(ids, "lockFronts", []);
    const merged = mergeFronts([...fronts.values()]);
    const suspects = yield* this.#queryAll([...fronts.keys()], "deadlockSuspects", [merged]);
    const groups = mayBeDeadlocked([...suspects.values()]) ? [...suspects.keys()] : [];
    const replies = yield* this.#queryAll(groups, "waitEdges", [LOCK_EDGES_LOOKED_MAX]);
    return [...replies].flatMap(([group, reply]) => groupEdges(group, reply, 0));
  }

  /** Runs a query in several groups. Returns the results of the groups that answered in time. */
  *#queryAll<Name extends QueryName>(
    groups: readonly GroupId[],
    name: Name,
    args: QueryArguments<Name>,
  ): Task<ReadonlyMap<GroupId, QueryResult<Name>>> {
    const results = new Map<GroupId, QueryResult<Name>>();
    yield* wait((end) => {
      this.#endQueries = end;
      const query = (id: GroupId, done: () => void): void => {
        this.#context.group(id).query(name, args, (result) => {
          // A late result must not join a scan that has ended: the proof above needs the scan to precede the fence.
          if (this.#endQueries !== end) return;
          if (result !== undefined) results.set(id, result);
          done();
        });
      };
      gather(groups, query, () => end());
    });
    this.#endQueries = null;
    this.#startTick = this.#context.tick;
    return results;
  }

  /**
   * Finds cycles, preferring those whose groups all responded last time, so that an unavailable group causes no
   * delay.
   */
  #findCycles(edges: readonly GroupEdge[]): readonly WaitCycle[] {
    if (edges.length < 2) return [];
    if (this.#silent.size > 0) {
      const available = edges.filter(({ group }) => !this.#silent.has(group));
      const cycles = findCycles(available, CYCLES_MAX);
      if (cycles.length > 0) return cycles;
    }
    return findCycles(edges, CYCLES_MAX);
  }

  #fence(cycles: readonly WaitCycle[]): void {
    const all = cycles.flatMap(({ edges }) => edges);
    const byGroup = groupBy(all, ({ group }) => group);
    const confirmation: Confirmation = {
      number: this.#nextNumber(),
      startMs: this.#context.clock.boottimeMs(),
      unanswered: new Set(byGroup.keys()),
      confirmed: [],
    };
    this.#confirmation = confirmation;
    for (const [group, edges] of byGroup) {
      const operation = { kind: "lock-look", look: confirmation.number } as const;
      this.#context.group(group).write(operation, {
        resolve: (reply) => {
          if (this.#confirmation !== confirmation) return;
          if (reply === 1) this.#confirm(confirmation, group, edges);
          else if (reply === 0) this.#backOff();
        },
      });
    }
  }

  /**
   * Returns a search number higher than any that this node has seen. Like Paxos ballots, the numbers of different
   * nodes never collide. If the number is still too low, the groups reject the search and a later one tries
   * again.
   */
  #nextNumber(): number {
    const known = this.#context.groups.map(({ summary }) => summary.deadlockLook);
    this.#number = ballotAbove(Math.max(this.#number, ...known), this.#context.self);
    return this.#number;
  }

  #confirm(confirmation: Confirmation, group: GroupId, edges: readonly GroupEdge[]): void {
    const scanned = new NameSet(edges.map(edgeIdentity));
    const waiters = [...new Set(edges.map(({ waiter }) => waiter))];
    const operation = { kind: "lock-edges", count: LOCK_EDGES_LOOKED_MAX, waiters } as const;
    this.#context.group(group).read(operation, {
      resolve: (reply) => {
        if (this.#confirmation !== confirmation) return;
        const elapsedMs = this.#context.clock.boottimeMs() - confirmation.startMs;
        for (const edge of groupEdges(group, reply, elapsedMs)) {
          if (scanned.has(edgeIdentity(edge))) confirmation.confirmed.push(edge);
        }
        confirmation.unanswered.delete(group);
        if (confirmation.unanswered.size > 0) return;
        this.#confirmation = null;
        this.#abortVictims(confirmation);
      },
    });
  }

  /** Abandons the search and suspends early searches for one period, because another node may be searching. */
  #backOff(): void {
    this.#confirmation = null;
    this.#creditMs = Math.min(this.#creditMs, -DEADLOCK_SEARCH_MS * CREDIT_PER_MS);
  }

  #abortVictims({ number, confirmed }: Confirmation): void {
    for (const cycle of findCycles(confirmed, CYCLES_MAX)) {
      const { group, waiter } = cycle.victim;
      this.#abortsInFlight += 1;
      const operation = {
        kind: "lock-victim",
        look: number,
        waiter,
        cycle: ownersOf(cycle),
      } as const;
      this.#context.group(group).write(operation, {
        resolve: (reply) => {
          this.#abortsInFlight -= 1;
          if (reply === 1) this.#victims += 1;
          else this.#backOff();
          if (this.#needsEarlySearch) this.#searchIfDue();
        },
      });
    }
  }
}

/**
 * Parses a group's edges and subtracts `elapsedMs` from each waiting time. Groups reply at different times, so this
 * makes their waiting times comparable.
 */
function groupEdges(group: GroupId, reply: Reply, elapsedMs: Millis): readonly GroupEdge[] {
  return edgesOf(reply).map((edge) =>
    Object.assign(edge, { group, waitedMs: edge.waitedMs - elapsedMs }),
  );
}

/** Two edges have the same identity if the same waiter is blocked by the same grant. */
function edgeIdentity({ db, key, waiter, owner, holder, token }: LockEdge): string {
  return JSON.stringify([db, key, waiter, owner, holder, token]);
}
