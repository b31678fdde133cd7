/** The commands that were sent for each name pattern. A connection stores only one bit for each that it has sent. */
import { SEEN } from "../../machine/script/libraries/judgement.ts";
import { patternHash } from "../../statistics/name-pattern.ts";
import type { PatternRow } from "../../statistics/pattern-row.ts";
import type { Use } from "./call.ts";
import type { Replay } from "./replay.ts";

const COUNTS = [
  // Outcomes that the replay does not see.
  ...(["grants", "refused", "released", "late"] as const),
  // A GET of a held key, a holder's GET before its release or renewal, and a holder's GET after its lease.
  ...(["reads", "checks", "lateReads"] as const),
  // The keys that a connection has taken right after its GET had missed them.
  "fills",
  // The increments by scripts that have also taken another key.
  "tokens",
] as const;

export type Counts = Record<(typeof COUNTS)[number], number>;

const NO_COUNTS = Object.fromEntries(COUNTS.map((name) => [name, 0])) as Counts;

/** The evidence that one request gives about one key. */
export interface Finding {
  readonly key: string;
  /** Bits of `SEEN`. */
  readonly seen: number;
  readonly library: string | null;
  readonly counts?: Partial<Counts>;
}

/** The requests with one command on the keys of one pattern, which may or may not be a lock. */
export interface Touch {
  readonly db: number;
  /** The first such key. */
  readonly key: string;
  readonly command: string;
  /** The command's purpose if the pattern is not a lock. */
  readonly use: Use;
  seen: number;
  library: string | null;
  readonly counts: Counts;
  requests: number;
}

/** The table is compacted whenever it has grown by this many touches. */
const GROWTH_MAX = 4_096;
const ROWLESS_MAX = 1_024;
/** A pattern depends only on the beginning of a name, and on whether more follows. */
const EXAMPLE_BYTES_MAX = 300;

export class Touches {
  all: Touch[] = [];
  /** By command, and then by pattern and database. */
  #indexes = new Map<string, Map<number, number>>();
  #lengthMax = GROWTH_MAX;

  get isFull(): boolean {
    return this.all.length > this.#lengthMax;
  }

  /** Returns the position in {@link all}. */
  add(source: Pick<Touch, "db" | "command" | "use">, finding: Finding, requests = 1): number {
    const { db, command, use } = source;
    let indexes = this.#indexes.get(command);
    if (indexes === undefined) this.#indexes.set(command, (indexes = new Map()));
    const id = patternHash(finding.key) + db * 2 ** 32;
    const index = indexes.get(id) ?? this.all.length;
    if (index === this.all.length) {
      indexes.set(id, index);
      // A slice would keep the whole key alive.
      const key = Buffer.from(finding.key, "latin1").toString("latin1", 0, EXAMPLE_BYTES_MAX);
      const evidence = { seen: 0, library: null, counts: noCounts(), requests: 0 };
      this.all.push({ db, key, command, use, ...evidence });
    }
    absorb(this.all[index] as Touch, finding, requests);
    return index;
  }

  /**
   * Keeps one touch per row of the statistics and command, and the busiest of those without a row. Returns the new
   * position for each old one, or the touch itself if it is dropped as data.
   */
  compact(replay: Replay): (number | Touch)[] {
    const before = this.all.map((touch) => ({ touch, row: replay.rowOf(touch.db, touch.key) }));
    const spared = new Set(
      before
        .flatMap(({ touch, row }) => (row === null ? touch : []))
        .sort((one, other) => +mayLock(other) - +mayLock(one) || other.requests - one.requests)
        .slice(0, ROWLESS_MAX),
    );
    const kept = new Map<PatternRow | null, Map<string, number>>();
    this.all = [];
    this.#indexes = new Map();
    const moves = before.map(({ touch, row }) => {
      const { db, seen, command, requests } = touch;
      if (spared.has(touch)) return this.add(touch, touch, requests);
      if (row === null && !mayLock(touch)) return touch;
      const ofRow = kept.get(row) ?? new Map<string, number>();
      kept.set(row, ofRow);
      const kind = row === null ? `${command} ${db} ${seen}` : command;
      const same = ofRow.get(kind);
      if (same !== undefined) absorb(this.all[same] as Touch, touch, requests);
      const index = same ?? this.add(touch, touch, requests);
      ofRow.set(kind, index);
      return index;
    });
    this.#lengthMax = this.all.length + GROWTH_MAX;
    return moves;
  }
}

/** A set of positions in {@link Touches.all}. */
export class TouchSet {
  #words = new Uint32Array(0);

  get isEmpty(): boolean {
    return this.#words.length === 0;
  }

  add(index: number): void {
    const at = index >>> 5;
    if (at >= this.#words.length) {
      const words = new Uint32Array(at + 8);
      words.set(this.#words);
      this.#words = words;
    }
    this.#words[at] = (this.#words[at] as number) | (1 << (index & 31));
  }

  values(): number[] {
    const indexes: number[] = [];
    for (let at = 0; at < this.#words.length; at += 1) {
      for (let word = this.#words[at] as number; word !== 0; word &= word - 1)
        indexes.push(32 * at + 31 - Math.clz32(word & -word));
    }
    return indexes;
  }
}

export function mayLock({ seen, library }: Pick<Finding, "seen" | "library">): boolean {
  return (seen & ~SEEN.written) !== 0 || library !== null;
}

export function noCounts(): Counts {
  return { ...NO_COUNTS };
}

export function addCounts(sum: Counts, counts: Partial<Counts>): void {
  for (const name of Object.keys(counts) as (keyof Counts)[]) sum[name] += counts[name] ?? 0;
}

function absorb(touch: Touch, { seen, library, counts }: Finding, requests: number): void {
  touch.seen |= seen;
  touch.library ??= library;
  touch.requests += requests;
  if (counts !== undefined) addCounts(touch.counts, counts);
}
