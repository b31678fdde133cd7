/** A held lock, or several that were acquired together. Connects the parts that keep the lock and detect its loss. */
import type { Acquisition } from "../acquiring/acquisition.ts";
import { settlesWithin, within } from "../clock.ts";
import { quoted, RefusedError, RevokedError, UnavailableError, LockLostError } from "../errors.ts";
import { HoldWatch } from "./hold-watch.ts";
import { Lease, localDeadlineMs, type LeaseSpan } from "./lease.ts";
import { LockRequest, type Granted } from "../acquiring/lock-request.ts";
import { ModeChanges } from "./mode-changes.ts";
import { checkLease, type LockMode } from "../options.ts";
import { abandon, release } from "./release.ts";
import { longestLease, renewAll } from "./renewal.ts";
import { Requester } from "../requests/requester.ts";
import { isStillTaken, type Releasable } from "./run-while-held.ts";
import { SessionKeeper } from "./session-keeper.ts";
import { LazyAbort, LinkedAbort, signalByClock, unlessAborted } from "../signals.ts";
import { withdraw } from "../acquiring/withdraw.ts";

/** The longest time that a caller waits for a release. */
const RELEASE_MS_MAX = 10_000;

export class Holding implements Releasable {
  readonly keys: readonly string[];
  readonly owner: string;
  readonly isLeftAfterLoss: boolean;
  readonly #acquisition: Acquisition;
  readonly #lost = new LazyAbort((abort) => signalByClock(abort, () => this.check()));
  readonly #revoked = new LazyAbort();
  /** Aborted when the lock is lost or released, which stops renewals and mode changes. */
  readonly #ended = new LazyAbort();
  #modes: ModeChanges | null = null;
  readonly #lease: Lease;
  readonly #keeper: SessionKeeper | null;
  readonly #watch: HoldWatch;
  /** True if a callback or an `await using` block will release the lock when it ends. */
  #isInBlock: boolean;
  #release: Promise<boolean> | null = null;
  /** Set if the client is closing while the block runs. */
  #closed: LockLostError | null = null;
  /** Called when nothing is left to release. */
  #onFinished: (() => void) | null = null;

  /**
   * Acquires the lock. If that fails, whatever the request has left behind is removed in the background.
   * With `isForCallback`, the caller must pass the result to `runWhileHeld`.
   */
  static async acquire(acquisition: Acquisition, isForCallback: boolean): Promise<Holding> {
    const { tools, settings } = acquisition;
    const request = new LockRequest(acquisition, settings);
    const granted = await request.run().catch((thrown: unknown) => {
      abandon(acquisition, request);
      throw thrown;
    });
    const holding = new Holding(acquisition, granted, isForCallback);
    try {
      tools.closing.throwIfAborted();
      if (holding.#keeper !== null) {
        const stop = new LinkedAbort(tools.closing, settings.signal);
        await unlessAborted(holding.#keeper.confirmed, stop.signal).finally(() => stop.unlink());
      }
      holding.throwIfLost();
      settings.signal?.throwIfAborted();
      return holding;
    } catch (thrown) {
      holding.release().catch(() => undefined);
      throw thrown;
    }
  }

  private constructor(acquisition: Acquisition, granted: Granted, isForCallback: boolean) {
    const { tools, keys, owner, settings } = acquisition;
    acquisition.tokens = granted.tokens;
    this.keys = keys;
    this.owner = owner;
    this.isLeftAfterLoss = settings.reentrant || acquisition.together;
    this.#acquisition = acquisition;
    this.#isInBlock = isForCallback;
    tools.holdings.add(this);
    const lease = new Lease(
      tools.clock,
      {
        keys,
        ttlMs: settings.ttlMs,
        // MAXTTL gives a lease even to a bound lock that was requested without one.
        renews: settings.renew && (settings.ttlMs > 0 || granted.remainingMs !== Infinity),
        driftRatio: tools.settings.driftRatio,
        stopMs: settings.stopMs,
        maxHoldMs: settings.maxHoldMs,
        renew: async (...args) => this.#sendRenewal(...args),
        longest: async (withinMs) => longestLease(acquisition, withinMs),
        lost: (error) => this.#onLost(error),
      },
      granted,
    );
    this.#lease = lease;
    const { session } = granted;
    const lost = lease.lose.bind(lease);
    this.#keeper = session === null ? null : new SessionKeeper(acquisition, { ...session, lost });
    this.#watch = new HoldWatch(acquisition, {
      isExclusive: () => this.mode === "exclusive",
      lost,
      revoked: (key, reason) => this.#revoked.abort(() => new RevokedError(key, reason)),
    });
  }

  /** Aborted with a `LockLostError` when the lock is lost. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  get mode(): LockMode {
    return (this.#modes ?? this.#acquisition.settings).mode;
  }

  get modes(): ModeChanges {
    const hold = { lease: this.#lease, watch: this.#watch, ended: this.#ended.signal };
    return (this.#modes ??= new ModeChanges(this.#acquisition, hold));
  }

  /** In the order of the keys. */
  get tokens(): readonly bigint[] {
    return this.#acquisition.tokens;
  }

  /** Aborted with a `RevokedError` when another client requests the release. */
  get revoked(): AbortSignal {
    this.#watch.findRevocations();
    return this.#revoked.signal;
  }

  remainingMs(): number {
    if (this.#closed !== null) return 0;
    return Math.min(this.#lease.remainingMs(), this.#keeper?.remainingMs() ?? Infinity);
  }

  /** Reports the loss if a deadline has passed, even if its timer has not fired yet. */
  check(): void {
    this.#keeper?.check();
    this.#lease.check();
  }

  throwIfLost(): void {
    if (this.#closed !== null) throw this.#closed;
    this.#keeper?.check();
    this.#lease.throwIfLost();
  }

  async renew(ttlMs?: number, data?: string): Promise<void> {
    const { bind, stopMs } = this.#acquisition.settings;
    if (ttlMs !== undefined) checkLease(ttlMs, bind, stopMs);
    this.throwIfLost();
    await this.#lease.renew(ttlMs, data);
  }

  /** Call it from the getter of `Symbol.asyncDispose`, which `await using` reads when its block begins. */
  enterBlock(): void {
    this.#isInBlock = true;
  }

  /** Releases the lock once. Later calls return the same result. */
  release(): Promise<boolean> {
    return (this.#release ??= this.#releaseOnce());
  }

  /** Sets a last lease instead of releasing the lock, which then outlives the client. Returns false if it was lost. */
  async expireIn(ttlMs: number): Promise<boolean> {
    const acquisition = this.#acquisition;
    const { tools, tokens, doubts } = acquisition;
    const span = { sentMs: tools.clock.nowMs(), remainingMs: ttlMs };
    this.#stop();
    this.#finish();
    tools.ledger.leave(acquisition);
    const renewal = { tokens, ttlMs, withinMs: RELEASE_MS_MAX, signal: tools.closing };
    if ((await renewAll(acquisition, renewal)) !== null) return true;
    // An unanswered attempt may have set the lease, which then expired before the retry.
    const endMs = localDeadlineMs(span, tools.settings.driftRatio);
    return acquisition.doubts > doubts && tools.clock.nowMs() >= endMs;
  }

  /**
   * Tells the program to stop, because the client is closing. Never releases the lock, because its work may still be
   * running. The lock of a block is renewed, and the promise resolves after the block has released it. A handle is no
   * longer renewed, and is awaited until its release, its expiry or `limitMs`. Call it only once.
   */
  async closeDown(limitMs: number): Promise<void> {
    const { clock, holdings } = this.#acquisition.tools;
    // A listener of another lock's signal may have ended this one.
    if (!holdings.has(this)) return;
    const finished = new Promise<void>((resolve) => {
      this.#onFinished = resolve;
    });
    const isInUse = (): boolean => this.#release === null;
    if (isInUse() && this.#isInBlock) {
      const closed = this.#lease.loss ?? new LockLostError(this.keys, "client-closed");
      this.#closed = closed;
      this.#lost.abort(() => closed);
    } else if (isInUse()) {
      this.#lease.lose("client-closed");
      await settlesWithin(clock, finished, Math.min(limitMs, this.#lease.untilExpiryMs()));
      if (isInUse()) {
        this.#keeper?.endSession();
        this.#finish();
      }
    }
    await finished;
  }

  #finish(): void {
    this.#acquisition.tools.holdings.delete(this);
    this.#onFinished?.();
  }

  async #sendRenewal(ttlMs: number, withinMs: number, data?: string): Promise<LeaseSpan | null> {
    const acquisition = this.#acquisition;
    const current = () => (acquisition.isUpgrading ? null : acquisition.tokens);
    for (;;) {
      // A renewal without a token extends both the shared hold and an upgrade that was granted but not reported yet.
      const tokens = current();
      const { signal } = this.#ended;
      const { doubts } = acquisition;
      const span = await renewAll(acquisition, { tokens, ttlMs, withinMs, signal, data }).catch(
        (thrown: unknown) => {
          // RefusedError promises that nothing has changed, so replace it if an earlier attempt may have shortened the
          // lease.
          if (!(thrown instanceof RefusedError) || acquisition.doubts === doubts) throw thrown;
          throw new UnavailableError(`renewing ${quoted(acquisition.keys)}`, {
            said: thrown.message,
          });
        },
      );
      // Renew again if an upgrade has begun meanwhile, because the old token may have renewed only the shared hold.
      if (tokens === null || tokens === current()) return span;
    }
  }

  #stop(): void {
    this.#lease.stop();
    this.#watch.stop();
    this.#ended.abort(() => new TypeError("the lock has been released"));
  }

  async #releaseOnce(): Promise<boolean> {
    const acquisition = this.#acquisition;
    const { clock, settings } = acquisition.tools;
    const disconnect = this.#reconnectIfClosed();
    const leftMs = Math.max(this.#lease.remainingMs(), settings.attemptTimeoutMs);
    this.#stop();
    const isLost = this.#lease.loss !== null;
    const released = this.#afterModeChanges(() => release(acquisition, isLost));
    const said = "the lock becomes free when its lease or session ends, at the latest";
    const timeout = () => new UnavailableError(`releasing ${quoted(this.keys)}`, { said });
    try {
      const wasHeld = await within(clock, released, Math.min(leftMs, RELEASE_MS_MAX), timeout);
      this.#keeper?.stop();
      return wasHeld;
    } catch (thrown) {
      this.#keeper?.endSession();
      throw thrown;
    } finally {
      disconnect?.();
      this.#finish();
    }
  }

  /** A handle can outlive its client's connections. Returns the function that closes the new ones, if there are any. */
  #reconnectIfClosed(): (() => void) | null {
    const { tools } = this.#acquisition;
    if (!tools.dialer.closed.aborted) return null;
    const dialer = tools.dialer.replacement();
    this.#acquisition.tools = { ...tools, dialer, requester: new Requester(dialer) };
    return () => dialer.close();
  }

  /** Runs a cleanup after those of pending mode changes. The owner's new requests wait for it from now on. */
  #afterModeChanges<T>(task: () => Promise<T>): Promise<T> {
    const [acquisition, modes] = [this.#acquisition, this.#modes];
    const { ledger } = acquisition.tools;
    if (modes === null) return ledger.cleanUp(acquisition, task);
    const queued = ledger.cleanUp(acquisition, async () => {
      await modes.settled();
      return { result: ledger.cleanUp(acquisition, task) };
    });
    return queued.then(({ result }) => result);
  }

  /** Does not release the lock, because the program may use the rest of the server's lease to stop its work. */
  #onLost(error: LockLostError): void {
    const acquisition = this.#acquisition;
    const { ledger } = acquisition.tools;
    // `closeDown` keeps the session while it waits for the release.
    const isClosing = error.reason === "client-closed";
    this.#watch.stop();
    if (!isClosing) this.#keeper?.endSession();
    this.#ended.abort(() => error);
    // A delayed renewal or mode change must not reach the owner's next hold.
    this.#afterModeChanges(async () => {
      if (acquisition.unanswered > 0) await withdraw(acquisition);
    }).catch(() => undefined);
    if (!this.isLeftAfterLoss) {
      ledger.leave(acquisition);
      if (!isClosing && !(this.#isInBlock && isStillTaken(error))) this.#finish();
    }
    this.#lost.abort(() => error);
  }
}
