/**
 * Lets two copies of each library compete for its kinds of locks. The test process is the witness: a job counts as a
 * holder from the report of its grant until just before it is asked to release.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Driver } from "../sdk/driver.ts";
import { attempt, newName, type Kind } from "../without-agent/programs.ts";

/** The holders get the lock first. The rivals then ask for it in the other process. */
interface Contest {
  readonly holders: readonly Kind[];
  readonly rivals: readonly Kind[];
}

const MUTEX: Contest = { holders: ["mutex"], rivals: ["mutex"] };
const CONTESTS: Readonly<Record<string, readonly Contest[]>> = {
  Redisson: [
    MUTEX,
    { holders: ["fair"], rivals: ["fair", "fair"] },
    { holders: ["read", "read"], rivals: ["write"] },
    { holders: ["write"], rivals: ["read", "read"] },
    { holders: ["semaphore", "semaphore"], rivals: ["semaphore"] },
  ],
};

const PERMITS = 2;
const BRIEF_MS = 25;
const RETRY_MS = 100;
/** A waiter of Redisson that misses an unlock message tries again when the lease ends, after 20 to 30 seconds. */
const STRANDED_MS = 15_000;
/** ShedLock and redlock give up on a lock that stays taken. */
const GAVE_UP = /lock taken$|unable to achieve a quorum|Exceeded \d+ attempts to lock/;

/** One key, which all rounds of a contest use. */
interface Lane extends Contest {
  readonly name: string;
  readonly drivers: [Driver, Driver];
  readonly inside: Kind[];
}

interface Hold {
  /** Resolves after the library's unlock. */
  release(): Promise<void>;
}

export class Contests {
  readonly problems: string[] = [];
  readonly #pairs: readonly (readonly [Driver, Driver])[];
  #grants = 0;

  /** Each pair has two processes of one library. */
  constructor(pairs: readonly (readonly [Driver, Driver])[]) {
    this.#pairs = pairs;
  }

  get grants(): number {
    return this.#grants;
  }

  /** Returns a function that keeps one lock of each kind held and awaited during an event. Each call uses the same keys. */
  spanning(): (event: () => Promise<void>) => Promise<void> {
    const lanes = this.#newLanes();
    return async (event) => {
      const rounds = await Promise.all(lanes.map(async (lane) => this.#begin(lane)));
      await event();
      await Promise.all(rounds.map(async (finish) => finish()));
    };
  }

  /** Keeps handing over one lock of each kind during `event`. */
  async busy(event: () => Promise<void>): Promise<void> {
    const over = new AbortController();
    const repeat = async (lane: Lane): Promise<void> => {
      while (!over.signal.aborted) {
        const finish = await this.#begin(lane);
        await sleep(RETRY_MS);
        await finish();
      }
    };
    const tasks = [event(), ...this.#newLanes().map(repeat)];
    await Promise.all(tasks.map(async (task) => task.finally(() => over.abort())));
  }

  #newLanes(): Lane[] {
    return this.#pairs.flatMap(([one, other]) =>
      (CONTESTS[one.language] ?? [MUTEX]).map((contest): Lane => ({
        ...contest,
        name: newName(one),
        drivers: [one, other],
        inside: [],
      })),
    );
  }

  /** Resolves when the holders have the lock. The result releases it, and waits until each rival has had it. */
  async #begin(lane: Lane): Promise<() => Promise<void>> {
    const [one, other] = lane.drivers.reverse() as [Driver, Driver];
    const holds = await this.#inTime(
      lane,
      "did not get a free lock",
      Promise.all(lane.holders.map(async (kind) => this.#acquire(lane, one, kind))),
    );
    const rivals = lane.rivals.map((kind) => {
      let serve = (): void => undefined;
      const served = new Promise<void>((resolve) => (serve = resolve));
      const done = this.#acquire(lane, other, kind, serve).then(async (hold) => {
        await sleep(BRIEF_MS);
        await hold.release();
      });
      // The round reports a failure when it finishes.
      done.catch(serve);
      return { served, done };
    });
    return async () => {
      await Promise.all(holds.map(async (hold) => hold.release()));
      await this.#inTime(
        lane,
        "a waiter was stranded",
        Promise.all(rivals.map(({ served }) => served)),
      );
      await Promise.all(rivals.map(async ({ done }) => done));
    };
  }

  /**
   * `serve` is called at the grant, or when a writer's unlock message reaches a reader. Redisson ignores that message
   * unless the reader's thread is already asleep, also with Redis.
   */
  async #acquire(lane: Lane, driver: Driver, kind: Kind, serve?: () => void): Promise<Hold> {
    const { job } = attempt(driver, kind, lane.name);
    let grant = (): void => undefined;
    const granted = new Promise<null>((resolve) => (grant = () => resolve(null)));
    const ended = new Promise<string>((resolve) => {
      driver.listen(job, (event, detail) => {
        if (event === "ended") return resolve(detail);
        serve?.();
        if (event !== "granted") return;
        this.#enter(lane, kind);
        grant();
      });
    });
    const refusal = await Promise.race([granted, ended]);
    if (refusal !== null) {
      if (serve === undefined || !GAVE_UP.test(refusal))
        throw new Error(`${lane.name}: ${kind} was not acquired: ${refusal}`);
      await sleep(RETRY_MS);
      return this.#acquire(lane, driver, kind, serve);
    }
    const release = async (): Promise<void> => {
      lane.inside.splice(lane.inside.indexOf(kind), 1);
      driver.send(`release ${job.name}`);
      const ending = await ended;
      if (ending !== "released") this.problems.push(`${lane.name}: ${kind} ended with ${ending}`);
    };
    return { release };
  }

  #enter({ name, inside }: Lane, kind: Kind): void {
    this.#grants += 1;
    inside.push(kind);
    const most = kind === "semaphore" ? PERMITS : 1;
    if (inside.length > most && inside.some((each) => each !== "read"))
      this.problems.push(`${name}: held at once by ${inside.join(", ")}`);
  }

  async #inTime<T>({ name, holders }: Lane, problem: string, result: Promise<T>): Promise<T> {
    const over = new AbortController();
    const late = sleep(STRANDED_MS, null, { signal: over.signal }).then(() => {
      throw new Error(`${name} (${holders.join()}): ${problem}`);
    });
    return Promise.race([result, late]).finally(() => over.abort());
  }
}
