/**
 * Controls a program that takes locks in one language. Each command and each event is one line.
 *
 * | command on standard input | events on standard output |
 * |---|---|
 * | `tls CA [CERTIFICATE]` | |
 * | `client NAME TTL-MS URL...` | |
 * | `acquire JOB CLIENT KEY WAIT-MS` | `JOB granted TOKEN` and, after a loss, `JOB notified`; or `JOB failed MESSAGE` and `JOB ended ERROR` |
 * | `check JOB` | `JOB checked held` or `JOB checked lost` |
 * | `release JOB` | `JOB ended released` or `JOB ended lost` |
 * | `cancel JOB` | `JOB ended cancelled` |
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

  /** Creates a client, and returns a function that starts an acquisition with it. */
  client(ttlMs: number, urls: readonly string[]): (key: string, waitMs?: number) => Job {
    const client = `client-${(this.#names += 1)}`;
    this.send(`client ${client} ${ttlMs} ${urls.join(" ")}`);
    return (key, waitMs = 0) => {
      const job = `${this.language}-${(this.#names += 1)}`;
      this.send(`acquire ${job} ${client} ${key} ${waitMs}`);
      return new Job(this, job);
    };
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

type Event = "granted" | "notified" | "checked" | "failed" | "ended";
type Listener = (event: Event, detail: string) => void;

/** One acquisition, from its request to its release. */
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
    return BigInt(await this.until("granted"));
  }

  async check(): Promise<string> {
    this.#driver.send(`check ${this.name}`);
    return this.until("checked", this.seen("checked").length);
  }

  async end(command: "release" | "cancel" = "release"): Promise<string> {
    this.#driver.send(`${command} ${this.name}`);
    return this.until("ended");
  }
}
