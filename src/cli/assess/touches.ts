/** The commands that were sent for each name pattern. A connection stores only one bit for each that it has sent. */
import { patternHash } from "../../statistics/name-pattern.ts";
import type { PatternRow } from "../../statistics/pattern-row.ts";
import type { Use } from "./call.ts";
import type { Replay } from "./replay.ts";

/** The requests with one command on the keys of one pattern, which may or may not be a lock. */
export interface Touch {
  readonly db: number;
  /** The first such key. */
  readonly key: string;
  readonly command: string;
  /** What the command serves if the pattern is no lock. */
  readonly use: Use;
  signs: number;
  library: string | null;
}

/** The table is compacted whenever it has grown by this many touches. */
const GROWTH_MAX = 4_096;
/** A pattern depends only on the beginning of a name, and on whether more follows. */
const EXAMPLE_BYTES_MAX = 300;

export class Touches {
  all: Touch[] = [];
  #indexes = new Map<string, number>();
  #lengthMax = GROWTH_MAX;

  get isFull(): boolean {
    return this.all.length > this.#lengthMax;
  }

  /** Returns the position in {@link all}. */
  add(touch: Touch): number {
    const id = idOf(touch);
    const index = this.#indexes.get(id) ?? this.all.length;
    const known = this.all[index];
    if (known !== undefined) absorb(known, touch);
    else {
      this.#indexes.set(id, index);
      // A slice would keep the whole key alive.
      const key = Buffer.from(touch.key, "latin1").toString("latin1", 0, EXAMPLE_BYTES_MAX);
      this.all.push({ ...touch, key });
    }
    return index;
  }

  /**
   * Keeps one touch per row of the statistics and command. Returns the new position for each old one, or the touch
   * itself if it is data, because it has neither a row nor a sign of a lock.
   */
  compact(replay: Replay): (number | Touch)[] {
    const before = this.all;
    const kept = new Map<PatternRow | null, Map<string, number>>();
    this.all = [];
    this.#indexes = new Map();
    const moves = before.map((touch) => {
      const { db, key, signs, library, command } = touch;
      const row = replay.rowOf(db, key);
      if (row === null && signs === 0 && library === null) return touch;
      const ofRow = kept.get(row) ?? new Map<string, number>();
      kept.set(row, ofRow);
      const kind = row === null ? `${command} ${db} ${signs}` : command;
      const index = ofRow.get(kind) ?? this.add(touch);
      ofRow.set(kind, index);
      absorb(this.all[index] as Touch, touch);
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

function idOf({ db, key, command }: Touch): string {
  return `${patternHash(key)} ${db} ${command}`;
}

function absorb(touch: Touch, other: Touch): void {
  touch.signs |= other.signs;
  touch.library ??= other.library;
}
