/**
 * The `Client` class, which provides the lock API.
 *
 * A client uses one shared connection for non-blocking requests, one connection per waiting request, and one
 * for lock events. Its timers and connections keep the process alive until {@link Client.close} is called.
 */
import { setMaxListeners } from "node:events";
import { acquire } from "./acquisition.ts";
import type { Tools } from "./tools.ts";
import { Dialer } from "./dialer.ts";
import { BOOTTIME, type Clock } from "./clock.ts";
import { Election, type ElectionOptions } from "./election.ts";
import { ClientClosedError } from "./errors.ts";
import { HoldLedger } from "./hold-ledger.ts";
import { Holding } from "./holding.ts";
import { intervene, type InterveneOptions } from "./intervene.ts";
import { HeldLock, HeldLockSet, type Lock, type LockSet, type LossSignal } from "./lock.ts";
import { EventSubscription } from "./event-subscription.ts";
import { NodeWatch } from "./node-watch.ts";
import {
  acquireSettings,
  clientSettings,
  whole,
  type AcquireOptions,
  type ClientOptions,
} from "./options.ts";
import { DATABASE_MAX } from "./options.ts";
import type { RawReply } from "./connection.ts";
import {
  readList,
  readNumber,
  readOptions,
  readQueue,
  type LockEntry,
  type LockInfo,
  type LockOptions,
  type LockWaiter,
} from "./replies.ts";
import { Requester, type RequestOptions } from "./requester.ts";
import { Semaphore } from "./semaphore.ts";
import { runWhileHeld } from "./run-while-held.ts";
import { WaitLines } from "./wait-line.ts";
import { watch, type LockState, type WatchOptions } from "./watch.ts";

/** Which locks to list. */
export interface ListOptions {
  /** Only keys that match this glob pattern. @default all */
  readonly match?: string;
  /** Only locks that this owner holds or waits for, or one of these by `which`. @default all */
  readonly owner?: string;
  /** Only locks that are held, or that are waited for; with `owner`, by that owner. @default "all" */
  readonly which?: "all" | "held" | "queued";
  /** How many locks the cluster looks at in one step. @default 1000 */
  readonly count?: number;
}

const LIST_COUNT = 1000;
const QUEUE_COUNT = 100;

/** Made by `createClient`. */
export class Client implements AsyncDisposable {
  readonly #tools: Tools;
  readonly #background = new Set<Promise<unknown>>();
  readonly #abort = new AbortController();
  #closing: Promise<void> | null = null;

  /** `clock` is for tests. */
  constructor(options: ClientOptions, clock: Clock = BOOTTIME) {
    const settings = clientSettings(options);
    // As many listen as there are requests that wait.
    setMaxListeners(0, this.#abort.signal);
    const dialer = new Dialer(settings, clock);
    const requester = new Requester(dialer);
    this.#tools = {
      settings,
      clock,
      dialer,
      requester,
      lines: new WaitLines(dialer),
      nodes: new NodeWatch(settings, requester),
      events: new EventSubscription(dialer),
      ledger: new HoldLedger(),
      holdings: new Set(),
      closing: this.#abort.signal,
      background: (work) => this.#inBackground(work),
    };
  }

  // --- acquiring ----------------------------------------------------------------------------------

  /**
   * Acquires a lock and keeps it until it is released.
   *
   * @throws NotAcquiredError when somebody else has it and `waitMs` is over; DeadlockError,
   * QueueFullError, WrongModeError, LimitDiffersError, RefusedError, UnavailableError. Then nothing is
   * held, and nothing waits.
   */
  async acquire(key: string, options: AcquireOptions = {}): Promise<Lock> {
    return new HeldLock(await this.#hold([key], options));
  }

  /** As {@link acquire} with mode `shared`: held together with other readers, never with a writer. */
  async shared(key: string, options: Omit<AcquireOptions, "mode"> = {}): Promise<Lock> {
    return this.acquire(key, { ...options, mode: "shared" });
  }

  /**
   * Acquires all of the keys or none, exclusive or shared. Cannot end in a deadlock with others that do
   * so, too. The loss of one is the loss of all: release them then as well, for the others are held until
   * their leases end.
   */
  async acquireAll(
    keys: readonly string[],
    options: Omit<AcquireOptions, "reentrant"> = {},
  ): Promise<LockSet> {
    return new HeldLockSet(await this.#hold([...new Set(keys)], options, { together: true }));
  }

  /**
   * Acquires the lock, works under it, releases it. The work has to end when `signal` is aborted; it is
   * waited for in any case.
   *
   * @returns what the work returned, also when the release then fails: the lock ends with its lease.
   * @throws what the work throws, whatever else happens; LockLostError when the lock was not held until
   * the end of the work, whose result is then lost; what {@link acquire} throws.
   */
  async withLock<T>(
    key: string,
    options: AcquireOptions,
    work: (lock: Lock, signal: LossSignal) => Promise<T>,
  ): Promise<T> {
    const holding = await this.#hold([key], options);
    const lock = new HeldLock(holding);
    return runWhileHeld(holding, async () => work(lock, lock.signal));
  }

  /** As {@link withLock} under all of the keys. */
  async withLocks<T>(
    keys: readonly string[],
    options: Omit<AcquireOptions, "reentrant">,
    work: (locks: LockSet, signal: LossSignal) => Promise<T>,
  ): Promise<T> {
    const holding = await this.#hold([...new Set(keys)], options, { together: true });
    const locks = new HeldLockSet(holding);
    return runWhileHeld(holding, async () => work(locks, locks.signal));
  }

  /** A lock that up to `limit` may hold at once; all its users give the same limit. */
  semaphore(key: string, limit: number): Semaphore {
    return new Semaphore(this, key, whole("limit", limit, { min: 1 }));
  }

  /** An election over `key`, to stand for and to look at. */
  elect(key: string, options: ElectionOptions): Election {
    return new Election(this.#tools, key, options, async (terms) => this.#hold([key], terms));
  }

  // --- looking ------------------------------------------------------------------------------------

  /** The state of a lock; null when nobody holds it or waits for it. */
  async info(key: string): Promise<LockInfo | null> {
    this.#checkOpen();
    return this.#tools.requester.info(key);
  }

  /** The first who wait for a lock, in the order in which they get it. `count` is 100 by default. */
  async queue(key: string, { count = QUEUE_COUNT } = {}): Promise<LockWaiter[]> {
    const args = ["LOCK.QUEUE", key, "COUNT", String(whole("count", count, { min: 1 }))];
    return readQueue(await this.#ask("inspecting", args));
  }

  /**
   * All locks of the database. A lock that exists from the first step to the last is not missed, but may come
   * twice.
   */
  async *list(options: ListOptions = {}): AsyncGenerator<LockEntry, void> {
    const { match, owner, which = "all", count = LIST_COUNT } = options;
    const filters = [
      ...(match === undefined ? [] : ["MATCH", match]),
      ...(owner === undefined ? [] : ["OWNER", owner]),
      ...(which === "all" ? [] : [which.toUpperCase()]),
      "COUNT",
      String(whole("count", count, { min: 1 })),
    ];
    let next = "0";
    do {
      const args = ["LOCK.LIST", "CURSOR", next, ...filters];
      const { cursor, locks } = readList(await this.#ask("listing", args, { keys: ["locks"] }));
      yield* locks;
      next = cursor;
    } while (next !== "0");
  }

  /** Returns the numbers of the databases that contain keys. */
  async databases(): Promise<number[]> {
    const text = String(await this.#ask("listing", ["INFO", "keyspace"]));
    return [...text.matchAll(/^db(\d+):/gm)]
      .map(([, db]) => Number(db))
      .filter((db) => db <= DATABASE_MAX);
  }

  /** Each state of a lock, the present one first, without end; ends by the signal, by throwing. */
  watch(key: string, options: WatchOptions = {}): AsyncGenerator<LockState, never> {
    this.#checkOpen();
    return watch(this.#tools, key, options);
  }

  /** True when a token is that of a present holder: for what a lock protects. */
  async check(key: string, token: bigint): Promise<boolean> {
    const args = ["LOCK.CHECK", key, String(token)];
    return readNumber("LOCK.CHECK", await this.#ask("checking", args)) === 1;
  }

  /** The options of a lock. */
  async options(key: string): Promise<LockOptions> {
    const reply = await this.#ask("inspecting", ["LOCK.GETOPTIONS", key]);
    return readOptions("LOCK.GETOPTIONS", reply);
  }

  // --- intervening --------------------------------------------------------------------------------

  /** Takes a lock away from whoever holds it; who waits is next. Returns from how many. */
  async break(key: string, options: InterveneOptions = {}): Promise<number> {
    this.#checkOpen();
    return intervene(this.#tools.requester, "LOCK.BREAK", key, options);
  }

  /** Asks whoever holds a lock to let go, which `revoked` of theirs tells. Returns how many. */
  async revoke(key: string, options: InterveneOptions = {}): Promise<number> {
    this.#checkOpen();
    return intervene(this.#tools.requester, "LOCK.REVOKE", key, options);
  }

  /** Sets options of a lock, at once and also for those who wait; 0 takes one away. */
  async setOptions(key: string, options: Partial<LockOptions>): Promise<void> {
    const { limit, policy, maxTtlMs, delayMs, maxWaiters } = options;
    const numbers = { LIMIT: limit, MAXTTL: maxTtlMs, DELAY: delayMs, MAXWAITERS: maxWaiters };
    const args = ["LOCK.SETOPTIONS", key];
    for (const [word, value] of Object.entries(numbers)) {
      if (value !== undefined) args.push(word, String(whole(word, value, { min: 0 })));
    }
    if (policy !== undefined) args.push("POLICY", policy.toUpperCase());
    await this.#ask("setting options of", args);
  }

  // --- the end ------------------------------------------------------------------------------------

  /**
   * Ends everything: signals of held locks are aborted with `client-closed`, the locks released, waits
   * withdrawn and rejected with `ClientClosedError`, connections closed. Nothing of the client keeps
   * the process alive afterwards.
   */
  async close(): Promise<void> {
    this.#closing ??= this.#closeAll();
    await this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #closeAll(): Promise<void> {
    const { holdings, lines, dialer } = this.#tools;
    this.#abort.abort(new ClientClosedError());
    await Promise.allSettled([...holdings].map(async (holding) => holding.closeDown()));
    // Withdrawals begin when the waits have heard of it.
    await new Promise((resolve) => setImmediate(resolve));
    while (this.#background.size > 0) await Promise.allSettled(this.#background);
    lines.close();
    dialer.close();
  }

  async #hold(
    keys: readonly string[],
    options: AcquireOptions,
    { together = false } = {},
  ): Promise<Holding> {
    if (keys.length === 0) throw new TypeError("acquireAll needs at least one key");
    this.#checkOpen();
    const request = { keys, together, settings: acquireSettings(options) };
    const answered = this.#tools.ledger.ask(request.settings.owner, keys);
    let holding: Holding;
    try {
      holding = new Holding(this.#tools, request, await acquire(this.#tools, request));
    } finally {
      // The ledger counts it in the same step in which the request ends.
      answered();
    }
    try {
      this.#checkOpen();
      await holding.proven();
      options.signal?.throwIfAborted();
      return holding;
    } catch (thrown) {
      this.#inBackground(holding.release());
      throw thrown;
    }
  }

  async #ask(verb: string, args: readonly string[], options?: RequestOptions): Promise<RawReply> {
    this.#checkOpen();
    return (await this.#tools.requester.send(verb, args, options)).reply;
  }

  #inBackground(work: Promise<unknown>): void {
    const settled = work.catch(() => undefined);
    this.#background.add(settled);
    void settled.then(() => this.#background.delete(settled));
  }

  #checkOpen(): void {
    if (this.#closing !== null) throw new ClientClosedError();
  }
}
