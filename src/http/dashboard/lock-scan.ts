/**
 * Loads one batch of locks for a list. The server has no sorted index of locks, so a list sorts only its batch. Every
 * request examines a limited number of keys, however many locks exist.
 */
import { ApiError, findLock, get, getLock } from "./api.ts";
import type { ListedLock, LockPage, Me } from "./model/responses.ts";
import { escaped, globOf, matcherOf, requestedGlobs } from "./model/search.ts";

export const BATCH = 500;
const KEYS_PER_REQUEST = 25_000;
/** After this many requests, a search asks the user before it continues. */
const REQUESTS_MAX = 80;

export interface Scan {
  readonly tenant: string;
  readonly search: string;
  readonly owner: string;
  /** Empty for all databases. */
  readonly db: string;
  readonly onlyQueued: boolean;
  /** Empty for the first batch. */
  readonly cursor: string;
  /** Selects the locks of a name pattern, instead of a search. */
  readonly pattern?: { readonly glob: string; readonly has: (key: string) => boolean };
}

export const ALL_LOCKS = { search: "", owner: "", db: "", onlyQueued: false, cursor: "" } as const;

export interface Batch {
  readonly locks: readonly ListedLock[];
  /** The locks whose name is exactly the search. They are also in `locks`. */
  readonly exact: readonly ListedLock[];
  /** The start of the next batch, or null after the last. */
  readonly next: string | null;
  /** True if the batch has every matching lock that has waiters. */
  readonly hasAllQueues: boolean;
  /** True if reloading the batch every few seconds would put noticeable load on the server. */
  readonly isCostly: boolean;
}

interface Step {
  /** The next position, which is the index of a glob and the server's cursor. Null at the end. */
  readonly next: string | null;
  readonly isFull?: boolean;
}

export function lockId({
  tenant = "",
  db,
  key,
}: Pick<ListedLock, "tenant" | "db" | "key">): string {
  return `${tenant} ${db} ${key}`;
}

/** With `progress`, a search may take many requests, and reports what it has found after each. */
export async function scanLocks(
  scan: Scan,
  me: Me | undefined,
  signal: AbortSignal,
  progress?: (locks: readonly ListedLock[], examined: number) => void,
): Promise<Batch> {
  const { tenant, search, owner, db, onlyQueued, pattern } = scan;
  const { readableKeys = ["*"], limits: { rate = 0 } = {} } = me ?? {};
  const glob = pattern?.glob ?? (search === "" ? "*" : globOf(search));
  const globs = requestedGlobs(glob, readableKeys);
  const matches = matcherOf([glob]);
  const found = new Map<string, ListedLock>();
  const query = { tenant, db, allTenants: true, escaped: true, owner: escaped(owner) };
  // Four locks cost a tenant one request, so this leaves most of a second's allowance to its services.
  const keys = rate === 0 ? KEYS_PER_REQUEST : Math.min(KEYS_PER_REQUEST, Math.max(20, rate));
  let examined = 0;
  const load = async (state: string, position: string, count: number): Promise<Step> => {
    const [index = "0", cursor] = position.match(/[^_]+/g) ?? [];
    const match = globs[Number(index)];
    const page = await get<LockPage>(
      "v1/locks",
      { ...query, match, state, cursor, count, scan: keys },
      signal,
    );
    const kept = page.locks.filter(({ key }) => matches(key) && pattern?.has(key) !== false);
    for (const lock of kept) found.set(lockId(lock), lock);
    examined += page.examined;
    if (page.cursor === "0")
      return { next: Number(index) + 1 < globs.length ? String(Number(index) + 1) : null };
    // A page that has ended before its keys did is full, or has reached the server's size limit.
    const isFull = page.examined < keys && kept.length === page.locks.length;
    return { next: `${index}_${page.cursor}`, isFull };
  };

  const isFirst = scan.cursor === "";
  const isLookup = isFirst && search !== "" && owner === "" && !onlyQueued;
  const exact =
    isLookup && matcherOf(readableKeys)(escaped(search)) ? await exactLocks(scan, signal) : [];
  for (const lock of exact) found.set(lockId(lock), lock);
  let next: string | null = scan.cursor;
  for (let requests = 1; ; requests += 1) {
    const page: Step = await load(onlyQueued ? "queued" : "all", next, BATCH - found.size);
    ({ next } = page);
    if (next === null || page.isFull || found.size >= BATCH || requests === REQUESTS_MAX) break;
    if ((progress === undefined || rate > 0) && examined >= keys) break;
    progress?.([...found.values()], examined);
  }
  let hasAllQueues = isFirst && next === null;
  // Few locks have waiters, and the server lists those without examining the others.
  if (isFirst && next !== null && !onlyQueued && owner === "")
    hasAllQueues = (await load("queued", "", BATCH)).next === null;
  return {
    locks: [...found.values()],
    exact,
    next,
    hasAllQueues,
    isCostly: rate > 0 || examined > KEYS_PER_REQUEST / 5,
  };
}

async function exactLocks(
  { tenant, db, search }: Scan,
  signal: AbortSignal,
): Promise<readonly ListedLock[]> {
  try {
    if (tenant === "" && db === "") return await findLock(escaped(search), signal);
    const lock = await getLock({ tenant, db: Number(db), key: escaped(search) }, signal);
    return lock === null ? [] : [{ ...lock, db: Number(db) }];
  } catch (thrown) {
    // The key may hold other data, or be hidden from this user.
    if (thrown instanceof ApiError && thrown.status !== 0) return [];
    throw thrown;
  }
}
