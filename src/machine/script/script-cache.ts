/**
 * A group's script cache. It is replicated, so that EVALSHA still works after a failover.
 *
 * Scripts from SCRIPT LOAD and from EVAL have separate limits. Both are evicted oldest first, and clients send
 * them again after NOSCRIPT. Evicting the least recently used script instead would turn every EVALSHA into a write.
 *
 * Each tenant has its own partition of the cache, which other clients cannot fill. EVALSHA searches all partitions.
 */
import { present } from "../../base/assert.ts";
import {
  EVALUATED_SCRIPT_BYTES_MAX,
  EVALUATED_SCRIPTS_MAX,
  LOADED_SCRIPT_BYTES_MAX,
  LOADED_SCRIPTS_MAX,
  TENANT_EVALUATED_SCRIPT_BYTES_MAX,
  TENANT_EVALUATED_SCRIPTS_MAX,
  TENANT_LOADED_SCRIPT_BYTES_MAX,
  TENANT_LOADED_SCRIPTS_MAX,
} from "../../base/limits.ts";
import type { Digest } from "../checks/digest.ts";
import { COPY, rowFormat } from "../checkpoint/row-fields.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { markOf, NOT_STORED } from "../checkpoint/row-ledger.ts";

/** The cache partition for clients without a tenant. */
export const COMMON = 0;

export interface Script {
  readonly row: number;
  readonly sha: string;
  readonly body: string;
  /** The database of a tenant, or {@link COMMON}. */
  readonly owner: number;
  /** True if the script was added by SCRIPT LOAD, and false if by EVAL. */
  readonly loaded: boolean;
  stored: boolean;
}

export const SCRIPT_ROW = rowFormat((fields, from: Script) => ({
  kind: "script" as const,
  row: fields.varint(from.row),
  sha: fields.text(from.sha),
  body: fields.text(from.body),
  loaded: fields.flag(0, from.loaded),
}));

export type ScriptRow = ReturnType<typeof SCRIPT_ROW>;

export const TENANT_SCRIPT_ROW = rowFormat((fields, from: Script) => ({
  kind: "tenant-script" as const,
  row: fields.varint(from.row),
  sha: fields.text(from.sha),
  body: fields.text(from.body),
  loaded: fields.flag(0, from.loaded),
  owner: fields.db(from.owner),
}));

export type TenantScriptRow = ReturnType<typeof TENANT_SCRIPT_ROW>;

/** The scripts that one tenant has cached with SCRIPT LOAD, or those that it has cached with EVAL. */
class Pool {
  /** In order of row id, so the first is the oldest. */
  readonly scripts = new Map<string, Script>();
  bytes = 0;
  readonly countMax: number;
  readonly bytesMax: number;

  constructor(countMax: number, bytesMax: number) {
    this.countMax = countMax;
    this.bytesMax = bytesMax;
  }
}

interface Pools {
  readonly evaluated: Pool;
  readonly loaded: Pool;
}

function newPools(owner: number): Pools {
  return owner === COMMON
    ? {
        evaluated: new Pool(EVALUATED_SCRIPTS_MAX, EVALUATED_SCRIPT_BYTES_MAX),
        loaded: new Pool(LOADED_SCRIPTS_MAX, LOADED_SCRIPT_BYTES_MAX),
      }
    : {
        evaluated: new Pool(TENANT_EVALUATED_SCRIPTS_MAX, TENANT_EVALUATED_SCRIPT_BYTES_MAX),
        loaded: new Pool(TENANT_LOADED_SCRIPTS_MAX, TENANT_LOADED_SCRIPT_BYTES_MAX),
      };
}

export class ScriptCache {
  readonly #rows: RowLedger;
  readonly #pools = new Map<number, Pools>();
  /** By SHA-1: the body, and the number of owners that cache it. */
  readonly #bodies = new Map<string, { readonly body: string; owners: number }>();
  /** By row id. */
  readonly #dirty = new Map<number, Script>();
  #flushedBelow = 0;
  /** Caches the last result of {@link body}, because the leader looks up each script call four times. */
  #lastSha: string | null = null;
  #lastBody: string | null = null;
  /** Replaced by each flush, so that copies of scripts can be discarded. It is not replicated state. */
  generation: object = {};

  constructor(rows: RowLedger) {
    this.#rows = rows;
  }

  /** The number of different scripts. */
  get size(): number {
    return this.#bodies.size;
  }

  get dirtySize(): number {
    return this.#dirty.size;
  }

  get flushedBelow(): number {
    return this.#flushedBelow;
  }

  shas(): Iterable<string> {
    return this.#bodies.keys();
  }

  /** Returns the scripts that SCRIPT LOAD has added, in the same order on all replicas. */
  loaded(): readonly Script[] {
    return this.all().filter(({ loaded }) => loaded);
  }

  body(sha: string): string | null {
    if (sha !== this.#lastSha) this.#lastBody = this.#bodies.get(sha)?.body ?? null;
    // Keep the caller's string even if it is equal, because identical strings compare faster.
    this.#lastSha = sha;
    return this.#lastBody;
  }

  /** Caches a script from EVAL, unless any owner already has it. This may evict the owner's oldest scripts. */
  addEvaluated(sha: string, body: string, owner: number): void {
    if (this.#bodies.has(sha)) return;
    this.#add({ row: this.#rows.take(), sha, body, owner, loaded: false, stored: false });
  }

  /** Caches a script from SCRIPT LOAD. This may evict the owner's oldest loaded scripts. */
  addLoaded(sha: string, body: string, owner: number): void {
    const { evaluated, loaded } = this.#poolsOf(owner);
    if (loaded.scripts.has(sha)) return;
    const known = evaluated.scripts.get(sha);
    if (known !== undefined) this.#remove(known);
    this.#add({ row: this.#rows.take(), sha, body, owner, loaded: true, stored: false });
  }

  /** Removes all scripts. The cache is small enough to delete them one by one. */
  flush(): void {
    for (const script of this.all()) this.#remove(script);
    this.#flushedBelow = this.#rows.next;
    this.generation = {};
  }

  /** Marks every row as changed. */
  touchAll(): void {
    for (const script of this.all()) this.#dirty.set(script.row, script);
  }

  /** Returns the rows that changed since the last checkpoint. */
  takeChanged(): (ScriptRow | TenantScriptRow)[] {
    const changed: (ScriptRow | TenantScriptRow)[] = [];
    for (const script of this.#dirty.values()) {
      if (!script.stored) this.#rows.store(NOT_STORED, scriptMark(script.row));
      script.stored = true;
      changed.push((script.owner === COMMON ? SCRIPT_ROW : TENANT_SCRIPT_ROW)(COPY, script));
    }
    this.#dirty.clear();
    return changed;
  }

  restoreFlushedBelow(row: number): void {
    this.#flushedBelow = row;
  }

  /**
   * Restores a row from a checkpoint. Rows must arrive in order of row id. Returns false if the owner already has
   * the script.
   */
  restoreRow(stored: ScriptRow | TenantScriptRow): boolean {
    const { row, sha, body, loaded } = stored;
    const owner = stored.kind === "script" ? COMMON : stored.owner;
    this.#rows.store(NOT_STORED, scriptMark(row));
    if (row < this.#flushedBelow) {
      this.#rows.remove(row, scriptMark(row));
      return true;
    }
    const pools = this.#poolsOf(owner);
    if (pools.evaluated.scripts.has(sha) || pools.loaded.scripts.has(sha)) return false;
    this.#link({ row, sha, body, owner, loaded, stored: true });
    return true;
  }

  /** Adds the replicated state of the cache to the digest. */
  digest(digest: Digest): void {
    const scripts = this.all();
    digest.addNumber(this.#flushedBelow);
    digest.addNumber(scripts.length);
    for (const script of scripts) {
      digest.addNumber(script.row);
      digest.addNumber(2 * script.owner + (script.loaded ? 1 : 0));
      digest.addString(script.sha);
      digest.addString(script.body);
    }
  }

  all(): Script[] {
    return [...this.#pools]
      .sort(([one], [other]) => one - other)
      .flatMap(([, { evaluated, loaded }]) => [
        ...evaluated.scripts.values(),
        ...loaded.scripts.values(),
      ]);
  }

  #poolsOf(owner: number): Pools {
    let pools = this.#pools.get(owner);
    if (pools === undefined) {
      pools = newPools(owner);
      this.#pools.set(owner, pools);
    }
    return pools;
  }

  #poolOf({ owner, loaded }: Script): Pool {
    return this.#poolsOf(owner)[loaded ? "loaded" : "evaluated"];
  }

  /** Adds a script, and evicts the oldest scripts of its pool until the pool is within its limits. */
  #add(script: Script): void {
    this.#link(script);
    this.#dirty.set(script.row, script);
    const pool = this.#poolOf(script);
    for (const oldest of pool.scripts.values()) {
      const isFull = pool.scripts.size > pool.countMax || pool.bytes > pool.bytesMax;
      if (!isFull || oldest === script) return;
      this.#remove(oldest);
    }
  }

  #link(script: Script): void {
    const { sha, body } = script;
    const pool = this.#poolOf(script);
    this.#lastSha = null;
    pool.scripts.set(sha, script);
    pool.bytes += body.length;
    const known = this.#bodies.get(sha);
    if (known === undefined) this.#bodies.set(sha, { body, owners: 1 });
    else known.owners += 1;
  }

  #remove(script: Script): void {
    const pool = this.#poolOf(script);
    this.#lastSha = null;
    pool.scripts.delete(script.sha);
    pool.bytes -= script.body.length;
    const known = present(this.#bodies.get(script.sha), "every script has a body");
    known.owners -= 1;
    if (known.owners === 0) this.#bodies.delete(script.sha);
    this.#dirty.delete(script.row);
    if (script.stored) this.#rows.remove(script.row, scriptMark(script.row));
  }
}

/** Returns the fingerprint of a script's row. The ID suffices, because the row never changes. */
function scriptMark(row: number): number {
  return markOf({ row, tokenCounter: 0, deadlineMs: 0, writtenMs: 0 });
}
