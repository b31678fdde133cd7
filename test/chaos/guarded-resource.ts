/**
 * A resource protected by locks. It rejects a write whose fencing token is lower than the highest it has
 * seen. It also detects two clients that are in the critical section while both are sure to hold the lock.
 *
 * Because no lease may end early, a client is sure from its grant until one lease after it *requested* the
 * lock. All clients run in this process, so they share one monotonic clock.
 */

/** Tokens are decimal strings on the wire; beyond 2^53 only bigints compare them. */
export type Token = bigint;

export interface Visit {
  readonly key: string;
  /** Identifies the client in violation messages. */
  readonly owner: string;
  readonly token: Token;
  /** The monotonic time until which the client is sure to hold the lock. An extension updates it. */
  sureUntilMs: number;
}

interface Door {
  highest: Token;
  /** The owner of every token seen so far. */
  readonly owners: Map<Token, string>;
  /** The clients that have entered the critical section and not reported leaving it. */
  readonly visits: Set<Visit>;
}

export class GuardedResource {
  readonly #nowMs: () => number;
  readonly #doors = new Map<string, Door>();
  /** One message per detected violation. */
  readonly violations: string[] = [];
  /** `writes` counts accepted writes, and `fenced` counts writes rejected for a stale token. */
  writes = 0;
  fenced = 0;
  visits = 0;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /**
   * Enters the critical section. Returns null if the lease may have expired, in which case the client must
   * not use the resource.
   */
  enter(visit: Visit): Visit | null {
    const now = this.#nowMs();
    if (now >= visit.sureUntilMs) return null;
    const door = this.#door(visit.key);
    for (const other of door.visits) {
      // Forget a client that died in the critical section or stayed beyond its lease.
      if (other.sureUntilMs <= now) door.visits.delete(other);
      else this.#violation(visit, `is inside with ${describe(other, now)}`);
    }
    const before = door.owners.get(visit.token);
    if (before !== undefined && before !== visit.owner) {
      this.#violation(visit, `has a token that ${before} had`);
    }
    if (visit.token < door.highest) this.#violation(visit, `comes after token ${door.highest}`);
    door.owners.set(visit.token, visit.owner);
    door.visits.add(visit);
    this.visits += 1;
    return visit;
  }

  /** Attempts a write. If the client's lease may have expired, only its token is checked. */
  write(visit: Visit): boolean {
    const door = this.#door(visit.key);
    const sure = this.#nowMs() < visit.sureUntilMs;
    if (visit.token < door.highest) {
      if (sure) this.#violation(visit, `is fenced by token ${door.highest} while its lease lasts`);
      this.fenced += 1;
      return false;
    }
    door.highest = visit.token;
    this.writes += 1;
    return true;
  }

  /** Leaves the critical section. Call this before releasing the lock. */
  leave(visit: Visit): void {
    this.#door(visit.key).visits.delete(visit);
  }

  #door(key: string): Door {
    const found = this.#doors.get(key);
    if (found !== undefined) return found;
    const door: Door = { highest: 0n, owners: new Map(), visits: new Set() };
    this.#doors.set(key, door);
    return door;
  }

  #violation(visit: Visit, what: string): void {
    this.violations.push(`${describe(visit, this.#nowMs())} ${what}`);
  }
}

function describe({ key, owner, token, sureUntilMs }: Visit, now: number): string {
  return `${owner} at ${key} with token ${token}, sure for ${(sureUntilMs - now).toFixed(0)} ms more`;
}
