/**
 * The limits that a write must respect: key and value sizes, key counts, the memory limit and tenant quotas.
 *
 * Each check returns the error for the client, or null if the write is allowed. An operation runs all its checks before
 * it changes anything. The tenant checks always pass for a database that does not belong to a tenant.
 */
import type { ClientIdentity } from "../../base/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import {
  FIELD_LEASE_RESERVE_BYTES,
  KEY_BYTES_MAX,
  NODE_STATE_BYTES_MAX,
  SCRIPT_REPLACED_BYTES_MAX,
  TENANTS_DATABASE,
  VALUE_BYTES_MAX,
} from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import * as errors from "../error-replies.ts";
import { FEATURES } from "../feature-level.ts";
import type { Ownership } from "../moves/ownership.ts";
import { isTenantDatabase } from "../namespace.ts";
import { bytesOf } from "../state-bytes.ts";
import type { Item } from "./item.ts";
import { sizeOf } from "./item.ts";
import type { VoteStore } from "./redlock-votes.ts";
import { isVoteFenced } from "./redlock-votes.ts";
import type { TenantBounds } from "./tenant-bounds.ts";
import { boundsByDatabase } from "./tenant-bounds.ts";
import type { UndoJournal } from "./undo-journal.ts";

/** The part of the keyspace that the checks read. */
interface LimitedState extends VoteStore {
  readonly ownership: Ownership;
  readonly stateBytes: number;
  readonly undo: { readonly journal: UndoJournal | null };
  readonly votes: { counts(db: number): boolean };
  waitersIn(db: number): number;
}

const NO_USAGE: UndoJournal["before"] = { stateBytes: 0, tenantKeys: 0, tenantBytes: 0 };

export class WriteLimits {
  readonly #state: LimitedState;
  readonly #databaseKeysMax: number;
  /** The group's share of the memory limit until its first slot moves. */
  readonly #initialBytesMax: number;
  #entryBytesMax: number;
  /** The tenants' limits by database, computed on demand. */
  #tenants: ReadonlyMap<number, TenantBounds> | null = null;

  constructor(
    state: LimitedState,
    options: { readonly databaseKeysMax: number; readonly stateBytesMax: number },
  ) {
    this.#state = state;
    this.#databaseKeysMax = options.databaseKeysMax;
    this.#initialBytesMax = options.stateBytesMax;
    this.#entryBytesMax = options.stateBytesMax;
  }

  /** The memory limit for an entry that sets no lower one. After slots have moved, each entry sets the group's share. */
  get stateBytesMax(): number {
    return this.#state.ownership.hasMoved ? NODE_STATE_BYTES_MAX : this.#initialBytesMax;
  }

  /** The memory limit of the current or most recent log entry. */
  get entryBytesMax(): number {
    return this.#entryBytesMax;
  }

  /** Sets the memory limit for the entry that is about to be applied, capped at {@link stateBytesMax}. */
  setEntryBytesMax(bytesMax = Infinity): void {
    this.#entryBytesMax = Math.min(bytesMax, this.stateBytesMax);
  }

  /** Returns this group's share of a tenant's limits, or null if no tenant has the database. */
  ofTenant(db: number): TenantBounds | null {
    this.#tenants ??= boundsByDatabase(
      this.#state.database(TENANTS_DATABASE),
      this.#state.ownership,
    );
    return this.#tenants.get(db) ?? null;
  }

  /** Must be called when a tenant record or the slot ownership may have changed. */
  invalidateTenants(): void {
    this.#tenants = null;
  }

  /**
   * Checks writing a string to a key whose current item is `item`. `reserved` is the number of bytes that other writes
   * of the same operation will add. An operation that writes several keys must also call {@link checkTenant} with their
   * total.
   */
  checkString(
    db: number,
    key: string,
    item: Item | null,
    length: number,
    reserved = 0,
  ): ErrorReply | null {
    if (length > VALUE_BYTES_MAX) return errors.VALUE_TOO_LONG;
    return this.checkValue(db, key, item, length, reserved);
  }

  /** Like {@link checkString}, for a value of any type. The caller must check the value's own size limit. */
  checkValue(
    db: number,
    key: string,
    item: Item | null,
    bytes: number,
    reserved = 0,
  ): ErrorReply | null {
    const state = this.#state;
    // The journal retains every value that a script replaces, in case the script is rolled back.
    const retained = state.undo.journal?.bytes ?? 0;
    if (retained > SCRIPT_REPLACED_BYTES_MAX && state.level >= FEATURES.commandsInLog) {
      return errors.SCRIPT_REPLACES_TOO_MUCH;
    }
    if (item === null) {
      if (state.database(db).size >= this.#databaseKeysMax) return errors.TOO_MANY_KEYS;
      if (key.length > KEY_BYTES_MAX) return errors.KEY_TOO_LONG;
      if (isVoteFenced(state, db, key)) return errors.VOTE_FENCED;
    }
    const growth = growthOf(key, item, bytes);
    // A new Redlock vote may complete a quorum, whose lock is as large as the vote.
    const lockBytes = item === null && state.votes.counts(db) ? growth : 0;
    const error = this.checkGrowth(growth, reserved + lockBytes);
    if (error !== null || !isTenantDatabase(db)) return error;
    return this.checkTenant(db, { keys: item === null ? 1 : 0, bytes: growth });
  }

  /** Checks that the key exists or that its database has room for one more key. Ignores the memory limit. */
  checkKeyCount(db: number, key: string): ErrorReply | null {
    const database = this.#state.database(db);
    if (database.get(key) !== undefined) return null;
    return database.size >= this.#databaseKeysMax ? errors.TOO_MANY_KEYS : null;
  }

  checkKeyLengths(keys: readonly string[]): ErrorReply | null {
    return keys.some(({ length }) => length > KEY_BYTES_MAX) ? errors.KEY_TOO_LONG : null;
  }

  /** Checks renaming an item to `key`, which must not exist. */
  checkRename(item: Item, key: string): ErrorReply | null {
    if (key.length > KEY_BYTES_MAX) return errors.KEY_TOO_LONG;
    const growth = key.length - item.key.length;
    return this.checkGrowth(growth) ?? this.checkTenant(item.db, { keys: 0, bytes: growth });
  }

  /** Checks `growth` additional bytes against the group's memory limit [K5]. */
  checkGrowth(growth: number, reserved = 0): ErrorReply | null {
    const bytesMax = Math.max(this.#entryBytesMax, this.#reusable.stateBytes);
    if (growth <= 0 || this.#state.stateBytes + reserved + growth <= bytesMax) return null;
    return errors.STATE_TOO_LARGE;
  }

  /** Checks additional keys and bytes against the tenant's quota, which may be exceeded by `reserveBytes`. */
  checkTenant(
    db: number,
    more: { readonly keys: number; readonly bytes: number },
    reserveBytes = 0,
  ): ErrorReply | null {
    if (!isTenantDatabase(db) || (more.keys <= 0 && more.bytes <= 0)) return null;
    const bounds = this.ofTenant(db);
    if (bounds === null) return errors.TENANT_GONE;
    const { size, bytes } = this.#state.database(db);
    const { tenantKeys, tenantBytes } = this.#reusable;
    if (more.keys > 0 && size + more.keys > Math.max(bounds.locks, tenantKeys)) {
      return errors.tenantHasLocks(bounds);
    }
    const isOver =
      more.bytes > 0 && bytes + more.bytes > Math.max(bounds.bytes, tenantBytes) + reserveBytes;
    return isOver ? errors.tenantHasBytes(bounds) : null;
  }

  /**
   * Returns `client` if the database has its identity or has room for it and for `reserved` more bytes. Otherwise the
   * key must be stored without a client: the identity never makes a write fail, because that write may be an unlock.
   */
  clientToStore(db: number, client: ClientIdentity, reserved = 0): ClientIdentity {
    const growth = this.#state.database(db).clients.growthOf(client);
    if (growth === 0) return client;
    const bytes = growth + reserved;
    const error = this.checkGrowth(bytes) ?? this.checkTenant(db, { keys: 0, bytes });
    return error === null ? client : "";
  }

  /** Checks the memory for new field TTLs. Without the reserve, HSETNX could take a lock whose HEXPIRE then fails. */
  checkFieldLeases(db: number, bytes: number): ErrorReply | null {
    const reserve = FIELD_LEASE_RESERVE_BYTES;
    return this.checkGrowth(bytes, -reserve) ?? this.checkTenant(db, { keys: 0, bytes }, reserve);
  }

  /** Checks `more` additional waiters against the tenant's quota. */
  checkTenantWaiters(db: number, more = 1): ErrorReply | null {
    if (!isTenantDatabase(db)) return null;
    const bounds = this.ofTenant(db);
    if (bounds === null) return errors.TENANT_GONE;
    return this.#state.waitersIn(db) + more <= bounds.waiters
      ? null
      : errors.tenantHasWaiters(bounds);
  }

  /** Checks a deadline against the tenant's maximum lease. 0 means no expiry. Redis commands use `lease-limit.ts`. */
  checkTenantLease(db: number, deadlineMs: Millis): ErrorReply | null {
    const bounds = isTenantDatabase(db) ? this.ofTenant(db) : null;
    if (bounds === null || bounds.leaseMs === Infinity) return null;
    if (deadlineMs !== 0 && deadlineMs - this.#state.nowMs <= bounds.leaseMs) return null;
    return errors.tenantLeaseTooLong(bounds.name, bounds.leaseMs);
  }

  /**
   * The usage when the script or transaction began. It may reuse the space that it has freed, even above a limit.
   * Otherwise a release that leaves a marker key, as Redisson's does, would be rolled back for as long as the limit is
   * exceeded.
   */
  get #reusable(): UndoJournal["before"] {
    const { undo, level } = this.#state;
    const { journal } = undo;
    return journal === null || level < FEATURES.limitRollback ? NO_USAGE : journal.before;
  }
}

/** Returns the change in memory usage if a value of this size is written to the key. It may be negative. */
export function growthOf(key: string, item: Item | null, valueBytes: number): number {
  if (item === null) return bytesOf(key.length, valueBytes);
  return valueBytes - sizeOf(item);
}
