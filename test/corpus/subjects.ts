/** The libraries and kinds of use that `record.ts` records. */
import type { Toolchain } from "./toolchains.ts";
import { c, go, java, node, php, python, redisLock, rust } from "./toolchains.ts";

export interface Traits {
  /** Set for a use that is not a lock. It is the prefix of its names. */
  readonly lookAlike?: string;
  /** The lock's only name. Other locks are called `order:1`, `order:2` and so on. */
  readonly fixedName?: string;
  /** The kind that the second worker uses, because holders of this kind do not exclude each other. */
  readonly rival?: string;
  /** The library renews in the background, if the lease is -1. */
  readonly hasWatchdog?: true;
  readonly hasNoLease?: true;
  /** The lock stays taken for five seconds, even if it is released earlier. */
  readonly lingers?: true;
  /** Waiters are stored in keys, so the recording ends with a waiter. */
  readonly hasQueue?: true;
  /** The logic is the worker's own, and the library only sends its commands. */
  readonly isOwnLogic?: true;
}

export interface Subject extends Traits {
  /** The name of the recording, and of the subject in its worker. */
  readonly name: string;
  readonly library: string;
  readonly version: string;
  /** It covers the scripts in the recording. */
  readonly licence: string;
  readonly kind: string;
  readonly toolchain: Toolchain;
  readonly rivalName: string;
}

/** `tag` distinguishes the recordings of several versions. */
function library(
  [name, version, licence, tag = ""]: readonly [string, string, string, string?],
  toolchain: Toolchain,
  kinds: Readonly<Record<string, Traits>>,
): Subject[] {
  const nameOf = (kind: string): string =>
    `${name} ${tag} ${kind}`.toLowerCase().replaceAll(/[^a-z\d]+/g, "-");
  return Object.entries(kinds).map(([kind, traits]) => ({
    ...{ ...traits, library: name, version, licence, kind, toolchain },
    ...{ name: nameOf(kind), rivalName: nameOf(traits.rival ?? kind) },
  }));
}

const APACHE = "Apache-2.0";
const jvm = java();
const WATCHED = { hasWatchdog: true } as const;
const OWN = { isOwnLogic: true } as const;
const JOB = { fixedName: "sendInvoices" } as const;
const REDISSON_LOCKS = {
  lock: WATCHED,
  "fair lock": { ...WATCHED, hasQueue: true },
  "read lock": { ...WATCHED, rival: "write lock" },
  "write lock": { ...WATCHED, rival: "read lock" },
} as const;

export const SUBJECTS: readonly Subject[] = [
  library(["Redisson", "4.8.0", APACHE], jvm, {
    ...REDISSON_LOCKS,
    ...{ "fenced lock": WATCHED, "spin lock": WATCHED, "multi lock": WATCHED },
    semaphore: { fixedName: "exports", hasNoLease: true },
    "expirable semaphore": { fixedName: "exports" },
    "map cache": { lookAlike: "price" },
    "rate limiter": { lookAlike: "rate" },
    queue: { lookAlike: "mail" },
  }),
  library(["Redisson", "4.9.0", APACHE, "4.9"], java("4.9.0"), REDISSON_LOCKS),
  library(["ShedLock", "7.10.1", APACHE], jvm, {
    lock: JOB,
    "lock with safeUpdate": JOB,
    "lock with lockAtLeastFor": { ...JOB, lingers: true },
    "lock with both options": { ...JOB, lingers: true },
  }),
  library(["Spring Integration", "7.2.0", APACHE], jvm, { "spin lock": {}, "pub-sub lock": {} }),
  library(["Jedis", "8.0.2", "MIT"], jvm, { lock: OWN }),
  library(["Lettuce", "7.9.0.RELEASE", "MIT"], jvm, { lock: OWN }),

  library(["redis-py", "8.2.1", "MIT"], python, {
    lock: {},
    "lock with WATCH": OWN,
    "lock with GET and DEL": OWN,
    cache: { ...OWN, lookAlike: "page" },
    "one-time code": { ...OWN, lookAlike: "code" },
    "idempotency key": { ...OWN, lookAlike: "payment" },
    throttle: { ...OWN, lookAlike: "reminded" },
  }),
  library(["Django", "5.2.20", "BSD-3-Clause"], python, {
    "lock with add": OWN,
    "cache with get_or_set": { lookAlike: "page" },
    session: { lookAlike: "visit" },
  }),
  library(["django-redis", "7.0.0", "BSD-3-Clause; the scripts are redis-py's, MIT"], python, {
    lock: {},
  }),
  library(["Huey", "3.6.3", "MIT"], python, {
    "task lock": { ...JOB, hasNoLease: true },
    "expiring task lock": JOB,
    queue: { lookAlike: "mail" },
  }),
  library(["Dramatiq", "2.2.1", "LGPL-3.0-or-later; no script is recorded"], python, {
    mutex: JOB,
    "rate limiter": { lookAlike: "rate" },
  }),
  library(["python-redis-lock", "4.0.1", "BSD-2-Clause"], python, { lock: {} }),
  library(["pottery", "3.0.1", APACHE], python, { lock: {} }),
  library(["redlock-py", "1.0.8", "MIT"], python, { lock: {} }),
  library(["portalocker", "4.5.0", "BSD-3-Clause"], python, { lock: { hasNoLease: true } }),
  library(["celery-redbeat", "2.4.2", APACHE], python, { "scheduler lock": JOB }),
  library(["limits", "5.8.0", "MIT"], python, {
    "fixed window": { lookAlike: "rate" },
    "moving window": { lookAlike: "rate" },
  }),

  library(["redlock", "4.2.0", "MIT", "4"], node, { lock: {} }),
  library(["redlock", "5.0.0-beta.2", "MIT", "5"], node, { lock: {} }),
  library(["redis-semaphore", "5.8.0", "MIT"], node, {
    ...{ mutex: WATCHED, semaphore: WATCHED, "multi-semaphore": WATCHED },
  }),
  library(["ioredis", "6.0.0", "MIT"], node, {
    lock: OWN,
    "one-time code": { ...OWN, lookAlike: "code" },
  }),
  library(["node-redis", "6.3.1", "MIT"], node, { lock: OWN }),
  library(["redis-lock", "1.0.0", "MIT"], redisLock, { lock: {} }),

  library(["rslock", "0.10.0", "BSD-3-Clause"], rust, { lock: {} }),
  library(["redis-rs", "1.8.5", "BSD-3-Clause"], rust, { lock: OWN }),
  library(["deadpool-redis", "0.23.1", "MIT OR Apache-2.0"], rust, { lock: OWN }),
  library(["hiredis", "1.5.0", "BSD-3-Clause"], c, { lock: OWN }),

  library(["go-redis", "9.24.1", "BSD-2-Clause"], go, { lock: OWN }),
  library(["redislock", "0.9.4", APACHE], go, { lock: {} }),
  library(["redsync", "4.18.1", "BSD-3-Clause"], go, { lock: {} }),
  library(["rueidislock", "1.0.80", APACHE], go, { lock: WATCHED }),

  library(["Symfony Lock", "5.4.53", "MIT"], php, { lock: {}, "read lock": { rival: "lock" } }),
  library(["Laravel", "8.83.26", "MIT"], php, {
    lock: {},
    "lock without a lease": { ...JOB, hasNoLease: true },
    cache: { lookAlike: "page" },
    "rate limiter": { lookAlike: "rate" },
  }),
].flat();
