/** Selects the keys to import, and collects what an operator needs to notice a wrong or missing pattern. */
import { matchesGlob } from "../../machine/keyspace/glob.ts";
import type { Redis } from "./redis.ts";

export const SAMPLE_KEYS_MAX = 20;

/** These limit the time and memory that sampling takes in a Redis with much other data. */
const PROBES_PER_PREFIX = 1_000;
const PREFIXES_MAX = 1_000;

export interface KeyName {
  readonly db: number;
  readonly key: string;
}

export class Selection {
  /** The number of keys that each pattern has selected. Empty if all keys are selected. */
  readonly counts: Map<string, number>;
  /** Unselected keys with a TTL. There is one for each prefix, so that a large cache cannot hide a few locks. */
  readonly sample = new Map<string, KeyName>();
  /** The number of keys with a TTL in each database that is not imported. */
  readonly otherDatabases = new Map<number, number>();
  readonly #probes = new Map<string, number>();

  constructor(patterns: readonly string[]) {
    this.counts = new Map(patterns.map((pattern) => [pattern, 0]));
  }

  /** The patterns that have selected no key. `*` cannot be a mistake. */
  get unmatched(): string[] {
    return [...this.counts].flatMap(([pattern, count]) =>
      count === 0 && pattern !== "*" ? pattern : [],
    );
  }

  /** Counts the key for each pattern that matches it. Returns true if it is selected. */
  select(key: string): boolean {
    let isSelected = this.counts.size === 0;
    for (const [pattern, count] of this.counts) {
      if (!matchesGlob(pattern, key)) continue;
      this.counts.set(pattern, count + 1);
      isSelected = true;
    }
    return isSelected;
  }

  /** Adds unselected keys of the connection's current database to the sample. */
  async sampleFrom(redis: Redis, db: number, keys: readonly string[]): Promise<void> {
    const isWanted = (prefix: string): boolean =>
      this.sample.size < SAMPLE_KEYS_MAX && !this.sample.has(prefix);
    await Promise.all(
      keys.map(async (key) => {
        const prefix = `${db} ${prefixOf(key)}`;
        if (!isWanted(prefix) || !this.#mayProbe(prefix)) return;
        const ttlMs = await redis.call("PTTL", key);
        if (typeof ttlMs === "number" && ttlMs >= 0 && isWanted(prefix))
          this.sample.set(prefix, { db, key });
      }),
    );
  }

  #mayProbe(prefix: string): boolean {
    const probes = this.#probes.get(prefix) ?? 0;
    if (probes === 0 ? this.#probes.size >= PREFIXES_MAX : probes >= PROBES_PER_PREFIX)
      return false;
    this.#probes.set(prefix, probes + 1);
    return true;
  }
}

/** Returns up to two leading words with their separators, such as `app:lock:`. A word with a digit is taken for an ID. */
function prefixOf(key: string): string {
  return /^(?:[^\d:./_-]{0,40}[:./_-]){0,2}/.exec(key)?.[0] ?? "";
}
