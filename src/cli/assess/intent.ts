/** Decides which requests may concern a lock, what each shows about its keys, and what to replay for it. */
import { identifyCall } from "../../machine/script/libraries/catalogue.ts";
import { OWNER_BYTES_MAX, SEEN } from "../../machine/script/libraries/judgement.ts";
import { companionOf, libraryOfData, libraryOfLock } from "../../machine/script/libraries/names.ts";
import { HASHES } from "../../server/hashes.ts";
import type { Call, Use } from "./call.ts";
import { countChange } from "./call.ts";
import type { RecordedScript } from "./replay.ts";
import type { Finding } from "./touches.ts";

export interface Intent {
  /** One for each key that may be a lock. If there are none, the request certainly has its `use`. */
  readonly findings: readonly Finding[];
  /** The request's purpose if its keys turn out not to be locks. Null if it keeps no data. */
  readonly use: Use | null;
  /** True for a script that also writes other keys, which a move of the lock would take along. */
  readonly hasOtherWrites?: boolean;
  readonly replay: readonly string[] | RecordedScript | null;
}

type IsTracked = (key: string) => boolean;

/** Each key costs a lookup, and only a cache or a batch of renewals has more. */
const KEYS_MAX = 256;
const ACQUIRE_SCRIPTS_MAX = 1_000;

const words = (text: string): ReadonlySet<string> => new Set(text.split(" "));
const SCRIPTS = words("eval evalsha eval_ro evalsha_ro fcall fcall_ro");
const LOCK_READS = words("get exists ttl pttl type hget hexists zscore");
const OWNER_CHECKS = words("get hexists zscore");
const SETS = words("set setex psetex");
const DELETES = words("del unlink delex delifeq getdel hdel zrem");
const EXPIRES = words("expire pexpire expireat pexpireat persist hexpire hpexpire");
/** Semaphores remove the expired holders before every step, also before one that fails. */
const PURGE = "zremrangebyscore";

export function isScript({ name }: Call): boolean {
  return SCRIPTS.has(name);
}

/** True for a key or channel that a library uses besides a lock. A name that could be data counts only together with its lock. */
export function isCompanion(name: string, beside: readonly string[] = []): boolean {
  const companion = companionOf(name);
  return (
    companion !== null &&
    (!companion.isAmbiguous || companion.locks.some((lock) => beside.includes(lock)))
  );
}

/** True for a command that releases or renews a lock, if its key is one. */
export function changesHold(call: Call): boolean {
  return DELETES.has(call.name) || EXPIRES.has(call.name) || hasOption(call, /^(?:xx|ifeq)$/i);
}

/** `isWatched` is true if the connection has sent WATCH for the first key. */
export function commandIntent(call: Call, isTracked: IsTracked, isWatched: boolean): Intent {
  const { args, name, keys, use, isWrite } = call;
  const [key] = keys;
  if (key === undefined || use === null || keys.length > KEYS_MAX) return dataIntent(use);
  if (isCompanion(key)) return dataIntent(null);
  if (use === "queue" || use === "messages") return dataIntent(use);
  const isKnown = keys.some(isTracked);
  let seen = isKnown ? countSign(call) : 0;
  let replay = args;
  if (isConditional(call) || takesField(call)) seen |= SEEN.conditional;
  else if (name === "getdel") seen |= SEEN.consumed;
  else if (name === "delifeq" || hasOption(call, /^ifeq$/i)) seen |= SEEN.ownerChecked;
  else if (SETS.has(name) && !changesHold(call)) {
    if (!isWatched) seen |= SEEN.written;
    else if (!isKnown && hasLease(call) && addsOwner(call)) {
      seen |= SEEN.tested;
      replay = asConditional(call);
    }
  }
  if (seen === 0 && !isKnown && !changesHold(call) && !LOCK_READS.has(name)) return dataIntent(use);
  const owners = isWrite || name === "hexists" ? args.slice(2, 3) : [];
  // Most requests of a cache come this far, and the search for a library is slow.
  const isCached = seen === SEEN.written || (name === "get" && !isKnown);
  const library = isCached ? null : (libraryOfLock(key, owners)?.name ?? null);
  const findings = keys.map((each) => ({
    key: each,
    seen,
    library: each === key ? library : null,
  }));
  if (seen === SEEN.written && !isKnown) return { findings, use, replay: null };
  // Redisson's isHeldByCurrentThread() names the owner, and often replaces a late unlock.
  const check = name === "hexists" ? { keys, owners, writes: [] } : null;
  return { findings, use, replay: isWrite ? replay : check };
}

export class ScriptIntents {
  /** The SHA-1s of the scripts that have taken a lock. If such a script writes nothing, it was refused. */
  readonly #acquireScripts = new Set<string>();

  /** A script without calls has failed, usually with NOSCRIPT. */
  intentOf(script: Call, calls: readonly Call[], isTracked: IsTracked): Intent {
    const isHelper = (key = ""): boolean => isCompanion(key, script.keys);
    const own = calls.filter(({ keys: [key], use }) => use !== null && !isHelper(key));
    if (calls.length === 0) return dataIntent(null);
    const data = own.filter(({ use }) => use !== "messages");
    const allKeys = [...new Set(data.flatMap((call) => call.keys))];
    const isQueue = data.some(({ use }) => use === "queue");
    const use = isQueue ? "queue" : data.length === 0 ? "messages" : "data";
    if ([...script.keys, ...allKeys].some((key) => libraryOfData(key) !== null))
      return dataIntent(use);

    const [, text = "", count = "0"] = script.args;
    const args = script.args.slice(3 + Number(count));
    const body = script.name === "eval" || script.name === "eval_ro" ? text : null;
    const sha = body === null ? text.slice(0, 40).toLowerCase() : HASHES.sha1(body);
    const { library, purpose } = identifyCall({ sha, body, keys: script.keys, args });
    if (own.length === 0) {
      // Redisson has looked up a permit's lease, and has not returned the permit to the semaphore.
      const isLate = purpose === "release" && calls.some(({ name }) => name === "zscore");
      const findings = [{ key: script.keys[0] ?? "", seen: 0, library, counts: { late: 1 } }];
      return isLate ? { findings, use: "data", replay: null } : dataIntent(null);
    }
    if (allKeys.length > KEYS_MAX && library === null) return dataIntent(use);
    const keys = allKeys.slice(0, KEYS_MAX);
    if (purpose === "acquire") this.#noteAcquireScript(sha);
    const tracked = keys.filter(isTracked);
    const changes = data.filter(({ isWrite, name }) => isWrite && name !== PURGE);
    if (changes.length === 0) {
      if (purpose === "inspect" && tracked.length === 0) return dataIntent(null);
      const isRefused = this.#acquireScripts.has(sha);
      // A SET NX on a held key counts the refusal, and changes nothing.
      const refusal = isRefused ? tracked.slice(0, 1).map((key) => ["set", key, "", "nx"]) : [];
      const writes = [...data.filter(({ isWrite }) => isWrite).map(({ args }) => args), ...refusal];
      const counts = isRefused && tracked.length === 0 ? { refused: 1 } : {};
      const findings = keys.map((key) => ({ key, seen: 0, library, counts }));
      return { findings, use, replay: { keys, owners: isRefused ? [] : args, writes } };
    }

    const findings: Finding[] = [];
    const taken: string[] = [];
    for (const key of keys) {
      const onKey = data.filter((call) => call.keys.includes(key));
      const isKnown = tracked.includes(key);
      let seen = isKnown ? checkSign(onKey, args.length) : signOf(onKey, args.length);
      if (isQueue && seen !== SEEN.conditional) seen = 0;
      const counted = onKey.reduce((all, call) => all | countSign(call), 0);
      // A semaphore that only counts has no holds that the replay could follow.
      const isTested = keys.length === 1 && onKey[0]?.isWrite === false;
      if (purpose === "configure" || (counted !== 0 && (library !== null || isTested))) {
        const outcome = (counted & SEEN.decremented) !== 0 ? { grants: 1 } : { released: 1 };
        const counts = purpose === "configure" ? {} : outcome;
        findings.push({ key, seen: counted | (isTested ? SEEN.tested : 0), library, counts });
        continue;
      }
      if (!isKnown && library !== null && purpose === "acquire") seen ||= SEEN.tested;
      if (!isKnown && (seen === SEEN.conditional || seen === SEEN.tested)) taken.push(key);
      if (isKnown || seen !== 0 || library !== null)
        findings.push({ key, seen: seen | counted, library });
    }
    if (taken.length > 0) this.#noteAcquireScript(sha);
    const isReplayed = (key = ""): boolean => tracked.includes(key) || taken.includes(key);
    const writes = calls
      .filter(({ isWrite, keys: [key] }) => isWrite && (isReplayed(key) || isHelper(key)))
      .map((call) => (taken.includes(call.keys[0] ?? "") ? asConditional(call) : call.args));
    // Redis has changed the lock, so the request was not late, unless it removes its member without a check.
    const owners = data[0]?.name === "zrem" ? args : [];
    const replay =
      tracked.length + taken.length + owners.length > 0
        ? { keys: script.keys, owners, writes }
        : null;
    const others = changes.filter((call) => !findings.some(({ key }) => key === call.keys[0]));
    const counters = others.filter((call) => call.use === "counters");
    if (taken.length > 0) {
      for (const key of counters.flatMap((call) => call.keys))
        findings.push({ key, seen: SEEN.incremented, library: null, counts: { tokens: 1 } });
    }
    const hasOtherWrites = library === null && others.length > counters.length;
    return { findings, use, hasOtherWrites, replay };
  }

  #noteAcquireScript(sha: string): void {
    if (this.#acquireScripts.size >= ACQUIRE_SCRIPTS_MAX) this.#acquireScripts.clear();
    this.#acquireScripts.add(sha);
  }
}

export function dataIntent(use: Use | null): Intent {
  return { findings: [], use, replay: null };
}

/** Describes the calls that a script with `count` arguments has made on a key that is not in the replay. */
function signOf(calls: readonly Call[], count: number): number {
  if (calls.some(isConditional)) return SEEN.conditional;
  if (calls.find(({ name }) => name !== PURGE)?.isWrite !== false) return 0;
  return calls.some(hasLease) && calls.some(addsOwner) ? SEEN.tested : checkSign(calls, count);
}

function checkSign(calls: readonly Call[], count: number): number {
  const checksOwner = count > 0 && calls.some(({ name }) => OWNER_CHECKS.has(name));
  // A cache may also read a key and extend it, but passes only the TTL.
  const isChanged = calls.some(({ name }) => DELETES.has(name) || (count > 1 && EXPIRES.has(name)));
  return checksOwner && isChanged && !calls.some(addsOwner) ? SEEN.ownerChecked : 0;
}

function countSign(call: Call): number {
  return signOfChange(countChange(call));
}

export function signOfChange(change: number): number {
  return change > 0 ? SEEN.incremented : change < 0 ? SEEN.decremented : 0;
}

function isOwner(value: string | undefined): boolean {
  return value !== undefined && value.length <= OWNER_BYTES_MAX;
}

function hasOption({ name, args }: Call, option: RegExp): boolean {
  const first = name === "set" ? 3 : name === "delex" ? 2 : Infinity;
  return args.some((arg, index) => index >= first && option.test(arg));
}

function hasLease(call: Call): boolean {
  return EXPIRES.has(call.name) || call.name.endsWith("setex") || hasOption(call, /^[ep]x/i);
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

/** The client has tested the key, so its SET is an acquisition. Without that test, only NX tells the machine. */
function asConditional(call: Call): readonly string[] {
  const { name, args } = call;
  const [, key = "", time = "", value = ""] = args;
  if (name === "setex" || name === "psetex")
    return ["set", key, value, name === "setex" ? "ex" : "px", time, "nx"];
  return name === "set" && !hasOption(call, /^(?:nx|xx|if\w+)$/i) ? [...args, "nx"] : args;
}
