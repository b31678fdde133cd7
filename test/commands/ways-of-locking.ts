/**
 * The requests with which lock libraries acquire, renew and release the lock `job`. Scripts come from the installed
 * library or from `client-scripts.ts`. The others are given as the writes that the library's script makes, in its order.
 */
import { present } from "../../src/base/assert.ts";
import { clientScripts, semaphore } from "../machine/script/client-scripts.ts";

/** A command line, a transaction, or a script with the rest of its EVALSHA line. */
export type Request =
  | string
  | { readonly multi: readonly string[] }
  | { readonly body: string; readonly call: string };

export interface WayOfLocking {
  /** Runs before a resource is exhausted. */
  readonly setUp?: string;
  /** The requests of each hold. The holds are released in reverse order. */
  readonly holds: readonly {
    readonly take: readonly Request[];
    readonly release: readonly Request[];
  }[];
  readonly renew: readonly Request[];
  /** A command, and its reply while the lock is free. The default checks that the key is absent. */
  readonly free?: readonly [string, string | number];
}

export function writes(...commands: readonly string[]): Request {
  const calls = commands.map((line) => `redis.call('${line.replaceAll(" ", "', '")}')`);
  return { body: `${calls.join("\n")} return 1`, call: "0" };
}

function script(name: string, args: string): Request {
  const { body } = present(
    clientScripts.find(({ client }) => client === name),
    name,
  );
  return { body, call: `1 job ${args}` };
}

function ofSemaphore(file: string, step: string, args: string): Request {
  return { body: semaphore(`${file}/${step}/lua.js`, `${step}Lua`), call: `1 job ${args}` };
}

function way(take: Request, renew: Request | null, ...release: readonly Request[]): WayOfLocking {
  return { holds: [{ take: [take], release }], renew: renew === null ? [] : [renew] };
}

const SET_NX = "SET job me NX PX 30000";
const EXTEND = "pexpire job 30000";
const NOW = 1_700_000_000_000;
const PURGE = `zremrangebyscore job -inf ${NOW - 1}`;
const LATCH = "redisson_unlock_latch:{job}:4f1c";
const READER = "{job}:me:1:rwlock_timeout";

/** Redisson's unlock script ends by writing a latch, which the client then deletes. */
function redisson(
  take: readonly string[],
  release: readonly string[],
): WayOfLocking["holds"][number] {
  return {
    take: [writes(...take, EXTEND)],
    release: [writes(...release, `set ${LATCH} 1 px 18000`), `DEL ${LATCH}`],
  };
}

function reentrant(...first: readonly string[]): WayOfLocking {
  const [take, leave] = [[...first, "hincrby job me:1 1"], "hincrby job me:1 -1"];
  return {
    holds: [
      redisson(take, [leave, "del job", "publish redisson_lock__channel:{job} 0"]),
      redisson(take, [leave, EXTEND]),
    ],
    renew: [writes(EXTEND)],
  };
}

function reader(count: number): string[] {
  return ["hincrby job me:1 1", `set ${READER}:${count} 1`, `pexpire ${READER}:${count} 30000`];
}

const LEAVE_READ = ["hincrby job me:1 -1", "hdel job me:1", `del ${READER}:1`];
const LEAVE_WRITE = "hincrby job me:1:write -1";
const SIGNAL = writes("del signal:job", "lpush signal:job 1", "pexpire signal:job 1000", "del job");

function native(options: string): WayOfLocking {
  return way(
    `LOCK.ACQUIRE job me 30000${options}`,
    "LOCK.RENEW job me 30000",
    "LOCK.RELEASE job me",
  );
}

export const WAYS_OF_LOCKING: Readonly<Record<string, WayOfLocking>> = {
  "redis-py": way(
    SET_NX,
    script("redis-py extend", "me 30000 1"),
    script("redis-py release", "me"),
  ),
  redsync: way(SET_NX, script("redsync touch", "me 30000"), script("redsync delete", "me")),
  rslock: way(SET_NX, script("rslock extend", "me 30000"), script("the Redis documentation", "me")),
  "redlock 4": way(
    script("redlock 4 acquire", "me 30000"),
    script("redlock 4 extend", "me 30000"),
    script("redlock 4 release", "me"),
  ),
  "redlock 5": way(
    script("redlock 5 acquire", "me 30000"),
    script("redlock 5 extend", "me 30000"),
    script("redlock 5 release", "me"),
  ),
  redislock: way(writes("msetnx job me", EXTEND), writes(EXTEND), writes("del job")),
  "Spring Integration": way(
    script("Spring obtain", "me 30000"),
    script("Spring obtain", "me 30000"),
    writes("unlink job", "publish registry job"),
  ),
  ShedLock: way(SET_NX, "SET job me XX PX 30000", "DEL job"),
  "a renewal that rewrites a timestamp": way(
    "SET job ADDED:2024-05-01T10:00:00Z@host NX PX 30000",
    "SET job ADDED:2024-05-01T10:00:15.250Z@host XX PX 30000",
    "DEL job",
  ),
  "python-redis-lock": way("SET job me NX", null, SIGNAL),
  "python-redis-lock with a lease": way(SET_NX, writes("expire job 30"), SIGNAL),
  "python-redis-lock with lock options": {
    ...way(SET_NX, null, SIGNAL),
    setUp: "LOCK.SETOPTIONS job MAXWAITERS 3",
  },
  walrus: way(
    writes("setnx job me"),
    null,
    writes("lpush event:job 1", "ltrim event:job 0 0", "del job"),
  ),
  "redis-semaphore's mutex": way(
    SET_NX,
    script("redis-semaphore refresh", "me 30000"),
    script("redis-semaphore release", "me"),
  ),
  "redis-semaphore's semaphore": way(
    ofSemaphore("semaphore", "acquire", `3 me 30000 ${NOW}`),
    ofSemaphore("semaphore", "refresh", `3 me 30000 ${NOW + 1}`),
    "ZREM job me",
  ),
  "redis-semaphore's multi-semaphore": way(
    ofSemaphore("multiSemaphore", "acquire", `3 2 me 30000 ${NOW}`),
    ofSemaphore("multiSemaphore", "refresh", `3 2 me 30000 ${NOW + 1}`),
    ofSemaphore("multiSemaphore", "release", "2 me"),
  ),
  "Symfony Lock": way(
    writes(PURGE, `zadd job ${NOW} me`, `zadd job ${NOW} __write__`, EXTEND),
    writes(`zadd job ${NOW + 1} me`, `zadd job ${NOW + 1} __write__`, EXTEND),
    writes("zrem job me", "zrem job __write__"),
    writes(PURGE),
  ),
  Huey: {
    holds: [
      { take: ["HSETNX job task 1", "HEXPIRE job 30 FIELDS 1 task"], release: ["HDEL job task"] },
    ],
    renew: ["HEXPIRE job 30 FIELDS 1 task"],
  },
  "Redisson's plain and spin locks": reentrant(),
  "Redisson's fair lock": reentrant(
    "lpop redisson_lock_queue:{job}",
    "zrem redisson_lock_timeout:{job} me:1",
  ),
  "Redisson's fenced lock": reentrant("incr redisson_lock_token:{job}"),
  "Redisson's read lock": {
    holds: [
      redisson(["hset job mode read", ...reader(1)], [...LEAVE_READ, "del job"]),
      redisson(reader(2), ["hincrby job me:1 -1", `del ${READER}:2`, EXTEND]),
    ],
    renew: [writes(`pexpire ${READER}:1 30000`, EXTEND)],
  },
  "Redisson's write lock": {
    holds: [
      redisson(
        ["hset job mode write", "hset job me:1:write 1"],
        [LEAVE_WRITE, "hdel job me:1:write", "del job"],
      ),
      redisson(["hincrby job me:1:write 1"], [LEAVE_WRITE, EXTEND]),
      redisson(reader(1), LEAVE_READ),
    ],
    renew: [writes(EXTEND)],
  },
  "Redisson's semaphore": {
    ...way(writes("decrby job 1"), null, writes("incrby job 1")),
    setUp: "INCRBY job 10",
    free: ["GET job", "10"],
  },
  "Redisson's expirable semaphore": {
    ...way(
      writes("decrby job 1", `zadd {job}:timeout ${NOW} id`),
      writes(`zadd {job}:timeout ${NOW + 1} id`),
      writes("zrem {job}:timeout id", "incrby job 1"),
    ),
    setUp: "INCRBY job 10",
    free: ["GET job", "10"],
  },
  "a counter in a hash field": {
    ...way("HINCRBY job free -1", null, "HINCRBY job free 1"),
    setUp: "HSET job free 10",
    free: ["HGET job free", "10"],
  },
  "the last permit of a list": {
    ...way("LPOP job", null, "RPUSH job permit"),
    setUp: "RPUSH job permit",
    free: ["LLEN job", 1],
  },
  "one of several permits in a list": {
    ...way("RPOP job", null, "LPUSH job permit"),
    setUp: "RPUSH job permit permit",
    free: ["LLEN job", 2],
  },
  "a permit that moves between lists": {
    ...way("LMOVE job taken LEFT LEFT", null, "LMOVE taken job LEFT LEFT"),
    setUp: "RPUSH job permit",
    free: ["LLEN job", 1],
  },
  "a transaction that returns a permit to a list": {
    ...way("HSET job permit 1", null, { multi: ["LPUSH available permit", "HDEL job permit"] }),
    setUp: "HSET job other 1",
    free: ["HLEN job", 1],
  },
  "readers in a set, with a marker": {
    ...way("SADD job me", null, writes("set left me px 5000", "srem job me")),
    setUp: "SADD job other",
    free: ["SCARD job", 1],
  },
  "an exclusive lock": native(""),
  "a shared lock": native(" SHARED"),
  "a downgraded lock": { ...native(""), renew: ["LOCK.ACQUIRE job me 30000 SHARED"] },
  "a numbered lock": way(
    "LOCK.ACQUIRE job me 30000 SEQ id 1",
    "LOCK.RENEW job me 30000 SEQ id 2",
    "LOCK.RELEASE job me SEQ id 3",
  ),
  "a shared lock that a script releases": {
    ...way("LOCK.ACQUIRE job me 30000 SHARED", null, writes("rpush wake 1", "lock.release job me")),
    setUp: "LOCK.ACQUIRE job other 30000 SHARED",
    free: ["LOCK.RELEASE job me", 0],
  },
};
