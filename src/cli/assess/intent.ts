/** Decides which requests may concern a lock, and what to replay for them. */
import { HASHES } from "../../server/hashes.ts";
import type { Call, Use } from "./call.ts";
import { identify, isLockHelper, isQueueKey } from "./libraries.ts";
import type { RecordedScript } from "./replay.ts";

/** The signs that a pattern is a lock or is none, as bits. */
export const SIGN = {
  /** SET NX or a variant. */
  conditional: 1,
  /** A script has tested the key and then created it with a lease. Rate limiters do that too. */
  tested: 2,
  /** A script has released or renewed a hold whose grant is not in the replay. */
  earlier: 4,
  /** The key was in the replay. */
  tracked: 8,
  /** The key was created with NX and then incremented. */
  counter: 16,
} as const;

export interface Intent {
  /** The keys that may be locks. If there are none, the request certainly has its `use`. */
  readonly keys: readonly string[];
  readonly signs: number;
  readonly library: string | null;
  /** What the request serves if its keys turn out to be no locks. Null if it keeps no data. */
  readonly use: Use | null;
  /** True for a script that also writes other keys, which a move of the lock would take along. */
  readonly hasOtherWrites?: boolean;
  readonly replay: readonly string[] | RecordedScript | null;
}

type IsTracked = (key: string) => boolean;

/** An owner is a token or a host name. A longer value is a cache entry. */
const OWNER_BYTES_MAX = 256;
/** Each key costs a lookup, and only a cache reads more at once. Redisson renews 100 locks per script. */
const KEYS_MAX = 256;
const ACQUIRE_SCRIPTS_MAX = 1_000;

const words = (text: string): ReadonlySet<string> => new Set(text.split(" "));
const SCRIPTS = words("eval evalsha eval_ro evalsha_ro fcall fcall_ro");
const LOCK_READS = words("get exists ttl pttl type hget hexists zscore");
const OWNER_CHECKS = words("get hexists zscore");
const DELETES = words("del unlink delex delifeq getdel hdel zrem");
const EXPIRES = words("expire pexpire expireat pexpireat persist hexpire hpexpire");
/** Semaphores remove the expired holders before every step, also before one that fails. */
const PURGE = "zremrangebyscore";

export function isScript({ name }: Call): boolean {
  return SCRIPTS.has(name);
}

export function commandIntent(call: Call, isTracked: IsTracked): Intent {
  const { args, name, keys, use, isWrite } = call;
  const [key] = keys;
  if (key === undefined || use === null || keys.length > KEYS_MAX) return dataIntent(use);
  if (isLockHelper(key)) return dataIntent(null);
  if (use === "queue" || use === "messages") return dataIntent(use);
  let signs = keys.some(isTracked) ? SIGN.tracked : 0;
  if (signs !== 0 && use === "counters") signs |= SIGN.counter;
  if (isConditional(call)) signs |= SIGN.conditional;
  if (takesField(call)) signs |= SIGN.tested;
  const changesHold = DELETES.has(name) || EXPIRES.has(name) || hasOption(call, /^(?:xx|ifeq)$/i);
  if (signs === 0 && !changesHold && !LOCK_READS.has(name)) return dataIntent(use);
  // Redisson's isHeldByCurrentThread() names the owner, and often replaces a late unlock.
  const check = name === "hexists" ? { keys, owners: args.slice(2), writes: [] } : null;
  return { keys, signs, library: null, use, replay: isWrite ? args : check };
}

export class ScriptIntents {
  /** The SHA-1s of the scripts that have taken a lock. If such a script writes nothing, it was refused. */
  readonly #acquireScripts = new Set<string>();

  /** A script without calls has failed, usually with NOSCRIPT. */
  intentOf(script: Call, calls: readonly Call[], isTracked: IsTracked): Intent {
    const own = calls.filter(({ keys: [key = ""], use }) => use !== null && !isLockHelper(key));
    if (own.length === 0) return dataIntent(null);
    const data = own.filter(({ use }) => use !== "messages");
    const keys = [...new Set(data.flatMap((call) => call.keys))];
    const isQueue = data.some(({ use }) => use === "queue");
    const use = isQueue ? "queue" : data.length === 0 ? "messages" : "data";
    if (keys.length > KEYS_MAX || keys.some(isQueueKey)) return dataIntent(use);

    const [, text = "", count = "0"] = script.args;
    const body = script.name === "eval" || script.name === "eval_ro" ? text : null;
    const sha = body === null ? text.slice(0, 40).toLowerCase() : HASHES.sha1(body);
    const { library, purpose } = identify(sha, body, script.keys);
    if (purpose === "acquire") this.#noteAcquireScript(sha);
    const tracked = keys.filter(isTracked);
    const changes = data.filter(({ isWrite, name }) => isWrite && name !== PURGE);
    if (changes.length === 0) {
      const isRefused = this.#acquireScripts.has(sha);
      const owners = isRefused ? [] : script.args.slice(3 + Number(count));
      // A SET NX on a held key counts the refusal, and changes nothing.
      const refusal = isRefused ? tracked.slice(0, 1).map((key) => ["set", key, "", "nx"]) : [];
      const writes = [...data.filter(({ isWrite }) => isWrite).map(({ args }) => args), ...refusal];
      const signs = tracked.length > 0 ? SIGN.tracked : 0;
      return { keys, signs, library, use, replay: { keys, owners, writes } };
    }

    const claims = new Map<string, number>();
    for (const key of keys.filter((each) => !tracked.includes(each))) {
      const onKey = data.filter((call) => call.keys.includes(key));
      const sign = signOf(onKey, script.args.length - 3 - Number(count));
      if (sign === SIGN.conditional || (sign !== 0 && !isQueue)) claims.set(key, sign);
    }
    const taken = [...claims].filter(([, sign]) => sign !== SIGN.earlier).map(([key]) => key);
    if (taken.length > 0) this.#noteAcquireScript(sha);
    const isReplayed = (key = ""): boolean => tracked.includes(key) || taken.includes(key);
    const writes = calls
      .filter(({ isWrite, keys: [key = ""] }) => isWrite && (isReplayed(key) || isLockHelper(key)))
      .map((call) => (taken.includes(call.keys[0] ?? "") ? asConditional(call) : call.args));
    let signs = [...claims.values()].reduce((all, sign) => all | sign, 0);
    if (tracked.length > 0) signs |= SIGN.tracked;
    if (changes.some((call) => call.use === "counters" && isReplayed(call.keys[0])))
      signs |= SIGN.counter;
    // Redis has changed the lock, so the request was not late, whatever the replay finds.
    const replay =
      tracked.length + taken.length > 0 ? { keys: script.keys, owners: [], writes } : null;
    const locks = [...tracked, ...claims.keys()];
    // A counter beside a lock is its fencing token.
    const hasOtherWrites =
      library === null &&
      changes.some((call) => call.use !== "counters" && !locks.includes(call.keys[0] ?? ""));
    return { keys: locks, signs, library, use, hasOtherWrites, replay };
  }

  #noteAcquireScript(sha: string): void {
    if (this.#acquireScripts.size >= ACQUIRE_SCRIPTS_MAX) this.#acquireScripts.clear();
    this.#acquireScripts.add(sha);
  }
}

export function dataIntent(use: Use | null): Intent {
  return { keys: [], signs: 0, library: null, use, replay: null };
}

/** Judges the calls that a script with `count` arguments has made on a key that is not in the replay. */
function signOf(calls: readonly Call[], count: number): number {
  if (calls.some(isConditional)) return SIGN.conditional;
  if (calls.find(({ name }) => name !== PURGE)?.isWrite !== false) return 0;
  const hasLease = calls.some(
    (call) => EXPIRES.has(call.name) || call.name.endsWith("setex") || hasOption(call, /^[ep]x/i),
  );
  if (hasLease && calls.some(addsOwner)) return SIGN.tested;
  const checksOwner = count > 0 && calls.some(({ name }) => OWNER_CHECKS.has(name));
  // A cache may also read a key and extend it, but passes only the TTL.
  const changesHold = calls.some(
    ({ name }) => DELETES.has(name) || (count > 1 && EXPIRES.has(name)),
  );
  return checksOwner && changesHold ? SIGN.earlier : 0;
}

function isOwner(value: string | undefined): boolean {
  return value !== undefined && value.length <= OWNER_BYTES_MAX;
}

function hasOption({ name, args }: Call, option: RegExp): boolean {
  return name === "set" && args.some((arg, index) => index > 2 && option.test(arg));
}

function isConditional(call: Call): boolean {
  const { name, args } = call;
  return (name === "setnx" || name === "msetnx" || hasOption(call, /^nx$/i)) && isOwner(args[2]);
}

/** Huey, for example, locks a field of a hash. */
function takesField({ name, args }: Call): boolean {
  const isTaking = name === "hsetnx" || (name === "hsetex" && /^fnx$/i.test(args[2] ?? ""));
  return isTaking && isOwner(args.at(-1));
}

function addsOwner({ name, args }: Call): boolean {
  if (name === "set") return isOwner(args[2]);
  if (name === "setex" || name === "psetex" || name === "zadd") return isOwner(args.at(-1));
  return (name === "hset" || name === "hincrby") && args.length === 4 && args[3] === "1";
}

/** The script has tested the key, so its SET is an acquisition. Without the script's text, only NX tells the machine. */
function asConditional(call: Call): readonly string[] {
  const { name, args } = call;
  const [, key = "", time = "", value = ""] = args;
  if (name === "setex" || name === "psetex")
    return ["set", key, value, name === "setex" ? "ex" : "px", time, "nx"];
  return name === "set" && !hasOption(call, /^(?:nx|xx|if\w+)$/i) ? [...args, "nx"] : args;
}
