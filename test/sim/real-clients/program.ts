/** A program that uses the public API of `paxlock/client` at random, and reports what it believes it holds. */
import type { Prng } from "../../../src/base/prng.ts";
import type { Client } from "../../../src/client/client.ts";
import { pause, type Clock } from "../../../src/client/clock.ts";
import { PaxlockError, RefusedError, UnavailableError } from "../../../src/client/errors.ts";
import type { Lock, LockSet } from "../../../src/client/lock.ts";
import type { AcquireOptions } from "../../../src/client/options.ts";
import { Violation } from "../checkers/checker.ts";
import type { Tally } from "../tally.ts";
import type { Beliefs } from "./beliefs.ts";
import type { Scenario } from "./scenario.ts";

const LOCKS = ["a", "b"];
const [SEMAPHORE, ELECTION] = ["permits", "leader"];
export const KEYS = [...LOCKS, SEMAPHORE, ELECTION];

/** Outlasts the run, so a lock that is left behind with this lease is detected. */
const LONG_TTL_MS = 600_000;

/**
 * Expected errors: a rate limit, or a nested request whose outer hold has expired and fallen back to its shared hold.
 *
 * Allowed by typescript-client.md: "Retries until the time runs out, then throws RefusedError."
 * Allowed by locks.md: "If an upgraded reader's exclusive lease expires before its shared lease, it becomes a reader
 * again"
 * Allowed by locks.md: "A shared holder cannot re-enter in EXCLUSIVE mode."
 */
const EXPECTED_REFUSAL = /rejected: (QUOTA|ERR the owner shares the lock)/;

const GIVEN_UP = new Error("the program has given up");

export interface ProgramWorld {
  readonly scenario: Scenario;
  readonly beliefs: Beliefs;
  readonly tally: Tally;
  /** Aborted when the faults have stopped. */
  readonly ending: AbortSignal;
  /** Breaks the lock soon, if this run has breaks. */
  aimBreak(key: string): void;
  log(text: () => string): void;
}

export class Program {
  readonly name: string;
  /** The program's pending operation, or null after the program has ended. */
  doing: string | null = "starting";
  readonly #world: ProgramWorld;
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #random: Prng;

  constructor(
    world: ProgramWorld,
    name: string,
    { client, clock, random }: { client: Client; clock: Clock; random: Prng },
  ) {
    this.name = name;
    this.#world = world;
    this.#client = client;
    this.#clock = clock;
    this.#random = random;
  }

  async run(): Promise<void> {
    while (!this.#world.ending.aborted) {
      const drawn = this.#random.below(10);
      if (drawn === 0) await this.#lead();
      else if (drawn === 1) await this.#holdAll();
      else await this.#hold(drawn === 2 ? SEMAPHORE : this.#random.pick(LOCKS));
      if (this.#random.chance(1, 2)) await this.#sleep(30);
    }
    this.doing = null;
  }

  async observe(): Promise<void> {
    const { ending: signal, tally } = this.#world;
    const election = this.#client.elect(ELECTION, { candidate: "", outlastOutages: true });
    let epoch = 0n;
    this.doing = "observing";
    try {
      for await (const leader of election.observe({ signal })) {
        if (leader === null) continue;
        if (leader.epoch <= epoch) throw new Violation("epochs increase", `${leader.epoch}`);
        ({ epoch } = leader);
        tally.add("client leaders observed");
      }
    } catch (thrown) {
      if (thrown !== signal.reason) throw thrown;
    }
    this.doing = null;
  }

  async #hold(key: string): Promise<void> {
    const random = this.#random;
    const permits = { permits: random.between(1, 2), limit: 3 };
    const mode =
      key === SEMAPHORE ? permits : random.pick(["exclusive", "shared", "shared"] as const);
    const terms = this.#drawTerms();
    const reentrant = terms.bind !== true && random.chance(1, 3);
    const options = { ...terms, mode, reentrant };
    const lock = await this.#acquire(key, options);
    if (lock === null) return;
    if (random.chance(1, terms.bind === true ? 3 : 12)) this.#world.aimBreak(key);
    let { ttlMs = 0 } = terms;
    for (let steps = random.below(5); steps > 0 && !lock.signal.aborted; steps -= 1) {
      const drawn = random.below(6);
      if (drawn === 1) {
        const wanted = this.#drawTtl();
        // If the renewal fails, either lease may apply.
        ttlMs = Math.max(ttlMs, wanted);
        await this.#try(`renewing ${key} for ${wanted} ms`, async () => lock.renew(wanted));
      } else if (drawn === 2 && reentrant) {
        const inner = await this.#acquire(key, { ...options, mode: lock.mode, waitMs: 0 });
        if (inner !== null) await this.#sleep(40).then(async () => this.#release(inner));
      } else if (drawn >= 2 && key !== SEMAPHORE && terms.bind !== true) {
        await this.#changeMode(lock);
        if (lock.remainingMs === 0) break;
      }
      await this.#sleep(random.pick([10, 40, 250]), lock.signal);
    }
    if (terms.maxHoldMs !== undefined && random.chance(1, 3)) {
      this.doing = `waiting for the end of the maximum hold of ${key}`;
      await pause(this.#clock, LONG_TTL_MS, lock.signal);
      // A hung program never releases its lock, which must then expire.
      if (ttlMs < LONG_TTL_MS && terms.owner === undefined) return;
    }
    const isNoticed = terms.bind === true || ttlMs < LONG_TTL_MS;
    if (isNoticed && this.#world.beliefs.isBroken(key, lock.token)) {
      this.doing = `waiting for the signal of the broken lock ${key}`;
      await pause(this.#clock, LONG_TTL_MS, lock.signal);
    }
    if (!lock.signal.aborted || reentrant || random.chance(1, 3)) {
      await this.#release(lock);
      return;
    }
    // The owner tries again immediately, and releases the lost lock only afterwards.
    // A lost lock may still have a long lease on the server, so a new owner would wait for the program's own hold.
    const owner = ttlMs === LONG_TTL_MS ? { owner: lock.owner } : {};
    const next = await this.#acquire(key, { ...options, ...owner });
    await this.#release(lock);
    if (next !== null) await this.#sleep(100).then(async () => this.#release(next));
  }

  async #changeMode(lock: Lock): Promise<void> {
    const { key } = lock;
    if (lock.mode === "shared") {
      const options = this.#drawWait();
      await this.#try(`upgrading ${key}`, async () => {
        await lock.upgrade(options);
        this.#world.tally.add("client upgrades");
        // A delayed shared request is most dangerous after the suspended shared hold has expired.
        if (this.#random.chance(1, 3)) await this.#sleep(800, lock.signal);
        await this.#checkMode(lock);
      });
      return;
    }
    await this.#try(`downgrading ${key}`, async () => {
      await lock.downgrade();
      this.#world.tally.add("client downgrades");
      await this.#checkMode(lock);
    });
  }

  async #checkMode({ key, mode, token }: Lock): Promise<void> {
    const info = await this.#client.info(key);
    if (info?.holders.some((holder) => holder.token === token) === true && info.mode !== mode) {
      const what = `${this.name} holds ${key} as ${JSON.stringify(mode)}, but it is ${info.mode}`;
      throw new Violation("a lock has the mode that its program chose", what);
    }
  }

  async #holdAll(): Promise<void> {
    const options = this.#drawTerms();
    const locks = await this.#try("acquiring all", async () =>
      this.#client.acquireAll(LOCKS, options),
    );
    if (locks === null) return;
    for (const [key, token] of locks.tokens) this.#believe(key, locks, () => token, options);
    await this.#sleep(100, locks.signal);
    await this.#release(locks);
  }

  async #lead(): Promise<void> {
    const options = { candidate: this.name, ttlMs: 300, outlastOutages: true };
    const election = this.#client.elect(ELECTION, options);
    this.doing = "campaigning";
    const leadership = await election.campaign();
    this.#believe(ELECTION, leadership, () => leadership.epoch);
    await this.#sleep(200, leadership.signal);
    await this.#try("resigning", async () => leadership.resign());
  }

  async #acquire(key: string, options: AcquireOptions): Promise<Lock | null> {
    const doing = `acquiring ${key} ${JSON.stringify(options)}`;
    const lock = await this.#try(doing, async () => this.#client.acquire(key, options));
    if (lock !== null) this.#believe(key, lock, () => lock.token, options);
    return lock;
  }

  async #release(lock: Lock | LockSet): Promise<void> {
    if (lock.signal.aborted) this.#world.tally.add("client locks lost");
    if (lock.signal.reason?.reason === "max-hold") this.#world.tally.add("client maximum holds");
    await this.#try("releasing", async () => lock.release());
  }

  #believe(
    key: string,
    held: { remainingMs: number; mode?: Lock["mode"] },
    token: () => bigint,
    { maxHoldMs = Infinity }: AcquireOptions = {},
  ): void {
    const limitMs = this.#clock.nowMs() + maxHoldMs;
    this.#world.tally.add("client locks");
    this.#world.beliefs.add({
      ...{ program: this.name, key, token },
      mode: () => held.mode ?? "exclusive",
      remainingMs: () => held.remainingMs,
      allowedMs: () => limitMs - this.#clock.nowMs(),
    });
  }

  /** Returns null if the call fails with an error that the faults of this run explain. */
  async #try<T>(doing: string, call: () => Promise<T>): Promise<T | null> {
    const { scenario, tally } = this.#world;
    this.doing = doing;
    this.#world.log(() => `${this.name} is ${doing}`);
    try {
      return await call();
    } catch (thrown) {
      this.#world.log(() => `${this.name} fails: ${String(thrown)}`);
      if (thrown === GIVEN_UP) tally.add("client requests cancelled");
      else if (!(thrown instanceof PaxlockError)) throw thrown;
      const isRefused = thrown instanceof RefusedError && !EXPECTED_REFUSAL.test(thrown.message);
      // A short wait or release may end in the middle of a restart.
      // Allowed by guarantees.md: "Requests wait up to --request-timeout (5 seconds) while the followers elect a new
      // leader."
      const mustSucceed = scenario.theme === "restarts" && doing.includes('"waitMs":null');
      if (isRefused || (mustSucceed && thrown instanceof UnavailableError)) {
        throw new Violation("a request fails only for a reason", `${doing}: ${String(thrown)}`);
      }
      return null;
    }
  }

  #drawTerms(): AcquireOptions {
    const random = this.#random;
    const bind = random.chance(1, 5);
    const isNamed = random.chance(2, 3);
    const isLimited = this.#world.scenario.limitsHolds && random.chance(1, 3);
    return {
      ...this.#drawWait(),
      ...(isNamed ? { owner: this.name } : {}),
      ttlMs: bind && random.chance(2, 3) ? 0 : this.#drawTtl(),
      bind,
      ...(isLimited ? { maxHoldMs: random.pick([20, 100, 500]) } : {}),
    };
  }

  #drawWait(): { waitMs: number; signal?: AbortSignal } {
    const random = this.#random;
    const waitMs = random.pick([0, 0, 60, 400, Infinity]);
    if (!random.chance(1, 5)) return { waitMs };
    const stop = new AbortController();
    this.#clock.after(random.pick([1, 3, 30, 200]), () => stop.abort(GIVEN_UP));
    return { waitMs, signal: stop.signal };
  }

  /**
   * Picks a lease. Very long ones need numbered requests: otherwise a delayed request can leave a lock behind until it
   * expires.
   */
  #drawTtl(): number {
    return this.#random.pick([150, 400, LONG_TTL_MS]);
  }

  async #sleep(mostMs: number, signal?: AbortSignal): Promise<void> {
    await pause(this.#clock, this.#random.between(1, mostMs), signal);
  }
}
