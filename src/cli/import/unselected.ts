/** Looks for locks among the keys that no pattern selects. It reads values, but keeps none. */
import { judgeKey, OWNER_BYTES_MAX } from "../../machine/script/libraries/judgement.ts";
import { companionOf } from "../../machine/script/libraries/names.ts";
import { withoutAddresses } from "../../statistics/name-folding.ts";
import { patternHash, patternOf } from "../../statistics/name-pattern.ts";
import { itemsOf, textOf, type Redis } from "./redis.ts";
import { selects, type KeyName } from "./selection.ts";

export const SAMPLE_KEYS_MAX = 20;
/** The next pass finds more, once these have been answered. */
const DOUBTS_MAX = 20;

/** These limit the time and memory that the search takes in a Redis with much other data. */
const PROBES_PER_KIND = 1_000;
const READS_PER_KIND = 20;
const PATTERNS_MAX = 1_000;
const KINDS_MAX = 2 * PATTERNS_MAX;

/** For each type, the command that returns enough of a value to show an owner. */
const READS = new Map([
  ["string", ["GETRANGE", "0", String(OWNER_BYTES_MAX)]],
  ["hash", ["HRANDFIELD", "3"]],
  ["zset", ["ZRANGE", "0", "2"]],
]);

/** Keys that may be locks, and that the import therefore neither copies nor leaves behind without an answer. */
export interface Doubt {
  readonly pattern: string;
  /** Null for a pattern of `--unsure`. */
  readonly example: string | null;
  readonly reason: string;
}

/** The remaining requests for keys with similar names. */
interface Budget {
  probes: number;
  reads: number;
}

export class Unselected {
  /** Keys with a TTL. There is one for each prefix, so that a large cache cannot hide a few locks. */
  readonly sample = new Map<string, KeyName>();
  /** The number of keys with a TTL in each database that is not imported. */
  readonly otherDatabases = new Map<number, number>();
  readonly #skip: readonly string[];
  readonly #doubts = new Map<string, Doubt>();
  readonly #budgets = new Map<string, Budget>();

  constructor(skip: readonly string[]) {
    this.#skip = skip;
  }

  get doubts(): Doubt[] {
    return [...this.#doubts.values()].sort((one, other) => (one.pattern < other.pattern ? -1 : 1));
  }

  /** The keys must be in the connection's current database. */
  async examine(redis: Redis, db: number, keys: readonly string[]): Promise<void> {
    await Promise.all(
      keys.filter((key) => !selects(this.#skip, key)).map((key) => this.#examine(redis, db, key)),
    );
  }

  async #examine(redis: Redis, db: number, key: string): Promise<void> {
    const isNamed = mayBeLock(judgeKey({ key, type: "hash", hasTtl: false, contents: [] }));
    const budget = this.#budgetFor(db, key, isNamed);
    if (budget === null || budget.probes <= 0 || budget.reads <= 0) return;
    budget.probes -= 1;
    const ttlMs = await redis.call("PTTL", key);
    const hasTtl = typeof ttlMs === "number" && ttlMs >= 0;
    const prefix = `${db} ${prefixOf(key)}`;
    if (hasTtl && this.sample.size < SAMPLE_KEYS_MAX && !this.sample.has(prefix))
      this.sample.set(prefix, { db, key });
    if (!(hasTtl || isNamed) || budget.reads <= 0) return;
    budget.reads -= 1;
    const type = textOf(await redis.call("TYPE", key));
    const [command, ...args] = READS.get(type) ?? [];
    const reply = command === undefined ? [] : await redis.call(command, key, ...args);
    const contents = typeof reply === "string" ? [reply] : itemsOf(reply).map(textOf);
    const judgement = judgeKey({ key, type, hasTtl, contents });
    // A companion represents its lock. One that all locks share holds no state.
    const [lock] = companionOf(key)?.locks ?? [key];
    if (type === "none" || lock === undefined || !mayBeLock(judgement)) return;
    const pattern = withoutAddresses(patternOf(lock));
    if (pattern !== "" && this.#doubts.size < DOUBTS_MAX && !this.#doubts.has(pattern))
      this.#doubts.set(pattern, { pattern, example: key, reason: judgement.reason });
  }

  /** Each pattern has a budget. If there are too many, the remaining keys share one for each prefix. */
  #budgetFor(db: number, key: string, isNamed: boolean): Budget | null {
    const own = `${db} ${patternHash(key)}`;
    const hasOwn = this.#budgets.has(own) || this.#budgets.size < PATTERNS_MAX;
    const kind = hasOwn ? own : `${db} ${isNamed} ${prefixOf(key)}`;
    if (!this.#budgets.has(kind) && this.#budgets.size < KINDS_MAX)
      this.#budgets.set(kind, { probes: PROBES_PER_KIND, reads: READS_PER_KIND });
    // However many prefixes other data has, it must not hide a key that is named like a lock.
    return this.#budgets.get(kind) ?? (isNamed ? { probes: 1, reads: 1 } : null);
  }
}

/** Every small cache entry is faintly like a lock, so those are only shown in the sample. */
function mayBeLock({ verdict, isFaint }: ReturnType<typeof judgeKey>): boolean {
  return verdict !== "not-a-lock" && isFaint !== true;
}

/** Returns up to two leading words with their separators, such as `app:lock:`. A word with a digit is taken for an ID. */
function prefixOf(key: string): string {
  return /^(?:[^\d:./_-]{0,40}[:./_-]){0,2}/.exec(key)?.[0] ?? "";
}
