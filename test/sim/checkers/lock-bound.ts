/**
 * Checks that a lock taken with BIND stays held for as long as the manual promises. Apart from its lease, its owner and
 * an operator, it may end only one grace period after the latest of these:
 *
 * - its connection has closed, or its node has died or been silent for the session timeout;
 * - a successful LOCK.CHECK or LOCK.RENEW was sent, on any connection.
 *
 * Its connection is the one that received the grant, or one that resumed the session in time. Late requests on nodes
 * that the client has left must not end the hold.
 *
 * LOCK.SESSION RESUME must not return the id of a session that lost a bound lock while its client was
 * disconnected.
 */
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { GroupId, LogIndex, NodeId } from "../../../src/base/ids.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { LockCall } from "../lock-history.ts";
import { claimOf, grantsOf, isArray, keysOfClaim } from "../lock-history.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

interface Bound {
  readonly key: string;
  readonly owner: string;
  readonly token: string;
  /** The earliest true time at which the lease can end; `Infinity` for an unlimited lease. */
  untilMs: number;
  /** The earliest true time at which its node can have been silent for the session timeout. */
  losableMs: number;
  /** The earliest true time at which its grace period can have begun, or `Infinity` while nothing can have begun it. */
  endingMs: number;
  /** When the latest successful check or renewal was sent. */
  confirmedMs: number;
  /** 0 while the client is disconnected. */
  connection: number;
  node: NodeId;
  /** The id with which the client can resume the session, or empty. */
  readonly session: string;
  /** True if the hold ended while the client was disconnected. */
  isLost: boolean;
}

export class LockBound implements Checker {
  readonly name = "a bound lock lasts as long as its session [L9 L19]";
  readonly #twins: () => readonly LockMachineTwin[];
  readonly #slowest: number;
  readonly #silenceMs: number;
  readonly #graceMs: number;
  #locks: readonly Bound[] = [];
  /** The session id of each connection that has requested one. */
  readonly #sessions = new Map<number, string>();
  /** The newest log index of each group that any replica has applied. */
  readonly #highest = new Map<GroupId, LogIndex>();

  /** `silenceMs` is the least time from a request until its node may be declared lost. Both times are on a node's clock. */
  constructor(
    twins: () => readonly LockMachineTwin[],
    driftPpm: number,
    { silenceMs, graceMs }: { readonly silenceMs: number; readonly graceMs: number },
  ) {
    this.#graceMs = graceMs;
    this.#twins = twins;
    this.#silenceMs = silenceMs;
    this.#slowest = 1 - (2 * driftPpm) / 1_000_000;
  }

  readonly stepKinds = ["asked", "told", "closed", "reset", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "asked") this.#asked(step.call);
    else if (step.kind === "told") this.#told(step.call);
    else if (step.kind === "closed") this.#closed(step);
    else if (step.kind === "reset") this.#reset(step);
    else if (step.kind === "applied" && step.index > (this.#highest.get(step.group) ?? 0)) {
      this.#highest.set(step.group, step.index);
      if (this.#locks.length > 0) this.#applied(step);
    }
  }

  /**
   * A request may end or shorten its client's holds.
   *
   * Allowed by locks.md: "the last to arrive decides whether the lock is bound."
   */
  #asked(call: LockCall): void {
    const { ask, invokedMs } = call;
    const claim = claimOf(call);
    if (claim !== null) {
      const keys = keysOfClaim(claim);
      const isSame = claim.kind === "lock-acquire" && claim.bind;
      for (const lock of this.#of(claim.owner, keys)) {
        if (isSame) lock.untilMs = Math.min(lock.untilMs, this.#endMs(invokedMs, claim.ttlMs));
        else this.#drop(lock);
      }
    } else if (ask.kind === "operation" && ask.operation.kind === "lock-renew") {
      const { key, owner, ttlMs } = ask.operation;
      for (const lock of this.#of(owner, [key])) {
        lock.untilMs = Math.min(lock.untilMs, this.#endMs(invokedMs, ttlMs));
      }
    } else if (ask.kind === "operation" && ask.operation.kind === "lock-release") {
      const { key, owner } = ask.operation;
      for (const lock of this.#of(owner, [key])) this.#drop(lock);
    }
  }

  #told(call: LockCall): void {
    const { ask, connection, node, outcome, reply, invokedMs } = call;
    if (ask.kind === "lock-session") {
      if (outcome === "answered") this.#toldOfSession(call, ask.resume);
      return;
    }
    if (ask.kind === "operation") this.#confirmed(ask.operation, call);
    const claim = claimOf(call);
    if (claim?.kind !== "lock-acquire" || !claim.bind) return;
    const { owner } = claim;
    // If an earlier unanswered request already took the lock, the owner keeps that request's lease.
    const remainingMs = isArray(reply) ? Number(reply[1]) : 0;
    const leaseMs = remainingMs === -1 ? 0 : Math.max(1, remainingMs);
    for (const { key, token } of grantsOf(call)) {
      const before = this.#of(owner, [key]);
      const untilMs = Math.min(
        this.#endMs(invokedMs, leaseMs),
        ...before.map((lock) => lock.untilMs),
      );
      for (const lock of before) this.#drop(lock);
      const session = this.#sessions.get(connection) ?? "";
      const losableMs = this.#losableMs(invokedMs);
      const lock: Bound = {
        ...{ key, owner, token, untilMs, losableMs, endingMs: Infinity, confirmedMs: -Infinity },
        ...{ connection, node, session, isLost: false },
      };
      if (this.#isHeld(lock)) this.#locks = [...this.#locks, lock];
    }
  }

  /**
   * Promised by locks.md: "If LOCK.CHECK or LOCK.RENEW succeeds, on any connection, the lock's session lasts for at
   * least one grace period after you sent the command."
   */
  #confirmed(operation: Operation, { reply, invokedMs }: LockCall): void {
    if (operation.kind !== "lock-check" && operation.kind !== "lock-renew") return;
    const checked = operation.kind === "lock-check" && reply === 1 ? operation.token : null;
    const token = isArray(reply) ? reply[0] : checked;
    for (const lock of this.#locks) {
      if (lock.key !== operation.key || lock.token !== token) continue;
      lock.confirmedMs = Math.max(lock.confirmedMs, invokedMs);
    }
  }

  #toldOfSession(call: LockCall, resumed: string | null): void {
    const { connection, node, reply, invokedMs, returnedMs } = call;
    if (typeof reply === "string") this.#sessions.set(connection, reply);
    for (const lock of this.#locks) {
      if (lock.session !== resumed) continue;
      // Allowed by locks.md: "If RESUME returns nil, treat all of the session's BIND locks as lost"
      // Allowed by locks.md: "verify each lock with LOCK.CHECK", because a slow reply to RESUME confirms nothing.
      if (reply !== resumed || returnedMs >= this.#losableMs(invokedMs)) {
        this.#drop(lock);
      } else if (lock.isLost) {
        throw new Violation(this.name, `session ${resumed} is resumed, but has lost ${lock.key}`);
      } else {
        lock.connection = connection;
        lock.node = node;
        lock.losableMs = this.#losableMs(invokedMs);
        lock.endingMs = Infinity;
      }
    }
  }

  /** Promised by locks.md: "After its last connection closes, a session survives for a grace period" */
  #closed({ connection, nowMs }: Extract<Step, { kind: "closed" }>): void {
    for (const lock of this.#locks) {
      if (lock.connection !== connection) continue;
      lock.connection = 0;
      // The node may have been silent, and its loss may not be applied yet.
      lock.endingMs = Math.min(lock.endingMs, lock.losableMs, nowMs);
    }
  }

  /** A restarted node begins the grace period of its earlier sessions at once. */
  #reset({ connection, nowMs }: Extract<Step, { kind: "reset" }>): void {
    for (const lock of this.#locks)
      if (lock.connection === connection) lock.losableMs = Math.min(lock.losableMs, nowMs);
  }

  #applied(step: Extract<Step, { kind: "applied" }>): void {
    this.#noteLost(step);
    // Allowed by locks.md: "LOCK.BREAK passes it to the next waiter by force."
    for (const operation of step.entry.operations) {
      if (operation.kind !== "lock-break") continue;
      const isOne = (step.machine.level ?? Infinity) >= FEATURES.breakOneHold;
      const token = isOne ? operation.token : undefined;
      for (const lock of this.#locks)
        if (lock.key === operation.key && (token ?? lock.token) === lock.token) this.#drop(lock);
    }
    for (const lock of this.#locks) {
      if (lock.isLost) continue;
      if (step.nowMs > lock.untilMs) {
        this.#drop(lock);
      } else if (this.#isHeld(lock)) {
        continue;
      } else if (step.nowMs >= this.#promisedMs(lock)) {
        const isOnlyGroup = step.machine.inspect?.ownership.ownsEverything !== false;
        lock.isLost = true;
        if (lock.connection !== 0 || lock.session === "" || isOnlyGroup) this.#drop(lock);
      } else {
        throw new Violation(
          this.name,
          `${lock.owner} has lost ${lock.key} with token ${lock.token}, which is promised until ${this.#promisedMs(lock)} ms (connection ${lock.connection}, node ${lock.node})`,
        );
      }
    }
  }

  /** Allowed by locks.md: "If a node dies, its clients' sessions survive for --session-timeout (5 seconds) or until it restarts, plus the grace period." */
  #noteLost({ entry, nowMs }: Extract<Step, { kind: "applied" }>): void {
    for (const operation of entry.operations) {
      if (operation.kind !== "lock-node-lost") continue;
      for (const lock of this.#locks) {
        if (lock.node === operation.node && nowMs >= lock.losableMs)
          lock.endingMs = Math.min(lock.endingMs, lock.losableMs);
      }
    }
  }

  #promisedMs({ endingMs, confirmedMs }: Bound): number {
    return Math.max(endingMs, confirmedMs) + this.#graceMs * this.#slowest - 1;
  }

  #isHeld({ key, owner }: Bound): boolean {
    const held = this.#twins().flatMap((twin) => twin.find(0, key)?.holders ?? []);
    return held.some((holder) => holder.owner === owner);
  }

  #of(owner: string, keys: readonly string[]): readonly Bound[] {
    return this.#locks.filter((lock) => lock.owner === owner && keys.includes(lock.key));
  }

  #drop(lock: Bound): void {
    this.#locks = this.#locks.filter((one) => one !== lock);
  }

  #losableMs(invokedMs: number): number {
    return invokedMs + this.#silenceMs * this.#slowest;
  }

  #endMs(fromMs: number, ttlMs: number): number {
    return ttlMs === 0 ? Infinity : fromMs + ttlMs * this.#slowest - 1;
  }
}
