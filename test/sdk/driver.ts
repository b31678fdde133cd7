/**
 * Controls a program that takes locks in one language. Each command and each event is one line.
 *
 * | command on standard input | events on standard output |
 * |---|---|
 * | `tls CA [CERTIFICATE]` | |
 * | `client NAME TTL-MS URL...` | |
 * | `acquire JOB CLIENT KEY[,KEY...] WAIT-MS [TERM=VALUE...]` | `JOB granted TOKEN...`, then `JOB revoked` after a revocation and `JOB notified` after a loss; or `JOB failed MESSAGE` and `JOB ended ERROR` |
 * | `check JOB` | `JOB checked held` or `JOB checked lost` |
 * | `proclaim JOB DATA` | `JOB proclaimed done` or `JOB proclaimed ERROR` |
 * | `release JOB` | `JOB ended released` or `JOB ended lost` |
 * | `observe JOB CLIENT KEY` | `JOB leader CANDIDATE TOKEN DATA` or `JOB leader none`, for each change |
 * | `priorities JOB CLIENT KEY` | `JOB ended done` |
 * | `limit JOB CLIENT KEY LIMIT` | `JOB ended done` |
 * | `close JOB CLIENT` | `JOB ended done`, when the client's `close` has returned |
 * | `cancel JOB` | `JOB ended cancelled` |
 *
 * ERROR is `not-acquired`, `unavailable`, `lost`, `closed`, `deadlock` or another text. `priorities` and `limit` may
 * also end with one. No command may block later ones. A job keeps its lock until `release`, also after `notified`, and
 * runs in its own thread, goroutine or task.
 *
 * {@link Terms} lists the terms. A campaign's wait may be `Infinity`.
 *
 * `tls` applies to later clients. Its arguments are paths without the endings `.pem`, `.key` and `.p12`.
 */
import { spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { SpawnOptions } from "../support/managed-process.ts";
import { until } from "../support/until.ts";

const EVENT_LIMIT_MS = 30_000;
/** A program under load prints megabytes. */
const SHOWN_MAX = 5_000;

/** Selects the kind of lock and its options. */
export interface Terms {
  readonly shared?: true;
  readonly permits?: number;
  readonly limit?: number;
  readonly priority?: number;
  /** Makes the request a campaign. */
  readonly candidate?: string;
  readonly data?: string;
  /** Replaces the client's lease, in ms. */
  readonly ttl?: number;
  /** The maximum hold, in ms. */
  readonly hold?: number;
  readonly owner?: string;
  /** Makes Java take a `java.util.concurrent.locks.Lock` twice. */
  readonly reentrant?: true;
  /** Makes TypeScript take a handle instead of running a callback. Go and Java use handles anyway. */
  readonly handle?: true;
}

/** Calling it starts an acquisition. */
export interface DriverClient {
  (keys: string | readonly string[], waitMs?: number, terms?: Terms): Job;
  observe(key: string): Job;
  enablePriorities(key: string): Job;
  setLimit(key: string, limit: number): Job;
  close(): Job;
}

/** Runs `body` with a driver for each named program, and prints their output if it fails. */
export async function withPrograms<T>(
  programs: Readonly<Record<string, SpawnOptions>>,
  body: (drivers: readonly Driver[]) => Promise<T>,
): Promise<T> {
  const drivers = Object.entries(programs).map(([name, command]) => new Driver(name, command));
  try {
    return await body(drivers);
  } catch (thrown) {
    for (const { stdout, stderr } of drivers) console.log(stdout.slice(-SHOWN_MAX), stderr);
    throw thrown;
  } finally {
    await Promise.all(drivers.map(async (driver) => driver.kill()));
  }
}

export class Driver {
  readonly language: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  readonly #listeners = new Map<string, Listener>();
  #names = 0;
  stdout = "";
  stderr = "";

  constructor(language: string, { command, args, cwd, env }: SpawnOptions) {
    this.language = language;
    this.#child = spawn(command, args, { cwd, env });
    this.#closed = once(this.#child, "close");
    this.#child.stdout.setEncoding("utf8").on("data", (text: string) => (this.stdout += text));
    this.#child.stderr.setEncoding("utf8").on("data", (text: string) => (this.stderr += text));
    createInterface(this.#child.stdout).on("line", (line) => {
      const [job = "", event, ...detail] = line.split(" ");
      this.#listeners.get(job)?.(event as Event, detail.join(" "));
    });
    this.#child.stdin.on("error", (error) => (this.stderr += error.message));
  }

  client(ttlMs: number, urls: readonly string[]): DriverClient {
    const client = `client-${(this.#names += 1)}`;
    this.send(`client ${client} ${ttlMs} ${urls.join(" ")}`);
    const start = (command: string, ...args: readonly unknown[]): Job => {
      const job = `${this.language}-${(this.#names += 1)}`;
      this.send([command, job, client, ...args].join(" "));
      return new Job(this, job);
    };
    const acquire = (keys: string | readonly string[], waitMs = 0, terms: Terms = {}): Job =>
      start("acquire", keys, waitMs, ...Object.entries(terms).map((term) => term.join("=")));
    return Object.assign(acquire, {
      observe: (key: string) => start("observe", key),
      enablePriorities: (key: string) => start("priorities", key),
      setLimit: (key: string, limit: number) => start("limit", key, limit),
      close: () => start("close"),
    });
  }

  /** Calls `listener` with each event of a job that has just started, without the delay of polling. */
  listen({ name }: Job, listener: Listener): void {
    this.#listeners.set(name, listener);
  }

  send(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.#closed;
  }
}

type Event =
  | "granted"
  | "notified"
  | "revoked"
  | "checked"
  | "proclaimed"
  | "leader"
  | "failed"
  | "ended";
type Listener = (event: Event, detail: string) => void;

/** One acquisition, from its request to its release, or one observer. */
export class Job {
  readonly name: string;
  readonly #driver: Driver;

  constructor(driver: Driver, name: string) {
    this.#driver = driver;
    this.name = name;
  }

  /** Returns the details of all such events so far. */
  seen(event: Event): string[] {
    const lines = this.#driver.stdout.matchAll(new RegExp(`^${this.name} ${event} ?(.*)\n`, "gm"));
    return [...lines].map(([, detail = ""]) => detail);
  }

  async until(event: Event, index = 0): Promise<string> {
    let scanned = 0;
    return until(
      `${this.name} reports "${event}"`,
      () => {
        if (scanned === this.#driver.stdout.length) return null;
        scanned = this.#driver.stdout.length;
        const detail = this.seen(event)[index] ?? null;
        if (detail === null && this.seen("ended").length > 0) {
          throw new Error(`${this.name} did not report "${event}"`);
        }
        return detail;
      },
      EVENT_LIMIT_MS,
    );
  }

  async token(): Promise<bigint> {
    return (await this.tokens())[0] ?? 0n;
  }

  async tokens(): Promise<bigint[]> {
    return (await this.until("granted")).split(" ").map(BigInt);
  }

  async check(): Promise<string> {
    this.#driver.send(`check ${this.name}`);
    return this.until("checked", this.seen("checked").length);
  }

  async proclaim(data: string): Promise<string> {
    this.#driver.send(`proclaim ${this.name} ${data}`);
    return this.until("proclaimed", this.seen("proclaimed").length);
  }

  async end(command: "release" | "cancel" = "release"): Promise<string> {
    this.#driver.send(`${command} ${this.name}`);
    return this.until("ended");
  }
}
