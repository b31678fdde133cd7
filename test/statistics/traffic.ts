/** Applications that use one node in virtual time, while it watches their locks. */
import type { Reply } from "../../src/base/reply.ts";
import { LockWatch } from "../../src/cluster/status/lock-watch.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import type { NodeContext } from "../../src/router/node-context.ts";
import { ClientAddresses } from "../../src/server/diagnostics/client-addresses.ts";
import type { LockReport } from "../../src/statistics/contended-lock.ts";
import type { LockName } from "../../src/statistics/contended-locks.ts";
import { commandOf } from "../machine/locks/command-rig.ts";
import { asking, releasing, renewing } from "../machine/locks/lock-rig.ts";
import { rowsOf, StatisticsRig } from "./statistics-rig.ts";

/** Yields the milliseconds for which it sleeps. */
export type Program = Generator<number, void>;

const STEP_MS = 50;
export const MINUTE_MS = 60_000;

export class Traffic {
  readonly rig: StatisticsRig;
  readonly #addresses = new ClientAddresses();
  readonly #watch: LockWatch;
  readonly #programs = new Map<Program, number>();
  #clients = 0;

  constructor(rig = new StatisticsRig(0)) {
    this.rig = rig;
    const { inspect } = rig.machine;
    const group = {
      ...{ id: 0, leads: true, summary: { level: FEATURE_LEVEL } },
      lockSummary: (name: LockName) => inspect.lockSummary(name, rig.nowMs),
      someQueuedLocks: () => inspect.someQueuedLocks(rig.nowMs - 1_000),
    };
    const context = {
      ...{ self: 1, members: [], hosted: [group], group: () => group },
      routes: { groupOf: () => 0 },
      clock: { monotonicMs: () => rig.nowMs },
      scheduler: { after: () => () => undefined },
    } as unknown as NodeContext;
    const ask = (): never => {
      throw new Error("there is no other node");
    };
    this.#watch = new LockWatch(context, ask, rig.collector);
    this.#watch.connectionOf = (address) => this.#addresses.stateOf(address, rig.nowMs);
  }

  connect(): Client {
    const address = `10.0.0.1:${(this.#clients += 1)}`;
    this.#addresses.opened(address);
    return {
      address,
      send: (command) =>
        this.rig.from(address, typeof command === "string" ? commandOf(command) : command),
      close: () => this.#addresses.closed(address, this.rig.nowMs),
    };
  }

  start(...programs: readonly Program[]): this {
    for (const program of programs) this.#programs.set(program, 0);
    return this;
  }

  pass(ms: number): this {
    const { rig } = this;
    for (let left = ms; left > 0; left -= STEP_MS) {
      rig.pass(STEP_MS);
      for (const [program, atMs] of this.#programs) {
        if (atMs > rig.nowMs) continue;
        const step = program.next();
        if (step.done === true) this.#programs.delete(program);
        else this.#programs.set(program, rig.nowMs + step.value);
      }
      if (rig.nowMs % 1_000 !== 0) continue;
      rig.apply();
      [rig.events, rig.outcomes] = [[], []];
      this.#watch.tick();
    }
    return this;
  }

  get locks(): LockReport[] {
    return rowsOf(this.rig.collector).flatMap(({ locks = [] }) => locks);
  }

  get warnings(): string[] {
    return this.locks.flatMap(({ key, warning }) => (warning ? `${key} ${warning}` : []));
  }
}

export interface Client {
  readonly address: string;
  send(command: string | Operation): Reply;
  close(): void;
}

let owners = 0;

/** Retries with the same owner, as lock libraries do. */
export function* poll(client: Client, key: string, leaseMs = 10 * MINUTE_MS): Program {
  const owner = `owner-${(owners += 1)}`;
  while (client.send(`set ${key} ${owner} nx px ${leaseMs}`) === null) yield 200;
}

export function* job(client: Client, key: string, workMs = 100): Program {
  yield* poll(client, key);
  yield workMs;
  client.send(`del ${key}`);
}

export function* repeat(times: number, once: (round: number) => Program): Program {
  for (let round = 0; round < times; round += 1) yield* once(round);
}

function* keepRenewing(client: Client, key: string, times = Infinity): Program {
  for (let round = 0; round < times; round += 1) {
    yield 10_000;
    client.send(`pexpire ${key} 30000`);
  }
}

/** Starts 30 ordinary jobs on `invoice:*`, and lets them finish. */
export function warmedUp(): Traffic {
  const traffic = new Traffic();
  const client = traffic.connect();
  return traffic.start(repeat(30, (id) => job(client, `invoice:${id}`))).pass(5_000);
}

export const STUCK_KEY = "invoice:4711";

const pollers = (traffic: Traffic): Program[] =>
  [1, 2, 3].map(() => job(traffic.connect(), STUCK_KEY));

/** Each starts an incident on {@link STUCK_KEY}, and returns a client that holds that lock. */
export const INCIDENTS = {
  crashed: (traffic: Traffic): Client => {
    const holder = traffic.connect();
    holder.send(`set ${STUCK_KEY} secret nx px ${2 * 60 * MINUTE_MS}`);
    holder.close();
    traffic.start(...pollers(traffic));
    return holder;
  },
  hung: (traffic: Traffic): Client => {
    const holder = traffic.connect();
    holder.send(`set ${STUCK_KEY} secret nx px 30000`);
    traffic.start(keepRenewing(holder, STUCK_KEY), ...pollers(traffic));
    return holder;
  },
  hot: (traffic: Traffic): Client => {
    const shared = traffic.connect();
    for (let worker = 0; worker < 8; worker += 1)
      traffic.start(repeat(Infinity, () => job(shared, STUCK_KEY, 300)));
    return shared;
  },
};

function* pollingCandidate(client: Client, key: string, terms: readonly number[]): Program {
  for (const renewals of terms) {
    yield* poll(client, key, 30_000);
    yield* keepRenewing(client, key, renewals);
    client.send(`del ${key}`);
    yield 1_000;
  }
}

/** The leader resigns after `termMs`. A standby waits for `waitMs`, and then asks again. */
function* queuedCandidate(traffic: Traffic, key: string, termMs: number, waitMs: number): Program {
  const client = traffic.connect();
  const owner = `candidate-${client.address}`;
  let [askedAtMs, heldMs] = [-Infinity, 0];
  for (; ; yield 3_000) {
    const { nowMs } = traffic.rig;
    if (!traffic.rig.holders(key, "owner").includes(owner)) {
      if (nowMs - askedAtMs <= waitMs) continue;
      client.send(asking(key, owner, { ttlMs: 10_000, waitMs, address: client.address }));
      askedAtMs = nowMs;
    } else if ((heldMs += 3_000) < termMs) client.send(renewing(key, owner, 10_000));
    else {
      client.send(releasing(key, owner));
      [askedAtMs, heldMs] = [-Infinity, 0];
    }
  }
}

/** Runs a request on a connection of its own, as PHP does. */
export function once(traffic: Traffic, ...commands: readonly string[]): void {
  const client = traffic.connect();
  for (const command of commands) client.send(command);
  client.close();
}

export function* every(ms: number, action: (round: number) => unknown): Program {
  for (let round = 0; ; round += 1) {
    action(round);
    yield ms;
  }
}

export const JOB_KEY = "job-lock:default:sendInvoices";

export interface Schedule {
  readonly everyMs: number;
  readonly atLeastMs: number;
  readonly atMostMs: number;
  /** ShedLock up to 6.6 ends a run with a new value. */
  readonly isOld?: boolean;
  /** The holder of this run dies. */
  readonly crashingRun?: number;
}

/** Runs a job of 100 ms on two instances, as ShedLock does. They are deployed anew after each run. */
export function scheduledJob(traffic: Traffic, schedule: Schedule, key = JOB_KEY): Program {
  const { everyMs, atLeastMs, atMostMs, isOld = false, crashingRun } = schedule;
  const value = () => `ADDED:${new Date(traffic.rig.nowMs).toISOString()}@host-${(owners += 1)}`;
  let runs = 0;
  function* instance(): Program {
    const [client, owner] = [traffic.connect(), value()];
    if (client.send(`set ${key} ${owner} nx px ${atMostMs}`) !== null && runs++ !== crashingRun) {
      yield 100;
      // The request takes a millisecond to arrive.
      client.send(`set ${key} ${isOld ? value() : owner} xx px ${atLeastMs - 99}`);
    }
    client.close();
  }
  return every(everyMs, () => traffic.start(instance(), instance()));
}

/** Locks, elections, caches, idempotency keys and scheduled jobs, none of which has a problem. */
export function healthy(): Traffic {
  const traffic = new Traffic();
  const [web, other] = [traffic.connect(), traffic.connect()];
  for (let candidate = 0; candidate < 3; candidate += 1) {
    traffic.start(
      // A deployment moves this leadership six times, and then it stays.
      pollingCandidate(traffic.connect(), "scheduler", [1, 1, Infinity]),
      queuedCandidate(traffic, "rotating-leader", 4 * MINUTE_MS, 60 * MINUTE_MS),
      queuedCandidate(traffic, "steady-leader", Infinity, 45_000),
      every(MINUTE_MS, () => once(traffic, `set job-lock:mail host-${candidate} nx px 50000`)),
    );
  }
  return traffic.start(
    repeat(Infinity, (round) => job(web, `order:${round % 50}`, 200)),
    repeat(Infinity, (round) => job(other, `order:${round % 37}`, 300)),
    every(1_000, (round) => {
      // A cache with SET, one with SET NX, and one-time codes.
      web.send(`set page:${round % 90} html-${round} px 60000`);
      web.send(`set price:${round % 7} ${round} nx px 100000`);
      web.send(`set code:${round} 123456 px 2000`);
      if (round % 5 !== 0) web.send(`del code:${round} page:${(round * 7) % 100}`);
      if (round % 97 === 0) web.send(`del price:${round % 9}`);
      // Idempotency keys. One request keeps being repeated, and some fail.
      once(
        traffic,
        `set payment:${round} started nx px 900000`,
        `set payment:${round} paid keepttl`,
      );
      once(traffic, "set payment:1 started nx px 900000");
      once(traffic, `set webhook:${round} ${round} nx px 300000`);
      if (round % 10 === 0) other.send(`del webhook:${round}`);
      once(traffic, "set webhook:1 again nx px 300000");
      // A throttle.
      once(traffic, "set digest-sent 1 nx px 600000");
    }),
    // A key that suppresses duplicate jobs until the queued one starts.
    every(200, (round) =>
      web.send(round % 25 === 24 ? "del reindex" : "set reindex 1 nx px 60000"),
    ),
  );
}
