/**
 * Everything that this node does about locks beside applying its groups' logs: the requests and
 * sessions of its clients, news for those who watch, and what it owes to others.
 *
 *     clients ──▶ requests · sessions · watch
 *     groups  ──▶ events ─▶ LockRequestTable (answers) · LockChanges · Deadlocks
 *     time    ──▶ tick ─▶ LockRequestTable · LockCleanups · LostNodes · Deadlocks
 */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { LockStatistics } from "../commands/statistics.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { EventOf, WaitEndedEvent } from "../machine/events.ts";
import { ticketId } from "../machine/locks/ticket-id.ts";
import type { WaitAnswerMessage } from "../wire/peer-messages.ts";
import type { LockContext } from "./lock-context.ts";
import { Deadlocks } from "../cluster/deadlocks.ts";
import { LockChanges } from "./lock-changes.ts";
import { LockCleanups } from "./lock-cleanups.ts";
import { grantAfter } from "./lock-replies.ts";
import { LockRequestTracker } from "./lock-request-tracker.ts";
import type { LockRequest } from "./lock-request.ts";
import { BlockedTable } from "./blocked-table.ts";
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
  readonly sessions: LockSessions;
  readonly blocked: BlockedTable<LockRequest>;
  readonly requests: LockRequestTracker;
  readonly context: LockContext;
  readonly #cleanups: LockCleanups;
  readonly #lostNodes: LostNodes;
  readonly #staleness: StalenessGuard;
  readonly #deadlocks: Deadlocks;
  readonly #changes = new Map<GroupId, LockChanges>();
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
    context.events.subscribe({ kinds: ["wait-ended", "gap"], stage: "answer" }, (events) => {
      this.#waitsEnded(events);
    });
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
    return this.#changesOf(group).watch(lock, listener);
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
    const about = { ticket: ticketId(group, ticket) };
    const filter = { kinds: ["wait-ended", "gap"], about, stage: "answer" } as const;
    return this.context.events.subscribe(filter, () => listener());
  }

  // ── groups ──────────────────────────────────────────────────────────────────────────────────────

  #waitsEnded(
    events: readonly [EventOf<"wait-ended" | "gap">, ...EventOf<"wait-ended" | "gap">[]],
  ): void {
    const { id, summary, hosted } = this.context.group(events[0].group);
    const ageMs = hosted?.ageMs ?? null;
    for (const event of events) {
      if (event.kind === "gap") this.requests.skippedLog(id);
      else if (event.ticket !== 0) continue;
      else if (summary.level < FEATURES.leaderAnswers) this.requests.foundInLog(id, event);
      else if (hosted?.isLeader === true) this.#answer(id, event, ageMs);
    }
  }

  /** The leader tells the client's node what a wait has come to. */
  #answer(group: GroupId, outcome: WaitEndedEvent, ageMs: Millis | null): void {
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
        this.#changes.get(id)?.tick(tick, WATCH_PATIENCE_MS / timings.tickMs);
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
    const changes =
      this.#changes.get(group) ?? new LockChanges(this.context.events, this.context.group(group));
    this.#changes.set(group, changes);
    return changes;
  }
}
