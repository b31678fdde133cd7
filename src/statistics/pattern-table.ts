/**
 * The rows of all databases, which share one budget. When it is used up, a database takes a row from the one with the
 * most. If it has its share already, its further patterns are counted in one row. They compete for a few counters
 * meanwhile, and a pattern that has become busier than the database's quietest row replaces that row.
 */
import { NAME_PATTERNS_MAX } from "../base/limits.ts";
import { matchesGlob } from "../machine/keyspace/glob.ts";
import { FoldIndex, foldsOf, withoutAddresses } from "./name-folding.ts";
import { patternHash, patternOf } from "./name-pattern.ts";
import { PatternRow } from "./pattern-row.ts";

/** A power of two. A pattern keeps its counter if it has more than about 1/256 of the samples of the shared row. */
const CANDIDATES = 256;

/** A merged row has a hash for each of its children, so the cache needs a limit of its own. */
const CACHED_MAX = 4 * NAME_PATTERNS_MAX;

/** Above every `patternHash`. */
const FIRST_CONFIGURED_HASH = 2 ** 29;

interface Configured {
  readonly pattern: string;
  /** Most names differ in this text, which is faster to compare than the pattern. */
  readonly prefix: string;
  readonly hash: number;
}

class DatabaseRows {
  readonly #rows = new Map<string, PatternRow>();
  readonly rows: ReadonlyMap<string, PatternRow> = this.#rows;
  /** Has the patterns of the rows, except the configured ones. */
  readonly folds = new FoldIndex();
  readonly #configured: readonly Configured[];
  readonly others: PatternRow;
  /** No row has a lower score. */
  lowestScore = 0;
  readonly #candidates = new Int32Array(CANDIDATES);
  readonly #candidateScores = new Int32Array(CANDIDATES);

  constructor(db: number, minute: number, configured: readonly Configured[]) {
    this.others = new PatternRow(db, null, minute);
    this.#configured = configured;
  }

  set(pattern: string, row: PatternRow): void {
    if (!this.#rows.has(pattern) && this.#mayFold(pattern)) this.folds.add(pattern);
    this.#rows.set(pattern, row);
  }

  delete(pattern: string): void {
    if (this.#rows.delete(pattern) && this.#mayFold(pattern)) this.folds.delete(pattern);
  }

  /** Runs a majority vote among the patterns that share a counter. Returns a lower limit for this pattern's score. */
  scoreCandidate(hash: number, weight: number): number {
    const index = hash & (CANDIDATES - 1);
    const before = this.#candidateScores[index] as number;
    const score = this.#candidates[index] === hash ? before + weight : weight - before;
    if (score > 0) this.#candidates[index] = hash;
    this.#candidateScores[index] = Math.abs(score);
    return score;
  }

  forgetCandidate(hash: number): void {
    this.#candidateScores[hash & (CANDIDATES - 1)] = 0;
  }

  /** Evicts the quietest row if its score is below `score`. */
  evictBelow(score: number): boolean {
    if (score <= this.lowestScore) return false;
    let quietest: PatternRow | null = null;
    for (const row of this.#rows.values()) {
      if (quietest === null || row.score < quietest.score) quietest = row;
      if (row.score <= this.lowestScore) break;
    }
    if (quietest === null) return false;
    this.lowestScore = quietest.score;
    if (quietest.score >= score) return false;
    this.others.absorb(quietest);
    this.delete(quietest.pattern as string);
    return true;
  }

  #mayFold(pattern: string): boolean {
    return !this.#configured.some((each) => each.pattern === pattern);
  }
}

export class PatternTable {
  readonly #databases = new Map<number, DatabaseRows>();
  readonly #configured: readonly Configured[];
  /** Saves building the pattern for each sample. Two patterns with the same hash share a row, which is unlikely. */
  readonly #cache = new Map<number, PatternRow>();
  #size = 0;
  #largest: DatabaseRows | null = null;
  #minute: number;

  /** A name belongs to the first of the `configured` glob patterns that matches it, if any. */
  constructor(minute: number, configured: readonly string[]) {
    this.#minute = minute;
    this.#configured = configured.map((pattern, index) => ({
      pattern,
      prefix: pattern.replace(/[*?[\\].*/s, ""),
      hash: FIRST_CONFIGURED_HASH + index,
    }));
  }

  rowsOf(db: number): PatternRow[] {
    const database = this.#databases.get(db);
    return database === undefined ? [] : [...database.rows.values(), database.others];
  }

  /** Returns the pattern that a name has now. It need not have a row. */
  patternOf(db: number, name: string): string {
    const configured = this.#configuredFor(name);
    if (configured !== null) return configured.pattern;
    const own = withoutAddresses(patternOf(name));
    const rows = this.#databases.get(db)?.rows;
    if (rows === undefined || rows.has(own)) return own;
    const fold = foldsOf(own).find(({ pattern }) => rows.get(pattern)?.isMerged === true);
    return fold?.pattern ?? own;
  }

  /** Returns the row of a name's pattern, or null if it has none. */
  find(db: number, name: string): PatternRow | null {
    const hash = this.#hashOf(db, name);
    const cached = this.#cache.get(hash);
    if (cached?.db === db) return cached;
    const row = this.#databases.get(db)?.rows.get(this.patternOf(db, name));
    if (row === undefined) return null;
    if (this.#cache.size >= CACHED_MAX) this.#cache.clear();
    this.#cache.set(hash, row);
    return row;
  }

  /** Returns the row in which to count a sample of this lock, and adds `weight` to its score. */
  rowFor(db: number, name: string, weight: number): PatternRow {
    const row = this.find(db, name) ?? this.#admit(db, name, weight);
    row.score += weight;
    return row;
  }

  /** Also removes the rows that have been idle for an hour. */
  advanceTo(minute: number): void {
    this.#minute = minute;
    for (const database of this.#databases.values()) {
      database.lowestScore = 0;
      database.others.advanceTo(minute);
      for (const [pattern, row] of database.rows) {
        row.advanceTo(minute);
        if (row.isIdle && !row.isData) database.delete(pattern);
      }
    }
    this.#rowsChanged();
  }

  forget(db: number): void {
    this.#databases.delete(db);
    this.#rowsChanged();
  }

  #configuredFor(name: string): Configured | null {
    for (const one of this.#configured)
      if (name.startsWith(one.prefix) && matchesGlob(one.pattern, name)) return one;
    return null;
  }

  #hashOf(db: number, name: string): number {
    const hash = this.#configuredFor(name)?.hash ?? patternHash(name);
    return hash ^ (Math.imul(db, 0x9e37_79b1) >>> 3);
  }

  #admit(db: number, name: string, weight: number): PatternRow {
    const database =
      this.#databases.get(db) ?? new DatabaseRows(db, this.#minute, this.#configured);
    this.#databases.set(db, database);
    const { rows } = database;
    let score = weight;
    if (this.#size >= NAME_PATTERNS_MAX) {
      const largest = this.#largest ?? database;
      if (largest.rows.size > rows.size + 1) largest.evictBelow(Infinity);
      else {
        const hash = this.#hashOf(db, name);
        score = database.scoreCandidate(hash, weight);
        if (!database.evictBelow(score)) return database.others;
        database.forgetCandidate(hash);
      }
    }
    const pattern = this.patternOf(db, name);
    const row = new PatternRow(db, pattern, this.#minute);
    row.score = score - weight;
    database.set(pattern, row);
    database.lowestScore = Math.min(database.lowestScore, score);
    const isConfigured = this.#configuredFor(name) !== null;
    row.isMerged = isConfigured;
    const folded = isConfigured ? null : this.#foldIfCrowded(database, pattern);
    this.#rowsChanged();
    return folded ?? row;
  }

  #foldIfCrowded(database: DatabaseRows, pattern: string): PatternRow | null {
    const { rows, others, folds } = database;
    const fold = folds.crowdedFold(pattern);
    if (fold === null) return null;
    const folded = rows.get(fold.pattern) ?? new PatternRow(others.db, fold.pattern, this.#minute);
    for (const child of fold.children) {
      const row = rows.get(child);
      if (row !== undefined && row !== folded) folded.succeed(row);
      database.delete(child);
    }
    folded.isMerged = true;
    database.set(fold.pattern, folded);
    return folded;
  }

  #rowsChanged(): void {
    this.#cache.clear();
    this.#size = 0;
    this.#largest = null;
    for (const database of this.#databases.values()) {
      this.#size += database.rows.size;
      if (database.rows.size > (this.#largest?.rows.size ?? 0)) this.#largest = database;
    }
  }
}
