/** Selects the keys to import. A pattern selects a lock together with the companion keys of its library. */
import { matchesGlob } from "../../machine/keyspace/glob.ts";
import { companionOf } from "../../machine/script/libraries/names.ts";

export interface KeyName {
  readonly db: number;
  readonly key: string;
}

/** Glob patterns, as byte strings. */
export interface Patterns {
  /** Null for all keys. */
  readonly match: readonly string[] | null;
  /** The unselected keys that are known to stay behind. */
  readonly skip: readonly string[];
}

/** True if a pattern matches the key, or the lock that it belongs to. That lock need not exist. */
export function selects(patterns: readonly string[], key: string): boolean {
  return patterns.length > 0 && matching(patterns, key).length > 0;
}

function matching(patterns: readonly string[], key: string): string[] {
  const names = [key, ...(companionOf(key)?.locks ?? [])];
  return patterns.filter((pattern) => names.some((name) => matchesGlob(pattern, name)));
}

/** Counts the selected keys, so that an operator can notice a wrong pattern. */
export class Selection {
  /** The number of keys that each pattern has selected. */
  readonly counts: Map<string, number>;
  /** The number of keys that were selected only because of their lock. */
  companions = 0;
  readonly #patterns: Patterns["match"];

  constructor(patterns: Patterns["match"]) {
    this.#patterns = patterns;
    this.counts = new Map(patterns?.map((pattern) => [pattern, 0]));
  }

  /** The patterns that have selected no key. `*` cannot be a mistake. */
  get unmatched(): string[] {
    return [...this.counts].flatMap(([pattern, count]) =>
      count === 0 && pattern !== "*" ? pattern : [],
    );
  }

  /** Counts the key for each pattern that selects it. Returns true if it is selected. */
  select(key: string): boolean {
    if (this.#patterns === null) return true;
    const patterns = matching(this.#patterns, key);
    if (patterns.length === 0) return false;
    for (const pattern of patterns) this.counts.set(pattern, (this.counts.get(pattern) ?? 0) + 1);
    if (!patterns.some((pattern) => matchesGlob(pattern, key))) this.companions += 1;
    return true;
  }
}
