/**
 * Recognises the commands that `--nx-wait` can queue: `SET … NX` with a TTL, and the acquire scripts of lock libraries.
 *
 * A script qualifies if it has no effect when it returns `busy`, and if on free keys it only sets each key to ARGV[1]
 * for ARGV[2] milliseconds and returns `granted`. To add one, list it here and in `test/server/nx-attempts.test.ts`,
 * which checks these rules against the Lua interpreter.
 */
import { present } from "../../base/assert.ts";
import { EXPIRE_MS_MAX, SCRIPTS_KNOWN_MAX } from "../../base/limits.ts";
import { NameSet } from "../../base/collections/name-map.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { SetOperation } from "../../machine/operation.ts";
import { REDLOCK_ACQUIRE } from "../../machine/script/native-scripts.ts";
import { normalForm } from "../../machine/script/normal-form.ts";
import type { NxAttempt } from "../../router/nx-wait.ts";

interface AcquireScript {
  readonly source: string;
  /** The reply on success. `key-count` marks a script that locks all of its keys, and not only the first. */
  readonly granted: Reply | "key-count";
  readonly busy: NxAttempt["busy"];
  /** The value that ARGV[3] must have for the script to take a free lock. */
  readonly thirdArgument?: string;
}

const GET = 'redis.call("get", KEYS[1])';
const SET = 'redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2])';
const SETS_IF_FREE = [
  'redis.call("set", KEYS[1], ARGV[1], "NX", "PX", ARGV[2])',
  'redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2], "NX")',
];

const ACQUIRE_SCRIPTS: readonly AcquireScript[] = [
  { source: REDLOCK_ACQUIRE, granted: "key-count", busy: 0 },
  // redlock-rb, which also extends a lock with this script.
  {
    source: `if (redis.call("exists", KEYS[1]) == 0 and ARGV[3] == "yes") or ${GET} == ARGV[1] then return ${SET} end`,
    granted: OK,
    busy: null,
    thirdArgument: "yes",
  },
  // Spring Integration's RedisLockRegistry.
  {
    source: `local v = ${GET}
      if v == ARGV[1] then redis.call("pexpire", KEYS[1], ARGV[2]) return true
      elseif not v then ${SET} return true end
      return false`,
    granted: 1,
    busy: null,
  },
  ...SETS_IF_FREE.flatMap((set): AcquireScript[] => [
    // go-zero.
    {
      source: `if ${GET} == ARGV[1] then ${SET} return "OK" else return ${set} end`,
      granted: OK,
      busy: null,
    },
    { source: `return ${set}`, granted: OK, busy: null },
    { source: `if ${set} then return 1 else return 0 end`, granted: 1, busy: 0 },
    { source: `if ${set} then return 1 end return 0`, granted: 1, busy: 0 },
  ]),
];

/** Returns null unless the operation is `SET … NX` with EX or PX. With GET, the caller wants the current value at once. */
export function attemptOfSet(operation: SetOperation): NxAttempt | null {
  const { db, key, value, when, expireMode, expireMs, answer } = operation;
  if (when !== "nx" || expireMode !== "after" || answer !== "status") return null;
  return { db, keys: [key], value, ttlMs: expireMs, granted: OK, busy: null };
}

export class AcquireScripts {
  /** Built on first use, so that a node without `--nx-wait` does not pay for it. */
  #byForm: ReadonlyMap<string, AcquireScript> | null = null;
  readonly #bySha = new Map<string, AcquireScript | null>();

  /** Returns null unless the script is a known acquire script, and is called with valid arguments. */
  attemptOf(
    call: {
      readonly sha: string;
      readonly keys: readonly string[];
      readonly args: readonly string[];
    },
    body: string,
    db: number,
  ): NxAttempt | null {
    const script = this.#recognise(call.sha, body);
    if (script === null) return null;
    const { keys, args } = call;
    const [value, time = "", third] = args;
    const ttlMs = /^[1-9]\d{0,15}$/.test(time) ? Number(time) : Infinity;
    if (keys.length === 0 || value === undefined || ttlMs >= EXPIRE_MS_MAX) return null;
    const { granted, busy, thirdArgument = third } = script;
    if (third !== thirdArgument) return null;
    if (granted !== "key-count") return { db, keys: keys.slice(0, 1), value, ttlMs, granted, busy };
    const distinct = keys.length === 1 ? keys : [...new NameSet(keys)];
    return { db, keys: distinct, value, ttlMs, granted: keys.length, busy };
  }

  #recognise(sha: string, body: string): AcquireScript | null {
    const known = this.#bySha.get(sha);
    if (known !== undefined) return known;
    this.#byForm ??= new Map(
      ACQUIRE_SCRIPTS.map((script) => [
        present(normalForm(script.source), "an acquire script has a normal form").text,
        script,
      ]),
    );
    const script = this.#byForm.get(normalForm(body)?.text ?? "") ?? null;
    if (this.#bySha.size >= SCRIPTS_KNOWN_MAX) this.#bySha.clear();
    this.#bySha.set(sha, script);
    return script;
  }
}
