/** Keeps every kind of lock of each recipe busy, on keys that are reused, and records what goes wrong. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Redis } from "ioredis";
import type { Driver, Job } from "../sdk/driver.ts";
import { until } from "../support/until.ts";
import { attempt, LEASE_MS, nameAtEachNode, newName, type Kind } from "./programs.ts";

/** The jobs that compete for one key in each round. */
type Round = readonly Kind[];

const PERMITS = 2;
const SEMAPHORE: Round = ["semaphore", "semaphore", "semaphore"];
const ROUNDS: Readonly<Record<string, readonly Round[]>> = {
  "redis-semaphore": [SEMAPHORE],
  Redisson: [SEMAPHORE, ["reentrant", "reentrant"], ["fair", "fair"], ["read", "write", "read"]],
  Spring: [["reentrant", "reentrant"]],
};
/** One recipe for each connection that accepts arbitrary commands. */
const COUNTING = /^(redlock5(-cluster)?|HAProxy#\d|node-redis|redis-py|Redisson)$/;
/** Leaves CPU time for the nodes. The counters make sure that a request is always in flight. */
const PAUSE_MS = 100;
/** Keeps all lanes together below the manual's RATE, also on a fast machine. */
const LIMITED_ROUNDS_PER_SECOND = 50;

interface Lane {
  readonly driver: Driver;
  readonly name: string;
  readonly round: Round;
}

/** Redisson's semaphore is a counter without a lease, which a crash may corrupt. */
function isCounted({ driver, round }: Lane): boolean {
  return driver.language === "Redisson" && round === SEMAPHORE;
}

function areCompatible(inside: Round): boolean {
  return inside.every(
    (kind) => kind === "read" || inside.length <= (kind === "semaphore" ? PERMITS : 1),
  );
}

export class Workload {
  readonly #drivers: readonly Driver[];
  readonly #observer: Redis;
  readonly #lanes: readonly Lane[];
  readonly #problems: string[] = [];

  constructor(drivers: readonly Driver[], observer: Redis) {
    this.#drivers = drivers;
    this.#observer = observer;
    this.#lanes = drivers.flatMap((driver) =>
      [["mutex", "mutex"] as const, ...(ROUNDS[driver.language] ?? [])].map((round) => ({
        driver,
        round,
        name: newName(driver),
      })),
    );
  }

  /** Returns the problems. No call may fail or run twice, and each lock must be free after its last unlock. */
  async duringPlannedWork(work: () => Promise<unknown>): Promise<string[]> {
    const counters = this.#drivers
      .filter(({ language }) => COUNTING.test(language))
      .flatMap((driver) =>
        nameAtEachNode(driver).map((name) => attempt(driver, "counter", name).job),
      );
    for (const job of counters) await job.until("granted");
    await this.#during(work, this.#lanes, async (lane) => this.#playStrictly(lane));
    for (const job of counters) {
      const ending = await job.end();
      if (ending !== "released") this.#problems.push(`counter ${job.name}: ${ending}`);
    }
    return this.#problems.splice(0);
  }

  /** Like {@link duringPlannedWork}, within a tenant's RATE, and without the counters and semaphores that LEASE forbids. */
  async withLeasesOnly(work: () => Promise<unknown>): Promise<string[]> {
    const lanes = this.#lanes.filter((lane) => !isCounted(lane));
    const pauseMs = Math.max(PAUSE_MS, (1000 * lanes.length) / LIMITED_ROUNDS_PER_SECOND);
    await this.#during(work, lanes, async (lane) => this.#playStrictly(lane), pauseMs);
    return this.#problems.splice(0);
  }

  /** Returns the problems. Calls may fail and leave a lock to expire, but holders must still exclude each other. */
  async duringFault(fault: () => Promise<unknown>): Promise<string[]> {
    const lanes = this.#lanes.filter((lane) => !isCounted(lane));
    await this.#during(fault, lanes, async (lane) => {
      const { key } = await this.#play(lane);
      // A failover extends leases.
      await until(`${key} expires`, async () => this.#isFree(lane, key), 2 * LEASE_MS);
    });
    return this.#problems.splice(0);
  }

  async #during(
    event: () => Promise<unknown>,
    lanes: readonly Lane[],
    play: (lane: Lane) => Promise<void>,
    pauseMs = PAUSE_MS,
  ): Promise<void> {
    const over = new AbortController();
    const busy = new Set(lanes);
    const repeat = async (lane: Lane): Promise<void> => {
      for (; !over.signal.aborted; await sleep(pauseMs)) await play(lane);
      await this.#playStrictly(lane);
    };
    for (const lane of lanes) {
      void repeat(lane)
        .catch((thrown: unknown) => this.#report(lane, String(thrown)))
        .finally(() => busy.delete(lane));
    }
    await event().finally(() => over.abort());
    await until(
      () =>
        `the jobs of ${[...busy].map(({ name, round }) => `${name} (${round[0]})`).join(", ")} end`,
      () => busy.size === 0,
    );
  }

  async #playStrictly(lane: Lane): Promise<void> {
    const startMs = performance.now();
    const { key, endings, servedAtMs } = await this.#play(lane);
    // Redisson's fair lock can miss the unlock message.
    const leases = lane.round.includes("fair") ? 2 : 1;
    const limitMs = startMs + 0.9 * leases * LEASE_MS;
    if (servedAtMs > limitMs) this.#report(lane, "waited for a lease");
    else if (performance.now() > limitMs)
      console.log(`summary: ${lane.name}: Redisson received an unlock message and ignored it`);
    // ShedLock does not wait for a lock.
    if (
      !endings.includes("released") ||
      !endings.every((ending) => /^released$|lock taken$/.test(ending))
    ) {
      this.#report(lane, endings.join("; "));
    }
    if (!(await this.#isFree(lane, key))) throw new Error("not free after its last unlock");
  }

  /**
   * A job is served when it ends, or when the writer's unlock message for it reaches the library. Redisson ignores that
   * message unless the reader's thread is already asleep, also with Redis.
   */
  async #play(lane: Lane): Promise<{ key: string; endings: string[]; servedAtMs: number }> {
    const { driver, name, round } = lane;
    const inside: Kind[] = [];
    const servedAtMs = new Map<Job, number>();
    const jobs = round.map((kind) => ({ kind, ...attempt(driver, kind, name) }));
    const endings = jobs.map(
      async ({ kind, job }) =>
        new Promise<string>((resolve) => {
          driver.listen(job, (event, detail) => {
            if ((event === "ended" || event === "notified") && !servedAtMs.has(job))
              servedAtMs.set(job, performance.now());
            if (event === "ended") resolve(detail);
            if (event !== "granted") return;
            inside.push(kind);
            if (!areCompatible(inside)) this.#report(lane, `held at once by ${inside.join(", ")}`);
            setTimeout(() => {
              inside.splice(inside.indexOf(kind), 1);
              driver.send(`release ${job.name}`);
            }, PAUSE_MS / 4);
          });
        }),
    );
    return {
      key: jobs[0]?.key ?? "",
      endings: await Promise.all(endings),
      servedAtMs: Math.max(...servedAtMs.values()),
    };
  }

  async #isFree(lane: Lane, key: string): Promise<boolean> {
    return isCounted(lane)
      ? Number(await this.#observer.get(key)) === PERMITS
      : (await this.#observer.exists(key)) === 0;
  }

  #report({ name, round }: Lane, problem: string): void {
    this.#problems.push(`${name} (${round[0]}): ${problem}`);
  }
}
