/**
 * The rows of one database. When the table is full, further patterns are counted in one shared row. They compete for a
 * few counters meanwhile, and a pattern that has become busier than the quietest row replaces that row.
 */
import { NAME_PATTERNS_MAX } from "../base/limits.ts";
import { patternHash, patternOf } from "./name-pattern.ts";
import { PatternRow } from "./pattern-row.ts";

/** A power of two. A pattern keeps its counter if it has more than about 1/256 of the samples of the shared row. */
const CANDIDATES = 256;

export class PatternTable {
  readonly others: PatternRow;
  /** By `patternHash`. Two patterns with the same hash share a row, which is unlikely with so few rows. */
  readonly #rows = new Map<number, PatternRow>();
  readonly #candidates = new Int32Array(CANDIDATES);
  readonly #candidateScores = new Int32Array(CANDIDATES);
  /** No row has a lower score. */
  #lowestScore = 0;
  #minute: number;

  constructor(minute: number) {
    this.others = new PatternRow(null, minute);
    this.#minute = minute;
  }

  get rows(): PatternRow[] {
    return [...this.#rows.values(), this.others];
  }

  /** Returns the row in which to count a sample of this lock, and adds `weight` to its score. */
  rowFor(name: string, weight: number): PatternRow {
    const hash = patternHash(name);
    const row = this.#rows.get(hash) ?? this.#admit(hash, name, weight);
    row.score += weight;
    return row;
  }

  /** Also removes the rows that have been idle for an hour. */
  advanceTo(minute: number): void {
    this.#minute = minute;
    this.#lowestScore = 0;
    this.others.advanceTo(minute);
    for (const [hash, row] of this.#rows) {
      row.advanceTo(minute);
      if (row.isIdle) this.#rows.delete(hash);
    }
  }

  #admit(hash: number, name: string, weight: number): PatternRow {
    const isFull = this.#rows.size >= NAME_PATTERNS_MAX;
    const score = isFull ? this.#scoreCandidate(hash, weight) : weight;
    if (isFull && (score <= this.#lowestScore || !this.#evictBelow(score))) return this.others;
    const row = new PatternRow(patternOf(name), this.#minute);
    row.score = score - weight;
    this.#candidateScores[hash & (CANDIDATES - 1)] = 0;
    this.#rows.set(hash, row);
    return row;
  }

  /** Runs a majority vote among the patterns that share a counter. Returns a lower limit for this pattern's score. */
  #scoreCandidate(hash: number, weight: number): number {
    const index = hash & (CANDIDATES - 1);
    const before = this.#candidateScores[index] as number;
    const score = this.#candidates[index] === hash ? before + weight : weight - before;
    if (score > 0) this.#candidates[index] = hash;
    this.#candidateScores[index] = Math.abs(score);
    return score;
  }

  /** Evicts the quietest row if its score is below `score`. */
  #evictBelow(score: number): boolean {
    const [hash, quietest] = [...this.#rows].reduce((one, other) =>
      other[1].score < one[1].score ? other : one,
    );
    this.#lowestScore = quietest.score;
    if (quietest.score >= score) return false;
    this.others.absorb(quietest);
    return this.#rows.delete(hash);
  }
}
