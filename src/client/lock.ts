/** The public interfaces of held locks. */
import type { LockLostError, RevokedError } from "./errors.ts";
import type { Holding } from "./holding/holding.ts";
import type { UpgradeOptions } from "./holding/mode-changes.ts";
import type { LockMode } from "./options.ts";

/** An `AbortSignal` with a typed reason. */
export interface TypedSignal<Reason extends Error> extends AbortSignal {
  /** Undefined until the signal is aborted. */
  readonly reason: Reason | undefined;
}

/** Aborted with a `LockLostError` when a lock is lost. */
export type LossSignal = TypedSignal<LockLostError>;

/** Aborted with a `RevokedError` when another client requests a lock's release. */
export type RevokeSignal = TypedSignal<RevokedError>;

/** One or several locks that the client renews until {@link release} is called. Supports `await using`. */
interface Held extends AsyncDisposable {
  readonly owner: string;
  /**
   * Aborted with a `LockLostError` when the lock is lost or can no longer be confirmed. Pass it to the protected work.
   *
   * An expiry is reported by this process's own clock, before the cluster can grant the lock to another owner.
   * `aborted` is correct even after a blocked event loop or a suspend. A break is reported immediately, or at the next
   * renewal if its notification is missed. {@link release} does not abort the signal.
   */
  readonly signal: LossSignal;
  /**
   * Aborted with a `RevokedError` when another client requests the release with `LOCK.REVOKE` or `client.revoke()`. The
   * lock stays held.
   */
  readonly revoked: RevokeSignal;
  /**
   * How long the lock can be relied on without another renewal, in ms. It is 0 after a loss or release, and `Infinity`
   * if the lock never expires.
   */
  readonly remainingMs: number;
  /** Throws a `LockLostError` if the lock is lost. Call it just before a step that cannot be undone. */
  throwIfLost(): void;
  /**
   * Renews the lease immediately.
   *
   * @param ttlMs - The new lease in ms, which may be shorter. Later renewals use it too. Defaults to the current one.
   * @throws LockLostError if the lock is lost; an expired lease is never revived. RangeError or RefusedError if the
   * lease is not allowed, which leaves the current one in place. TypeError after the release.
   */
  renew(ttlMs?: number): Promise<void>;
  /**
   * Releases the lock and stops renewing it.
   *
   * @returns False if the lock was no longer held, so another owner may have held it in the meantime.
   * @throws UnavailableError if the release was not confirmed in time, in which case the client keeps retrying until it
   * is closed. RefusedError if the server rejected it. In both cases, the lock is freed when its lease expires, and the
   * session of a bound lock is closed.
   */
  release(): Promise<boolean>;
}

/** A held lock. */
export interface Lock extends Held {
  readonly key: string;
  /**
   * The fencing token, which is higher than that of every earlier grant of this key. Send it with each write to the
   * protected resource, which should reject tokens lower than one it has seen. {@link upgrade} changes it.
   */
  readonly token: bigint;
  /** The current mode. */
  readonly mode: LockMode;
  /**
   * Converts a shared lock to an exclusive one without releasing it. The upgrade waits for the other readers, goes
   * ahead of all waiters, and gets a new {@link token}. Does nothing if the lock is already exclusive.
   *
   * If the upgrade fails, the lock stays shared, unless `signal` reports its loss.
   *
   * @throws NotAcquiredError if other readers remain after `waitMs`. DeadlockError if another reader is also upgrading;
   * one of the two must then release the lock. LockLostError if the lock was lost before the grant. TypeError for
   * permits, for a bound lock and after the release. Also UnavailableError and RefusedError.
   */
  upgrade(options?: UpgradeOptions): Promise<void>;
  /**
   * Converts an exclusive lock to a shared one with the same token, so that no writer can come in between. Does nothing
   * if the lock is already shared.
   *
   * @throws LockLostError if the lock is lost. RefusedError if the owner holds it several times. UnavailableError if
   * the downgrade was not confirmed; the lock then counts as shared. TypeError for permits, for a bound lock and after
   * the release.
   */
  downgrade(): Promise<void>;
}

/** Several locks that were acquired together. If one is lost, all count as lost. */
export interface LockSet extends Held {
  readonly keys: readonly string[];
  /** The fencing token of each key. */
  readonly tokens: ReadonlyMap<string, bigint>;
}

class HeldBase implements Held {
  readonly #holding: Holding;

  constructor(holding: Holding) {
    this.#holding = holding;
  }

  get owner(): string {
    return this.#holding.owner;
  }

  get signal(): LossSignal {
    return this.#holding.signal;
  }

  get revoked(): RevokeSignal {
    return this.#holding.revoked;
  }

  get remainingMs(): number {
    return this.#holding.remainingMs();
  }

  throwIfLost(): void {
    this.#holding.throwIfLost();
  }

  async renew(ttlMs?: number): Promise<void> {
    await this.#holding.renew(ttlMs);
  }

  release(): Promise<boolean> {
    return this.#holding.release();
  }

  get [Symbol.asyncDispose](): () => Promise<void> {
    this.#holding.enterBlock();
    return async () => void (await this.#holding.release());
  }
}

export class HeldLock extends HeldBase implements Lock {
  readonly key: string;
  readonly #holding: Holding;

  constructor(holding: Holding) {
    super(holding);
    this.#holding = holding;
    this.key = holding.keys[0] ?? "";
  }

  /** Calls {@link Holding.expireIn} for `paxlock exec`. The lock must not be bound, reentrant or changing its mode. */
  static async expireIn(lock: Lock, ttlMs: number): Promise<boolean> {
    return (lock as HeldLock).#holding.expireIn(ttlMs);
  }

  get token(): bigint {
    return this.#holding.tokens[0] ?? 0n;
  }

  get mode(): LockMode {
    return this.#holding.mode;
  }

  async upgrade(options: UpgradeOptions = {}): Promise<void> {
    await this.#holding.modes.upgrade(options);
  }

  async downgrade(): Promise<void> {
    await this.#holding.modes.downgrade();
  }
}

export class HeldLockSet extends HeldBase implements LockSet {
  readonly keys: readonly string[];
  readonly tokens: ReadonlyMap<string, bigint>;

  constructor(holding: Holding) {
    super(holding);
    this.keys = holding.keys;
    this.tokens = new Map(holding.keys.map((key, index) => [key, holding.tokens[index] ?? 0n]));
  }
}
