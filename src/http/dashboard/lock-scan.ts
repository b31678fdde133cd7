/**
 * Loads one batch of locks for a list. The server has no sorted index of locks, so a list sorts only its batch. Every
 * request examines a limited number of keys, however many locks exist.
 */
import { ApiError, findLock, get, getLock } from "./api.ts";
import type { Context } from "./context.ts";
import type { ListedLock, LockPage } from "./model/responses.ts";
import { escaped, globOf } from "./model/search.ts";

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
  /** The user's own RATE limit, or 0. Listing locks counts against it. */
  readonly rate: number;
}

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

export function lockId({
  tenant = "",
  db,
  key,
}: Pick<ListedLock, "tenant" | "db" | "key">): string {
  return `${tenant} ${db} ${key}`;
}

export function ownRate({ me }: Context): number {
  return me.data?.limits?.rate ?? 0;
}

/** With `progress`, a search may take many requests, and reports what it has found after each. */
export async function scanLocks(
  scan: Scan,
  signal: AbortSignal,
  progress?: (locks: readonly ListedLock[], examined: number) => void,
): Promise<Batch> {
  const { tenant, search, owner, db, onlyQueued, rate } = scan;
  const found = new Map<string, ListedLock>();
  const query = {
    tenant,
    db,
    allTenants: true,
    escaped: true,
    owner: escaped(owner),
    match: search && globOf(search),
  };
  // Four locks cost a tenant one request, so this leaves most of a second's allowance to its services.
  const keys = rate === 0 ? KEYS_PER_REQUEST : Math.min(KEYS_PER_REQUEST, Math.max(20, rate));
  const load = async (state: string, cursor: string, count: number): Promise<LockPage> => {
    const page = await get<LockPage>(
      "v1/locks",
      { ...query, state, cursor, count, scan: keys },
      signal,
    );
    for (const lock of page.locks) found.set(lockId(lock), lock);
    return page;
  };

  const isFirst = scan.cursor === "";
  const exact =
    isFirst && search !== "" && owner === "" && !onlyQueued ? await exactLocks(scan, signal) : [];
  for (const lock of exact) found.set(lockId(lock), lock);
  let { cursor } = scan;
  let [examined, requests] = [0, 0];
  for (;;) {
    const page = await load(onlyQueued ? "queued" : "all", cursor, BATCH - found.size);
    ({ cursor } = page);
    examined += page.examined;
    requests += 1;
    // A page that is neither full nor out of keys has reached the server's size limit.
    const isFull = found.size >= BATCH || page.examined < keys;
    if (cursor === "0" || isFull) break;
    if (progress === undefined || rate > 0 || requests === REQUESTS_MAX) break;
    progress([...found.values()], examined);
  }
  let hasAllQueues = isFirst && cursor === "0";
  // Few locks have waiters, and the server lists those without examining the others.
  if (isFirst && cursor !== "0" && !onlyQueued && owner === "") {
    const page = await load("queued", "", BATCH);
    hasAllQueues = page.cursor === "0";
    examined += page.examined;
  }
  const next = cursor === "0" ? null : cursor;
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
