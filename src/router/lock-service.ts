/**
 * Creates the parts that serve this node's lock clients, and drives their ticks and their shutdown.
 *
 *     sessions   the session of each connection            connection-sessions.ts
 *     blocked    limits and deadlines of blocked requests  blocked-table.ts
 *     requests   lock requests and how they end            lock-request-tracker.ts
 *     cleanups   withdrawals and session ends to deliver   lock-cleanups.ts
 *     deliveries popped elements that have been delivered  pop-deliveries.ts
 */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { LockStatistics } from "../commands/statistics.ts";
import type { NodeContext } from "./node-context.ts";
import { LockChanges } from "./lock-changes.ts";
import { LockCleanups } from "./lock-cleanups.ts";
import { LockRequestTracker } from "./lock-request-tracker.ts";
import type { GroupRequest } from "./group-request.ts";
import { BlockedTable } from "./blocked-table.ts";
import { LockSessions } from "./connection-sessions.ts";
import { NxOrphans } from "./nx-orphans.ts";
import { PopDeliveries } from "./pop-deliveries.ts";
import { StalenessGuard } from "./staleness-guard.ts";
import { notifyEndedWaits } from "./wait-notifier.ts";

/** How long a group's recent changes are still recorded after its last LOCK.WATCH has ended. */
const KEEP_CHANGES_MS: Millis = 60_000;

/** The longest time that a shutdown waits for the ends of its sessions to be applied. */
const STOP_MS: Millis = 2_000;

/** The longer limit while a wait may have to be undone. No other node would return its element or lock. */
const STOP_WITH_UNDO_MS: Millis = 5_000;

export class LockService {
  readonly sessions: LockSessions;
  readonly blocked: BlockedTable<GroupRequest>;
  readonly requests: LockRequestTracker;
  readonly context: NodeContext;
  readonly cleanups: LockCleanups;
  readonly deliveries: PopDeliveries;
  readonly #staleness: StalenessGuard;
  readonly #nxOrphans: NxOrphans;
  readonly #changes = new Map<GroupId, LockChanges>();
  #stopping: { readonly done: () => void; readonly sinceTick: number } | null = null;

  constructor(context: NodeContext) {
    this.context = context;
    this.cleanups = new LockCleanups(context, () => this.#stopped());
    this.deliveries = new PopDeliveries(context);
    this.sessions = new LockSessions(context, this.cleanups);
    this.blocked = new BlockedTable(context.scheduler);
    this.requests = new LockRequestTracker({
      context,
      table: this.blocked,
      cleanups: this.cleanups,
      sessions: this.sessions,
      deliveries: this.deliveries,
    });
    this.#staleness = new StalenessGuard(context, (group, sinceMs) => {
      this.requests.noteDelay(group, sinceMs);
    });
    this.#nxOrphans = new NxOrphans(context, this.cleanups);
    notifyEndedWaits(context, this.requests);
  }

  get statistics(): Omit<LockStatistics, "deadlocks"> {
    let waiters = 0;
    for (const { summary } of this.context.groups) waiters += summary.waiterCount;
    return {
      requests: this.blocked.waits.size,
      watchers: this.blocked.pollCount,
      sessions: this.sessions.size,
      cleanups: this.cleanups.size,
      waiters,
    };
  }

  /**
   * Rechecks all blocked requests. Call it after a leader change or reconnect, because notifications may have
   * been lost.
   */
  askAgain(): void {
    this.requests.lookUpAll();
  }

  /** Call this before processing the messages that have arrived from another node. */
  heard(node: NodeId): void {
    this.#staleness.heard(node);
    this.#nxOrphans.heard(node);
  }

  /** Call this before processing further messages from a group's new leader. */
  leaderChanged(group: GroupId, leader: NodeId): void {
    this.#staleness.leaderChanged(group, leader);
  }

  tick(): void {
    this.#staleness.tick();
    this.blocked.expireWaits(this.context.tick);
    this.requests.tick();
    this.#nxOrphans.tick();
    this.cleanups.tick();
    this.deliveries.flush();
  }

  /** Finds sessions whose locks have moved, and drops unused change records. Called several times per session timeout. */
  sweep(): void {
    const { tick, timings, groups } = this.context;
    for (const group of groups) {
      this.sessions.findMoved(group);
      this.#changes.get(group.id)?.tick(tick, KEEP_CHANGES_MS / timings.tickMs);
    }
  }

  /** Completes a {@link stop} whose time is up. Called once per tick. */
  expireStop(): void {
    if (this.#stopping === null) return;
    const { tick, timings } = this.context;
    const waitedMs = (tick - this.#stopping.sinceTick) * timings.tickMs;
    if (waitedMs < STOP_MS) return;
    // A withdrawal first gives its client the grace period to ask again.
    const isWithdrawing = (tick - this.cleanups.lastDelayedTick) * timings.tickMs < STOP_MS;
    const mustUndo = isWithdrawing || this.cleanups.has("wait-undo");
    if (waitedMs < STOP_WITH_UNDO_MS && mustUndo) this.blocked.dismissWaits();
    else this.#stopped();
  }

  /**
   * Ends all sessions, tells blocked clients to retry on another node, and calls `done`. The node must keep accepting
   * writes until then.
   */
  stop(done: () => void): void {
    this.deliveries.flush();
    this.blocked.stop();
    this.sessions.endAll();
    // Set this last. Otherwise the shutdown could finish early, when no cleanup is pending between two sessions.
    this.#stopping = { done, sinceTick: this.context.tick };
    if (this.cleanups.size === 0) this.#stopped();
  }

  #stopped(): void {
    const stopping = this.#stopping;
    if (stopping === null) return;
    this.#stopping = null;
    this.blocked.dismissWaits();
    stopping.done();
  }

  /** Returns the recent lock changes of a group, which LOCK.WATCH needs. */
  changesOf(group: GroupId): LockChanges {
    const changes =
      this.#changes.get(group) ?? new LockChanges(this.context.events, this.context.group(group));
    this.#changes.set(group, changes);
    return changes;
  }
}
