/**
 * Selects what a restore loads from the rows of a copy. It leaves out:
 *
 * - waiters, tickets, sessions and BIND holders, which belong to connections of the lost cluster;
 * - Redlock votes and locks, whose majorities refer to the nodes of the lost cluster;
 * - keys, hash fields and holders that expire within the freeze, because no client could ever see them.
 */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { Millis } from "../base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../base/limits.ts";
import { decodeLease } from "../machine/keyspace/field-leases.ts";
import type { ItemRow } from "../machine/keyspace/item.ts";
import { isItemRow, NO_TOKEN_EPOCH } from "../machine/keyspace/item.ts";
import type { HolderRow } from "../machine/locks/lock-rows.ts";
import { isRedlockDatabase } from "../machine/namespace.ts";
import type { LoadedKey } from "../machine/restore/fields.ts";
import { TTL_MS_MAX } from "../machine/restore/fields.ts";
import type { CopyPart } from "./copy.ts";

type Part = Pick<CopyPart, "nowMs" | "rows">;

/** The lock state that is stored outside the key's own row. */
interface LockState {
  /** The limit of a semaphore. */
  limit: number;
  readonly holders: HolderRow[];
}

/** Most locks have one plain exclusive holder. They need no holder record, so only their client is kept. */
type LockStates = Map<string, LockState | ClientIdentity>;

/** Yields the records of one part. Leases continue with the time that they had left in the copy. */
export function* recordsOf(part: Part, freezeMs: Millis): Generator<LoadedKey> {
  const locks = lockStates(part);
  /** Returns null for a deadline that passes within the freeze. */
  const ttlOf = (deadlineMs: Millis): Millis | null => {
    if (deadlineMs === 0) return 0;
    const leftMs = Math.min(Math.ceil(deadlineMs - part.nowMs), TTL_MS_MAX);
    return leftMs > freezeMs ? leftMs : null;
  };
  for (const row of part.rows()) {
    if (row.kind === "session" || row.db === REDLOCK_LOCKS_DATABASE) continue;
    if (row.kind === "lock") {
      const { db, key, options } = row;
      const { policy, ...numbers } = options;
      const hasOptions = policy !== "fifo" || Object.values(numbers).some((value) => value !== 0);
      if (hasOptions) yield { type: "options", db, key, ...options };
    } else if (isItemRow(row)) {
      const lock = locks.size === 0 ? undefined : locks.get(nameOf(row));
      if (isRedlockDatabase(row.db) && (row.deadlineMs !== 0 || lock !== undefined)) continue;
      const record = recordOf(row, lock, ttlOf);
      if (record !== null) yield record;
    }
  }
}

function recordOf(
  row: ItemRow,
  lock: LockState | ClientIdentity | undefined,
  ttlOf: (deadlineMs: Millis) => Millis | null,
): LoadedKey | null {
  const { db, key } = row;
  if (row.kind === "string" && typeof lock === "object" && lock.holders.length > 0) {
    // A shared holder next to an exclusive one was suspended by an upgrade.
    const exclusive = lock.holders.filter(({ mode }) => mode === "exclusive");
    const rows = exclusive.length > 0 ? exclusive : lock.holders;
    const mode = rows[0]?.mode ?? "exclusive";
    const holders = rows.flatMap((holder) => {
      const { permits, holds, delayMs, data, address: client } = holder;
      const [owner, deadlineMs] =
        mode === "exclusive" ? [row.value, row.deadlineMs] : [holder.owner, holder.deadlineMs];
      const ttlMs = holder.bind || holder.provisional ? null : ttlOf(deadlineMs);
      return ttlMs === null ? [] : [{ owner, ttlMs, permits, holds, delayMs, data, client }];
    });
    const limit = mode === "permits" ? lock.limit : 0;
    return holders.length === 0 ? null : { type: "holders", db, key, mode, limit, holders };
  }
  const ttlMs = ttlOf(row.deadlineMs);
  if (ttlMs === null) return null;
  if (row.kind === "leased-hash") {
    const fields = row.leases.flatMap((text, index) => {
      const [field = "", value = ""] = row.texts.slice(2 * index, 2 * index + 2);
      const leftMs = ttlOf(decodeLease(text, row.writtenMs)?.deadlineMs ?? 0);
      return leftMs === null ? [] : [{ field, value, ttlMs: leftMs }];
    });
    return fields.length === 0 ? null : { type: "leased-hash", db, key, ttlMs, fields };
  }
  if (row.kind !== "string") {
    return { type: "collection", db, key, content: row.type, texts: row.texts, ttlMs };
  }
  const { value } = row;
  const client = (typeof lock === "string" && lock) || row.client;
  if (row.tokenEpoch === NO_TOKEN_EPOCH) return { type: "data", db, key, value, ttlMs };
  const isPlain = row.isPlain === true && lock === undefined;
  return { type: isPlain ? "plain" : "lock", db, key, value, ttlMs, client };
}

/** Collects the holder and lock rows by key, because they may come before or after their item. */
function lockStates(part: Part): LockStates {
  const locks: LockStates = new Map();
  for (const row of part.rows({ needsStrings: false })) {
    const isHolder = row.kind === "holder" && !row.auxiliary;
    if (!isHolder && !(row.kind === "lock" && row.limit !== 0)) continue;
    const name = nameOf(row);
    // A plain holder replaces the shared hold that its upgrade has suspended.
    if (row.kind === "holder" && isPlain(row)) locks.set(name, row.address);
    const state = locks.get(name) ?? { limit: 0, holders: [] };
    if (typeof state === "string") continue;
    locks.set(name, state);
    if (row.kind === "holder") state.holders.push(row);
    if (row.kind === "lock") state.limit = row.options.limit || row.limit;
  }
  return locks;
}

function isPlain({ mode, holds, delayMs, data, bind, provisional }: HolderRow): boolean {
  return (
    mode === "exclusive" && holds === 1 && delayMs === 0 && data === "" && !bind && !provisional
  );
}

function nameOf({ db, key }: { readonly db: number; readonly key: string }): string {
  return `${db} ${key}`;
}
