/**
 * Implements `--nx-wait`: decides which commands may wait for a lock, and for how long.
 *
 * The command first runs exactly as it would without the option. An uncontended lock therefore costs nothing extra, and
 * all errors are the command's own. Only if it finds the lock taken is its reply held back for an `NxWait`.
 */
import type { Millis } from "../base/ids.ts";
import { LOCK_KEYS_MAX, LOCK_OWNER_BYTES_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { ScriptPlan } from "../commands/plan.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { setSpec } from "../commands/set.ts";
import type { Settings } from "../config/settings.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { matchesPatternList } from "../machine/keyspace/pattern-list.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { Operation } from "../machine/operation.ts";
import type { RoutedSink } from "../router/lane.ts";
import type { LockService } from "../router/lock-service.ts";
import type { NxAttempt } from "../router/nx-wait.ts";
import { nxOperation, NxWait } from "../router/nx-wait.ts";
import { NO_GROUP } from "../router/routes.ts";
import type { Connection } from "./connection.ts";
import type { LockLog } from "./lock-log.ts";
import { AcquireScripts, attemptOfSet } from "./nx-attempts.ts";
import type { PendingReply } from "./reply-queue.ts";

/** Clients subtract the time that a command took from their lease, so a wait may use only this part of the TTL. */
const TTL_PART_MAX = 1 / 4;

const WARNING_INTERVAL_MS: Millis = 60_000;

interface NxWaitsParts {
  readonly locks: LockService;
  readonly settings: Pick<Settings, "values">;
  readonly port: Pick<ServerPort, "tenants">;
  readonly lockLog: LockLog | null;
  readonly warn: (text: string) => void;
}

export class NxWaits {
  readonly #parts: NxWaitsParts;
  readonly #scripts = new AcquireScripts();
  #warnedAtMs = -Infinity;

  constructor(parts: NxWaitsParts) {
    this.#parts = parts;
  }

  /** Returns the sink for a write that the connection is dispatching. It is `pending` unless the write may wait. */
  sinkOfWrite(operation: Operation, connection: Connection, pending: PendingReply): RoutedSink {
    if (operation.kind !== "set" || this.#waitMsOf(connection) <= 0) return pending;
    return this.#sinkOf(attemptOfSet(operation), connection, pending);
  }

  /** Like {@link sinkOfWrite}, for a script. `body` is null if this node does not know the script. */
  sinkOfScript(
    plan: ScriptPlan,
    body: string | null,
    connection: Connection,
    pending: PendingReply,
  ): RoutedSink {
    if (body === null || plan.readOnly || this.#waitMsOf(connection) <= 0) return pending;
    const attempt = this.#scripts.attemptOf(plan, body, connection.session.db);
    return this.#sinkOf(attempt, connection, pending);
  }

  #sinkOf(attempt: NxAttempt | null, connection: Connection, pending: PendingReply): RoutedSink {
    if (attempt === null) return pending;
    const { commandsProcessed } = connection.session;
    const resolve = (reply: Reply): void => {
      const isLast = connection.session.commandsProcessed === commandsProcessed;
      const mayWait = reply === attempt.busy && isLast && !pending.silent && connection.isQuiet;
      const waitMs = mayWait ? this.#remainingWaitMs(attempt, connection, pending) : 0;
      if (waitMs > 0) this.#wait(attempt, waitMs, connection, pending);
      else pending.resolve(reply);
    };
    return { context: pending, resolve };
  }

  /** The configured wait. It is 0 or negative if the connection's commands never wait. */
  #waitMsOf({ session: { db, listener } }: Connection): Millis {
    // Waiting on several Redlock ports at once could deadlock clients that each hold some of the votes.
    if (listener === "redlock") return 0;
    const { settings, port } = this.#parts;
    const own = isTenantDatabase(db) ? port.tenants.nxWait(db).waitMs : null;
    return own ?? settings.values.nxWaitMs;
  }

  /** Returns how much longer a command that has found its lock taken may wait, or at most 0 if it may not. */
  #remainingWaitMs(attempt: NxAttempt, connection: Connection, pending: PendingReply): Millis {
    const { settings, port, locks } = this.#parts;
    const { db, keys, value, ttlMs } = attempt;
    const pattern = port.tenants.nxWait(db).keys ?? settings.values.nxWaitKeys;
    const isCovered = pattern === "" || keys.every((key) => matchesPatternList(pattern, key));
    const fits = keys.length <= LOCK_KEYS_MAX && value.length <= LOCK_OWNER_BYTES_MAX;
    if (!isCovered || !fits || !maySet(attempt, connection)) return 0;
    const nowMs = locks.context.clock.monotonicMs();
    if (!this.#isAvailable(attempt, nowMs)) return 0;
    const totalMs = Math.min(this.#waitMsOf(connection), ttlMs * TTL_PART_MAX);
    return Math.floor(totalMs - (nowMs - pending.startedAtMs));
  }

  /** Only the level of the keys' own group counts, because an idle group keeps its old level until its next write. */
  #isAvailable({ db, keys }: NxAttempt, nowMs: Millis): boolean {
    const { context } = this.#parts.locks;
    const group = context.routes.groupOf(db, keys[0] ?? "");
    const { level } = context.group(group === NO_GROUP ? 0 : group).summary;
    if (level >= FEATURES.nxWait) return true;
    if (nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return false;
    this.#warnedAtMs = nowMs;
    this.#parts.warn(
      `nx-wait has no effect until all nodes are upgraded: it needs feature level ${FEATURES.nxWait}, and the cluster is at level ${level}`,
    );
    return false;
  }

  #wait(attempt: NxAttempt, waitMs: Millis, connection: Connection, pending: PendingReply): void {
    const { locks, lockLog } = this.#parts;
    const { session } = connection;
    const operation = nxOperation(attempt, waitMs);
    const logEnd = lockLog?.noteWait(session, operation, undefined);
    const resolve = (reply: Reply): void => {
      logEnd?.(reply === attempt.busy ? null : reply);
      pending.resolve(reply);
    };
    const wait = new NxWait(locks, attempt, { context: pending, resolve });
    connection.blockUntilInput(pending, wait);
    // The client's next attempt is checked against its new permissions.
    connection.onAccessChanged = () => {
      if (session.access !== null) wait.interrupt(null);
    };
    wait.start(operation, session.address);
  }
}

/** A script that finds the lock taken returns before it calls SET, so that call has not been authorised yet. */
function maySet({ keys, value, ttlMs }: NxAttempt, { session: { access } }: Connection): boolean {
  if (access === null) return true;
  return keys.every(
    (key) => access.denial(setSpec, ["set", key, value, "px", `${ttlMs}`]) === null,
  );
}
