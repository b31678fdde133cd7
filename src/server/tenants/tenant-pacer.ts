/**
 * Backpressure for a tenant that sends far more than its RATE.
 *
 * A rejected request still has to be read, parsed and answered, so errors alone do not protect other tenants from a
 * flood. Each node therefore reads a tenant's connections at a limited pace. The pace is well above RATE: a tenant
 * that is merely over its limit gets prompt QUOTA errors, and only a flood waits in its own socket buffers.
 */
import type { Millis } from "../../base/ids.ts";
import { TENANT_PACE_EXTRA, TENANT_PACE_FACTOR } from "../../base/limits.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";

/** A tenant can save up the read allowance of this much time for a burst. */
const BURST_MS: Millis = 100;

/** How often throttled connections are resumed. */
const RESUME_INTERVAL_MS: Millis = 10;

/** Connections resumed at once. Each can read a whole chunk from its socket before it is charged. */
const RESUMED_MAX = 32;

/** Connections without a pipeline that are resumed ahead of the others. They take less than half of the slowest pace. */
const SPARSE_RESUMED_MAX = 8;

export interface Throttled {
  /** True if more input follows the current command. */
  readonly hasUnparsed: boolean;
  /** Stops reading and running commands until {@link unthrottle}. */
  throttle(): void;
  /** May run buffered commands before it returns. */
  unthrottle(): void;
}

interface Pace {
  /** Requests that may be read now; negative when the tenant has exceeded its read rate. */
  tokens: number;
  filledMs: Millis;
  /** In the order in which they are resumed. */
  readonly throttled: Set<Throttled>;
  /** Those that had sent a single command. Their next one may be a renewal, which must not wait for every flood. */
  readonly sparse: Set<Throttled>;
}

export class TenantPacer {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "after">;
  readonly #rateOf: (db: number) => number;
  readonly #paces = new Map<number, Pace>();
  #isScheduled = false;

  /** `rateOf` returns the RATE of the tenant with that database, or Infinity. */
  constructor(
    clock: Pick<Clock, "monotonicMs">,
    scheduler: Pick<Scheduler, "after">,
    rateOf: (db: number) => number,
  ) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#rateOf = rateOf;
  }

  isThrottling(db: number): boolean {
    return (this.#paces.get(db)?.throttled.size ?? 0) > 0;
  }

  /** Counts input, in requests, and throttles the connection, if given, when its tenant has exceeded its read rate. */
  spend(db: number, connection: Throttled | null, requests: number): void {
    if (this.#rateOf(db) === Infinity) return;
    let pace = this.#paces.get(db);
    if (pace === undefined) {
      pace = {
        tokens: Infinity,
        filledMs: this.#clock.monotonicMs(),
        throttled: new Set(),
        sparse: new Set(),
      };
      this.#paces.set(db, pace);
    }
    this.#refill(db, pace);
    pace.tokens -= requests;
    if (pace.tokens >= 0 || connection === null) return;
    pace.throttled.add(connection);
    if (requests <= 1 && !connection.hasUnparsed) pace.sparse.add(connection);
    else pace.sparse.delete(connection);
    connection.throttle();
    this.#schedule();
  }

  #refill(db: number, pace: Pace): void {
    const nowMs = this.#clock.monotonicMs();
    const perMs = (TENANT_PACE_FACTOR * this.#rateOf(db) + TENANT_PACE_EXTRA) / 1000;
    const earned = perMs === Infinity ? Infinity : perMs * (nowMs - pace.filledMs);
    pace.tokens = Math.min(pace.tokens + earned, perMs * BURST_MS);
    pace.filledMs = nowMs;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scheduler.after(RESUME_INTERVAL_MS, () => {
      this.#isScheduled = false;
      for (const [db, pace] of this.#paces) this.#resume(db, pace);
    });
  }

  #resume(db: number, pace: Pace): void {
    this.#refill(db, pace);
    for (const connection of [...pace.sparse].slice(0, SPARSE_RESUMED_MAX))
      unthrottle(pace, connection);
    let left = Math.min(pace.throttled.size, RESUMED_MAX);
    for (const connection of pace.throttled) {
      if (left === 0 || pace.tokens < 0) break;
      left -= 1;
      unthrottle(pace, connection);
    }
    if (pace.throttled.size > 0) this.#schedule();
  }
}

function unthrottle({ throttled, sparse }: Pace, connection: Throttled): void {
  throttled.delete(connection);
  sparse.delete(connection);
  connection.unthrottle();
}
