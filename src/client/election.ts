/**
 * Leader election on top of a lock: the lock's holder is the leader, and its fencing token is the epoch.
 *
 * A leader steps down by its own clock before its lease expires, so there are never two leaders at once.
 */
import type { Tools } from "./tools.ts";
import { signalByClock, whenAborted } from "./clock.ts";
import { LockLostError } from "./errors.ts";
import type { Holding } from "./holding.ts";
import type { LossSignal, RevokeSignal } from "./lock.ts";
import { checkLease, randomOwner, whole, type AcquireOptions } from "./options.ts";
import type { LockInfo } from "./replies.ts";
import { runWhileHeld } from "./run-while-held.ts";
import { watch } from "./watch.ts";

export interface ElectionOptions {
  /** The candidate's name, as others see it, such as a host name or an address. */
  readonly candidate: string;
  /** Data that others see about the leader, such as where to reach it. @default "" */
  readonly data?: string;
  /** The lease in ms: how long nobody leads when a leader dies. @default 10000 */
  readonly ttlMs?: number;
  /**
   * How long before the end of the lease a leader that cannot renew it stops, in ms, at most a third
   * of it. @default a tenth of ttlMs
   */
  readonly stopMs?: number;
  /** 0 to 9, the highest first, where the lock's policy is by priority. @default 0 */
  readonly priority?: number;
}

/** The leader, as other processes see it. */
export interface Leader {
  readonly candidate: string;
  /** Larger than that of any leader before. */
  readonly epoch: bigint;
  readonly data: string;
}

/** Being the leader. `await using` resigns at the end of a block. */
export interface Leadership extends AsyncDisposable {
  readonly candidate: string;
  /** The fencing token: larger than that of any leader before. Send it with whatever a leader does. */
  readonly epoch: bigint;
  /** Aborted with a `LockLostError` when this one leads no more, {@link resign} included. */
  readonly signal: LossSignal;
  /** Aborted with a `RevokedError` when somebody asks the leader to step down; it leads until it does. */
  readonly revoked: RevokeSignal;
  /** For how long it leads without a renewal, in ms; 0 when it leads no more. */
  readonly remainingMs: number;
  /** Throws a `LockLostError` if it leads no more, by the clock. */
  throwIfLost(): void;
  /** Stops leading: aborts the signal, then lets the next candidate lead. */
  resign(): Promise<void>;
}

export interface CampaignOptions {
  /** How long to stand, in ms. @default Infinity */
  readonly waitMs?: number;
  /** Ends the campaign, which then rejects with the reason of the signal. */
  readonly signal?: AbortSignal;
}

/** Acquires the key of the election and keeps it. */
type Hold = (options: AcquireOptions) => Promise<Holding>;

/** Between the candidate and what makes it unique in the owner of the lock. */
const OWNER_TAIL = /:[0-9a-f]{32}$/;
const TTL_MS = 10_000;

/** An election that this process may stand for and look at. */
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
   * Stands for election until it leads.
   *
   * @throws NotAcquiredError when `waitMs` is over and another leads.
   */
  async campaign(options: CampaignOptions = {}): Promise<Leadership> {
    return this.#campaign(options);
  }

  async #campaign({ waitMs = Infinity, signal }: CampaignOptions): Promise<HeldLeadership> {
    const { candidate, data = "", priority = 0 } = this.#options;
    // Two processes of one name are two candidates; an owner would be one.
    const owner = `${candidate}:${randomOwner()}`;
    const options = { ...this.#lease, waitMs, owner, data, priority };
    const holding = await this.#hold(signal === undefined ? options : { ...options, signal });
    return new HeldLeadership(candidate, holding, this.#led);
  }

  /**
   * Stands for election, works as the leader, resigns. The work has to end when its signal is aborted.
   *
   * @throws LockLostError when it did not lead until the end of the work; what {@link campaign} throws;
   * what the work throws.
   */
  async lead<T>(
    work: (leadership: Leadership, signal: LossSignal) => Promise<T>,
    options: CampaignOptions = {},
  ): Promise<T> {
    const leadership = await this.#campaign(options);
    const kept = {
      keys: [this.key],
      isLeftAfterLoss: false,
      throwIfLost: () => leadership.throwIfLost(),
      release: async () => leadership.stepDown(),
    };
    return runWhileHeld(kept, async () => work(leadership, leadership.signal));
  }

  /** Resigns from whatever this election object leads. */
  async resign(): Promise<void> {
    await Promise.all([...this.#led].map(async (leadership) => leadership.resign()));
  }

  /**
   * The current leader, then each new one; null while there is none. The iteration ends only by throwing: when
   * `signal` is aborted, it throws the signal's reason.
   */
  async *observe({ signal }: { readonly signal?: AbortSignal } = {}): AsyncGenerator<
    Leader | null,
    never
  > {
    let last: bigint | null | undefined;
    const states = watch(this.#tools, this.key, signal === undefined ? {} : { signal });
    for await (const { info } of states) {
      const leader = leaderOf(info);
      const epoch = leader?.epoch ?? null;
      if (epoch === last) continue;
      last = epoch;
      yield leader;
    }
    throw new TypeError("watching ends by throwing only");
  }
}

class HeldLeadership implements Leadership {
  readonly candidate: string;
  readonly epoch: bigint;
  readonly #holding: Holding;
  readonly #abort = new AbortController();
  readonly signal: LossSignal;
  readonly #stop: (reason: unknown) => void;

  /** It is in `led` until it leads no more. */
  constructor(candidate: string, holding: Holding, led: Set<Leadership>) {
    this.candidate = candidate;
    this.epoch = holding.tokens[0] ?? 0n;
    this.#holding = holding;
    this.signal = signalByClock(this.#abort, () => holding.check());
    led.add(this);
    this.#stop = (reason) => {
      led.delete(this);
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

  async resign(): Promise<void> {
    await this.stepDown();
  }

  /** As {@link resign}; false when it led no more. */
  async stepDown(): Promise<boolean> {
    this.#stop(new LockLostError(this.#holding.keys, "resigned"));
    return this.#holding.release();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
  }
}

/** The holder of the key as a leader; null for nobody. */
function leaderOf(info: LockInfo | null): Leader | null {
  const holder = info?.holders[0];
  if (holder === undefined) return null;
  return {
    candidate: holder.owner.replace(OWNER_TAIL, ""),
    epoch: holder.token,
    data: holder.data,
  };
}
