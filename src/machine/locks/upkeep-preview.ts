/**
 * Finds the leases that a command would renew if it ran now. Only admission uses it, so it needs no feature level.
 *
 * The result is a fact and not a guess. A script is previewed only as long as every reply is certain, so one that writes
 * anything but a TTL renews nothing. Neither does one that depends on chance, or on a key that it does not renew, which
 * may change before the script runs. The exception is a script that the catalogue lists as the upkeep of a collection.
 */
import type { Millis, WallMillis } from "../../base/ids.ts";
import { OPERATION_STEPS_MAX } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import { PREVIEW_ENDED } from "../error-replies.ts";
import { allows } from "../keyspace/expire-operations.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { EvalOperation, Operation, OperationOf } from "../operation.ts";
import { databaseOf, operationKeys } from "../operations/table.ts";
import { recognise } from "../script/libraries/catalogue.ts";
import { plainMilliseconds } from "../script/native-programs.ts";
import type { ScriptPreview } from "../script/script-preview.ts";
import { checkTenantLease, exceedsMaxTtl, grantOf, tokenOf } from "./grant.ts";
import { hasSharedHolders, isNonString, lockOf } from "./lock-facts.ts";
import { isHoldEnding } from "./sessions.ts";

/** By key, the lease that a command would give. It is infinite for a release, which may wait for any time. */
export type Leases = ReadonlyMap<string, Millis>;

export interface UpkeepHost {
  readonly keyspace: Keyspace;
  readonly preview: ScriptPreview;
  readonly nowMs: Millis;
  readonly wallMs: WallMillis;
  read(operation: Operation): Reply;
}

/** A preview ends after a few milliseconds. That is enough for about 300 commands. */
const PREVIEW_STEP_LIMIT = OPERATION_STEPS_MAX / 100;

const CHEAP_READS: ReadonlySet<string> = new Set([
  ...["get", "mget", "exists", "type", "ttl", "strlen"],
  ...["hexists", "hget", "zscore"],
]);

const NONE: Leases = new Map();

/** The certain effect of a write that changes at most the TTL of its key. */
interface Effect {
  readonly reply: Reply;
  readonly leaseMs?: Millis;
}

export function leasesKeptBy(host: UpkeepHost, operation: Operation): Leases {
  if (operation.kind === "eval") return leasesOfScript(host, operation);
  if (!("key" in operation && "db" in operation)) return NONE;
  const isLockCommand = operation.kind === "lock-renew" || operation.kind === "lock-release";
  const leaseMs = isLockCommand ? leaseOfHold(host, operation) : effectOf(host, operation)?.leaseMs;
  return leaseMs === undefined ? NONE : new Map([[operation.key, leaseMs]]);
}

function leaseOfHold(
  { keyspace }: UpkeepHost,
  operation: OperationOf<"lock-renew" | "lock-release">,
): Millis | undefined {
  const item = itemOf(keyspace, operation);
  const lock = item === null ? null : lockOf(item);
  const grant = grantOf(item, lock, operation.owner);
  if (grant === null || (operation.token !== "" && operation.token !== tokenOf(grant))) return;
  const { holder } = grant;
  if (operation.kind === "lock-release") {
    // An extension shows that the owner relies on the lock, so a withdrawal would no longer release it.
    const frees = operation.withdraw !== true && (operation.all || (holder?.holds ?? 1) === 1);
    return frees ? Infinity : undefined;
  }
  const { ttlMs } = operation;
  const isRefused =
    (ttlMs === 0 && holder?.bind !== true) ||
    exceedsMaxTtl(lock, ttlMs) ||
    checkTenantLease(keyspace, operation) !== null ||
    isHoldEnding(holder);
  return isRefused ? undefined : ttlMs || Infinity;
}

function leasesOfScript(host: UpkeepHost, script: EvalOperation): Leases {
  const { db, sha, body, keys, args } = script;
  if (body === null || script.readOnly) return NONE;
  const { shebang, upkeep } = recognise(sha, body);
  if ("text" in shebang || shebang.noWrites) return NONE;
  const leases = new Map<string, Millis>();
  const run = { isCertain: true };
  const stop = (): Reply => {
    run.isCertain = false;
    return PREVIEW_ENDED;
  };
  const used = new Set<string>();
  const read = (operation: Operation): Reply => {
    const isStale = operation.kind === "ttl" && leases.has(operation.key);
    if (!run.isCertain || isStale || !isCheap(operation) || databaseOf(operation) !== db)
      return stop();
    for (const key of operationKeys(operation)) used.add(key);
    const reply = host.read(operation);
    return isError(reply) ? stop() : reply;
  };
  const draw = (): number => (stop(), 0);
  const write = (operation: Operation): Reply => {
    if (operation.kind !== "expire" && operation.kind !== "set") return stop();
    const { key } = operation;
    used.add(key);
    const effect = operation.db === db && !leases.has(key) ? effectOf(host, operation) : null;
    if (effect?.leaseMs !== undefined) leases.set(key, effect.leaseMs);
    return effect === null ? stop() : effect.reply;
  };
  const listedWrite = (operation: Operation): undefined => {
    if (operation.kind !== "expire" || operation.db !== db || operation.key !== keys[0]) return;
    const ttlMs = plainMilliseconds(args[upkeep?.ttl ?? 0] ?? "");
    if (ttlMs > 0 && checkTenantLease(host.keyspace, { db, ttlMs }) === null)
      leases.set(operation.key, ttlMs);
  };
  const { level } = host.keyspace;
  const outcome = host.preview.run(
    { ...script, body, stepLimit: PREVIEW_STEP_LIMIT },
    { level, wallMs: host.wallMs, read, draw, write: upkeep === null ? write : listedWrite },
  );
  if (upkeep === null && used.size > leases.size) return NONE;
  return run.isCertain && outcome.kind === "done" && !isError(outcome.reply) ? leases : NONE;
}

function isCheap(operation: Operation): boolean {
  if (operation.kind !== "command") return CHEAP_READS.has(operation.kind);
  const [name = "", , from, to] = operation.args;
  // Symfony reads the highest score.
  if (name.toLowerCase() === "zrevrange") return from === "0" && to === "0";
  return CHEAP_READS.has(name.toLowerCase());
}

/** Returns null for a write that may change more than the TTL, or that may fail. */
function effectOf(host: UpkeepHost, operation: Operation): Effect | null {
  if (operation.kind !== "expire" && operation.kind !== "set") return null;
  const { keyspace, nowMs, wallMs } = host;
  const { db, key, expireMode, expireMs } = operation;
  if (!keyspace.ownership.owns(db, key)) return null;
  const item = itemOf(keyspace, operation);
  if (item === null) return operation.kind === "expire" ? { reply: 0 } : null;
  if (operation.kind === "set" && operation.when === "nx" && operation.answer !== "old")
    return { reply: operation.answer === "integer" ? 0 : null };
  if (expireMode !== "after" && expireMode !== "at") return null;
  const leaseMs = expireMode === "after" ? expireMs : expireMs - wallMs;
  if (leaseMs <= 0 || hasSharedHolders(item)) return null;
  if (checkTenantLease(keyspace, { db, ttlMs: leaseMs }) !== null) return null;
  if (operation.kind === "expire") {
    const isAllowed = allows(operation.condition, item.deadlineMs, nowMs + leaseMs);
    return isAllowed ? { reply: 1, leaseMs } : { reply: 0 };
  }
  const { when, value, compare, answer } = operation;
  const matches = when === "always" || when === "xx" || (when === "ifeq" && compare === value);
  if (!matches || isNonString(item) || item.value !== value) return null;
  return { reply: answer === "old" ? value : OK, leaseMs };
}

function itemOf(keyspace: Keyspace, { db, key }: Pick<Item, "db" | "key">): Item | null {
  return keyspace.databaseIfInUse(db)?.get(key) ?? null;
}
