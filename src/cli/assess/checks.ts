/**
 * Follows the clients that check a lock themselves, with WATCH or GET, and not in a script. The state machine sees no
 * read, and a holder that finds another owner sends nothing more, so only its GET shows that it has outlived its lease.
 */
import { SEEN } from "../../machine/script/libraries/judgement.ts";
import type { Call } from "./call.ts";
import { callOf } from "./call.ts";
import type { Intent } from "./intent.ts";
import { changesHold, commandIntent, signOfChange } from "./intent.ts";
import type { Replay } from "./replay.ts";
import type { Finding } from "./touches.ts";

/** The last step of one connection on one key. */
interface Step {
  /** How the connection has taken the key, or 0 if it has only watched it. */
  takenBy: number;
  /** `late` and `surely-late` are reads after the lease. */
  state: "taken" | "read" | "late" | "surely-late";
}

/** The limit of each of two generations. */
const ENTRIES_MAX = 20_000;
const KEY_BYTES_MAX = 300;
const WATCHED_KEYS_MAX = 8;

const ENDS_WATCH = new Set(["exec", "discard", "unwatch", "reset"]);
const INTEGER = /^-?\d{1,9}$/;

/** Forgets the older half of its entries when it is full. */
class Recent<Value> {
  #newer = new Map<string, Value>();
  #older = new Map<string, Value>();

  get(id: string): Value | undefined {
    return this.#newer.get(id) ?? this.#older.get(id);
  }

  set(id: string, value: Value): void {
    if (this.#newer.size === ENTRIES_MAX) [this.#older, this.#newer] = [this.#newer, new Map()];
    this.#newer.set(id, value);
  }

  delete(id: string): void {
    this.#newer.delete(id);
    this.#older.delete(id);
  }
}

export class Checks {
  readonly #replay: Replay;
  /** The keys that each connection watches. */
  readonly #watched = new Recent<readonly string[]>();
  /** The key of each connection's last GET. */
  readonly #lastRead = new Recent<string>();
  readonly #steps = new Recent<Step>();

  constructor(replay: Replay) {
    this.#replay = replay;
  }

  /** Describes a plain command, with what the connection's earlier ones add. Call it before the command is replayed. */
  intentOf(address: string, db: number, sent: Call): Intent {
    const isWatched = this.#noteWatch(address, sent);
    const [, key = "", value] = sent.args;
    // Dramatiq's mutex is a count, which its holder resets.
    const isReset =
      isWatched &&
      sent.name === "set" &&
      value === "0" &&
      this.#replay.valueOf(db, "get", key) === "1";
    const call = isReset ? callOf(["del", key]) : sent;
    const intent = commandIntent(call, (each) => this.#replay.has(db, each), isWatched);
    const [first] = intent.findings;
    if (first === undefined || first.key.length > KEY_BYTES_MAX) return intent;
    return completed(intent, this.#follow(address, db, call, first, isWatched));
  }

  /** Adds to a script's intent if its connection has read the key before, as `owned()` does before `release()`. */
  completeScript(address: string, db: number, intent: Intent): Intent {
    const [first] = intent.findings;
    return first
      ? completed(intent, this.#changed(`${db} ${address} ${first.key}`, false))
      : intent;
  }

  /** Returns true if the connection watches the command's first key. */
  #noteWatch(address: string, { name, keys }: Call): boolean {
    if (ENDS_WATCH.has(name)) this.#watched.delete(address);
    const watched = this.#watched.get(address) ?? [];
    if (name === "watch") {
      const added = keys.filter(({ length }) => length <= KEY_BYTES_MAX);
      this.#watched.set(address, [...watched, ...added].slice(-WATCHED_KEYS_MAX));
    }
    return watched.includes(keys[0] ?? "");
  }

  #follow(
    address: string,
    db: number,
    call: Call,
    { key, seen }: Finding,
    isWatched: boolean,
  ): Partial<Finding> | null {
    const replay = this.#replay;
    if (call.name === "hsetnx" || call.name === "hdel") {
      const isHeld = replay.valueOf(db, "hget", key, call.args[2] ?? "") !== null;
      if (call.name === "hdel") return { counts: { released: Number(isHeld) } };
      return { counts: isHeld ? { refused: 1 } : { grants: 1 } };
    }
    const id = `${db} ${address} ${key}`;
    const takenBy = seen & (SEEN.conditional | SEEN.tested);
    if (takenBy !== 0) {
      replay.takeExpired(db, key, address);
      if (replay.has(db, key)) {
        this.#steps.delete(id);
        return null;
      }
      this.#steps.set(id, { takenBy, state: "taken" });
      return { counts: { fills: Number(this.#lastRead.get(address) === key) } };
    }
    if (call.name === "get") {
      if (!isWatched) this.#lastRead.set(address, key);
      const [hasExpired, exists] = [replay.takeExpired(db, key, address), replay.has(db, key)];
      const step = hasExpired || exists ? this.#steps.get(id) : undefined;
      if (step?.state === "taken" && hasExpired) {
        // For a lock that is also taken with WATCH, this may be the next attempt.
        const isSure = isWatched && step.takenBy === SEEN.conditional;
        step.state = isSure ? "surely-late" : "late";
        return { counts: isSure ? { late: 1 } : { lateReads: 1 } };
      }
      if (step?.state === "taken") step.state = "read";
      return exists && !isWatched ? { counts: { reads: 1 } } : null;
    }
    if (!call.isWrite) return null;
    if (!changesHold(call)) {
      // A semaphore or a rate limiter may count with WATCH and SET.
      if (!isWatched || call.name !== "set") return null;
      const [before, after = ""] = [replay.valueOf(db, "get", key) ?? "", call.args[2]];
      const isCount = INTEGER.test(before) && INTEGER.test(after);
      return isCount ? { seen: signOfChange(Number(after) - Number(before)) } : null;
    }
    return this.#changed(id, isWatched);
  }

  /** The connection has tried to release or renew the key. */
  #changed(id: string, isWatched: boolean): Partial<Finding> | null {
    const step = this.#steps.get(id);
    if (step === undefined) return null;
    const { state } = step;
    step.state = "taken";
    if (state === "taken") return null;
    // The client has gone on after its late read, so the statistics count that request.
    if (state !== "read") return { counts: state === "late" ? { lateReads: -1 } : { late: -1 } };
    return isWatched
      ? { seen: SEEN.ownerChecked, counts: { checks: 1 } }
      : { counts: { checks: 1, reads: -1 } };
  }
}

function completed(intent: Intent, added: Partial<Finding> | null): Intent {
  const [first] = intent.findings;
  if (first === undefined || added === null) return intent;
  const { key, seen, library } = first;
  const finding = { key, seen: seen | (added.seen ?? 0), library, counts: added.counts ?? {} };
  const { use, replay, hasOtherWrites = false } = intent;
  return { findings: intent.findings.with(0, finding), use, hasOtherWrites, replay };
}
