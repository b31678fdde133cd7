/**
 * Everything that this node does about locks beside applying its groups' logs: the requests and
 * sessions of its clients, news for those who watch, and what it owes to others.
 *
 *     clients ──▶ requests · sessions · watch
 *     groups  ──▶ applied, installed ─▶ LockRequestTable (answers) · LockFeed · LockChanges · Deadlocks
 *     time    ──▶ tick ─▶ LockRequestTable · LockCleanups · LostNodes · Deadlocks
 */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { LockStatistics } from "../commands/statistics.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { LockOutcome } from "../machine/locks/lock-event.ts";
import { ticketId } from "../machine/locks/ticket-id.ts";
import type { WaitAnswerMessage } from "../wire/peer-messages.ts";
import type { LockContext } from "./lock-context.ts";
import { Deadlocks } from "../cluster/deadlocks.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import { LockChanges } from "./lock-changes.ts";
import { LockCleanups } from "./lock-cleanups.ts";
import { LockFeed } from "./lock-feed.ts";
import { grantAfter } from "./lock-replies.ts";
import { LockRequestTracker } from "./lock-request-tracker.ts";
import type { LockRequest } from "./lock-request.ts";
import { BlockedTable } from "./blocked-table.ts";
import { Watchers } from "./lock-watchers.ts";
import { LockSessions } from "./connection-sessions.ts";
import { LostNodes } from "../cluster/lost-nodes.ts";
import { StalenessGuard } from "./staleness-guard.ts";

/** How long changes are kept for LOCK.WATCH after the last that waited. */
const WATCH_PATIENCE_MS: Millis = 60_000;

/** How long a node that stops waits until its sessions have ended. */
const STOP_MS: Millis = 2_000;

/** The group that issued a ticket and its number there. */
export interface TicketName {
  readonly group: GroupId;
  readonly ticket: number;
}

export class LockService {
  readonly feed: LockFeed;
  readonly sessions: LockSessions;
  readonly blocked: BlockedTable<LockRequest>;
  readonly requests: LockRequestTracker;
  readonly context: LockContext;
  readonly #cleanups: LockCleanups;
  readonly #lostNodes: LostNodes;
  readonly #staleness: StalenessGuard;
  readonly #deadlocks: Deadlocks;
  readonly #changes = new Map<GroupId, LockChanges>();
  /** Those who wait for news of a ticket, by its id. */
  readonly #tickets = new Watchers<number>();
  #stopping: { readonly done: () => void; readonly endsTick: number } | null = null;

  constructor(context: LockContext) {
    this.context = context;
    this.#cleanups = new LockCleanups(context, () => this.#stopped());
    this.sessions = new LockSessions(context, this.#cleanups);
    this.blocked = new BlockedTable(context.options.scheduler);
    this.requests = new LockRequestTracker({
      context,
      table: this.blocked,
      cleanups: this.#cleanups,
      sessions: this.sessions,
    });
    this.#staleness = new StalenessGuard(context, (group, sinceMs) => {
      this.requests.noteDelay(group, sinceMs);
    });
    this.#lostNodes = new LostNodes(context, this.#cleanups);
    this.#deadlocks = new Deadlocks(context);
    this.feed = new LockFeed(() => context.groups.map(({ machine }) => machine));
  }

  get statistics(): LockStatistics {
    let waiters = 0;
    for (const { machine } of this.context.groups) waiters += machine.waiterCount;
    return {
      requests: this.blocked.waits.size,
      watchers: this.blocked.pollCount,
      sessions: this.sessions.size,
      cleanups: this.#cleanups.size,
      waiters,
      deadlocks: this.#deadlocks.victims,
    };
  }

  // ── clients ─────────────────────────────────────────────────────────────────────────────────────

  /** Calls `listener` after each entry applied here that changes the lock; the answer ends that. */
  watch(
    group: GroupId,
    lock: { readonly db: number; readonly key: string },
    listener: () => void,
  ): () => void {
    return this.#changesOf(group).watch(this.context.group(group).machine, lock, listener);
  }

  /** True when the lock has changed after `version`, as far as is applied here; true if nobody can tell. */
  mayHaveChanged(
    group: GroupId,
    lock: { readonly db: number; readonly key: string },
    version: number,
  ): boolean {
    return this.#changesOf(group).mayHaveChanged(lock.db, lock.key, version);
  }

  /** How far this node has applied the group's log, as a version of LOCK.WATCH. */
  appliedVersion(group: GroupId): number {
    return this.context.group(group).machine.lockVersion;
  }

  /** Calls `listener` when the ticket is granted or ends; the answer ends that. */
  watchTicket({ group, ticket }: TicketName, listener: () => void): () => void {
    return this.#tickets.add(ticketId(group, ticket), listener);
  }

  // ── groups ──────────────────────────────────────────────────────────────────────────────────────

  /** An entry of the group was applied, with these outcomes. */
  applied(group: GroupReplica, outcomes: readonly LockOutcome[]): void {
    this.#changes.get(group.id)?.applied(group.machine);
    this.feed.applied(group.machine);
    this.#deadlocks.applied(group.machine.takeMayHaveClosedCycle() && group.leads);
    if (outcomes.length === 0) return;
    const { ageMs } = group;
    for (const outcome of outcomes) {
      if (outcome.ticket !== 0) this.#tickets.call(ticketId(group.id, outcome.ticket));
      else if (group.machine.level < FEATURES.leaderAnswers)
        this.requests.foundInLog(group.id, outcome);
      else if (group.isLeader) this.#answer(group.id, outcome, ageMs);
    }
  }

  /** The leader tells the client's node what a wait has come to. */
  #answer(group: GroupId, outcome: LockOutcome, ageMs: Millis | null): void {
    const { self, outbound } = this.context;
    const { node, boot, request, elsewhere, endsMs } = outcome;
    const reply = ageMs === null ? null : grantAfter(outcome.reply, ageMs);
    const message: WaitAnswerMessage = {
      kind: "wait-answer",
      group,
      boot,
      request,
      reply: reply ?? outcome.reply,
      elsewhere,
      endsMs,
      isCurrent: reply !== null,
    };
    if (node === self) this.requests.told(self, message);
    else outbound.add(node, message);
  }

  /** Another node leads a group, or the link to the one that does is new: its answers may have got lost. */
  askAgain(): void {
    this.requests.lookUpAll();
  }

  /** A snapshot has taken the place of the group's state. */
  installed(group: GroupReplica): void {
    this.feed.installed(group.machine);
    this.#changes.get(group.id)?.installed(group.machine);
    this.requests.skippedLog(group.id);
    // Tickets of any group may have been there.
    for (const name of this.#tickets.names()) this.#tickets.call(name);
  }

  /** Slots may have left a group, or entered it. */
  slotsChanged(group: GroupReplica): void {
    this.#changes.get(group.id)?.slotsChanged(group.machine);
  }

  /** Another node has sent something, which is taken in next. */
  heard(node: NodeId): void {
    this.#staleness.heard(node);
    this.#lostNodes.heard(node);
  }

  // ── time ────────────────────────────────────────────────────────────────────────────────────────

  tick(): void {
    const { tick, timings } = this.context;
    this.#staleness.tick();
    this.blocked.expireWaits(tick);
    this.requests.tick();
    this.#cleanups.tick();
    this.#deadlocks.tick();
    const lookTicks = Math.max(1, Math.floor(timings.sessionTimeoutMs / 8 / timings.tickMs));
    if (tick % lookTicks === 0) {
      this.#lostNodes.run();
      for (const { id, machine } of this.context.groups) {
        if (machine.ownership.hasMoved) this.sessions.findMoved(id, machine.sessionViews());
        this.#changes.get(id)?.tick(machine, tick, WATCH_PATIENCE_MS / timings.tickMs);
      }
    }
    if (this.#stopping !== null && tick >= this.#stopping.endsTick) this.#stopped();
  }

  /**
   * Ends the sessions of all clients, tells those who wait to ask another node, and calls `done`; the
   * replica still takes writes then.
   */
  stop(done: () => void): void {
    const { tick, timings } = this.context;
    this.blocked.stop();
    this.sessions.endAll();
    // Only now: between two sessions nothing may be owed, either.
    this.#stopping = { done, endsTick: tick + Math.ceil(STOP_MS / timings.tickMs) };
    if (this.#cleanups.size === 0) this.#stopped();
  }

  #stopped(): void {
    const stopping = this.#stopping;
    if (stopping === null) return;
    this.#stopping = null;
    this.blocked.dismissWaits();
    stopping.done();
  }

  #changesOf(group: GroupId): LockChanges {
    const changes = this.#changes.get(group) ?? new LockChanges();
    this.#changes.set(group, changes);
    return changes;
  }
}
