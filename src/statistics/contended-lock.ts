/** Follows one lock while requests for it are refused or queued. Times are those of the node's monotonic clock. */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { Millis } from "../base/ids.ts";
import type { HolderSummary, LockSummary } from "../machine/locks/lock-summary.ts";
import { OWNER_BYTES_MAX } from "../machine/script/libraries/judgement.ts";
import { libraryOfLock } from "../machine/script/libraries/names.ts";
import type { BlockingHold, LockWarning, PatternHistory } from "./lock-warning.ts";
import { isHot, isStuck, sumOf, Traffic, usualHoldMs } from "./lock-warning.ts";
import { exampleOf } from "./name-pattern.ts";

/** A minute consists of five closed periods and the present one. */
const PERIOD_MS: Millis = 10_000;
const CLOSED_PERIODS = 5;

/** A hold blocks others once they have failed over this long. The instances of a scheduled job all try at once. */
const BLOCKING_MS: Millis = 20_000;

/** A hold stops blocking after this time without an attempt, or after twice the longest pause between its attempts. */
const QUIET_MS: Millis = 300_000;

const REFUSALS_MIN = 3;

/** An owner that has not retried for this long has given up. */
const RETRY_MS_MAX: Millis = 15_000;

/** The clock advances once per second, and a write takes time to reach the log. */
const SLACK_MS: Millis = 2_000;

/** The state of a client's connection: open, closed this long ago, or unknown. */
export type ConnectionState = "open" | Millis | null;

/** Nodes exchange this as JSON, so fields may be added but never renamed. It has no owner, because that is a value. */
export interface LockReport {
  readonly key: string;
  readonly warning: LockWarning | null;
  /** During the present hold. */
  readonly refused: number;
  readonly refusedLastMinute: number;
  readonly releasedLastMinute: number;
  readonly waiters: number;
  readonly usualHoldMs: Millis | null;
  /** The oldest holder. For a hot lock that is free at the moment, the last one that was seen. */
  readonly holder: {
    readonly token: string;
    readonly client: ClientIdentity;
    readonly heldMs: Millis;
    readonly remainingMs: Millis | null;
    readonly closedAgoMs: Millis | null;
    readonly sharers: number;
  } | null;
}

class Hold {
  holder: HolderSummary | null = null;
  refused = 0;
  rivals = 0;
  wasQueued = false;
  firstBlockedAtMs = Infinity;
  lastBlockedAtMs = -Infinity;
  longestPauseMs: Millis = 0;
  /** One refused owner, the time of its last attempt, and how often such an owner has come back. */
  poller = "";
  polledAtMs = -Infinity;
  retries = 0;
  writtenAtMs = -Infinity;
  closedAtMs: Millis | null = null;
  /** True if no node knows the connection. A node with many short connections soon forgets the closed ones. */
  isForgotten = false;
  history: PatternHistory | null = null;
}

export class ContendedLock {
  readonly db: number;
  readonly key: string;
  /** Null if the pattern has no row of its own. */
  readonly pattern: string | null;
  /** The start of this lock's wait for the next question to the other nodes. */
  askedAtMs: Millis;
  #hold = new Hold();
  #lastHolder: HolderSummary | null = null;
  #waiters = 0;
  #traffic = new Traffic();
  #closedPeriods: Traffic[] = [];
  #periodEndMs: Millis;
  /** The time of the last {@link observe}. */
  #nowMs: Millis;

  constructor(db: number, key: string, pattern: string | null, nowMs: Millis) {
    this.db = db;
    this.key = key;
    this.pattern = pattern;
    this.askedAtMs = nowMs;
    this.#nowMs = nowMs;
    this.#periodEndMs = nowMs + PERIOD_MS;
  }

  /** `owner` is empty if it is unknown, or the same as the holder's. */
  refused(owner: string, nowMs: Millis): void {
    const hold = this.#hold;
    hold.refused += 1;
    this.#traffic.refused += 1;
    this.#blocked(nowMs, nowMs);
    if (owner === "") return;
    this.#traffic.rivals += 1;
    if (owner.length > OWNER_BYTES_MAX) return;
    hold.rivals += 1;
    if (owner === hold.poller) hold.retries += 1;
    else if (nowMs - hold.polledAtMs <= RETRY_MS_MAX) return;
    hold.poller = owner;
    hold.polledAtMs = nowMs;
  }

  queued(waitedMs: Millis, nowMs: Millis): void {
    this.#hold.wasQueued = true;
    this.#blocked(nowMs - waitedMs, nowMs);
  }

  released(heldMs: Millis, wasRenewed: boolean): void {
    this.#traffic.released += 1;
    if (!wasRenewed) this.#traffic.unrenewed += 1;
    this.#traffic.heldMs += heldMs;
  }

  ended(heldMs: Millis): void {
    // A younger holder of a shared lock may leave while the oldest keeps a writer waiting.
    if (heldMs + SLACK_MS >= (this.#hold.holder?.heldMs ?? 0)) this.#hold = new Hold();
  }

  /** Takes the present state of the lock. Call it about once per second. */
  observe({ holder, waiters, waitedMs }: LockSummary, nowMs: Millis): void {
    const before = this.#hold.holder;
    if (before !== null && before.token !== holder?.token) this.#hold = new Hold();
    const hold = this.#hold;
    // The renewal of a shared hold does not write the key.
    if (hold.holder !== null && hold.holder.deadlineMs !== holder?.deadlineMs)
      hold.writtenAtMs = nowMs;
    hold.holder = holder;
    if (holder !== null) {
      hold.writtenAtMs = Math.max(hold.writtenAtMs, nowMs - holder.idleMs);
      this.#lastHolder = holder;
    }
    if (waitedMs !== null) this.queued(Math.min(waitedMs, holder?.heldMs ?? 0), nowMs);
    this.#waiters = waiters;
    this.#nowMs = nowMs;
    if (nowMs < this.#periodEndMs) return;
    this.#closedPeriods = [...this.#closedPeriods, this.#traffic].slice(-CLOSED_PERIODS);
    this.#traffic = new Traffic();
    this.#periodEndMs = nowMs + PERIOD_MS;
  }

  /** Takes what all nodes know about the pattern and about the connection of the holder with this token. */
  learn(
    token: string,
    history: PatternHistory,
    connection: ConnectionState | "forgotten",
    nowMs: Millis,
  ): void {
    const hold = this.#hold;
    if (hold.holder?.token !== token) return;
    hold.isForgotten = connection === "forgotten";
    if (connection === "open") hold.closedAtMs = null;
    else if (typeof connection === "number") hold.closedAtMs = nowMs - connection;
    // If the pattern has only this lock, its counts end an hour after the lock has become stuck.
    if (this.#usualMs(hold.history) === null || this.#usualMs(history) !== null)
      hold.history = history;
  }

  get holder(): HolderSummary | null {
    return this.#hold.holder;
  }

  /** How long the present hold has kept others waiting. */
  get blockedMs(): Millis {
    const { firstBlockedAtMs, lastBlockedAtMs, refused, wasQueued } = this.#hold;
    const isBlocked = (refused >= REFUSALS_MIN || wasQueued) && !this.isQuiet;
    return isBlocked ? lastBlockedAtMs - firstBlockedAtMs : 0;
  }

  get isQuiet(): boolean {
    const { lastBlockedAtMs, longestPauseMs } = this.#hold;
    return this.#nowMs - lastBlockedAtMs > Math.max(QUIET_MS, 2 * longestPauseMs);
  }

  /** True if no request has failed or waited lately. */
  get isDormant(): boolean {
    const isBlocking = this.holder !== null && !this.isQuiet;
    return !isBlocking && this.#waiters === 0 && this.#lastMinute("refused") === 0;
  }

  /** A dormant hold that has refused a request is still followed, because a job may be tried only once a day. */
  get isOver(): boolean {
    return this.isDormant && (this.holder === null || this.#hold.refused === 0);
  }

  get warning(): LockWarning | null {
    const { holder, history } = this.#hold;
    const isBlocking = holder !== null && history !== null && this.blockedMs >= BLOCKING_MS;
    if (isBlocking && isStuck(this.#describe(holder), history)) return "stuck";
    const periods = this.#closedPeriods;
    const isWhole = periods.length === CLOSED_PERIODS;
    return isWhole && isHot(periods, CLOSED_PERIODS * PERIOD_MS) ? "hot" : null;
  }

  report(): LockReport {
    const { warning } = this;
    const { refused } = this.#hold;
    const holder = this.holder ?? (warning === "hot" ? this.#lastHolder : null);
    return {
      key: this.key,
      warning,
      refused,
      refusedLastMinute: this.#lastMinute("refused"),
      releasedLastMinute: this.#lastMinute("released"),
      waiters: this.#waiters,
      usualHoldMs: this.#usualMs(this.#hold.history),
      holder: holder && {
        token: holder.token,
        client: holder.client,
        heldMs: holder.heldMs,
        remainingMs: holder.remainingMs,
        closedAgoMs: this.#closedAgoMs,
        sharers: holder.sharers,
      },
    };
  }

  #blocked(fromMs: Millis, untilMs: Millis): void {
    const hold = this.#hold;
    if (hold.lastBlockedAtMs > -Infinity)
      hold.longestPauseMs = Math.max(hold.longestPauseMs, fromMs - hold.lastBlockedAtMs);
    hold.firstBlockedAtMs = Math.min(hold.firstBlockedAtMs, fromMs);
    hold.lastBlockedAtMs = untilMs;
  }

  #lastMinute(name: keyof Traffic): number {
    return this.#traffic[name] + sumOf(this.#closedPeriods, name);
  }

  #usualMs(history: PatternHistory | null): Millis | null {
    const { holder } = this;
    return holder && history && usualHoldMs(this.#describe(holder), history);
  }

  /** Null also if the holder has renewed since, as it may on another connection of its pool. */
  get #closedAgoMs(): Millis | null {
    const { holder, closedAtMs, writtenAtMs } = this.#hold;
    if (closedAtMs === null || holder?.isBound !== false) return null;
    return closedAtMs + SLACK_MS < writtenAtMs ? null : Math.max(0, this.#nowMs - closedAtMs);
  }

  #describe(holder: HolderSummary): BlockingHold {
    const { writtenAtMs, isForgotten, wasQueued, rivals, retries, poller } = this.#hold;
    const isRenewed = holder.isBound || writtenAtMs > this.#nowMs - holder.heldMs + SLACK_MS;
    const isGone = this.#closedAgoMs !== null || (isForgotten && !isRenewed);
    const hasFixedName = this.pattern !== null && exampleOf(this.pattern, "") === this.key;
    return {
      holder,
      isGone,
      isKeptAlive: isRenewed && !isGone,
      wasQueued,
      rivals,
      retries,
      library: libraryOfLock(this.key, [poller])?.name ?? null,
      hasFixedName,
    };
  }
}

/** False for the single duplicate of a request. */
export function isWorthShowing({ refused, refusedLastMinute, waiters }: LockReport): boolean {
  return waiters > 0 || Math.max(refused, refusedLastMinute) >= REFUSALS_MIN;
}

type Ranked = Omit<LockReport, "holder">;

/** Sorts stuck locks first, then hot ones, then by the number of failed requests. */
export function worstFirst(one: Ranked, other: Ranked): number {
  const rankOf = ({ warning }: Ranked): number => ["hot", "stuck"].indexOf(warning ?? "");
  const failedOf = ({ refused, refusedLastMinute, waiters }: Ranked): number =>
    Math.max(refused, refusedLastMinute) + REFUSALS_MIN * waiters;
  return rankOf(other) - rankOf(one) || failedOf(other) - failedOf(one);
}
