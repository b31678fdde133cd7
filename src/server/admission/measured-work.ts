/**
 * The work that each kind of command has recently taken in a tenant's database, or in the databases without a tenant.
 * A client's node may not run the command itself, so nodes report the expensive kinds to their peers.
 */
import type { Millis } from "../../base/ids.ts";
import { SCRIPTS_KNOWN_MAX } from "../../base/limits.ts";
import { ACTIVE_MS } from "./flows.ts";

/** Less work than this is not recorded, and a flow that is alone need not account for it. */
export const NEGLIGIBLE_MS: Millis = 0.1;

/** A command with no more work is cheap: other flows hardly notice it, so a wrong estimate does little harm. */
export const CHEAP_MS: Millis = 1;

/** The unanswered work per queue while several flows are active. A command with more work is long. */
export const SHARED_WINDOW_MS: Millis = 10;

/** The kind that stands for the first run of any script, if that run was long. */
export const FIRST_RUN = "first-run";

/** The steps that a replica runs in about a millisecond. */
const STEPS_PER_MS = 200_000;

/** Some scripts take fifty times as long as their steps suggest. Up to this factor, the cause may be cold code. */
const SLOWNESS_IGNORED = 2;

/** The kinds that search all keys. Like a script, a single one can take very long. */
export const SCANS: ReadonlySet<string> = new Set(["scan", "lock-list"]);

/** The weight of the latest run in the average. */
const WEIGHT = 1 / 4;

const REPORTED_KINDS_MAX = 64;
const REPORTED_WORK = /\bwork:(\d+):(\S+)=([\d.]+)/g;

interface Measurement {
  /** The highest average that a peer reports. */
  elsewhereMs: Millis;
  averageMs: Millis;
  /** The time that the last run took. */
  lastMs: Millis;
  idleSeconds: number;
}

export class MeasuredWork {
  /** By kind and database. */
  readonly #kinds = new Map<string, Map<number, Measurement>>();

  /** The cheap scripts and where each has last run. Only a second run is recorded, because many are generated for one call. */
  readonly #cheap = new Map<string, number>();

  has(db: number, kind: string): boolean {
    return this.of(db, kind) > 0 || this.#cheap.get(kind) === db;
  }

  of(db: number, kind: string): Millis {
    const found = this.#kinds.get(kind)?.get(db);
    return found === undefined ? 0 : Math.max(found.averageMs, found.elsewhereMs);
  }

  /** `steps` is 0 for a command that counts none. Returns true if the peers should hear of the result at once. */
  record(db: number, kind: string, steps: number, ms: Millis): boolean {
    const tookMs = steps > 0 ? steps / STEPS_PER_MS : ms;
    const found = this.#kinds.get(kind)?.get(db);
    if (found === undefined && this.#isNegligible(db, kind, { steps, ms, tookMs })) return false;
    if (found === undefined && steps > 0 && tookMs > SHARED_WINDOW_MS && kind !== FIRST_RUN)
      this.record(db, FIRST_RUN, steps, ms);
    const measurement = found ?? this.#add(db, kind);
    const { averageMs: oldMs, lastMs } = measurement;
    // One slow run may be a garbage collection or cold code.
    const timedMs = SCANS.has(kind) ? ms : Math.min(ms, lastMs);
    const workMs = steps > 0 ? Math.max(tookMs, timedMs / SLOWNESS_IGNORED) : timedMs;
    measurement.averageMs = oldMs === 0 ? workMs : oldMs + WEIGHT * (workMs - oldMs);
    measurement.lastMs = ms;
    measurement.idleSeconds = 0;
    return measurement.averageMs > Math.max(CHEAP_MS, 2 * oldMs);
  }

  /** Call this once per second. */
  forgetOld(): void {
    for (const { db, kind, measurement } of this.#all()) {
      measurement.idleSeconds += 1;
      if (1000 * measurement.idleSeconds <= ACTIVE_MS) continue;
      const databases = this.#kinds.get(kind);
      databases?.delete(db);
      if (databases?.size === 0) this.#kinds.delete(kind);
    }
  }

  /** Encodes the most expensive kinds as words: `work:34:scan=12.50`. */
  report(): string[] {
    return this.#all()
      .filter(({ measurement }) => measurement.averageMs > NEGLIGIBLE_MS)
      .sort((one, other) => other.measurement.averageMs - one.measurement.averageMs)
      .slice(0, REPORTED_KINDS_MAX)
      .map(
        ({ db, kind, measurement }) =>
          `work:${db}:${encodeURIComponent(kind)}=${measurement.averageMs.toFixed(2)}`,
      );
  }

  /** Takes the latest reports of the peers. */
  read(reports: string): void {
    for (const { measurement } of this.#all()) measurement.elsewhereMs = 0;
    for (const [, db, kind = "", ms] of reports.matchAll(REPORTED_WORK)) {
      const measurement = this.#kinds.get(kind)?.get(Number(db)) ?? this.#add(Number(db), kind);
      measurement.elsewhereMs = Math.max(measurement.elsewhereMs, Number(ms));
    }
  }

  #isNegligible(
    db: number,
    kind: string,
    { steps, ms, tookMs }: { readonly steps: number; readonly ms: Millis; readonly tookMs: Millis },
  ): boolean {
    if (steps === 0) return ms <= NEGLIGIBLE_MS;
    if (this.#cheap.get(kind) === db) return tookMs <= NEGLIGIBLE_MS && ms <= CHEAP_MS;
    if (tookMs > CHEAP_MS) return false;
    if (this.#cheap.size >= SCRIPTS_KNOWN_MAX) this.#cheap.clear();
    this.#cheap.set(kind, db);
    return true;
  }

  #add(db: number, kind: string): Measurement {
    if (this.#kinds.size >= SCRIPTS_KNOWN_MAX) this.#kinds.clear();
    const measurement = { elsewhereMs: 0, averageMs: 0, lastMs: 0, idleSeconds: 0 };
    const databases = this.#kinds.get(kind) ?? new Map<number, Measurement>();
    this.#kinds.set(kind, databases.set(db, measurement));
    return measurement;
  }

  #all(): { readonly db: number; readonly kind: string; readonly measurement: Measurement }[] {
    return [...this.#kinds].flatMap(([kind, databases]) =>
      Array.from(databases, ([db, measurement]) => ({ db, kind, measurement })),
    );
  }
}
