/**
 * Everything that this node does about locks beside applying its groups' logs: the requests and
 * sessions of its clients, news for those who watch, and what it owes to others.
 *
 *     clients ──▶ ask, open, resume, close, watch
 *     groups  ──▶ applied, installed ─▶ LockRequestTable (answers) · LockFeed · LockChanges · Deadlocks
 *     time    ──▶ tick ─▶ LockRequestTable · LockCleanups · LostNodes · Deadlocks
 */
import { present } from "../base/assert.ts";
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import { LOCK_WATCHERS_MAX } from "../base/limits.ts";
import type { ErrorReply } from "../base/reply.ts";
import type { LockStatistics } from "../commands/contract.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { LockOutcome } from "../machine/locks/lock-event.ts";
import { ticketId } from "../machine/locks/ticket-id.ts";
import type { WaitAnswerMessage } from "../wire/peer-messages.ts";
import type { ReplicaContext } from "./context.ts";
import { Deadlocks } from "./deadlocks.ts";
import * as errors from "./error-replies.ts";
import type { Send } from "./staleness-guard.ts";
import { StalenessGuard } from "./staleness-guard.ts";
import type { GroupReplica } from "./group-replica.ts";
import type { ChangeListener } from "./lock-changes.ts";
import { LockChanges } from "./lock-changes.ts";
import type { WriteOperation } from "./lock-cleanups.ts";
import { LockCleanups } from "./lock-cleanups.ts";
import { LockFeed } from "./lock-feed.ts";
import type { LockRequest } from "./lock-request.ts";
import type { LockRequestOperation } from "./lock-request-table.ts";
import { grantAfter, LockRequestTable } from "./lock-request-table.ts";
import type { LockSession } from "./lock-session.ts";
import { LockSessions } from "./connection-sessions.ts";
import { LostNodes } from "./lost-nodes.ts";
import type { RoutedSink } from "./routing/lane.ts";
import type { Routing } from "./routing/routing.ts";

/** How long changes are kept for LOCK.WATCH after the last that waited. */
const WATCH_PATIENCE_MS: Millis = 60_000;

/** How long a node that stops waits until its sessions have ended. */
const STOP_MS: Millis = 2_000;

export interface LocksParts {
  readonly groups: readonly GroupReplica[];
  readonly routing: Routing;
  readonly write: Send;
  /** Reads state that includes everything acknowledged before. */
  readonly read: Send;
  readonly newSessionId: () => string;
  readonly sessionGraceMs: Millis;
  readonly sessionTimeoutMs: Millis;
}

/** The group that issued a ticket and its number there. */
export interface TicketName {
  readonly group: GroupId;
  readonly ticket: number;
}

export class LockService {
  readonly feed: LockFeed;
  readonly sessions: LockSessions;
  readonly #context: ReplicaContext;
  readonly #parts: LocksParts;
  readonly #cleanups: LockCleanups;
  readonly #requests: LockRequestTable;
  readonly #lostNodes: LostNodes;
  readonly #staleness: StalenessGuard;
  readonly #deadlocks: Deadlocks;
  readonly #changes: LockChanges[] = [];
  /** Those who wait for news of a ticket, by its id. */
  readonly #tickets = new Map<number, Set<() => void>>();
  #ticketWatchers = 0;
  /** Those who wait for news of any kind. */
  readonly #onStop = new Set<(told: ErrorReply) => void>();
  #stopping: {
    readonly done: () => void;
    readonly endsTick: number;
    readonly sessions: readonly LockSession[];
  } | null = null;

  constructor(context: ReplicaContext, parts: LocksParts) {
    this.#context = context;
    this.#parts = parts;
    const { groups, routing, sessionGraceMs: graceMs, sessionTimeoutMs: timeoutMs } = parts;
    const write: WriteOperation = (group, operation, sink) => {
      if (sink.anchor === undefined) parts.write(group, operation, sink);
      else routing.router.send(group, operation, "write", sink);
    };
    this.#cleanups = new LockCleanups(context, write);
    const cleanups = this.#cleanups;
    this.#requests = new LockRequestTable(context, {
      cleanups,
      write,
      graceMs,
      timeoutMs,
      read: parts.read,
      routes: routing.routes,
      leaderOf: (group) => this.#group(group).leader,
      levelOf: (group) => this.#group(group).machine.level,
      nowOf: (group) => this.#group(group).machine.nowMs,
      everyGroup: routing.everyGroup,
      isOpen: (session) => this.sessions.isOpen(session),
    });
    this.#staleness = new StalenessGuard(context, groups, (group, sinceMs) => {
      this.#requests.heardLate(group, sinceMs);
    });
    this.sessions = new LockSessions(context, {
      cleanups,
      write,
      graceMs,
      newId: parts.newSessionId,
      groupCount: () => groups.length,
      everyGroup: routing.everyGroup,
    });
    this.#lostNodes = new LostNodes(context, { groups, cleanups, timeoutMs, graceMs });
    this.#deadlocks = new Deadlocks(context, { groups, write: parts.write, read: parts.read });
    this.feed = new LockFeed(() => groups.map(({ machine }) => machine));
  }

  get statistics(): LockStatistics {
    let waiters = 0;
    for (const { machine } of this.#parts.groups) waiters += machine.waiterCount;
    let watchers = this.#ticketWatchers;
    for (const changes of this.#changes) watchers += changes.watcherCount;
    return {
      requests: this.#requests.size,
      watchers,
      sessions: this.sessions.size,
      cleanups: this.#cleanups.size,
      waiters,
      deadlocks: this.#deadlocks.victims,
    };
  }

  // ── clients ─────────────────────────────────────────────────────────────────────────────────────

  /** See {@link LockRequestTable.ask}. */
  ask(
    session: LockSession,
    what: { readonly group: GroupId; readonly operation: LockRequestOperation },
    sink: RoutedSink,
  ): LockRequest | null {
    return this.#requests.ask(session, what, sink);
  }

  /** See {@link LockRequestTable.claim}. */
  claim(session: LockSession, ticket: TicketName, sink: RoutedSink): LockRequest {
    return this.#requests.claim(session, ticket, sink);
  }

  /** True when one more may wait for news. */
  get mayWatch(): boolean {
    return this.statistics.watchers < LOCK_WATCHERS_MAX;
  }

  /** Calls `listener` after each entry applied here that changes the lock; the answer ends that. */
  watch(
    group: GroupId,
    lock: { readonly db: number; readonly key: string },
    listener: ChangeListener,
  ): () => void {
    return this.#changesOf(group).watch(this.#group(group).machine, lock, listener);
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
    return this.#group(group).machine.lockVersion;
  }

  /** Calls `listener` when the ticket is granted or ends; the answer ends that. */
  watchTicket({ group, ticket }: TicketName, listener: () => void): () => void {
    const name = ticketId(group, ticket);
    const listeners = this.#tickets.get(name) ?? new Set<() => void>();
    this.#tickets.set(name, listeners);
    const own = (): void => {
      listener();
    };
    listeners.add(own);
    this.#ticketWatchers += 1;
    return () => {
      if (!listeners.delete(own)) return;
      this.#ticketWatchers -= 1;
      if (listeners.size === 0 && this.#tickets.get(name) === listeners) this.#tickets.delete(name);
    };
  }

  /** Calls `listener` with what its client is told when this node stops; the answer ends that. */
  whenStopping(listener: (told: ErrorReply) => void): () => void {
    this.#onStop.add(listener);
    return () => {
      this.#onStop.delete(listener);
    };
  }

  // ── groups ──────────────────────────────────────────────────────────────────────────────────────

  /** An entry of the group was applied, with these outcomes. */
  applied(group: GroupReplica, outcomes: readonly LockOutcome[]): void {
    this.#changes[group.id]?.applied(group.machine);
    this.feed.applied(group.machine);
    this.#deadlocks.applied(group);
    if (outcomes.length === 0) return;
    const { ageMs } = group;
    for (const outcome of outcomes) {
      if (outcome.ticket !== 0) this.#tellTicket(ticketId(group.id, outcome.ticket));
      else if (group.machine.level < FEATURES.leaderAnswers) this.#found(group.id, outcome);
      else if (group.isLeader) this.#answer(group.id, outcome, ageMs);
    }
  }

  /** The leader tells the client's node what a wait has come to. */
  #answer(group: GroupId, outcome: LockOutcome, ageMs: Millis | null): void {
    const { self, outbound } = this.#context;
    const { node, boot, request, elsewhere, endsMs } = outcome;
    const reply = ageMs === null ? null : grantAfter(outcome.reply, ageMs);
    const end = { reply: reply ?? outcome.reply, elsewhere, endsMs, isCurrent: reply !== null };
    const message = { kind: "wait-answer", group, boot, request, ...end } as const;
    if (node === self) this.told(self, message);
    else outbound.add(node, message);
  }

  #found(group: GroupId, outcome: LockOutcome): void {
    const { self, boot } = this.#context;
    if (outcome.node !== self || outcome.boot !== boot) return;
    this.#requests.found(group, outcome.request, outcome);
  }

  /** See {@link LockRequestTable.told}. */
  told(from: NodeId, message: WaitAnswerMessage): void {
    this.#requests.told(from, message);
  }

  /** Another node leads a group, or the link to the one that does is new: its answers may have got lost. */
  askAgain(): void {
    this.#requests.askAboutAll();
  }

  /** A snapshot has taken the place of the group's state. */
  installed(group: GroupReplica): void {
    this.feed.installed(group.machine);
    this.#changes[group.id]?.installed(group.machine);
    if (group.machine.level < FEATURES.leaderAnswers) this.#requests.installed(group.id);
    // Tickets of any group may have been there.
    for (const name of [...this.#tickets.keys()]) this.#tellTicket(name);
  }

  /** Slots may have left a group, or entered it. */
  slotsChanged(group: GroupReplica): void {
    this.#changes[group.id]?.slotsChanged(group.machine);
  }

  /** Another node has sent something, which is taken in next. */
  heard(node: NodeId): void {
    this.#staleness.heard(node);
    this.#lostNodes.heard(node);
  }

  // ── time ────────────────────────────────────────────────────────────────────────────────────────

  tick(): void {
    const { tick, timings } = this.#context;
    this.#staleness.tick();
    this.#requests.tick();
    this.#cleanups.tick();
    this.#deadlocks.tick();
    const lookTicks = Math.max(1, Math.floor(this.#parts.sessionTimeoutMs / 8 / timings.tickMs));
    if (tick % lookTicks === 0) {
      this.#lostNodes.run();
      for (const { id, machine } of this.#parts.groups) {
        if (machine.ownership.hasMoved) this.sessions.findMoved(id, machine.sessionViews());
      }
      const patience = WATCH_PATIENCE_MS / timings.tickMs;
      this.#changes.forEach((changes, group) => {
        changes.tick(this.#group(group).machine, tick, patience);
      });
    }
    if (this.#stopping !== null && tick >= this.#stopping.endsTick) this.#stopped();
  }

  /**
   * Ends the sessions of all clients, tells those who wait to ask another node, and calls `done`; the
   * replica still takes writes then.
   */
  stop(done: () => void): void {
    const { tick, timings } = this.#context;
    const sessions = this.sessions.all();
    this.#stopping = { done, sessions, endsTick: tick + Math.ceil(STOP_MS / timings.tickMs) };
    for (const listener of [...this.#onStop]) listener(errors.WAIT_STOPPED);
    for (const session of sessions) this.sessions.stop(session, errors.WAIT_STOPPED);
    this.#cleanups.whenDone(() => {
      this.#stopped();
    });
  }

  #stopped(): void {
    const stopping = this.#stopping;
    if (stopping === null) return;
    this.#stopping = null;
    for (const { requests } of stopping.sessions) {
      for (const request of [...requests]) if (request.waits) request.hand(errors.WAIT_STOPPED);
    }
    stopping.done();
  }

  #tellTicket(name: number): void {
    for (const listener of [...(this.#tickets.get(name) ?? [])]) listener();
  }

  #changesOf(group: GroupId): LockChanges {
    const known = this.#changes[group];
    if (known !== undefined) return known;
    for (let id = this.#changes.length; id <= group; id += 1) this.#changes.push(new LockChanges());
    return present(this.#changes[group], "there is one for each group");
  }

  #group(group: GroupId): GroupReplica {
    return present(this.#parts.groups[group], "the routing names an existing group");
  }
}
