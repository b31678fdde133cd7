/**
 * Applications that stay within the manual's limits, each on a fixed schedule. The first two use real libraries. The
 * scripts of the next three do the same kind of work as Redisson's, so that the benchmark needs no Java.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { Semaphore } from "redis-semaphore";
import Redlock from "redlock5";
import { encodeCommand } from "../../test/support/resp-client.ts";
import type { HonestCounts } from "./results.ts";

/** Resolves to false if a lock was lost. `n` counts the calls. */
type Action = (n: number) => Promise<boolean>;

/** Prepares an application, and returns its actions with their numbers per second. */
type Application = (run: HonestRun) => Promise<readonly (readonly [number, Action])[]>;

const LEASE_MS = 6_000;
const ACQUIRE_ALL =
  "for _, key in ipairs(KEYS) do redis.call('hset', key, 'me', 1) redis.call('pexpire', key, ARGV[1]) end";
const RENEW_ALL = `local held = 0
  for _, key in ipairs(KEYS) do
    if redis.call('hexists', key, 'me') == 1 then held = held + redis.call('pexpire', key, ARGV[1]) end
  end
  return held`;

/** Passes the lock to the first waiter, moves the timeouts of the others, and queues the last holder again. */
const PASS_ON = `local next = redis.call('lpop', KEYS[1])
  if not next then return 0 end
  redis.call('rpush', KEYS[1], next)
  for _, waiter in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do redis.call('zincrby', KEYS[2], -1, waiter) end
  redis.call('pexpire', KEYS[1], ARGV[1])
  redis.call('pexpire', KEYS[2], ARGV[1])
  return 1`;
const JOIN_QUEUE =
  "for n = 1, 150 do redis.call('rpush', KEYS[1], 'thread:' .. n) end redis.call('pexpire', KEYS[1], ARGV[1])";

/** Each reader has a field and a key with its lease. */
const RENEW_READERS = `for n = 1, 600 do
    redis.call('hset', KEYS[1], n, 1)
    redis.call('set', '{' .. KEYS[1] .. '}' .. n, 1, 'px', ARGV[1])
  end
  return redis.call('pexpire', KEYS[1], ARGV[1])`;
const VISIT_READERS = `local held = 0
  for _, reader in ipairs(redis.call('hkeys', KEYS[1])) do
    if redis.call('pttl', '{' .. KEYS[1] .. '}' .. reader) > 0 then held = held + 1 end
  end
  redis.call('pexpire', KEYS[1], ARGV[1])
  return held`;

const DISCARDED = Buffer.alloc(64 * 1024);

const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

export const HONEST: ReadonlyMap<string, Application> = new Map<string, Application>([
  [
    "175 semaphore permits per second",
    async (run) => {
      const pair: Action = async (n) => {
        const options = { acquireAttemptsLimit: 1, refreshInterval: 0 };
        const permit = new Semaphore(run.client(n), `pool:${n % 20}`, 1_000, options);
        await permit.acquire();
        await permit.release();
        return true;
      };
      return [[175, pair]];
    },
  ],
  [
    "40 locks and 50 messages to 200 subscribers per second",
    async (run) => {
      await Promise.all(range(200).map(async () => run.subscribe("changes")));
      const redlock = new Redlock([run.client(0)], { retryCount: 0 });
      const pair: Action = async (n) => {
        await (await redlock.acquire([`order:${n}`], 10_000)).release();
        return true;
      };
      const publish: Action = async (n) => (await run.client(1).publish("changes", `${n}`)) >= 0;
      return [
        [40, pair],
        [50, publish],
      ];
    },
  ],
  [
    "watchdog of 5,000 locks",
    async (run) => {
      const batch = (n: number): string[] => range(100).map((key) => `{${n % 50}}:${key}`);
      const call = async (script: string, n: number): Promise<unknown> =>
        run.client(n).eval(script, 100, ...batch(n), LEASE_MS);
      await Promise.all(range(50).map(async (n) => call(ACQUIRE_ALL, n)));
      return [[(50 * 3_000) / LEASE_MS, async (n) => (await call(RENEW_ALL, n)) === 100]];
    },
  ],
  [
    "fair lock with 150 waiters",
    async (run) => {
      const call = async (script: string, n: number): Promise<unknown> =>
        run.client(n).eval(script, 2, "{report}queue", "{report}timeouts", LEASE_MS);
      await call(JOIN_QUEUE, 0);
      return [[10, async (n) => (await call(PASS_ON, n)) === 1]];
    },
  ],
  [
    "read lock with 600 readers",
    async (run) => {
      const call = async (script: string, n: number): Promise<unknown> =>
        run.client(n).eval(script, 1, "catalogue", LEASE_MS);
      await call(RENEW_READERS, 0);
      return [
        [10, async (n) => (await call(VISIT_READERS, n)) === 600],
        [3_000 / LEASE_MS, async (n) => (await call(RENEW_READERS, n)) === 1],
      ];
    },
  ],
  [
    "bursts of 200 acquisitions",
    async (run) => {
      const burst: Action = async (n) => {
        const take = async (key: number): Promise<unknown> =>
          run.client(n).set(`shard:${n}:${key}`, "me", "PX", 1_000, "NX");
        return (await Promise.all(range(200).map(take))).every((reply) => reply === "OK");
      };
      return [[0.5, burst]];
    },
  ],
]);

/** One application of one tenant, whose user has its name as password. */
export class HonestRun {
  readonly #ports: readonly number[];
  readonly #user: string;
  readonly #clients: readonly Redis[];
  readonly #closers: (() => void)[] = [];
  readonly #pending = new Set<Promise<void>>();
  #counts = { completed: 0, errors: 0, lostLocks: 0 };
  #isStopped = false;

  constructor(ports: readonly number[], user: string) {
    this.#ports = ports;
    this.#user = user;
    this.#clients = ports.map((port) =>
      new Redis({ host: "127.0.0.1", port, username: user, password: user }).on("error", () => {
        this.#counts.errors += 1;
      }),
    );
  }

  client(n: number): Redis {
    return this.#clients[n % this.#clients.length] as Redis;
  }

  async subscribe(channel: string): Promise<void> {
    // Reading into one buffer keeps 10,000 messages per second from delaying the measurements in this process.
    const onread = { buffer: DISCARDED, callback: () => (socket.emit("read"), true) };
    const socket: Socket = connect({ host: "127.0.0.1", port: this.#ports[0] ?? 0, onread });
    this.#closers.push(() => socket.destroy());
    socket.on("error", () => undefined);
    socket.on("close", () => (this.#counts.errors += this.#isStopped ? 0 : 1));
    socket.write(
      encodeCommand(["AUTH", this.#user, this.#user]) + encodeCommand(["SUBSCRIBE", channel]),
    );
    await once(socket, "read");
  }

  async start(application: Application): Promise<void> {
    await Promise.all(this.#clients.map(async (client) => client.ping()));
    for (const [perSecond, action] of await application(this)) void this.#repeat(perSecond, action);
  }

  /** Returns what has happened since the last call. */
  takeCounts(): HonestCounts {
    const counts = this.#counts;
    this.#counts = { completed: 0, errors: 0, lostLocks: 0 };
    return counts;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#pending);
    for (const close of this.#closers) close();
    for (const client of this.#clients) client.disconnect();
  }

  async #repeat(perSecond: number, action: Action): Promise<void> {
    const startMs = performance.now();
    for (let n = 0; ; n += 1) {
      const waitMs = startMs + (1_000 * n) / perSecond - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      if (this.#isStopped) return;
      const done: Promise<void> = action(n)
        .then(
          (isHeld) => (isHeld ? "completed" : "lostLocks"),
          (error: unknown) => {
            console.error(`${this.#user}: ${String(error)}`);
            return "errors" as const;
          },
        )
        .then((outcome) => {
          this.#counts[outcome] += 1;
          this.#pending.delete(done);
        });
      this.#pending.add(done);
    }
  }
}
