/**
 * Finds owners that wait for one another for ever, over all groups, and refuses one waiter of each such
 * cycle.
 *
 *     leader of group 0, every 250 ms; early, the leader of any group that has queued what may close a cycle there
 *        0. owners who may be in a cycle, see `wait-suspects.ts`: mostly there are none
 *        1. the edges of all groups, as this node has applied them: cycles, perhaps long gone
 *        2. lock-look, with a number that no other look has, through the log of each group in them
 *        3. the edges of those waiters, read from each group's leader: what is left of the cycles, of
 *           the same waiters behind the same grants
 *        4. lock-victim for the youngest of each, with the number, through the log of its group
 *
 * Why no victim is false: an edge that was there at the first look and is there at the second, of the
 * same waiter and with the same token, was there in between, since waiters and tokens are never reused.
 * All second looks begin after all first ones, so between them is a moment at which the whole cycle was
 * there; and what waits in a cycle stays until somebody gives up. A verdict that does not get through at
 * once is not repeated, as somebody may: the next look comes to it again.
 *
 * Why there is one per cycle, however late a verdict is and whoever else looks, for instance because group
 * 0 has changed hands: a group takes looks in the order of their numbers only, and carries out verdicts of
 * the last one only. Of two looks that name different victims of one cycle, the later one came to the
 * group of the earlier one's victim, too, and still found it waiting. So the earlier verdict was not
 * carried out before, and is void after that.
 *
 * A group that changes its leader answers late, and the others do not wait for that: a look without all
 * its answers is given up, what comes for it later is passed over, and the next one begins at once, first
 * with the cycles of groups that did answer. Verdicts are waited for: the next look would find the same
 * cycles, and make them void.
 *
 * An early look is the same look, over all groups, so the one that makes another void breaks its cycles, too.
 * Early looks are paid for with a credit of time. A node whose look or verdict came to nothing loses its
 * credit for a period: two that look again at once could void each other's verdicts for ever.
 */
import type { GroupId, Millis } from "../base/ids.ts";
import {
  DEADLOCK_ANSWER_MS,
  DEADLOCK_EARLY_CREDIT_MS,
  LOCK_EDGES_LOOKED_MAX,
} from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { edgesOf } from "../commands/lock-deadlocks.ts";
import type { LockEdge } from "../machine/locks/lock-event.ts";
import type { Operation } from "../machine/operation.ts";
import { ballotAbove } from "../paxos/ballot.ts";
import type { NodeContext } from "../router/node-context.ts";
import { groupBy } from "../base/group-by.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { GroupEdge, WaitCycle } from "./wait-graph.ts";
import { findCycles, ownersOf } from "./wait-graph.ts";
import { maybeInCircle } from "./wait-suspects.ts";

/** How often a leader looks: four looks within the second in which a deadlock is to be found. */
export const DEADLOCK_LOOK_MS: Millis = 250;

/** The credit for early looks that each millisecond earns. */
const CREDIT_PER_MS = DEADLOCK_EARLY_CREDIT_MS / 500;

/** Cycles that one look breaks; the others are found by the next. */
const CYCLES_MAX = 100;

const ALL_EDGES: Operation = { kind: "lock-edges", count: LOCK_EDGES_LOOKED_MAX, waiters: [] };

/** Leaders of groups are asked to confirm the edges of the cycles that were found. */
interface Look {
  readonly number: number;
  readonly beganMs: Millis;
  readonly unanswered: Set<GroupId>;
  /** The edges that are still there, of those that have answered. */
  readonly confirmed: GroupEdge[];
}

export class Deadlocks {
  readonly #context: NodeContext;
  #lookedTick = 0;
  /** The number of the last look. */
  #number = 0;
  /** The look whose answers are on their way, or null. */
  #look: Look | null = null;
  /** For how long it may wait for them. */
  #patienceMs: Millis = DEADLOCK_ANSWER_MS;
  /** The groups that the look before it was given up for. */
  #silent: ReadonlySet<GroupId> = new Set();
  /** Verdicts on their way. */
  #verdicts = 0;
  #victims = 0;
  /** A request that may close a cycle was queued since the last look began. */
  #isWanted = false;
  /** Time left for early looks. One look may overdraw it: with 100,000 waiters the next has to wait for long. */
  #creditMs: Millis = DEADLOCK_EARLY_CREDIT_MS;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** How many deadlocks this node has broken: one waiter of each was refused. */
  get victims(): number {
    return this.#victims;
  }

  /** An entry of the group was applied. */
  applied(group: GroupReplica): void {
    if (group.machine.takeMayHaveClosedCycle() && group.leads) this.#isWanted = true;
    if (this.#isWanted) this.#lookIfDue();
  }

  tick(): void {
    const earnedMs = this.#context.timings.tickMs * CREDIT_PER_MS;
    this.#creditMs = Math.min(this.#creditMs + earnedMs, DEADLOCK_EARLY_CREDIT_MS);
    this.#lookIfDue();
  }

  #lookIfDue(): void {
    if (this.#verdicts > 0) return;
    const { tick, timings, clock, groups } = this.#context;
    const passedMs = (tick - this.#lookedTick) * timings.tickMs;
    if (this.#look !== null && passedMs < this.#patienceMs) return;
    if (passedMs >= DEADLOCK_LOOK_MS && groups[0]?.leads === true) this.#begin();
    else if (this.#isWanted && this.#creditMs > 0) {
      const beganMs = clock.monotonicMs();
      this.#begin();
      this.#creditMs -= clock.monotonicMs() - beganMs;
    } else this.#look = null;
  }

  #begin(): void {
    const { tick, timings, groups } = this.#context;
    // Nothing comes of a look that is still open. A slow cluster gets more time for the next, as long as a
    // read may take.
    const longerMs = Math.min(2 * this.#patienceMs, timings.requestTimeoutMs);
    this.#patienceMs = this.#look === null ? DEADLOCK_ANSWER_MS : longerMs;
    this.#silent = this.#look?.unanswered ?? new Set();
    this.#look = null;
    this.#lookedTick = tick;
    this.#isWanted = false;
    if (!maybeInCircle(groups.map(({ machine }) => machine))) return;
    const edges: GroupEdge[] = [];
    for (const { id, machine } of groups) {
      if (machine.waiterCount === 0) continue;
      const now = { nowMs: machine.nowMs, wallMs: 0 };
      for (const edge of groupEdges(id, machine.read(ALL_EDGES, now), 0)) edges.push(edge);
    }
    if (edges.length < 2) return;
    const cycles = this.#findCycles(edges);
    if (cycles.length > 0) this.#confirm(cycles);
  }

  /** Those that need no word of a silent group first: they need not wait for it with the others. */
  #findCycles(edges: readonly GroupEdge[]): readonly WaitCycle[] {
    if (this.#silent.size > 0) {
      const heard = edges.filter(({ group }) => !this.#silent.has(group));
      const cycles = findCycles(heard, CYCLES_MAX);
      if (cycles.length > 0) return cycles;
    }
    return findCycles(edges, CYCLES_MAX);
  }

  /** Looks at the edges of the cycles again, each at the leader of its group. */
  #confirm(cycles: readonly WaitCycle[]): void {
    const all = cycles.flatMap(({ edges }) => edges);
    const byGroup = groupBy(all, ({ group }) => group);
    const look: Look = {
      number: this.#nextNumber(),
      beganMs: this.#context.clock.boottimeMs(),
      unanswered: new Set(byGroup.keys()),
      confirmed: [],
    };
    this.#look = look;
    for (const [group, edges] of byGroup) {
      const operation = { kind: "lock-look", look: look.number } as const;
      this.#context.write(group, operation, {
        resolve: (reply) => {
          if (this.#look !== look) return;
          if (reply === 1) this.#readAgain(look, group, edges);
          else if (reply === 0) this.#giveWay();
        },
      });
    }
  }

  /** Above all that this node has heard of. Numbers are like ballots: each belongs to one node. */
  #nextNumber(): number {
    const heard = this.#context.groups.map(({ machine }) => machine.deadlockLook);
    this.#number = ballotAbove(Math.max(this.#number, ...heard), this.#context.self);
    return this.#number;
  }

  #readAgain(look: Look, group: GroupId, edges: readonly GroupEdge[]): void {
    const known = new Set(edges.map(identity));
    const waiters = [...new Set(edges.map(({ waiter }) => waiter))];
    const operation = { kind: "lock-edges", count: LOCK_EDGES_LOOKED_MAX, waiters } as const;
    this.#context.read(group, operation, {
      resolve: (reply) => {
        if (this.#look !== look) return;
        const sinceMs = this.#context.clock.boottimeMs() - look.beganMs;
        for (const seen of groupEdges(group, reply, sinceMs)) {
          if (known.has(identity(seen))) look.confirmed.push(seen);
        }
        look.unanswered.delete(group);
        if (look.unanswered.size > 0) return;
        this.#look = null;
        this.#refuse(look);
      },
    });
  }

  /** Somebody else may be looking: this look comes to nothing, and no early one follows it for a period. */
  #giveWay(): void {
    this.#look = null;
    this.#creditMs = Math.min(this.#creditMs, -DEADLOCK_LOOK_MS * CREDIT_PER_MS);
  }

  #refuse({ number, confirmed }: Look): void {
    for (const cycle of findCycles(confirmed, CYCLES_MAX)) {
      const { group, waiter } = cycle.victim;
      this.#verdicts += 1;
      const operation = {
        kind: "lock-victim",
        look: number,
        waiter,
        cycle: ownersOf(cycle),
      } as const;
      this.#context.write(group, operation, {
        resolve: (reply) => {
          this.#verdicts -= 1;
          if (reply === 1) this.#victims += 1;
          else this.#giveWay();
        },
      });
    }
  }
}

/**
 * The edges in a group's answer, each with how long its waiter had waited, by the clock of the group, so
 * many milliseconds before the answer came: groups answer at different times.
 */
function groupEdges(group: GroupId, reply: Reply, beforeMs: Millis): readonly GroupEdge[] {
  return edgesOf(reply).map((edge) =>
    Object.assign(edge, { group, waitedMs: edge.waitedMs - beforeMs }),
  );
}

/** The same for two looks at one waiter behind one grant. */
function identity({ db, key, waiter, owner, holder, token }: LockEdge): string {
  return JSON.stringify([db, key, waiter, owner, holder, token]);
}
