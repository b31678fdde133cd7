/**
 * Limits the time and the reply bytes that heavy operations take in one cycle of the replica loop. Their work is also
 * reported to the fair queue, which changes no result.
 */
import type { Millis } from "../base/ids.ts";
import { REPLY_BYTES_MAX } from "../base/limits.ts";
import type { Clock } from "../base/ports.ts";
import type { Reply } from "../base/reply.ts";
import { isLimitError } from "../base/reply.ts";
import type { TenantMeter } from "../group/tenant-meter.ts";
import { workKind } from "../group/tenant-meter.ts";
import type { Budget } from "../machine/machine.ts";
import { tenantOf } from "../machine/namespace.ts";
import type { Operation } from "../machine/operation.ts";
import { databaseOf } from "../machine/operations/table.ts";
import { payerOf } from "../machine/access/tenant-work.ts";
import { replyBytes } from "../resp/reply-size.ts";
import type { SlowScripts } from "./slow-scripts.ts";

/** After one operation has taken this long and reached a limit, more of its kind are expected for {@link EXPECTED_MS}. */
const SLOW_MS: Millis = 10;
const EXPECTED_MS: Millis = 30_000;

export interface SliceLimits {
  /** With Infinity, the clock is never read. */
  readonly ms: Millis;
  readonly bytes: number;
}

export class SliceBudget implements Budget {
  isSpent = false;
  readonly #clock: Clock | null;
  readonly #limits: SliceLimits;
  readonly #meter: TenantMeter;
  readonly #slowScripts: SlowScripts;
  /** The tenant of the running operation, or 0. */
  #tenant = 0;
  #kind = "";
  #startedMs = 0;
  #ms = 0;
  #bytes = 0;
  #slowAtMs = -Infinity;

  constructor(clock: Clock, limits: SliceLimits, meter: TenantMeter, slowScripts: SlowScripts) {
    this.#meter = meter;
    this.#slowScripts = slowScripts;
    this.#clock = limits.ms === Infinity ? null : clock;
    this.#limits = limits;
  }

  get isHalfSpent(): boolean {
    return 2 * this.#ms >= this.#limits.ms || 2 * this.#bytes >= this.#limits.bytes;
  }

  get expectsSlowOperations(): boolean {
    return this.#startedMs - this.#slowAtMs < EXPECTED_MS;
  }

  /** Starts a new cycle. If `isWithheld`, no heavy operation may run in it. */
  renew(isWithheld: boolean): void {
    this.#ms = 0;
    this.#bytes = 0;
    this.isSpent = isWithheld;
  }

  /** Ends the cycle's budget, because other work has taken its time. */
  spend(): void {
    this.isSpent = true;
  }

  start(operation: Operation): void {
    this.#tenant = senderOf(operation);
    this.#kind = workKind(operation);
    if (this.#clock !== null) this.#startedMs = this.#clock.monotonicMs();
  }

  charge(reply: Reply, steps: number): void {
    const tookMs = this.#clock === null ? 0 : this.#clock.monotonicMs() - this.#startedMs;
    this.#meter.measured(this.#tenant, this.#kind, steps, tookMs);
    this.#slowScripts.measured(steps, tookMs, this.#startedMs);
    if (tookMs >= SLOW_MS && isLimitError(reply)) this.#slowAtMs = this.#startedMs;
    this.#ms += tookMs;
    this.#bytes += replyBytes(reply, REPLY_BYTES_MAX);
    this.isSpent ||= this.#ms >= this.#limits.ms || this.#bytes >= this.#limits.bytes;
  }
}

/** Returns the database of the tenant that has sent the operation, or 0. */
function senderOf(operation: Operation): number {
  if (operation.kind === "guard") return senderOf(operation.operation);
  if (operation.kind === "script-load") return tenantOf(operation.tenant ?? 0);
  return operation.kind === "transaction"
    ? (payerOf(operation) ?? 0)
    : tenantOf(databaseOf(operation));
}
