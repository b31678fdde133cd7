/**
 * Workers that queue for locks while slots move. They check that a lock has one holder at a time, tokens
 * increase, no holder loses its lock, and grants follow the order in which LOCK.QUEUE first showed the waiters.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { fieldsOf, taken, type Words } from "../../support/moves.ts";
import { RespClient } from "../../support/resp-client.ts";
import { RespError, type RespValue } from "../../support/resp3-reader.ts";

/** Longer than any test, so that nothing expires. */
export const LONG_MS = 300_000;
const RETRY_MS = 50;
/** After a failed test the nodes are gone, and retrying workers must not keep the process alive. */
const ATTEMPTS_MAX = 200;
const CONNECTED_AT_ONCE = 100;

/** How a worker waits: on its connection, with a lock bound to it, or with a ticket. */
export type Manner = "plain" | "bound" | "ticket";

/** The observations of a lock's workers. Each acquisition uses a new owner. */
export class Lock {
  readonly key: string;
  readonly tokens: bigint[] = [];
  readonly #faults: string[] = [];
  #holder: string | null = null;
  /** Owners that were seen in the queue and are still waiting, in queue order. */
  #line: string[] = [];
  readonly #passed: string[] = [];
  /** Owners that had to retry, and whose queue position may therefore have changed. */
  readonly #disturbed = new Set<string>();

  constructor(key: string) {
    this.key = key;
  }

  get faults(): readonly string[] {
    const passed = this.#passed.filter((owner) => !this.#disturbed.has(owner));
    const faults = [...this.#faults, ...passed.map((owner) => `${owner} was passed in the queue`)];
    return faults.map((fault) => `${this.key}: ${fault}`);
  }

  enter(owner: string, token: bigint): void {
    if (this.#holder !== null) this.fault(`${owner} was granted it while ${this.#holder} held it`);
    const last = this.tokens.at(-1) ?? 0n;
    if (token <= last) this.fault(`token ${token} of ${owner} after ${last}`);
    this.#holder = owner;
    this.tokens.push(token);
    const place = this.#line.indexOf(owner);
    if (!this.#disturbed.has(owner)) {
      this.#passed.push(...(place < 0 ? this.#line : this.#line.slice(0, place)));
    }
    if (place >= 0) this.#line.splice(place, 1);
  }

  /** The holder read `queue` while it held the lock, so no grant has happened since. */
  leave(queue: readonly string[]): void {
    this.#line = [...new Set([...this.#line, ...queue])];
    this.#holder = null;
  }

  disturb(owner: string): void {
    this.#disturbed.add(owner);
  }

  fault(text: string): void {
    this.#faults.push(text);
  }
}

export interface CrowdOptions {
  readonly locks: number;
  readonly workersPerLock: number;
  readonly holdMs: number;
  /** The ports that a worker uses. It moves to the next port when its connection closes. */
  readonly ports: (manner: Manner) => readonly number[];
  /** The arguments of AUTH. */
  readonly login?: readonly string[];
}

export class Crowd {
  readonly locks: readonly Lock[];
  /** The error replies that workers received. Each request was retried. */
  readonly errors: string[] = [];
  /** The number of connections that workers have lost. */
  breaks = 0;
  isStopping = false;
  readonly holdMs: number;
  readonly #running: Promise<void>[] = [];

  private constructor({ locks, holdMs }: CrowdOptions) {
    this.locks = Array.from({ length: locks }, (_, index) => new Lock(`crowd:${index}`));
    this.holdMs = holdMs;
  }

  static async start(options: CrowdOptions): Promise<Crowd> {
    const crowd = new Crowd(options);
    const manners = ["plain", "bound", "plain", "ticket"] as const;
    const workers = crowd.locks.flatMap((lock) =>
      Array.from({ length: options.workersPerLock }, (_, index) => {
        const manner = manners[index % manners.length] ?? "plain";
        return new Worker(crowd, lock, {
          index,
          manner,
          ports: options.ports(manner),
          login: options.login,
        });
      }),
    );
    for (let from = 0; from < workers.length; from += CONNECTED_AT_ONCE) {
      const some = workers.slice(from, from + CONNECTED_AT_ONCE);
      await Promise.all(some.map(async (worker) => worker.connect()));
    }
    for (const worker of workers) crowd.#running.push(worker.run());
    return crowd;
  }

  get faults(): readonly string[] {
    return this.locks.flatMap(({ faults }) => faults);
  }

  /** Waits until each lock has been granted `count` more times. */
  async turns(count: number): Promise<void> {
    const wanted = this.locks.map(({ tokens }) => tokens.length + count);
    const late = (): Lock[] =>
      this.locks.filter(({ tokens }, index) => tokens.length < (wanted[index] ?? 0));
    for (const endMs = performance.now() + 60_000; late().length > 0; await sleep(10)) {
      if (performance.now() < endMs) continue;
      const keys = late().map(({ key }) => key);
      throw new Error(
        [`nobody gets ${keys.join(", ")}`, ...this.faults, ...this.errors].join("\n"),
      );
    }
  }

  /** Resolves when each worker has finished its current lock/unlock cycle. */
  async stop(): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.#running);
  }
}

interface Place {
  readonly index: number;
  readonly manner: Manner;
  readonly ports: readonly number[];
  readonly login: CrowdOptions["login"];
}

class Worker {
  readonly #crowd: Crowd;
  readonly #lock: Lock;
  readonly #place: Place;
  #connection: RespClient | null = null;
  #connections = 0;
  #owner = "";

  constructor(crowd: Crowd, lock: Lock, place: Place) {
    this.#crowd = crowd;
    this.#lock = lock;
    this.#place = place;
  }

  async connect(): Promise<RespClient> {
    const { index, ports, login } = this.#place;
    const port = ports[(index + this.#connections++) % ports.length] ?? 0;
    const connection = await RespClient.connect({ port, timeoutMs: LONG_MS });
    if (login !== undefined) await taken(connection, "AUTH", ...login);
    return (this.#connection = connection);
  }

  async run(): Promise<void> {
    try {
      for (let turn = 0; !this.#crowd.isStopping; turn += 1) {
        this.#owner = `${this.#lock.key}/${this.#place.manner}-${this.#place.index}-${turn}`;
        await this.#resumeDispatch();
      }
    } catch (thrown) {
      this.#lock.fault(`${this.#owner}: ${String(thrown)}`);
    } finally {
      this.#connection?.close();
    }
  }

  async #resumeDispatch(): Promise<void> {
    const lock = this.#lock;
    const owner = this.#owner;
    const token = await this.#acquire();
    lock.enter(owner, BigInt(token));
    if (!this.#crowd.isStopping) await sleep(this.#crowd.holdMs);
    const queue = (await this.#ask("LOCK.QUEUE", lock.key, "COUNT", 100)).reply as RespValue[];
    const check = await this.#ask("LOCK.CHECK", lock.key, token);
    if (check.reply !== 1) lock.fault(`${owner} has lost it`);
    lock.leave(queue.map((waiter) => String(fieldsOf(waiter)["owner"])));
    const { reply, isRepeated } = await this.#ask("LOCK.RELEASE", lock.key, owner);
    if (reply !== 1 && !isRepeated) lock.fault(`${owner} had nothing to release`);
  }

  /** Returns the token. */
  async #acquire(): Promise<string> {
    const { manner } = this.#place;
    const asked = ["LOCK.ACQUIRE", this.#lock.key, this.#owner, LONG_MS, "WAIT", LONG_MS];
    if (manner !== "ticket") {
      const { reply } = await this.#ask(...asked, ...(manner === "bound" ? ["BIND"] : []));
      if (!Array.isArray(reply)) throw new Error(`LOCK.ACQUIRE answered ${String(reply)}`);
      return String(reply[0]);
    }
    const ticket = String((await this.#ask(...asked, "ASYNC", "CLAIM", LONG_MS)).reply);
    const told = fieldsOf((await this.#ask("LOCK.TICKET", ticket, "WAIT", LONG_MS)).reply);
    if (told["state"] !== "claimed") throw new Error(`LOCK.TICKET told ${JSON.stringify(told)}`);
    return String(told["token"]);
  }

  /** Retries until the reply is not an error. */
  async #ask(...words: Words): Promise<{ reply: RespValue; isRepeated: boolean }> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      try {
        const reply = await (this.#connection ?? (await this.connect())).call(...words);
        if (!(reply instanceof RespError)) return { reply, isRepeated: attempt > 0 };
        this.#crowd.errors.push(`${reply.message} (${words.join(" ")})`);
      } catch {
        if (this.#connection !== null) this.#crowd.breaks += 1;
        this.#connection = null;
      }
      if (words[0] === "LOCK.ACQUIRE") this.#lock.disturb(this.#owner);
      await sleep(RETRY_MS);
    }
    throw new Error(`no answer to ${words.join(" ")}`);
  }
}
