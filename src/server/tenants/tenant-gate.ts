/**
 * Decides when the commands of one tenant with a RATE start on this node.
 *
 * A command waits while the tenant has used up its CPU time (`TenantTime`), and a script or transaction also waits for
 * room in the `TenantWindow`. Commands that manage locks draw on the `LockReserve` instead of waiting or failing.
 */
import type { Millis } from "../../base/ids.ts";
import {
  TENANT_CPU_DEBT_MS_MAX,
  TENANT_LOCK_DELAY_MS_MAX,
  TENANT_WINDOW_START,
} from "../../base/limits.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import { argumentsCost } from "../../commands/access/tenant-cost.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import type { Admission } from "../../commands/session.ts";
import { lookup } from "../../commands/table.ts";
import type { Connection } from "../connection.ts";
import { tenantOutOfTime } from "../error-replies.ts";
import type { LockUse } from "./lock-reserve.ts";
import { LockReserve, lockUseOf, SLOW_WEIGHT } from "./lock-reserve.ts";
import type { TenantPacer } from "./tenant-pacer.ts";
import type { TenantTime } from "./tenant-time.ts";
import { TenantWindow } from "./tenant-window.ts";

/** How often waiting commands are checked. */
const CHECK_MS: Millis = 10;

/** After a delay, the commands that may start per check rise by one this often, until the ramp ends. */
const RAMP_STEP_MS: Millis = 100;
const RAMP_MS: Millis = 1_000;
const UPKEEP_RAMP_START = 2;

/** Each node prolongs a delay by up to this part, so that the nodes do not all start an expensive command at once. */
const JITTER = 0.1;

/** A tenant with this delay keeps causing work through the reserve, which is therefore rationed. */
const RATIONED_DELAY_MS: Millis = 0.75 * TENANT_CPU_DEBT_MS_MAX;

/** A command whose size counts as more requests waits for RATE, because its retries would be expensive to read. */
const LARGE_COST = 16;

/** Commands that keep a connection alive, or that end the work for it. */
const NEVER_DELAYED = new Set(["ping", "unsubscribe", "punsubscribe", "sunsubscribe"]);

const WINDOWED = new Set(["eval", "evalsha", "eval_ro", "evalsha_ro", "exec"]);

export interface GateHost {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Pick<Scheduler, "after" | "defer">;
  readonly time: Pick<TenantTime, "delayMs" | "weightOf" | "restMs" | "largeDelayMs">;
  readonly pacer: TenantPacer;
  readonly port: Pick<ServerPort, "tenants" | "script" | "sha1" | "nodes">;
  dispatch(args: readonly string[], connection: Connection): void;
  /** Returns a number from 0 to 1. */
  random(): number;
}

interface Request {
  readonly name: string;
  readonly args: readonly string[];
  readonly connection: Connection;
  readonly use: LockUse;
  /** Null unless the command runs a script. */
  readonly sha: string | null;
  readonly isLarge: boolean;
  readonly sinceMs: Millis;
  isReserved: boolean;
}

export class TenantGate {
  readonly #db: number;
  readonly #host: GateHost;
  readonly #reserve: LockReserve;
  readonly #window = new TenantWindow(() => this.#checkSoon());
  /** The first delayed command of each connection, oldest first. */
  readonly #waiting = new Map<Connection, Request>();
  /** The connections whose input has piled up behind a delayed command, and since when. */
  readonly #behindSinceMs = new WeakMap<Connection, Millis>();
  readonly #lockUsers = new WeakSet<Connection>();
  #delayMs: Millis = 0;
  /** When the tenant was last found to be delayed. */
  #delayedAtMs = -Infinity;
  #startsSinceCheck = 0;
  #jitterMs = 0;
  /** When the next large request may start. */
  #largeAtMs = -Infinity;
  /** True if RATE has stopped a delayed command since the last check. */
  #isAtRate = false;
  #hasTimer = false;
  #isDeferred = false;

  constructor(db: number, host: GateHost) {
    this.#db = db;
    this.#host = host;
    this.#reserve = new LockReserve(host.port, (sha) => host.time.weightOf(db, sha));
  }

  /** Dispatches a command now or later. */
  submit(args: readonly string[], connection: Connection): void {
    const host = this.#host;
    const { session, input } = connection;
    const command = lookup(args);
    const name = command?.spec.name ?? "";
    if (command?.beforeAuth !== false || session.rated === "none" || NEVER_DELAYED.has(name)) {
      host.pacer.spend(this.#db, input, 1);
      this.#start(args, connection);
      return;
    }
    const use = lockUseOf(name, args, host.port);
    const isLarge = argumentsCost(args) > LARGE_COST;
    const script = name.startsWith("eval") ? (args[1] ?? null) : null;
    const sha =
      script && (name.startsWith("evalsha") ? script.toLowerCase() : host.port.sha1(script));
    const sinceMs = host.clock.monotonicMs();
    const request = { name, args, connection, use, sha, sinceMs, isLarge, isReserved: false };
    if (use !== null) this.#lockUsers.add(connection);
    this.#updateDelay();
    input.window.shareWith(this.#window);
    const isSpared = use === "upkeep" && host.pacer.isThrottling(this.#db) && this.#draw(request);
    host.pacer.spend(this.#db, isSpared ? null : input, 1);
    const admission = this.#admit(request);
    if (admission === "wait") {
      this.#delay(request);
      return;
    }
    session.admission = admission;
    this.#start(args, connection);
  }

  /** Returns how long the connection's input has been delayed, or 0 if none of its commands waits here. */
  waitedMs(connection: Connection): Millis {
    return this.#waiting.has(connection) ? this.#behindMs(connection) : 0;
  }

  #start(args: readonly string[], connection: Connection): void {
    if (connection.isQuiet) this.#behindSinceMs.delete(connection);
    this.#host.dispatch(args, connection);
  }

  #admit(request: Request): Admission | "wait" {
    const { name, use, sha, connection } = request;
    const restMs = use === null && sha !== null ? this.#host.time.restMs(this.#db, sha) : 0;
    if (restMs > 0) {
      // A rest outlasts the timeouts of clients, and must not occupy their connections.
      const waitedMs = this.#host.clock.monotonicMs() - request.sinceMs;
      return waitedMs > TENANT_LOCK_DELAY_MS_MAX
        ? tenantOutOfTime(Math.ceil(restMs))
        : this.#waitOrReject(request, restMs);
    }
    const largeMs = request.isLarge ? this.#largeDelayMs() : 0;
    if (largeMs > 0) return this.#waitOrReject(request, largeMs);
    const isRamped = use !== "upkeep" || WINDOWED.has(name);
    const hasRoom =
      !(this.#window.isFull && WINDOWED.has(name)) && (!isRamped || this.#fitsRamp(use));
    // A script draws on the reserve only when it can start, because its weight may still rise.
    if (use === "upkeep" && !hasRoom) return "wait";
    if (this.#isDelayed(request) && !this.#draw(request)) return this.#waitOrReject(request);
    if (!hasRoom) return "wait";
    if (isRamped) this.#startsSinceCheck += 1;
    // A delay may itself have caused the burst after it. Such a burst is spread out and not rejected.
    const waitsForRate = request.isLarge || this.#behindSinceMs.has(connection);
    if (!waitsForRate && use !== "upkeep") return "unchecked";
    const { tenants } = this.#host.port;
    const error = waitsForRate && this.#isAtRate ? "wait" : tenants.request(this.#db);
    if (error === null) return "counted";
    if (use === "upkeep" && this.#draw(request)) {
      tenants.charge(this.#db, 1);
      return "counted";
    }
    if (!waitsForRate) return error;
    this.#isAtRate = true;
    this.#checkLater();
    return this.#waitOrReject(request);
  }

  /** A slow lock script stays in the reserve during the ramp, or its waiting calls would cause the next delay at once. */
  #isDelayed({ use, sha }: Request): boolean {
    if (this.#delayMs > 0) return true;
    const { clock, time } = this.#host;
    if (use === null || sha === null || time.weightOf(this.#db, sha) <= SLOW_WEIGHT) return false;
    return clock.monotonicMs() - this.#delayedAtMs < RAMP_MS;
  }

  #largeDelayMs(): Millis {
    const nowMs = this.#host.clock.monotonicMs();
    const delayMs = this.#host.time.largeDelayMs(this.#db);
    if (nowMs + delayMs > this.#largeAtMs)
      this.#largeAtMs = nowMs + delayMs * (1 + JITTER * this.#host.random());
    return this.#largeAtMs - nowMs;
  }

  /** Without a ramp, all delayed commands would start before the first of them has been charged. */
  #fitsRamp(use: LockUse): boolean {
    const startMs = this.#delayedAtMs + (use === null ? this.#jitterMs : 0);
    const sinceMs = this.#host.clock.monotonicMs() - startMs;
    if (sinceMs >= RAMP_MS) return true;
    this.#checkLater();
    return (
      sinceMs >= 0 &&
      this.#startsSinceCheck <
        (use === "upkeep" ? UPKEEP_RAMP_START : TENANT_WINDOW_START) +
          Math.floor(sinceMs / RAMP_STEP_MS)
    );
  }

  /** Commands run in order, so a command is rejected if a renewal may have waited behind it for too long. */
  #waitOrReject({ connection }: Request, delayMs = this.#delayMs): Admission | "wait" {
    const mayBlockRenewal = this.#lockUsers.has(connection) && connection.input.hasUnparsed;
    return mayBlockRenewal && this.#behindMs(connection) > TENANT_LOCK_DELAY_MS_MAX
      ? tenantOutOfTime(Math.ceil(Math.max(delayMs, CHECK_MS)))
      : "wait";
  }

  #behindMs(connection: Connection): Millis {
    const nowMs = this.#host.clock.monotonicMs();
    return nowMs - (this.#behindSinceMs.get(connection) ?? nowMs);
  }

  /** Returns true if the request has a place in the reserve. */
  #draw(request: Request): boolean {
    if (request.use === null) return false;
    const { clock, port } = this.#host;
    request.isReserved ||= this.#reserve.take(request, {
      nowMs: clock.monotonicMs(),
      rate: port.tenants.rate(this.#db) / port.nodes(),
      isDelayed: this.#isDelayed(request),
      isRationed: request.use === "acquire" || this.#delayMs > RATIONED_DELAY_MS,
    });
    return request.isReserved;
  }

  #updateDelay(): void {
    const delayMs = this.#host.time.delayMs(this.#db);
    if (delayMs > 0 && this.#delayMs === 0) this.#window.restart();
    if (delayMs > this.#delayMs + CHECK_MS) this.#jitterMs = JITTER * delayMs * this.#host.random();
    this.#delayMs = delayMs;
    if (delayMs > 0) this.#delayedAtMs = this.#host.clock.monotonicMs();
  }

  #delay(request: Request): void {
    const { args, connection } = request;
    this.#waiting.set(connection, request);
    if (!this.#behindSinceMs.has(connection))
      this.#behindSinceMs.set(connection, this.#host.clock.monotonicMs());
    connection.holdBack(() => this.#start(args, connection));
    this.#checkLater();
  }

  #checkLater(): void {
    if (this.#hasTimer) return;
    this.#hasTimer = true;
    this.#host.scheduler.after(CHECK_MS, () => {
      this.#hasTimer = false;
      this.#isAtRate = false;
      this.#startsSinceCheck = 0;
      this.#window.widen();
      this.#check();
      if (this.#waiting.size > 0) this.#checkLater();
    });
  }

  #checkSoon(): void {
    if (this.#isDeferred || this.#waiting.size === 0) return;
    this.#isDeferred = true;
    this.#host.scheduler.defer(() => {
      this.#isDeferred = false;
      this.#check();
    });
  }

  #check(): void {
    this.#updateDelay();
    const requests = [...this.#waiting.values()];
    for (const request of requests) if (request.use === "upkeep") this.#retry(request);
    for (const request of requests) if (request.use !== "upkeep") this.#retry(request);
  }

  #retry(request: Request): void {
    const { connection } = request;
    const { isClosed, isEnding } = connection.lifecycle;
    if (!isClosed && !isEnding) {
      // A command that was held back cannot start before the earlier ones are answered.
      const admission = connection.pendingReplies > 0 ? "wait" : this.#admit(request);
      if (admission === "wait") return;
      connection.session.admission = admission;
    }
    this.#waiting.delete(connection);
    connection.release();
    this.#updateDelay();
  }
}
