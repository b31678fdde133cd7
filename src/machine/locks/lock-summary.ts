/** Reads what the lock statistics need to know about a contended lock. It takes constant time, and shows no value. */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../../base/limits.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { formatToken } from "./format-token.ts";
import { clientOfHold, earlier, firstOf, isLock, lockOf } from "./lock-facts.ts";
import { holderCount } from "./lock-holders.ts";
import { Place } from "./lock-records.ts";

export interface HolderSummary {
  readonly token: string;
  readonly client: ClientIdentity;
  readonly heldMs: Millis;
  /** The time since the key was last written, such as by a renewal. */
  readonly idleMs: Millis;
  /** In group time, or 0 without a lease. */
  readonly deadlineMs: Millis;
  readonly remainingMs: Millis | null;
  /** True if the hold ends with its session, which may have moved to another connection. */
  readonly isBound: boolean;
  /** True if the key was written without a condition, as a setting or a cache entry is. */
  readonly isPlain: boolean;
  /** The other holders that a break without a token would also remove. Hash fields with TTLs are independent locks. */
  readonly sharers: number;
}

export interface LockSummary {
  /** The oldest holder, or null if the lock is free. */
  readonly holder: HolderSummary | null;
  readonly waiters: number;
  /** How long the first waiter has waited. Null if there is none, or if it polls and so has refusals instead. */
  readonly waitedMs: Millis | null;
}

/** `nowMs` is the present group time, because an idle group applies no entries. */
export function lockSummary(
  keyspace: Keyspace,
  { db, key }: { readonly db: number; readonly key: string },
  nowMs: Millis,
): LockSummary {
  const itemIn = (where: number): Item | undefined => keyspace.databaseIfInUse(where)?.get(key);
  const own = itemIn(db);
  const item = own ?? (db === 0 ? itemIn(REDLOCK_LOCKS_DATABASE) : undefined);
  const queue = (own === undefined ? keyspace.locks.findAbsent(db, key) : lockOf(own))?.queue;
  const first = queue?.first() ?? null;
  return {
    holder: item !== undefined && isLock(item) ? oldestHolder(item, nowMs) : null,
    waiters: queue?.size ?? 0,
    waitedMs: first === null || first instanceof Place ? null : nowMs - first.arrivedMs,
  };
}

function oldestHolder(item: Item, nowMs: Millis): HolderSummary {
  const lock = lockOf(item);
  const member = firstOf(item.content?.holds);
  const shared = firstOf(lock?.sharedHolders);
  const record = shared ?? lock?.exclusiveHolder ?? null;
  const hold = member ?? shared ?? item;
  const deadlineMs = shared?.deadlineMs ?? earlier(hold.deadlineMs, item.deadlineMs);
  return {
    token: formatToken(hold.tokenEpoch, hold.tokenCounter),
    client: member?.client ?? clientOfHold(item, record),
    heldMs: nowMs - hold.sinceMs,
    idleMs: nowMs - Math.max(item.writtenMs, hold.sinceMs),
    deadlineMs,
    remainingMs: deadlineMs === 0 ? null : Math.max(0, deadlineMs - nowMs),
    isBound: record?.bind === true,
    isPlain: item.isPlain,
    sharers: item.content?.leases ? 0 : holderCount(item) - 1,
  };
}
