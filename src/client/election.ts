/**
 * Leader election on top of a lock: the lock's holder is the leader, and its fencing token is the epoch.
 *
 * A leader steps down by its own clock before its lease expires, so there are never two leaders at once.
 */
import { pause } from "./clock.ts";
import type { Tools } from "./tools.ts";
import { signalByClock, whenAborted } from "./signals.ts";
import { LockLostError } from "./errors.ts";
import type { Holding } from "./holding/holding.ts";
import type { LossSignal, RevokeSignal } from "./lock.ts";
import { checkLease, whole, type AcquireOptions } from "./options.ts";
import type { LockInfo } from "./requests/replies.ts";
import { runWhileHeld } from "./holding/run-while-held.ts";
import { isTemporary } from "./requests/failures.ts";
import { watch } from "./watch.ts";

/** The options of `client.elect()`. */
export interface ElectionOptions {
  /** The candidate's name, such as a host name or an address. Observers see it. */
  readonly candidate: string;
  /** Text that observers see about the leader, such as its address. @default "" */
  readonly data?: string;
  /** The lease in ms. If the leader crashes, there is no leader for up to this long. @default 10000 */
  readonly ttlMs?: number;
  /**
   * How long before its lease expires a leader steps down if it cannot renew, in ms. At most a third of `ttlMs`.
   * @default a tenth of `ttlMs`
   */
  readonly stopMs?: number;
  /** After this long, in ms, the leadership ends and is no longer renewed. @default Infinity */
  readonly maxHoldMs?: number;
  /** From 0 to 9. Higher priorities go first if the lock's policy is `priority`. @default 0 */
  readonly priority?: number;
  /**
   * Makes `campaign`, `lead` and `observe` keep retrying while the cluster is unavailable, instead of throwing
   * `UnavailableError` after `requestTimeoutMs`. A leader still steps down if it cannot renew its lease. @default false
   */
  readonly outlastOutages?: boolean;
}

/** The leader, as other processes see it. */
export interface Leader {
  readonly candidate: string;
  /** Higher than the epoch of every earlier leader. */
  readonly epoch: bigint;
  readonly data: string;
}

/** The leadership of this process. `await using` resigns at the end of the block. */
export interface Leadership extends AsyncDisposable {
  readonly candidate: string;
  /** The fencing token, which is higher than that of every earlier leader. Send it with each of the leader's writes. */
  readonly epoch: bigint;
  /** Aborted with a `LockLostError` when the leadership ends, including by {@link resign}. */
  readonly signal: LossSignal;
  /** Aborted with a `RevokedError` when another client asks the leader to resign. The leadership continues. */
  readonly revoked: RevokeSignal;
  /** How long the leadership lasts without another renewal, in ms. It is 0 once it has ended. */
  readonly remainingMs: number;
  /** Throws a `LockLostError` if the leadership has ended. */
  throwIfLost(): void;
  /**
   * Replaces the text that observers see about the leader. The epoch stays the same.
   *
   * @throws LockLostError if the leadership has ended. RefusedError if the server rejects the text, and UnavailableError
   * if the change was not confirmed.
   */
  proclaim(data: string): Promise<void>;
  /** Aborts the signal, and then lets the next candidate lead. */
  resign(): Promise<void>;
}

/** The options of `election.campaign()` and `election.lead()`. */
export interface CampaignOptions {
  /** How long to wait for the leadership, in ms. @default Infinity */
  readonly waitMs?: number;
  /** Cancels the campaign, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Acquires the election's key. */
type Hold = (options: AcquireOptions, isForCallback: boolean) => Promise<Holding>;

/** The random suffix that makes a candidate's owner name unique. */
const OWNER_TAIL = /:[0-9a-f]{32}$/;
const TTL_MS = 10_000;

/** A leader election that this process can join or observe. */
export class Election {
  readonly key: string;
  readonly candidate: string;
  readonly #tools: Tools;
  readonly #hold: Hold;
  readonly #options: ElectionOptions;
  readonly #lease: { readonly ttlMs: number; readonly stopMs: number };
  readonly #led = new Set<Leadership>();

  constructor(tools: Tools, key: string, options: ElectionOptions, hold: Hold) {
    this.key = key;
    this.candidate = options.candidate;
    this.#tools = tools;
    this.#hold = hold;
    this.#options = options;
    const ttlMs = whole("ttlMs", options.ttlMs ?? TTL_MS, { min: 30 });
    const stopMs = options.stopMs ?? Math.floor(ttlMs / 10);
    checkLease(ttlMs, false, stopMs);
    this.#lease = { ttlMs, stopMs };
  }

  /**
   * Waits until this process is the leader.
   *
   * @throws NotAcquiredError if another candidate still leads after `waitMs`.
   */
  async campaign(options: CampaignOptions = {}): Promise<Leadership> {
    return this.#campaign(options, false);
  }

  async #campaign(
    { waitMs = Infinity, signal }: CampaignOptions,
    isForCallback: boolean,
  ): Promise<HeldLeadership> {
    const { candidate, data = "", priority = 0, maxHoldMs = Infinity } = this.#options;
    const { clock, randomId } = this.#tools;
    const endMs = clock.nowMs() + waitMs;
    const options = {
      ...this.#lease,
      data,
      priority,
      maxHoldMs,
      ...(signal === undefined ? {} : { signal }),
    };
    for (let leftMs = waitMs; ;) {
      try {
        // Two processes with the same name must be different owners.
        const owner = `${candidate}:${randomId()}`;
        const holding = await this.#hold({ ...options, owner, waitMs: leftMs }, isForCallback);
        return new HeldLeadership(candidate, holding, this.#led);
      } catch (thrown) {
        leftMs = Math.ceil(endMs - clock.nowMs());
        if (leftMs <= 0 || !this.#mayRetry(thrown, signal)) throw thrown;
        await this.#pauseIfMisconfigured(signal);
      }
    }
  }

  /** Requests fail at once while TLS is misconfigured, which must not cause a busy loop. */
  async #pauseIfMisconfigured(signal: AbortSignal | undefined): Promise<void> {
    const { clock, dialer } = this.#tools;
    if (dialer.isMisconfigured(Infinity)) await pause(clock, dialer.pauseMs(Infinity), signal);
  }

  #mayRetry(thrown: unknown, signal: AbortSignal | undefined): boolean {
    // A campaign fails with LockLostError if an outage begins just as the lock is granted.
    const isOutage = isTemporary(thrown) || thrown instanceof LockLostError;
    return isOutage && this.#options.outlastOutages === true && signal?.aborted !== true;
  }

  /**
   * Waits for the leadership, runs `work` and resigns. The work must stop when its signal is aborted.
   *
   * @throws The error of the work, or LockLostError if the leadership ended before the work did. Also the errors of
   * {@link campaign}.
   */
  async lead<T>(
    work: (leadership: Leadership, signal: LossSignal) => Promise<T>,
    options: CampaignOptions = {},
  ): Promise<T> {
    const leadership = await this.#campaign(options, true);
    const held = {
      keys: [this.key],
      isLeftAfterLoss: false,
      throwIfLost: () => leadership.throwIfLost(),
      release: async () => leadership.stepDown(),
    };
    return runWhileHeld(held, async () => work(leadership, leadership.signal));
  }

  /** Resigns from any leadership that was won through this object. */
  async resign(): Promise<void> {
    await Promise.all([...this.#led].map(async (leadership) => leadership.resign()));
  }

  /**
   * Yields the current leader and then each change of the leader or its data, or null while there is none. The iteration ends only by throwing;
   * when `signal` is aborted, it throws the signal's reason.
   */
  async *observe({ signal }: { readonly signal?: AbortSignal } = {}): AsyncGenerator<
    Leader | null,
    never
  > {
    let last: Leader | null | undefined;
    for (;;) {
      try {
        const states = watch(this.#tools, this.key, signal === undefined ? {} : { signal });
        for await (const { info } of states) {
          const leader = leaderOf(info);
          if (last !== undefined && leader?.epoch === last?.epoch && leader?.data === last?.data)
            continue;
          last = leader;
          yield leader;
        }
      } catch (thrown) {
        if (!this.#mayRetry(thrown, signal)) throw thrown;
        await this.#pauseIfMisconfigured(signal);
      }
    }
  }
}

class HeldLeadership implements Leadership {
  readonly candidate: string;
  readonly epoch: bigint;
  readonly #holding: Holding;
  readonly #abort = new AbortController();
  readonly signal: LossSignal;
  readonly #stop: (reason: unknown) => void;

  /** Adds itself to `led` until the leadership ends. */
  constructor(candidate: string, holding: Holding, led: Set<Leadership>) {
    this.candidate = candidate;
    this.epoch = holding.tokens[0] ?? 0n;
    this.#holding = holding;
    this.signal = signalByClock(this.#abort, () => holding.check());
    led.add(this);
    this.#stop = (reason) => {
      // `Election.resign` must still release the lock, which `close()` leaves taken.
      if (!(reason instanceof LockLostError && reason.reason === "client-closed")) led.delete(this);
      this.#abort.abort(reason);
    };
    whenAborted(holding.signal, () => this.#stop(holding.signal.reason));
  }

  get revoked(): RevokeSignal {
    return this.#holding.revoked;
  }

  get remainingMs(): number {
    return this.#abort.signal.aborted ? 0 : this.#holding.remainingMs();
  }

  throwIfLost(): void {
    this.#abort.signal.throwIfAborted();
    this.#holding.throwIfLost();
  }

  async proclaim(data: string): Promise<void> {
    this.throwIfLost();
    await this.#holding.renew(undefined, data);
  }

  async resign(): Promise<void> {
    await this.stepDown();
  }

  /** Like {@link resign}, but returns false if the leadership had already ended. */
  async stepDown(): Promise<boolean> {
    this.#stop(new LockLostError(this.#holding.keys, "resigned"));
    return this.#holding.release();
  }

  get [Symbol.asyncDispose](): () => Promise<void> {
    this.#holding.enterBlock();
    return async () => this.resign();
  }
}

function leaderOf(info: LockInfo | null): Leader | null {
  const holder = info?.holders[0];
  if (holder === undefined) return null;
  return {
    candidate: holder.owner.replace(OWNER_TAIL, ""),
    epoch: holder.token,
    data: holder.data,
  };
}
