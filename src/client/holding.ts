/**
 * Manages one held lock, or several locks acquired together: renews the lease, keeps a bound session alive,
 * changes the lock mode, reports a loss and releases the locks.
 */
import { setMaxListeners } from "node:events";
import { acquire, type Granted } from "./acquisition.ts";
import { longestLease, renewAll } from "./renewal.ts";
import type { Tools } from "./tools.ts";
import { acquireCommand, type AcquireRequest } from "./acquire-request.ts";
import { LinkedAbort, manyMayListen, oneAtATime, signalByClock, unlessAborted } from "./clock.ts";
import { releaseHold } from "./reentrant-holds.ts";
import {
  quoted,
  RefusedError,
  RevokedError,
  UnavailableError,
  type LockLostError,
} from "./errors.ts";
import type { Hold } from "./hold-ledger.ts";
import { HoldWatch } from "./hold-watch.ts";
import { Lease, type LeaseSpan } from "./lease.ts";
import { checkLease, whole, type LockMode } from "./options.ts";
import { readGrant, readNumber } from "./replies.ts";
import type { Answer } from "./requester.ts";
import type { Kept } from "./run-while-held.ts";
import { SessionKeeper } from "./session-keeper.ts";

/** The longest that a release is tried for, in ms; after it the lease ends by itself. */
const RELEASE_MS_MAX = 10_000;

/** How {@link Holding.upgrade} waits. */
export interface UpgradeOptions {
  /** How long to wait until the others that share it are gone, in ms; `Infinity` for ever. @default 0 */
  readonly waitMs?: number;
  /** Ends the wait: the promise rejects with the signal's reason, and the lock stays shared. */
  readonly signal?: AbortSignal;
}

export class Holding implements Kept {
  readonly keys: readonly string[];
  readonly owner: string;
  readonly isLeftAfterLoss: boolean;
  readonly #tools: Tools;
  readonly #request: AcquireRequest;
  readonly #granted: Granted;
  readonly #abort = new AbortController();
  /** Aborted with a `LockLostError` on loss, by the clock. */
  readonly signal: AbortSignal;
  readonly #revoked = new AbortController();
  /** Aborted by the release, which a change of the mode must not outlive. */
  readonly #leaving = new AbortController();
  readonly #lease: Lease;
  readonly #keeper: SessionKeeper | null;
  readonly #watch: HoldWatch;
  readonly #holds: readonly Hold[];
  #tokens: readonly bigint[];
  #mode: LockMode;
  /** Changes of the mode one after the other, with all that they leave to be done. */
  readonly #inTurn = oneAtATime();
  /** The number of upgrades and downgrades that are running or queued. */
  #pendingChanges = 0;
  /** True when the owner may have another token than is known here. */
  #isChanging = false;
  /** The tokens of a grant that a mode change has received, until this hold uses them or releases the grant. */
  #unadopted: readonly bigint[] | null = null;
  /** The token of the shared hold that the last upgrade suspended. */
  #suspendedToken: bigint | null = null;
  #release: Promise<boolean> | null = null;
  #isKept = true;

  constructor(tools: Tools, request: AcquireRequest, granted: Granted) {
    const { keys, settings } = request;
    this.keys = keys;
    this.owner = settings.owner;
    this.#tools = tools;
    this.#request = request;
    this.#granted = granted;
    this.#tokens = granted.tokens;
    this.#mode = settings.mode;
    this.isLeftAfterLoss = settings.reentrant || request.together;
    tools.holdings.add(this);
    // However many things are done under the lock.
    setMaxListeners(0, this.#abort.signal, this.#revoked.signal);
    this.#holds = keys.map((key) => tools.ledger.add(this.owner, key));
    this.#lease = new Lease(
      tools.clock,
      {
        keys,
        ttlMs: settings.ttlMs,
        // A bound lock may have been asked for without end and granted with one, by the lock's MAXTTL.
        renews: settings.renew && (settings.ttlMs > 0 || granted.remainingMs !== Infinity),
        driftRatio: tools.settings.driftRatio,
        stopMs: settings.stopMs,
        renew: async (ttlMs, withinMs) => this.#renewAt(ttlMs, withinMs),
        longest: async (withinMs) => longestLease(tools, keys, withinMs),
        lost: (error) => this.#lost(error),
      },
      granted,
    );
    this.#keeper =
      granted.line === null
        ? null
        : new SessionKeeper(tools, {
            line: granted.line,
            held: keys.map((key) => ({ key, token: this.#token(key) })),
            lost: (reason) => this.#lease.lose(reason),
          });
    this.#watch = new HoldWatch(tools, {
      keys,
      token: (key) => this.#token(key),
      isChanging: () => this.#isChanging,
      isAlone: () => this.#mode === "exclusive",
      lost: (reason, said) => this.#lease.lose(reason, said),
      revoked: (key, said) => this.#revoked.abort(new RevokedError(key, said)),
    });
    this.signal = signalByClock(this.#abort, () => this.check());
  }

  /** In the order of the keys. */
  get tokens(): readonly bigint[] {
    return this.#tokens;
  }

  get mode(): LockMode {
    return this.#mode;
  }

  /** Aborted with a `RevokedError` when somebody asks for it back. */
  get revoked(): AbortSignal {
    return this.#revoked.signal;
  }

  remainingMs(): number {
    return Math.min(this.#lease.remainingMs(), this.#keeper?.remainingMs() ?? Infinity);
  }

  /** Tells of the loss if its time is over, by the clock. */
  check(): void {
    this.#keeper?.check();
    this.#lease.check();
  }

  throwIfLost(): void {
    this.#keeper?.check();
    this.#lease.throwIfLost();
  }

  /** Waits until the session of a bound lock is known to live. */
  async proven(): Promise<void> {
    await this.#keeper?.proven;
    this.throwIfLost();
  }

  async renew(ttlMs?: number): Promise<void> {
    const { bind, stopMs } = this.#request.settings;
    if (ttlMs !== undefined) checkLease(ttlMs, bind, stopMs);
    this.throwIfLost();
    await this.#lease.renew(ttlMs);
  }

  // --- the mode -----------------------------------------------------------------------------------

  /** From sharing it to having it alone. */
  async upgrade({ waitMs = 0, signal }: UpgradeOptions): Promise<void> {
    if (waitMs !== Infinity) whole("waitMs", waitMs, { min: 0 });
    const stop = new LinkedAbort(manyMayListen(signal), this.#abort.signal, this.#leaving.signal);
    try {
      const turn = this.#change(async () => this.#upgradeNow(waitMs, stop.signal));
      await unlessAborted(turn, stop.signal);
    } finally {
      stop.unlink();
    }
  }

  /** From having it alone to sharing it. */
  async downgrade(): Promise<void> {
    await this.#change(async () => {
      this.#checkMayChange();
      if (this.#mode === "shared") return;
      // If this hold has ended, the request would downgrade the owner's newer one.
      if (this.#ownerHasOtherHolds()) await this.#checkToken();
      await this.#share();
    });
  }

  async #change(work: () => Promise<void>): Promise<void> {
    this.#pendingChanges += 1;
    try {
      await this.#inTurn(work);
    } finally {
      this.#pendingChanges -= 1;
    }
  }

  /** Delays the owner's new requests. They could otherwise receive a grant that a pending change is about to release. */
  async #blockOwnerUntilSettled(): Promise<void> {
    const done = await this.#tools.ledger.alone(this.owner, this.keys);
    await this.#inTurn(async () => done());
  }

  async #upgradeNow(waitMs: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    this.#checkMayChange();
    if (this.#mode === "exclusive") return;
    // If this hold has ended, the request could upgrade a newer one of the same owner.
    await this.#checkToken(signal);
    signal.throwIfAborted();
    const settings = { ...this.#settingsOf("exclusive"), waitMs, signal };
    let settled = Promise.resolve();
    const settle = async (): Promise<void> => {
      settled = this.#settle(request);
      return settled;
    };
    const request = { keys: this.keys, together: false, settings, settle };
    // A loss has to be heard of during the wait: who has lost it waits as anybody else.
    this.#watch.listen();
    this.#isChanging = true;
    try {
      const granted = await acquire(this.#tools, request);
      this.#unadopted = granted.tokens;
      try {
        signal.throwIfAborted();
        this.#lease.replace(granted);
        await this.#checkToken(signal);
        signal.throwIfAborted();
      } catch (thrown) {
        await settle();
        throw thrown;
      }
      this.#mode = "exclusive";
      this.#adopt(granted.tokens);
    } finally {
      await settled;
      this.#isChanging = false;
    }
    // Events of the new token may have come before the token was known, and were ignored then.
    this.#watch.look();
  }

  /**
   * Throws, and reports the loss, unless the known token is still valid. After an upgrade, that proves continuity: the
   * server treats an upgrade whose shared hold has ended as a new request, so a writer may have come first.
   */
  async #checkToken(signal?: AbortSignal): Promise<void> {
    const [key = ""] = this.keys;
    const args = ["LOCK.CHECK", key, String(this.#token(key))];
    const { reply } = await this.#tools.requester.send("inspecting", args, { signal });
    if (readNumber("LOCK.CHECK", reply) === 0) this.#lease.lose("not-holder");
    this.throwIfLost();
  }

  /**
   * Nobody waits for the other mode any more. A request that takes the place of the one that waits ends
   * that, and tells in the order of the log whether it was granted before: cutting its connection
   * would give back all that the owner has.
   */
  async #settle(request: AcquireRequest): Promise<void> {
    try {
      const grant = readGrant("LOCK.ACQUIRE", (await this.#ask(request, 1)).reply);
      if (grant === null) return;
      this.#unadopted = grant.tokens;
      this.throwIfLost();
      await this.#checkToken();
      this.#adopt(grant.tokens);
      await this.#share();
    } catch {
      // If the outcome is unknown, renewals with the known token decide. If only the local lease has ended, the work
      // may still be stopping, so the grant is left to expire.
      const lost = this.#abort.signal.reason as LockLostError | undefined;
      if (lost !== undefined && lost.reason !== "lease-over") await this.#dropUnadopted();
    }
  }

  #adopt(tokens: readonly bigint[]): void {
    // After a downgrade that never arrived, the server still has the exclusive hold, with the same token.
    if (tokens[0] !== this.#tokens[0]) this.#suspendedToken = this.#tokens[0] ?? null;
    this.#tokens = tokens;
    this.#unadopted = null;
  }

  /** If the release fails, the grant expires. */
  async #dropUnadopted(): Promise<void> {
    const tokens = this.#unadopted;
    this.#unadopted = null;
    if (tokens !== null) await this.#giveBack(tokens).catch(() => undefined);
  }

  /** The server ignores a downgrade on another connection while the suspended shared hold exists. */
  async #releaseSuspended(): Promise<void> {
    // A re-entered lock cannot be downgraded, and still needs that protection against delayed shared requests.
    if (this.#suspendedToken === null || this.#ownerHasOtherHolds()) return;
    const [key = ""] = this.keys;
    const args = ["LOCK.RELEASE", key, this.owner, "TOKEN", String(this.#suspendedToken)];
    await this.#tools.requester.send("releasing", args);
    this.#suspendedToken = null;
  }

  /** True if the owner has another hold of the key that is not known to be lost. */
  #ownerHasOtherHolds(): boolean {
    const own = this.#abort.signal.aborted || this.#release !== null ? 0 : 1;
    return this.#tools.ledger.count(this.owner, this.keys[0] ?? "") > own;
  }

  /** Asks for what the owner has, to be shared. */
  async #share(): Promise<void> {
    const before = this.#mode;
    // Others may share it as soon as the request is sent.
    this.#mode = "shared";
    const settings = this.#settingsOf("shared");
    const request = { keys: this.keys, together: false, settings };
    try {
      await this.#releaseSuspended();
      const { reply, sentMs } = await this.#ask(request, 0);
      const grant = readGrant("LOCK.ACQUIRE", reply);
      if (grant?.tokens[0] === this.#tokens[0] && grant !== null) {
        this.#lease.replace({ sentMs, remainingMs: grant.remainingMs });
        return;
      }
      // It was held no more, and what was granted is another lock than the one there was.
      this.#lease.lose("not-holder");
      this.#unadopted = grant?.tokens ?? null;
      await this.#dropUnadopted();
    } catch (thrown) {
      if (thrown instanceof RefusedError) this.#mode = before;
      throw thrown;
    }
    this.throwIfLost();
  }

  #settingsOf(mode: LockMode): AcquireRequest["settings"] {
    const { settings } = this.#request;
    // A request that is repeated must not be counted twice, so it is not counted at all.
    const only = { mode, reentrant: false, waitMs: 0, signal: undefined };
    return { ...settings, ...only, ttlMs: this.#lease.ttlMs };
  }

  #checkMayChange(): void {
    this.throwIfLost();
    if (this.#release !== null) throw new TypeError("the lock has been released");
    if (typeof this.#mode !== "string") {
      throw new TypeError("permits cannot change mode; release them and acquire the lock again");
    }
    if (this.#keeper !== null) {
      throw new TypeError("a bound lock cannot change mode; acquire it without bind to allow that");
    }
  }

  async #ask(request: AcquireRequest, waitMs: number): Promise<Answer> {
    return this.#tools.requester.send("acquiring", acquireCommand(request, waitMs));
  }

  /** Releases a grant that is not this hold's, unless that would free the lock under another hold of the owner. */
  async #giveBack([token = 0n]: readonly bigint[]): Promise<void> {
    if (this.#ownerHasOtherHolds()) return;
    const [key = ""] = this.keys;
    await releaseHold(this.#tools, { owner: this.owner, key, token, reentrant: false }, {});
  }

  // --- renewal ------------------------------------------------------------------------------------

  async #renewAt(ttlMs: number, withinMs: number): Promise<LeaseSpan | null> {
    const { keys, owner } = this;
    const tokens = this.#isChanging ? null : this.#tokens;
    const span = await renewAll(this.#tools, { keys, tokens, owner, ttlMs }, withinMs);
    const isKnown = tokens === null || (!this.#isChanging && tokens === this.#tokens);
    if (span !== null || isKnown) return span;
    // The token has changed since it was sent.
    return renewAll(this.#tools, { keys, tokens: null, owner, ttlMs }, withinMs);
  }

  // --- the end ------------------------------------------------------------------------------------

  /** Gives it back; the same answer to everyone who asks. */
  async release(): Promise<boolean> {
    this.#release ??= this.#releaseOnce();
    return this.#release;
  }

  /** The client is closed: whoever still works has to stop, then others may have it. */
  async closeDown(): Promise<void> {
    this.#lease.lose("client-closed");
    await this.release();
  }

  async #releaseOnce(): Promise<boolean> {
    if (this.#pendingChanges > 0) {
      this.#leaving.abort(new TypeError("the lock was released while its mode was being changed"));
      await this.#inTurn(async () => undefined);
    }
    // Without a lease there is nothing that would have to be waited for.
    const leftMs = Math.max(this.#lease.remainingMs(), this.#tools.settings.attemptTimeoutMs);
    this.#lease.stop();
    const { ledger } = this.#tools;
    const answered = ledger.ask(this.owner, this.keys);
    for (const hold of this.#holds) ledger.remove(hold);
    try {
      const answers = await Promise.all(
        this.keys.map(async (key) => this.#releaseKey(key, Math.min(leftMs, RELEASE_MS_MAX))),
      );
      await this.#dropUnadopted();
      return answers.every(Boolean);
    } catch (thrown) {
      if (!(thrown instanceof UnavailableError)) throw thrown;
      const said = "the lock becomes free when its lease ends at the latest";
      throw new UnavailableError(`releasing ${quoted(this.keys)}`, { said, cause: thrown });
    } finally {
      answered();
      this.#keepNoMore();
      this.#tools.holdings.delete(this);
    }
  }

  async #releaseKey(key: string, timeoutMs: number): Promise<boolean> {
    const { owner } = this;
    const { reentrant } = this.#request.settings;
    const hold = { owner, key, token: this.#token(key), reentrant };
    const { released, doubt } = await releaseHold(this.#tools, hold, { timeoutMs });
    // The first of two attempts may have been the one that released it.
    return released || (doubt && !this.#abort.signal.aborted);
  }

  #token(key: string): bigint {
    return this.#tokens[this.keys.indexOf(key)] ?? 0n;
  }

  #lost(error: LockLostError): void {
    // Nothing is given back here: whoever works under the lock has heard of the loss only now, and
    // what is left until the servers' end is theirs to stop in.
    const { reentrant } = this.#request.settings;
    for (const hold of this.#holds) {
      // Another hold of its owner may keep the lock, and this one is counted until it is released.
      if (reentrant) hold.lostToken = this.#token(hold.key);
      else this.#tools.ledger.remove(hold);
    }
    if (this.#pendingChanges > 0) this.#tools.background(this.#blockOwnerUntilSettled());
    this.#abort.abort(error);
    this.#keepNoMore();
    // Of several keys all but one may still be held.
    if (!reentrant && this.keys.length === 1) this.#tools.holdings.delete(this);
  }

  #keepNoMore(): void {
    if (!this.#isKept) return;
    this.#isKept = false;
    this.#keeper?.stop();
    this.#watch.stop();
    const { line } = this.#granted;
    if (line === null) return;
    // A session that lived on would go on holding what counts as lost.
    if (this.#abort.signal.aborted) line.drop("holds a lock that counts as lost");
    this.#tools.lines.give(line);
  }
}
