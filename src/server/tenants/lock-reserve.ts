/**
 * The requests that a throttled tenant may still send to manage its locks. Each command and each script gets a fair share
 * of the reserve, so that a flood of one of them leaves room for the others.
 */
import { isWithinShare } from "../../base/fair-share.ts";
import type { Millis } from "../../base/ids.ts";
import { argumentsCost } from "../../commands/access/tenant-cost.ts";
import { isWord } from "../../commands/arguments.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import { isLockScript } from "../../machine/locks/libraries/lock-scripts.ts";

/** `upkeep` is a renewal or a release. */
export type LockUse = "upkeep" | "acquire" | null;

type Scripts = Pick<ServerPort, "script">;

const PERIOD_MS: Millis = 1_000;

/** Even the lowest RATE allows a renewal and a release, each with a retry that loads its script. */
const REQUESTS_LEAST = 8;

/** A rationed request uses at least one in this many parts of the reserve. */
const RATIONS = 16;

/** A delayed tenant's script above this weight rests after each run, so that it cannot use its share in one burst. */
export const SLOW_WEIGHT = 2;
const REST_MS_MAX: Millis = 3_000;

/** The part of the reserve that such a script can use. */
const SLOW_SHARE = 1 / 4;

/** Redisson renews 100 locks with one script, whose arguments cost less than this many requests. */
const ARGUMENTS_COST_MAX = 16;

const UPKEEP_COMMANDS: ReadonlySet<string> = new Set([
  ...["lock.renew", "lock.release", "lock.cancel", "lock.session"],
  ...["del", "delex", "unlink", "zrem", "expire", "pexpire", "expireat", "pexpireat"],
  ...["hdel", "hexpire", "hpexpire", "hexpireat", "hpexpireat", "hsetex"],
]);

/** Returns what the command `name` may do with a lock. */
export function lockUseOf(name: string, args: readonly string[], scripts: Scripts): LockUse {
  switch (name) {
    case "lock.acquire":
    case "lock.acquireall":
    case "setnx":
      return "acquire";
    case "set":
      if (hasOption(args, "nx")) return "acquire";
      return hasOption(args, "ifeq") || hasOption(args, "xx") ? "upkeep" : null;
    case "eval":
    case "script|load":
      return isLockScript(args[name === "eval" ? 1 : 2] ?? "") ? "upkeep" : null;
    case "evalsha": {
      // A library sends its script only after NOSCRIPT.
      const body = scripts.script((args[1] ?? "").toLowerCase());
      return body === null || isLockScript(body) ? "upkeep" : null;
    }
    default:
      return UPKEEP_COMMANDS.has(name) ? "upkeep" : null;
  }
}

function hasOption(args: readonly string[], option: string): boolean {
  return args.some((word, index) => index > 2 && isWord(word, option));
}

export class LockReserve {
  readonly #scripts: Scripts;
  readonly #weightOf: (sha: string) => number;
  /** The requests of the current period, by command name or by the SHA-1 of a cached script. */
  readonly #taken = new Map<string, number>();
  #total = 0;
  /** The part of the total that scripts have taken. It does not count against other commands. */
  #scriptsTotal = 0;
  /** The time until which each slow script stays out of the reserve. */
  readonly #restsUntilMs = new Map<string, Millis>();
  #endsMs = -Infinity;

  /** `weightOf` returns the number of requests as which a script counts. */
  constructor(scripts: Scripts, weightOf: (sha: string) => number) {
    this.#weightOf = weightOf;
    this.#scripts = scripts;
  }

  /** Returns false if the command has used up its share. `rate` is the size of the reserve, in requests per second. */
  take(
    {
      name,
      args,
      sha,
    }: { readonly name: string; readonly args: readonly string[]; readonly sha: string | null },
    terms: {
      readonly nowMs: Millis;
      readonly rate: number;
      readonly isDelayed: boolean;
      readonly isRationed: boolean;
    },
  ): boolean {
    const extra = argumentsCost(args);
    if (extra > ARGUMENTS_COST_MAX) return false;
    if (terms.nowMs >= this.#endsMs) {
      this.#endsMs = terms.nowMs + PERIOD_MS;
      this.#taken.clear();
      this.#total = 0;
      this.#scriptsTotal = 0;
      for (const [resting, untilMs] of this.#restsUntilMs)
        if (untilMs <= terms.nowMs) this.#restsUntilMs.delete(resting);
    }
    const size = Math.max(REQUESTS_LEAST, terms.rate);
    // New scripts share one part of the reserve, because a client may generate a different script for each call.
    const kind = sha === null || this.#scripts.script(sha) === null ? name : sha;
    const taken = this.#taken.get(kind) ?? 0;
    const isScript = kind !== name;
    const free = size - this.#total + (isScript ? 0 : this.#scriptsTotal);
    if (!isWithinShare(taken, free)) return false;
    if (terms.isDelayed && terms.nowMs < (this.#restsUntilMs.get(kind) ?? 0)) return false;
    const weight = this.#weightOf(kind);
    const price = weight * Math.max(1 + extra, terms.isRationed ? size / RATIONS : 0);
    if (terms.isDelayed && weight > SLOW_WEIGHT) {
      const restMs = (PERIOD_MS * price) / (size * SLOW_SHARE);
      this.#restsUntilMs.set(kind, terms.nowMs + Math.min(restMs, REST_MS_MAX));
    }
    const cost = Math.min(price, Math.ceil((free - taken) / 2));
    this.#taken.set(kind, taken + cost);
    this.#total += cost;
    if (isScript) this.#scriptsTotal += cost;
    return true;
  }
}
