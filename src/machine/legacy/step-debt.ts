/**
 * Below the feature level `restrictedScripts`: charges the work of a tenant's scripts and scans against its RATE.
 *
 * The cost of such an operation is known only after it has run, and by then the tenant may have sent many
 * more through other nodes. The group therefore keeps the account. An expensive operation puts the tenant in
 * debt, and further expensive operations are rejected until the debt is repaid at RATE. Short scripts still
 * run, because lock libraries need them to release and extend locks.
 *
 * Work is measured in script steps, not time, so that all replicas agree.
 */
import type { Millis } from "../../base/ids.ts";
import { HISTORY_FREE_EVENTS, REPLY_BYTES_MAX, SCRIPT_STEPS_MAX } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isLimitError } from "../../base/reply.ts";
import { tenantInDebt, TOO_MUCH_WORK } from "../error-replies.ts";
import { FEATURES } from "../feature-level.ts";
import { sizeOf } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { TenantBounds } from "../keyspace/tenant-bounds.ts";
import { SCANNED_STEPS, stepsOfBytes } from "../keyspace/work-counter.ts";
import type { Operation } from "../operation.ts";
import { replyBytes } from "../reply-content.ts";
import type { ScriptCache } from "../script-cache.ts";
import type { TenantDebt } from "../state.ts";

/** The steps that count as one request. */
const REQUEST_STEPS = 1_000;

/** The steps of each request that are not charged. */
const FREE_STEPS = 2_000;

/** A tenant with a larger debt is throttled. */
const BURST_STEPS = 500_000;

/** The longest time that a tenant stays throttled. */
const DEBT_MS_MAX: Millis = 30_000;

/** One request may take the steps that RATE allows in this time, and at least {@link REQUEST_STEPS_LEAST}. */
const REQUEST_MS_MAX: Millis = 2_000;
const REQUEST_STEPS_LEAST = 1_000_000;

/** The steps of a throttled tenant's script, and of its lock scripts. */
const DEBTOR_STEPS = 5_000;
const LOCK_SCRIPT_STEPS = 100_000;

/** A request with more than {@link BURST_STEPS} is charged as if RATE were at most this value. */
const LONG_RATE_MAX = 500;

const LOCK_SCRIPT_BYTES_MAX = 8 * 1024;

const LOCK_COMMAND =
  /["'](?:del|delex|unlink|h?p?expire(?:at)?|[hp]?setex|px|ex|hdel|srem|zrem|zadd|incrby|lock\.renew|lock\.release)["']/i;

/** Commands whose work depends on a number among their arguments, and not on the size of their keys. */
const COSTLY_BY_NUMBER: ReadonlySet<string> = new Set([
  "setrange",
  "hrandfield",
  "srandmember",
  "zrandmember",
]);

/** Rejected scripts keep their tenant throttled for at most this long, so that it recovers soon after it stops retrying. */
const RETRY_DEBT_MS: Millis = 10_000;

/** The steps of a rejected script count this many times, because they omit the work to start it and to roll it back. */
const RETRY_FACTOR = 4;

export class StepDebt {
  readonly #keyspace: Keyspace;
  readonly #scripts: Pick<ScriptCache, "body">;
  /** The tenants' rate-limit debts caused by writes, by database. They are replicated. */
  readonly #writeDebts = new Map<number, TenantDebt>();
  /** The tenants' rate-limit debts caused by reads. Only the leader runs reads, so these debts are not replicated. */
  readonly #readDebts = new Map<number, TenantDebt>();
  /**
   * The reads that have been charged. A read may run again before it is answered, and its own charge must not get it
   * rejected.
   */
  readonly #paidReads = new WeakSet<Operation>();

  constructor(keyspace: Keyspace, scripts: Pick<ScriptCache, "body">) {
    this.#keyspace = keyspace;
    this.#scripts = scripts;
  }

  /** The replicated rate-limit debts of the tenants, by ascending database. */
  get debts(): readonly TenantDebt[] {
    return [...this.#writeDebts.values()].sort((one, other) => one.db - other.db);
  }

  restore(debts: readonly TenantDebt[]): void {
    for (const debt of debts) this.#writeDebts.set(debt.db, debt);
  }

  /**
   * Runs an operation with `execute` and charges the tenant with database `db`, or rejects it. `sent` is the operation
   * as it came to the group, which may be a wrapper.
   */
  run(
    db: number,
    { operation, sent }: { readonly operation: Operation; readonly sent: Operation },
    execute: () => Reply,
  ): Reply {
    const keyspace = this.#keyspace;
    const bounds = keyspace.quotas.boundsOf(db);
    if (bounds === null || bounds.rate === Infinity || keyspace.level < FEATURES.tenantWork) {
      return execute();
    }
    const { reading, nowMs, work } = keyspace;
    const debts = reading ? this.#readDebts : this.#writeDebts;
    const owed = owedAt(nowMs, debts.get(db), bounds);
    const isPaid = reading && this.#paidReads.has(sent);
    const isInDebt = owed > BURST_STEPS && !isPaid;
    if (isInDebt && (reading || !mayRunInDebt(operation, keyspace.level)))
      return debtError(owed, bounds);
    const bytesBefore = keyspace.database(db).bytes;
    const eventsBefore = keyspace.history.selected;
    keyspace.scanned = 0;
    const stepsMax = isInDebt ? this.#debtorStepsMax(operation) : requestStepsMax(bounds);
    work.begin(stepsMax, isInDebt);
    const reply = execute();
    const isCutShort = work.isCutShort;
    const written = Math.max(0, keyspace.database(db).bytes - bytesBefore);
    // The client's node charges for the size of a listing.
    const returned = operation.kind === "lock-list" ? 0 : replyBytes(reply, REPLY_BYTES_MAX);
    // A history event costs as much as the simple request that could have caused it.
    const events = Math.max(0, keyspace.history.selected - eventsBefore - HISTORY_FREE_EVENTS);
    const steps =
      work.end() +
      REQUEST_STEPS * events +
      SCANNED_STEPS * keyspace.scanned +
      stepsOfBytes(written + returned);
    if (isInDebt && isLimitError(reply) && (isCutShort || steps >= stepsMax)) {
      if (keyspace.level < FEATURES.tenantShares) return debtError(owed, bounds);
      const total = Math.max(owed, Math.min(owed + RETRY_FACTOR * steps, retryDebt(bounds)));
      if (total > owed) debts.set(db, { db, steps: total, atMs: nowMs });
      return debtError(total, bounds);
    }
    if (steps > FREE_STEPS && !isPaid) {
      const most = BURST_STEPS + Math.floor(DEBT_MS_MAX * stepsPerMs(bounds));
      const isRunaway =
        keyspace.level >= FEATURES.tenantShares && (isCutShort || steps >= stepsMax);
      const least =
        isRunaway && !isInDebt && wasThrottled(nowMs, debts.get(db)) ? retryDebt(bounds) : 0;
      const total = Math.max(owed + priceOf(steps, bounds), least);
      debts.set(db, { db, steps: Math.min(total, most), atMs: nowMs });
      if (reading) this.#paidReads.add(sent);
    }
    // An oversized read can still be rejected: it has no effect, and most of its cost is in encoding and sending the
    // reply.
    const isTooLarge = stepsOfBytes(returned) > stepsMax;
    return reading && (isCutShort || isTooLarge) ? TOO_MUCH_WORK : reply;
  }

  #debtorStepsMax(operation: Operation): number {
    if (operation.kind !== "eval" || this.#keyspace.level < FEATURES.tenantShares)
      return DEBTOR_STEPS;
    const body = this.#scripts.body(operation.sha) ?? operation.body ?? "";
    return isLockScript(body) ? LOCK_SCRIPT_STEPS : DEBTOR_STEPS;
  }
}

/** True if the script may renew or release a lock. */
export function isLockScript(body: string): boolean {
  return body.length <= LOCK_SCRIPT_BYTES_MAX && /KEYS|ARGV/.test(body) && LOCK_COMMAND.test(body);
}

/** The commands that renew or release a hash field, at a cost that depends only on their arguments. */
const FIELD_LOCK_COMMAND = /^h(?:p?expire(?:at)?|setex|del)$/i;

/** The length of `HSETEX key FXX PX ms FIELDS 1 field value`. */
const FIELD_LOCK_ARGUMENTS_MAX = 9;

function mayRunInDebt(operation: Operation, level: number): boolean {
  if (operation.kind !== "command") return operation.kind === "eval";
  const { args } = operation;
  if (level < FEATURES.fieldExpiry || args.length > FIELD_LOCK_ARGUMENTS_MAX) return false;
  const bytes = args.reduce((sum, { length }) => sum + length, 0);
  return stepsOfBytes(bytes) <= FREE_STEPS && FIELD_LOCK_COMMAND.test(args[0] ?? "");
}

/** True if a command of a script is known to be cheap before it runs: it names keys, and their values are small. */
export function isAffordableInDebt(
  keyspace: Keyspace,
  db: number,
  { operation, keys }: { readonly operation: Operation; readonly keys: readonly string[] },
): boolean {
  const name = operation.kind === "command" ? (operation.args[0] ?? "") : "";
  if (keys.length === 0 || COSTLY_BY_NUMBER.has(name.toLowerCase())) return false;
  let bytes = 0;
  for (const key of keys) {
    const item = keyspace.database(db).get(key);
    if (item !== undefined) bytes += sizeOf(item);
  }
  return stepsOfBytes(bytes) <= (keyspace.work.stepsMax ?? Infinity);
}

/** The debt of a tenant that keeps sending requests that exceed their step limit. Each of them delays other tenants. */
function retryDebt(bounds: TenantBounds): number {
  return BURST_STEPS + Math.floor(RETRY_DEBT_MS * stepsPerMs(bounds));
}

/** True if the tenant's last charge was recent and has throttled it. */
function wasThrottled(nowMs: Millis, debt: TenantDebt | undefined): boolean {
  return debt !== undefined && debt.steps > BURST_STEPS && nowMs - debt.atMs < 2 * RETRY_DEBT_MS;
}

function debtError(owed: number, bounds: TenantBounds): Reply {
  const retryMs = Math.ceil((owed - BURST_STEPS) / stepsPerMs(bounds));
  return tenantInDebt(bounds, Math.min(retryMs, DEBT_MS_MAX));
}

/** Returns how fast a tenant's rate-limit debt shrinks in this group, which has its share of the RATE. */
function stepsPerMs({ rate, groups }: TenantBounds): number {
  return (rate * REQUEST_STEPS) / groups / 1000;
}

function requestStepsMax(bounds: TenantBounds): number {
  const earned = Math.floor(REQUEST_MS_MAX * stepsPerMs(bounds));
  return Math.min(SCRIPT_STEPS_MAX, Math.max(REQUEST_STEPS_LEAST, earned));
}

function owedAt(nowMs: Millis, debt: TenantDebt | undefined, bounds: TenantBounds): number {
  if (debt === undefined) return 0;
  const elapsedMs = Math.max(0, nowMs - debt.atMs);
  if (elapsedMs >= DEBT_MS_MAX + BURST_STEPS / stepsPerMs(bounds)) return 0;
  return Math.max(0, debt.steps - Math.floor(elapsedMs * stepsPerMs(bounds)));
}

/**
 * Returns the steps to charge. An operation that is long enough for other tenants to notice does not get cheaper with a
 * high RATE.
 */
function priceOf(steps: number, { rate }: TenantBounds): number {
  const factor = steps > BURST_STEPS ? Math.max(1, rate / LONG_RATE_MAX) : 1;
  return Math.floor((steps - FREE_STEPS) * factor);
}
