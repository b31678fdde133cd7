/**
 * Keeps an account of the CPU time that each tenant causes on this node, wherever its request came from.
 *
 * A tenant earns time in proportion to its RATE. While it is in debt, or its deliveries lag, `TenantGate` delays its
 * commands. Subscribers and leaders can be on any node, so each node reports such tenants to the others.
 */
import { isWithinShare } from "../../base/fair-share.ts";
import type { Millis } from "../../base/ids.ts";
import {
  DELIVERY_BYTES_MAX,
  SLICE_MS,
  TENANT_CPU_DEBT_MS_MAX,
  TENANT_CPU_MS_LEAST,
  TENANT_EVALUATED_SCRIPTS_MAX,
  TENANT_FREE_CPU_MS,
  TENANT_REQUEST_CPU_MS,
  TENANT_SLICE_MS,
} from "../../base/limits.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import type { Delivery, TenantMeter } from "../../group/tenant-meter.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
import { RunawayScript } from "./runaway-script.ts";
import { Stopwatch } from "./stopwatch.ts";
import type { RatePeers } from "./tenant-rates.ts";

/** A tenant can save up the allowance of this much time. */
const SAVED_MS: Millis = 1_000;

/** One long measurement in {@link OUTLIER_INTERVAL_MS} may be a garbage collection, so it counts at most this much. */
const OUTLIER_MS: Millis = 25;
const OUTLIER_INTERVAL_MS: Millis = 10_000;

/**
 * Other tenants notice uninterrupted work beyond {@link STALL_MS}. For {@link PROBATION_MS} after a debt, such work
 * costs so much more that it takes less than one percent of the time, and stays out of their p99.
 */
const STALL_SURCHARGE = 8;
const STALL_MS: Millis = 1.5 * TENANT_SLICE_MS;
const PROBATION_MS: Millis = 5_000;

/** A script that reaches a limit after this long pays the surcharge without an earlier debt. */
const RUNAWAY_MS: Millis = 15;

/** If it keeps failing, it rests for this multiple of its time, which can outlast any debt. */
const REST_FACTOR = 200;
const REST_MS_MAX: Millis = 6_000;

/** The size of a request that a group takes a millisecond to copy, send and store. */
const BYTES_PER_MS = 64 * 1024;

/** Large requests have an account of their own. Its number is this plus the tenant's database. */
const LARGE_ACCOUNTS = 1_000;

/** The deliveries of a tenant in debt still get a slice this often. */
const SLICE_INTERVAL_MS_MAX: Millis = 100;

/** No gate delays clients without a RATE. If their deliveries pile up, longer slices leave less time for their commands. */
const CATCH_UP_BYTES = DELIVERY_BYTES_MAX / 8;
const CATCH_UP_SLICE_MS: Millis = 4 * SLICE_MS;

/** Deliveries that wait for longer delay their tenant's commands. */
const LAG_MS: Millis = 50;

/** How often a node reports delayed tenants, and how often it reads the reports of others. */
const REPORT_MS: Millis = 50;
const READ_MS: Millis = 10;

const REPORTED_DELAY = /\bwait(\d+)=(\d+)/g;

interface Account {
  /** The CPU time that the tenant may still use. Negative for a debt. */
  balanceMs: Millis;
  filledMs: Millis;
  outlierAtMs: Millis;
  indebtedAtMs: Millis;
  /** See {@link TenantTime.weightOf}. */
  readonly slowScripts: Map<string, number>;
  readonly runaway: RunawayScript;
}

export class TenantTime implements TenantMeter {
  /** Returns the RATE of a tenant. Nothing is charged while it is Infinity, such as during startup. */
  rateOf: (db: number) => number = () => Infinity;
  peers: RatePeers = { reports: () => [], tell: () => undefined };
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "after" | "defer">;
  readonly #stopwatch: Stopwatch;
  readonly #accounts = new Map<number, Account>();
  readonly #queues = new Map<number, DeliveryQueue>();
  #queuedBytes = 0;
  /** For each tenant, the time until which other nodes have asked to delay it. */
  readonly #delayedUntilMs = new Map<number, Millis>();
  #readAtMs = -Infinity;
  #isReporting = false;

  constructor(ports: {
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly scheduler: Pick<Scheduler, "after" | "defer">;
    readonly cpuMs?: () => Millis;
  }) {
    const { clock, scheduler, cpuMs = () => clock.monotonicMs() } = ports;
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#stopwatch = new Stopwatch(clock, cpuMs);
  }

  start(): Millis {
    return this.#stopwatch.mark();
  }

  /** Also returns the measured time. */
  stop(db: number, mark: Millis, freeMs: Millis = 0, sha?: string, isAtLimit = false): Millis {
    const elapsedMs = this.#stopwatch.stop(mark);
    // A slow script that has failed, and therefore has no free time, has probably run into its step limit.
    const isCertain = sha !== undefined && freeMs === 0;
    const isRunaway = isCertain && isAtLimit && elapsedMs > RUNAWAY_MS;
    this.#charge(db, elapsedMs - freeMs, isRunaway);
    const account = sha === undefined ? undefined : this.#accounts.get(db);
    if (account !== undefined && sha !== undefined) {
      const restMs = isRunaway ? Math.min(REST_FACTOR * elapsedMs, REST_MS_MAX) : 0;
      if (isCertain) account.runaway.failed(sha, this.#clock.monotonicMs(), restMs);
      else account.runaway.succeeded(sha);
    }
    if (sha !== undefined) this.#scriptRan(db, sha, elapsedMs / TENANT_FREE_CPU_MS, isCertain);
    return elapsedMs;
  }

  /** Charges for a large request in advance. Most of its cost is in log and checkpoint writes, which tenants share. */
  chargeBytes(db: number, bytes: number): void {
    const ms = bytes / BYTES_PER_MS;
    this.#charge(LARGE_ACCOUNTS + db, ms, true);
  }

  /** Returns how many ordinary requests take as long as the recent runs of a tenant's script, and at least 1. */
  weightOf(db: number, sha: string): number {
    return this.#accounts.get(db)?.slowScripts.get(sha) ?? 1;
  }

  /** Returns how long calls of a script must still wait because it keeps running away, or 0. */
  restMs(db: number, sha: string): Millis {
    return this.#accounts.get(db)?.runaway.restMs(sha, this.#clock.monotonicMs()) ?? 0;
  }

  /** Like {@link delayMs}, for the debt of {@link chargeBytes}, which delays only large requests. */
  largeDelayMs(db: number): Millis {
    return this.delayMs(LARGE_ACCOUNTS + db);
  }

  deliver(db: number, delivery: Delivery): void {
    (this.#queues.get(db) ?? this.#addQueue(db)).add(delivery);
  }

  /** Returns how long the tenant's commands must still wait because of its work on any node, or 0. */
  delayMs(db: number): Millis {
    if (this.#shareOf(db) === Infinity) return 0;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#readAtMs >= READ_MS) this.#readReports(nowMs);
    return Math.max(this.#localDelayMs(db), (this.#delayedUntilMs.get(db) ?? nowMs) - nowMs);
  }

  /** Encodes this node's delays by database, as words that older releases ignore: `wait34=120`. */
  report(): string[] {
    return [...this.#accounts.keys()].flatMap((db) => {
      const delayMs = Math.ceil(this.#localDelayMs(db));
      return delayMs > 0 ? [`wait${db}=${delayMs}`] : [];
    });
  }

  #scriptRan(db: number, sha: string, weight: number, isCertain: boolean): void {
    const scripts = this.#accounts.get(db)?.slowScripts;
    if (scripts === undefined) return;
    if (scripts.size > TENANT_EVALUATED_SCRIPTS_MAX) scripts.clear();
    // One slow run proves little, so a weight at most doubles.
    if (weight > 1)
      scripts.set(sha, isCertain ? weight : Math.min(weight, 2 * this.weightOf(db, sha)));
    else scripts.delete(sha);
  }

  #localDelayMs(db: number): Millis {
    const isLagging = (this.#queues.get(db)?.lagMs ?? 0) > LAG_MS;
    // The end of a lag is unknown, so the delay lasts beyond the next report.
    return Math.max(this.#debtMs(db), isLagging ? 3 * REPORT_MS : 0);
  }

  /** Returns the time in which the tenant's debt will be repaid. */
  #debtMs(db: number): Millis {
    const account = this.#accounts.get(db);
    if (account === undefined || account.balanceMs >= 0) return 0;
    const repaidAtMs = account.filledMs - account.balanceMs / this.#shareOf(db);
    return Math.max(0, repaidAtMs - this.#clock.monotonicMs());
  }

  /** Returns the fraction of this node's time that the tenant may use. */
  #shareOf(db: number): number {
    return (
      Math.max(TENANT_CPU_MS_LEAST, this.rateOf(db % LARGE_ACCOUNTS) * TENANT_REQUEST_CPU_MS) / 1000
    );
  }

  /** `isStall` is true if the work has certainly delayed others. */
  #charge(db: number, ms: Millis, isStall = false): void {
    if (ms <= 0 || db === 0) return;
    const share = this.#shareOf(db);
    if (share === Infinity) return;
    const nowMs = this.#clock.monotonicMs();
    let account = this.#accounts.get(db);
    if (account === undefined) {
      account = {
        balanceMs: Infinity,
        filledMs: nowMs,
        outlierAtMs: -Infinity,
        indebtedAtMs: -Infinity,
        slowScripts: new Map(),
        runaway: new RunawayScript(),
      };
      this.#accounts.set(db, account);
    }
    const isOutlier =
      !isStall && ms > OUTLIER_MS && nowMs - account.outlierAtMs > OUTLIER_INTERVAL_MS;
    if (ms > OUTLIER_MS) account.outlierAtMs = nowMs;
    const earnedMs = share * (nowMs - account.filledMs);
    const savedMs = Math.min(account.balanceMs + earnedMs, share * SAVED_MS);
    const isSuspect = nowMs - account.indebtedAtMs < PROBATION_MS || isStall;
    const stallMs = isSuspect ? Math.max(0, ms - STALL_MS) : 0;
    const chargedMs = isOutlier ? OUTLIER_MS : ms + STALL_SURCHARGE * stallMs;
    account.balanceMs = Math.max(savedMs - chargedMs, -share * TENANT_CPU_DEBT_MS_MAX);
    account.filledMs = nowMs;
    if (account.balanceMs < 0) account.indebtedAtMs = nowMs;
    if (this.#isReporting || this.#localDelayMs(db) === 0) return;
    this.#isReporting = true;
    this.#scheduler.defer(this.#sendReports);
  }

  readonly #sendReports = (): void => {
    this.peers.tell();
    this.#isReporting = this.report().length > 0;
    if (this.#isReporting) this.#scheduler.after(REPORT_MS, this.#sendReports);
  };

  #readReports(nowMs: Millis): void {
    this.#readAtMs = nowMs;
    const delayed = this.#delayedUntilMs;
    delayed.clear();
    for (const { text, ageMs } of this.peers.reports()) {
      for (const [, db, delayMs] of text.matchAll(REPORTED_DELAY)) {
        const untilMs = nowMs - ageMs + Math.min(Number(delayMs), TENANT_CPU_DEBT_MS_MAX);
        delayed.set(Number(db), Math.max(untilMs, delayed.get(Number(db)) ?? untilMs));
      }
    }
  }

  #addQueue(db: number): DeliveryQueue {
    const queue: DeliveryQueue = new DeliveryQueue({
      sliceMs: () => {
        if (this.rateOf(db) !== Infinity) return TENANT_SLICE_MS;
        return queue.bytes > CATCH_UP_BYTES ? CATCH_UP_SLICE_MS : SLICE_MS;
      },
      stopwatch: this.#stopwatch,
      nowMs: () => this.#clock.monotonicMs(),
      charge: (ms) => this.#charge(db, ms),
      scheduleSlice: (start) => {
        const debtMs = Math.min(this.#debtMs(db), SLICE_INTERVAL_MS_MAX);
        if (debtMs === 0) this.#scheduler.defer(start);
        else this.#scheduler.after(Math.ceil(debtMs), start);
      },
      hasRoom: () => isWithinShare(queue.bytes, DELIVERY_BYTES_MAX - this.#queuedBytes),
      held: (bytes) => {
        this.#queuedBytes += bytes;
      },
    });
    this.#queues.set(db, queue);
    return queue;
  }
}
