/**
 * A child process whose output is captured. Neither it nor its descendants outlive the test process.
 *
 * It stays in the test's process group, so the runner kills it together with a hung test.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { until, type Probed } from "./until.ts";

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface SpawnOptions {
  readonly command: string;
  readonly args: readonly string[];
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** The file descriptors that the process inherits, from number 3 on. */
  readonly descriptors?: readonly number[];
}

/** The timeout for a start, a stop or a line of output on a busy machine. */
const WAIT_LIMIT_MS = 30_000;

const running = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of running) killWithDescendants(child);
});

/** A killed process cannot stop the servers that it started, so kill those too. */
function killWithDescendants(child: ChildProcess): void {
  const below = child.pid === undefined ? [] : descendants(child.pid);
  child.kill("SIGKILL");
  for (const pid of below) {
    try {
      process.kill(pid, "SIGKILL");
    } catch {
      // The process has already exited.
    }
  }
}

/** Returns the ids of all descendants of a process, or an empty list outside Linux. */
function descendants(pid: number): number[] {
  try {
    const children = readdirSync(`/proc/${pid}/task`)
      .flatMap((thread) => readFileSync(`/proc/${pid}/task/${thread}/children`, "utf8").split(" "))
      .filter((text) => text !== "")
      .map(Number);
    return children.flatMap((each) => [each, ...descendants(each)]);
  } catch {
    return [];
  }
}

/** True if every thread of a process is stopped. Linux only. */
function isStopped(pid: number): boolean {
  try {
    return readdirSync(`/proc/${pid}/task`).every((thread) =>
      /^State:\s+T/m.test(readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8")),
    );
  } catch {
    // A thread has just exited.
    return false;
  }
}

export class ManagedProcess {
  readonly pid: number;
  readonly #child: ChildProcess;
  readonly #command: string;
  /** Settles when the process has ended and all its output has arrived. */
  readonly exited: Promise<Exit>;
  #exit: Exit | null = null;
  #stdout = "";
  #stderr = "";

  constructor({ command, args, cwd, env, descriptors = [] }: SpawnOptions) {
    this.#command = [command, ...args].join(" ");
    const child = spawn(command, args, {
      cwd,
      env,
      stdio: ["ignore", "pipe", "pipe", ...descriptors],
    });
    if (child.pid === undefined) throw new Error(`cannot start ${command}`);
    this.#child = child;
    this.pid = child.pid;
    running.add(child);
    child.stdout?.setEncoding("utf8").on("data", (text: string) => (this.#stdout += text));
    child.stderr?.setEncoding("utf8").on("data", (text: string) => (this.#stderr += text));
    this.exited = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        running.delete(child);
        this.#exit = { code, signal };
        resolve(this.#exit);
      });
    });
  }

  get stdout(): string {
    return this.#stdout;
  }

  get stderr(): string {
    return this.#stderr;
  }

  /** The exit status, or null while the process runs. */
  get exit(): Exit | null {
    return this.#exit;
  }

  /** Sends a signal; false when the process has ended. */
  signal(signal: NodeJS.Signals): boolean {
    return this.#child.kill(signal);
  }

  /** Sends SIGSTOP. On Linux, it also waits until all threads have finished their system calls and stopped. */
  async freeze(): Promise<void> {
    this.signal("SIGSTOP");
    if (process.platform === "linux") await this.until(() => isStopped(this.pid));
  }

  /** Sends a signal and waits up to `limitMs` for the process to exit. */
  async end(signal: NodeJS.Signals, limitMs = WAIT_LIMIT_MS): Promise<Exit> {
    this.signal(signal);
    return this.waitForExit(limitMs);
  }

  /** Waits for the process to exit. After `limitMs`, kills it and its descendants and throws. */
  async waitForExit(limitMs: number): Promise<Exit> {
    const stop = new AbortController();
    const late = sleep(limitMs, null, { signal: stop.signal }).catch(() => null);
    const exit = await Promise.race([this.exited, late]);
    stop.abort();
    if (exit !== null) return exit;
    killWithDescendants(this.#child);
    await this.exited;
    throw new Error(`did not end within ${limitMs} ms\n${this.describe()}`);
  }

  /** Polls `probe` until it returns neither false nor null. Throws if the process exits or `limitMs` passes. */
  async until<T extends Probed>(
    probe: () => T | Promise<T>,
    limitMs = WAIT_LIMIT_MS,
  ): Promise<Exclude<T, false | null>> {
    return until(
      () => this.describe(),
      async () => {
        const found = await probe();
        if ((found === null || found === false) && this.#exit !== null) {
          throw new Error(`ended early\n${this.describe()}`);
        }
        return found;
      },
      limitMs,
    );
  }

  /** Returns the command, state and output, for failure messages. */
  describe(): string {
    const { code, signal } = this.#exit ?? {};
    const state = this.#exit === null ? "running" : `ended with ${signal ?? `code ${code}`}`;
    return `${this.#command}: ${state}\n${this.#stdout}\n${this.#stderr}`.trimEnd();
  }
}
