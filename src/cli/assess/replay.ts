/** Applies Redis commands to a state machine at the times at which Redis ran them, and collects the lock statistics. */
import { groupBy } from "../../base/collections/group-by.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import { DATABASES } from "../../base/limits.ts";
import { machineCommands } from "../../commands/machine-commands.ts";
import { NO_ORIGINS } from "../../machine/entry.ts";
import { FEATURE_LEVEL } from "../../machine/feature-level.ts";
import { Machine } from "../../machine/machine.ts";
import type { Operation } from "../../machine/operation.ts";
import { evalOperation } from "../../machine/operation.ts";
import type { ScriptEngine } from "../../machine/script/port.ts";
import { HASHES } from "../../server/hashes.ts";
import { LockCollector } from "../../statistics/collector.ts";
import { ExpiredHolds } from "../../statistics/expired-holds.ts";
import { patternHash } from "../../statistics/name-pattern.ts";
import type { PatternRow } from "../../statistics/pattern-row.ts";
import { LogClock } from "./log-clock.ts";

export interface RecordedScript {
  readonly keys: readonly string[];
  /** The arguments that may name the owner of a late release or renewal. */
  readonly owners: readonly string[];
  readonly writes: readonly (readonly string[])[];
}

/** About 100,000 short keys. Above this size, the replay forgets some. */
const STATE_BYTES_MAX = 24 * 1024 * 1024;
/** A pattern with fewer keys is spared, so that a flood of idempotency keys does not displace the locks. */
const FLOOD_KEYS_MIN = 1_000;
const DELETED_AT_ONCE = 500;

const BODY = "return";
const SHA = HASHES.sha1(BODY);

export class Replay {
  /** The highest number of keys, and their size at that time. */
  peak = { keys: 0, bytes: 0 };
  forgottenKeys = 0;
  /** The requests that were skipped, because Redis has locks in more databases than a state machine has. */
  skippedRequests = 0;
  readonly #machine: Machine;
  /** Its time never advances, so it keeps every row, however long the log is. */
  readonly #collector = new LockCollector(0, (thrown) => {
    throw thrown;
  });
  /** Maps Redis's database numbers to those of the machine. */
  readonly #databases = new Map<number, number>();
  readonly #expired = new ExpiredHolds();
  readonly #clock = new LogClock();
  #wallMs: WallMillis = 0;
  #writes: RecordedScript["writes"] = [];

  constructor() {
    const scripts: ScriptEngine = {
      compile: () => null,
      run: (_, host) => {
        for (const args of this.#writes) host.call(args);
        return { kind: "done", reply: null };
      },
    };
    this.#machine = new Machine({ hashes: HASHES, scripts, commands: machineCommands });
    this.#machine.sampleLocksInto(this.#collector.samples);
  }

  /** The time that the log covers. */
  get nowMs(): Millis {
    return this.#clock.nowMs;
  }

  /** The databases of Redis that may have locks. */
  get databases(): number[] {
    return [...this.#databases.keys()];
  }

  rowsOf(redisDb: number): readonly PatternRow[] {
    const db = this.#databases.get(redisDb);
    return db === undefined ? [] : this.#collector.rowsOf(db);
  }

  /** Returns the pattern under which the key is counted now. Patterns are merged over time. */
  patternOf(redisDb: number, key: string): string {
    return this.#collector.patternOf(this.#databases.get(redisDb) ?? DATABASES, key);
  }

  rowOf(redisDb: number, key: string): PatternRow | null {
    const db = this.#databases.get(redisDb);
    return db === undefined ? null : this.#collector.rowOf(db, key);
  }

  /** Moves the time, and expires the leases that have ended. */
  advanceTo(wallMs: WallMillis): void {
    this.#clock.advanceTo(wallMs);
    this.#wallMs = wallMs;
    while ((this.#machine.inspect.nextDeadlineMs() ?? Infinity) < this.nowMs) this.#apply([]);
  }

  has(redisDb: number, key: string): boolean {
    const db = this.#databases.get(redisDb);
    const time = { nowMs: this.nowMs, wallMs: this.#wallMs };
    return db !== undefined && this.#machine.read({ kind: "exists", db, keys: [key] }, time) === 1;
  }

  /** Runs GET or HGET. */
  valueOf(redisDb: number, ...command: readonly string[]): string | null {
    const db = this.#databases.get(redisDb);
    const parsed = db === undefined ? null : machineCommands.parse(command, db, FEATURE_LEVEL);
    if (parsed?.kind !== "operation") return null;
    const value = this.#machine.read(parsed.operation, { nowMs: this.nowMs, wallMs: this.#wallMs });
    return typeof value === "string" ? value : null;
  }

  /** True, but only once, if a hold of this client has recently expired. */
  takeExpired(redisDb: number, key: string, client: string): boolean {
    return this.#expired.take(this.#databases.get(redisDb) ?? DATABASES, key, client);
  }

  /** Adds a database. Requests to any other are ignored. */
  open(redisDb: number): void {
    if (this.#databases.has(redisDb)) return;
    if (this.#databases.size === DATABASES) this.skippedRequests += 1;
    else this.#databases.set(redisDb, this.#databases.size);
  }

  run(redisDb: number, client: string, request: readonly string[] | RecordedScript): void {
    const db = this.#databases.get(redisDb);
    if (db === undefined) return;
    if ("writes" in request) {
      const { keys, owners: args, writes } = request;
      this.#writes = writes;
      const script = { db, sha: SHA, body: BODY, keys, args, readOnly: false, access: undefined };
      this.#apply([evalOperation(script)], client);
    } else {
      const parsed = machineCommands.parse(request, db, FEATURE_LEVEL);
      if (parsed.kind === "operation") this.#apply([parsed.operation], client);
    }
    const { inspect } = this.#machine;
    const bytes = inspect.stateBytes;
    if (bytes > this.peak.bytes) {
      const keys = [...this.#databases.values()].reduce(
        (sum, each) => sum + inspect.counts(each).keys,
        0,
      );
      this.peak = { keys, bytes };
    }
    if (bytes > STATE_BYTES_MAX) this.#shrink();
  }

  /** Null empties all databases. */
  flush(redisDb: number | null): void {
    const db = redisDb === null ? null : this.#databases.get(redisDb);
    if (db !== undefined) this.#apply([{ kind: "flush", db }]);
  }

  #apply(operations: readonly Operation[], client = ""): void {
    const machine = this.#machine;
    const entry = {
      level: FEATURE_LEVEL,
      nowMs: this.nowMs,
      wallMs: this.#wallMs,
      operations,
      clients: [client],
      proposal: null,
      origins: NO_ORIGINS,
    };
    machine.apply(entry, machine.appliedIndex + 1);
    const { samples } = this.#collector;
    for (let index = 0; index < samples.length; index += 1) {
      const sample = samples.at(index);
      if (sample.kind === "expired") this.#expired.add(sample.db, sample.key, sample.client);
    }
    this.#collector.collect();
  }

  /** Forgets the older half of the keys of each large pattern, and if that is not enough, of all keys. */
  #shrink(): void {
    const { inspect } = this.#machine;
    this.#machine.sampleLocksInto(null);
    for (const groupOf of [patternHash, () => 0]) {
      if (inspect.stateBytes < 0.75 * STATE_BYTES_MAX) break;
      for (const db of this.#databases.values()) {
        const groups = groupBy(inspect.sampleKeys(db, Infinity), groupOf);
        for (const keys of groups.values()) {
          if (groupOf !== patternHash || keys.length >= FLOOD_KEYS_MIN)
            this.#forget(db, keys.slice(0, Math.ceil(keys.length / 2)));
        }
      }
    }
    this.#machine.sampleLocksInto(this.#collector.samples);
  }

  #forget(db: number, keys: readonly string[]): void {
    this.forgottenKeys += keys.length;
    for (let at = 0; at < keys.length; at += DELETED_AT_ONCE)
      this.#apply([{ kind: "delete", db, keys: keys.slice(at, at + DELETED_AT_ONCE) }]);
  }
}
