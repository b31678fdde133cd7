/**
 * Clients that keep locks in a hash, as Redisson does, and in sorted sets, as Symfony Lock and redis-semaphore do.
 * With `--fields`, they keep locks in hash fields with their own TTLs.
 *
 * This is also the checker, which judges only by replies and true time. No more clients rely on a lock than it has
 * permits, a grant has a higher token than every grant that was acknowledged before it was requested, and a renewal
 * keeps the token [K6]. A read finds a held field with a TTL that ends no earlier than its holder expects.
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Lane } from "../../../src/router/lane.ts";
import { Violation } from "../checkers/checker.ts";
import { HOLD, HOLD_SHA } from "./collection-scripts.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { Swarm } from "../swarm.ts";

interface CollectionLock {
  readonly key: string;
  readonly type: "hash" | "zset" | "field";
  readonly permits: number;
  /** The field whose value names the owner. Without it, each owner has its own element. */
  readonly field?: string;
}

const LOCKS = [
  { key: "collection:hash", type: "hash", permits: 1 },
  { key: "collection:mutex", type: "zset", permits: 1 },
  { key: "collection:semaphore", type: "zset", permits: 4 },
] as const;

const FIELD_LOCKS = [
  { key: "fields:mutexes", type: "field", permits: 1, field: "a" },
  { key: "fields:mutexes", type: "field", permits: 1, field: "b" },
  { key: "fields:semaphore", type: "field", permits: 3 },
] as const;

export function collectionLocksOf({ collections, fields }: Swarm): readonly CollectionLock[] {
  return [...(collections ? LOCKS : []), ...(fields ? FIELD_LOCKS : [])];
}

const CLIENTS = 9;
const LEASE_MS = 300;
/** A client moves on if it has no reply after this time. */
const PATIENCE_MS = 150;

interface Turn {
  readonly lock: CollectionLock;
  readonly owner: string;
  token: bigint | null;
  /** The true time until which the client relies on the lock. */
  untilMs: number;
}

function scriptOf(
  { key, type, permits, field }: CollectionLock,
  owner: string,
  step: string,
): Operation {
  const args = [type, owner, String(LEASE_MS), String(permits), step];
  if (field !== undefined) args.push(field);
  return { kind: "eval", db: 0, sha: HOLD_SHA, body: HOLD, keys: [key], args, readOnly: false };
}

export class CollectionClients {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #holding = new Set<Turn>();
  readonly #issued = new Set<string>();
  /** The highest acknowledged token of each key. */
  readonly #highest = new Map<string, bigint>();
  /** The keys that an operator has tried to break. Their holders can overlap, so only their tokens are checked. */
  readonly #broken = new Set<string>();
  /** The single fields whose last holder has left without a release. */
  readonly #abandoned = new Set<CollectionLock>();
  readonly #locks: readonly CollectionLock[];
  #turns = 0;
  stopped = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#locks = collectionLocksOf(world.swarm);
  }

  start(): void {
    if (this.#locks.length === 0) return;
    for (let client = 0; client < CLIENTS; client += 1) this.#next();
  }

  #next(): void {
    this.#after(this.#random.between(1, 30), () => {
      const lock = this.#random.pick(this.#locks);
      const isLate = this.#world.events.nowMs > this.#world.swarm.ticks * 0.8;
      if (isLate && this.#random.chance(1, 30)) {
        this.#broken.add(lock.key);
        this.#send(scriptOf(lock, "", "break"), () => this.#next());
      } else {
        this.#hold({ lock, owner: `holder-${(this.#turns += 1)}`, token: null, untilMs: 0 });
      }
    });
  }

  /** Takes or renews the lock. */
  #hold(turn: Turn): void {
    const { events, swarm } = this.#world;
    const floor = this.#highest.get(turn.lock.key) ?? 0n;
    const untilMs = events.nowMs + LEASE_MS * (1 - (2 * swarm.driftPpm) / 1_000_000) - 1;
    this.#send(scriptOf(turn.lock, turn.owner, turn.token === null ? "take" : "renew"), (reply) => {
      if (typeof reply !== "string") {
        this.#release(turn);
        return;
      }
      this.#checkToken(turn, BigInt(reply), floor);
      turn.untilMs = untilMs;
      this.#checkExclusion(turn);
      if (turn.lock.type === "field")
        this.#after(this.#random.below(LEASE_MS), () => this.#checkTtl(turn));
      this.#after(this.#random.below(40), () => {
        if (this.#random.chance(1, 2)) this.#hold(turn);
        else if (this.#random.chance(1, turn.lock.type === "field" ? 4 : 20)) this.#abandon(turn);
        else this.#release(turn);
      });
    });
  }

  #abandon({ lock }: Turn): void {
    if (lock.field !== undefined) this.#abandoned.add(lock);
    this.#next();
  }

  #checkTtl(turn: Turn): void {
    const { events, swarm, tally } = this.#world;
    const { lock, owner, untilMs } = turn;
    const { key, field = owner } = lock;
    const args = ["hpttl", key, "fields", "1", field];
    this.#send({ kind: "command", db: 0, args, keys: [key], write: false }, (reply) => {
      if (!Array.isArray(reply)) return;
      tally.add("field reads");
      const leftMs = Number(reply[0]);
      const expectedMs = (untilMs - events.nowMs) * (1 - (2 * swarm.driftPpm) / 1_000_000) - 1;
      const isHeld = this.#holding.has(turn) && !this.#broken.has(key) && expectedMs > 0;
      if (leftMs !== -1 && (!isHeld || leftMs >= expectedMs)) return;
      throw new Violation(
        "a field keeps its TTL",
        `${key} ${field}: ${leftMs}, not ${expectedMs} ms`,
      );
    });
  }

  #checkToken(turn: Turn, token: bigint, floor: bigint): void {
    const { key } = turn.lock;
    if (turn.token !== null) {
      if (token === turn.token) return;
      throw new Violation("a renewal keeps the token [K6]", `${key}: ${turn.token}, then ${token}`);
    }
    if (token <= floor || this.#issued.has(`${key} ${token}`)) {
      throw new Violation(
        "a new holder has a higher token [K3]",
        `${key}: ${token} after ${floor}`,
      );
    }
    turn.token = token;
    this.#issued.add(`${key} ${token}`);
    if (token > (this.#highest.get(key) ?? 0n)) this.#highest.set(key, token);
    this.#world.tally.add("collection grants");
    if (this.#abandoned.delete(turn.lock) && !this.#broken.has(key))
      this.#world.tally.add("expired fields taken");
  }

  #checkExclusion(turn: Turn): void {
    this.#holding.add(turn);
    for (const other of this.#holding) {
      if (other.untilMs <= this.#world.events.nowMs) this.#holding.delete(other);
    }
    const { key, permits } = turn.lock;
    const owners = [...this.#holding]
      .filter(({ lock }) => lock === turn.lock)
      .map(({ owner }) => owner);
    if (owners.length > permits && !this.#broken.has(key)) {
      throw new Violation(
        "a lock has no more holders than permits",
        `${owners.join(", ")} hold ${key}`,
      );
    }
  }

  #release(turn: Turn): void {
    const { key, type } = turn.lock;
    this.#holding.delete(turn);
    if (type === "field")
      return this.#send(scriptOf(turn.lock, turn.owner, "release"), () => this.#next());
    const args = [type === "hash" ? "hdel" : "zrem", key, turn.owner];
    this.#send({ kind: "command", db: 0, args, keys: [key], write: true }, () => this.#next());
  }

  #after(delayMs: number, act: () => void): void {
    this.#world.events.in(delayMs * 1000, () => {
      if (!this.stopped) act();
    });
  }

  /** Calls `resolve` exactly once, with nil if no reply comes in time. */
  #send(operation: Operation, resolve: (reply: Reply) => void): void {
    let isOver = false;
    const end = (delayMs: number, reply: Reply): void => {
      this.#after(delayMs, () => {
        if (!isOver) resolve(reply);
        isOver = true;
      });
    };
    end(PATIENCE_MS, null);
    const node = this.#random.pick(this.#world.nodes);
    const { up, retired, core } = node;
    if (!up || retired || core === null) return;
    this.#world.tally.add("operations");
    const sink = { context: { lane: new Lane() }, resolve: (reply: Reply) => end(0, reply) };
    node.request([{ ask: { kind: "operation", operation }, sink }]);
  }
}
