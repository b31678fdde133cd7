/**
 * Decides when commands have waited too long for the node. This is the only age limit.
 *
 * A queue that a burst has caused drains by itself, so a tenant is overloaded only once its queue is *standing*: it holds
 * the input of {@link STANDING_MS}, either on many connections, or on one where a renewal may wait behind it. From then
 * on, input is overdue after {@link WAIT_MS_MAX}, until nothing has waited that long for a while. A bulk load of plain
 * data delays no holder, so it only meets back-pressure.
 *
 * Waits are measured on a clock that runs only while the tenant's waiting commands start, so a pause of the process or an
 * election adds little to them.
 */
import type { GroupId, Millis } from "../../base/ids.ts";
import { HEAVY_WINDOW_LATE_MS } from "../../base/limits.ts";

/** The age limit in an overload. It is also the most that one interval between two starts adds to a wait. */
export const WAIT_MS_MAX: Millis = 250;

/** Half of the two seconds within which common libraries need the reply to a renewal. */
export const STANDING_MS: Millis = 1_000;

/** An overload ends this long after its last late command, and none begins this soon after a change of leader. */
export const SETTLE_MS: Millis = 3_000;

/** With more connections of one tenant behind than this, the cause is its clients' demand and not a few bulk loads. */
export const DEEP_PIPELINES_MAX = 32;

/** Input that arrives within this time is one part, which counts from its first byte. */
export const PART_MS: Millis = WAIT_MS_MAX / 2;

/**
 * The share of a link's overdue input that may still use any room, and the age by which that share has fallen to zero.
 * Clients that retry at once keep a link behind for ever, so refusing all of it would serve nobody.
 */
const SPARED = { share: 1 / 4, untilMs: 2 * STANDING_MS };

/** The input of one connection that has waited too long. */
export interface OverdueInput {
  /** The offset at which it ends. */
  readonly through: number;
  /** False until one of its commands has had to wait again. Until then, they use whatever room there is. */
  isShedding: boolean;
  /** The groups whose local replicas have every lock that was granted before this input. Null until that is checked. */
  currentGroups: readonly GroupId[] | null;
}

/** The waiting connections of one tenant. */
class Backlog {
  /** The {@link clock} when each connection began to wait, oldest first. */
  readonly connections = new Map<InputLag, Millis>();
  /** The {@link clock} when the latest waiting input arrived. */
  arrivedMs: Millis = 0;
  overloadedUntilMs = -Infinity;
  #clockMs: Millis = 0;
  #startedAtMs: Millis = 0;
  #sparedCredit = 0;

  clock(nowMs: Millis): Millis {
    return this.#clockMs + Math.min(Math.max(0, nowMs - this.#startedAtMs), WAIT_MS_MAX);
  }

  /** True if many connections are behind. Those that only pass through the queue, next to a bulk load, do not count. */
  isCrowded(nowMs: Millis): boolean {
    if (this.connections.size <= DEEP_PIPELINES_MAX) return false;
    let count = 0;
    for (const sinceMs of this.connections.values())
      if (++count > DEEP_PIPELINES_MAX) return this.clock(nowMs) - sinceMs >= WAIT_MS_MAX;
    return false;
  }

  /** Returns true for the {@link SPARED} share of its calls. */
  spares(ageMs: Millis): boolean {
    this.#sparedCredit += SPARED.share * Math.max(0, 1 - ageMs / SPARED.untilMs);
    if (this.#sparedCredit < 1) return false;
    this.#sparedCredit -= 1;
    return true;
  }

  commandStarts(nowMs: Millis): void {
    this.#clockMs = this.clock(nowMs);
    this.#startedAtMs = Math.max(this.#startedAtMs, nowMs);
  }
}

export class Overload {
  /** Returns a text that changes whenever a group loses or changes its leader. */
  leaders = (): string => "";
  readonly #backlogs = new Map<number, Backlog>();
  #untilMs = -Infinity;
  #leaders = "";
  #settledAtMs = -Infinity;

  /** True while any tenant is overloaded. */
  isOn(nowMs: Millis): boolean {
    return nowMs < this.#untilMs;
  }

  /** Call this once per second. */
  checkLeaders(nowMs: Millis): void {
    const leaders = this.leaders();
    if (leaders !== this.#leaders) this.#settledAtMs = nowMs + SETTLE_MS;
    this.#leaders = leaders;
  }

  backlogOf(tenant: number): Backlog {
    const backlog = this.#backlogs.get(tenant) ?? new Backlog();
    this.#backlogs.set(tenant, backlog);
    return backlog;
  }

  /**
   * Extends the overload of a tenant whose full queue has stood for `queueMs`. Returns false if it has none. Short bursts
   * do not extend it, because a periodic job would then be refused for ever.
   */
  extend(tenant: number, queueMs: Millis, nowMs: Millis): boolean {
    const backlog = this.backlogOf(tenant);
    if (nowMs >= backlog.overloadedUntilMs) return false;
    if (queueMs >= WAIT_MS_MAX) this.declare(backlog, nowMs);
    return true;
  }

  /** Begins or extends a tenant's overload. After a failover, only an overload that it has interrupted continues. */
  declare(backlog: Backlog, nowMs: Millis): void {
    if (nowMs >= backlog.overloadedUntilMs + SETTLE_MS) {
      this.checkLeaders(nowMs);
      if (nowMs < this.#settledAtMs) return;
    }
    backlog.overloadedUntilMs = this.#untilMs = nowMs + SETTLE_MS;
  }
}

/** The waiting time of one connection, while it has input that waits. Offsets count all bytes that it has received. */
export class InputLag {
  /** True while the wait is for a pipeline barrier. That takes a round trip on an idle node too, so only a late reply counts. */
  isAtBarrier = false;
  /** True if the connection may serve a holder. */
  usesLocks = false;
  readonly #overload: Overload;
  readonly #backlog: Backlog;
  /** The end of each part of the input, and the connection's total wait at its arrival. Oldest first. */
  readonly #parts: { through: number; readonly waitedMs: Millis }[] = [];
  /** The end of the input when the buffer was last full, or 0, and the end of the commands that have started. */
  #fullThrough = 0;
  #offset = 0;
  /** When the last command started, the tenant's clock then, and the connection's total wait until then. */
  #startedAtMs: Millis;
  #clockMs: Millis;
  #waitedMs: Millis = 0;
  /** True if input has waited in an agent's link, where it delays all streams behind it. */
  #hasWaitedInLink = false;

  constructor(overload: Overload, tenant: number, nowMs: Millis) {
    const backlog = overload.backlogOf(tenant);
    if (backlog.connections.size === 0) backlog.commandStarts(nowMs);
    this.#overload = overload;
    this.#backlog = backlog;
    this.#startedAtMs = nowMs;
    this.#clockMs = backlog.clock(nowMs);
    backlog.connections.set(this, this.#clockMs);
  }

  /** Records that the input up to the offset `through` has arrived, after `linkMs` in an agent's link. */
  arrived(through: number, isBufferFull: boolean, nowMs: Millis, linkMs: Millis = 0): void {
    if (isBufferFull) this.#fullThrough = through;
    this.#hasWaitedInLink ||= linkMs >= WAIT_MS_MAX;
    const last = this.#parts.at(-1);
    if (last?.through === through) return;
    this.#backlog.arrivedMs = this.#backlog.clock(nowMs);
    const waitedMs = this.#waitedBy(nowMs) - linkMs;
    if (last !== undefined && waitedMs - last.waitedMs < PART_MS) last.through = through;
    else this.#parts.push({ through, waitedMs });
  }

  /** Records that the commands before `offset` have started. Returns true if the tenant is overloaded. */
  starts(offset: number, nowMs: Millis): boolean {
    const backlog = this.#backlog;
    backlog.commandStarts(nowMs);
    this.#offset = offset;
    this.#waitedMs = this.#waitedBy(nowMs);
    this.#startedAtMs = nowMs;
    this.#clockMs = backlog.clock(nowMs);
    if (this.#isStanding(nowMs)) this.#overload.declare(backlog, nowMs);
    while ((this.#parts[0]?.through ?? Infinity) <= offset) this.#parts.shift();
    return nowMs < backlog.overloadedUntilMs;
  }

  /** Returns the input that has waited too long. It excludes the newest part, which can use the room that comes next. */
  overdue(nowMs: Millis): OverdueInput | null {
    const backlog = this.#backlog;
    if (nowMs >= backlog.overloadedUntilMs) return null;
    const totalMs = this.#isThrottled ? Infinity : this.#waitedBy(nowMs);
    const ageMs = totalMs - (this.#parts[0]?.waitedMs ?? Infinity);
    const isLate = ageMs >= WAIT_MS_MAX;
    if (!isLate || this.#isBulkLoad(nowMs)) return null;
    this.#overload.declare(backlog, nowMs);
    const last = this.#parts.findLast(({ waitedMs }) => totalMs - waitedMs >= PART_MS);
    const isShedding = this.#hasWaitedInLink && !backlog.spares(ageMs);
    return { through: last?.through ?? 0, isShedding, currentGroups: null };
  }

  end(): void {
    this.#backlog.connections.delete(this);
  }

  /** True until a full buffer has been worked off without filling again. Input may wait in the network for an unknown time. */
  get #isThrottled(): boolean {
    return this.#offset < this.#fullThrough;
  }

  #isStanding(nowMs: Millis): boolean {
    const sentMs = this.#isThrottled ? 0 : (this.#parts[0]?.waitedMs ?? this.#waitedMs);
    const ageMs = this.#waitedMs - sentMs;
    // A burst that nothing follows may take twice as long.
    const stoodMs = ageMs - Math.min(ageMs, this.#clockMs - this.#backlog.arrivedMs) / 2;
    if (stoodMs < STANDING_MS || this.#isBulkLoad(nowMs)) return false;
    // A single connection is weaker evidence, and its burst harms no one until later input waits behind it.
    const isFollowed = this.#parts.length > 1 && stoodMs >= STANDING_MS + WAIT_MS_MAX;
    return isFollowed || this.#isCrowded(nowMs);
  }

  #isCrowded(nowMs: Millis): boolean {
    return this.#hasWaitedInLink || this.#backlog.isCrowded(nowMs);
  }

  #isBulkLoad(nowMs: Millis): boolean {
    return !this.usesLocks && (this.#fullThrough > 0 || !this.#isCrowded(nowMs));
  }

  #waitedBy(nowMs: Millis): Millis {
    if (this.isAtBarrier && nowMs - this.#startedAtMs <= HEAVY_WINDOW_LATE_MS)
      return this.#waitedMs;
    return this.#waitedMs + this.#backlog.clock(nowMs) - this.#clockMs;
  }
}
