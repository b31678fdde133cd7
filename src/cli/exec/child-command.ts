/**
 * Runs and stops the child process of `paxlock exec`.
 *
 * On a terminal, the child shares the process group of `paxlock`, so that it can read from the terminal.
 * Otherwise it gets its own process group.
 *
 * - If the child exits normally, its background processes keep running, as they would under a shell.
 * - If the child must be stopped or is killed by a signal, `paxlock` waits until all of its descendants have
 *   exited, and sends SIGKILL to those that outlast `--kill-after`.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { Alarm, BOOTTIME } from "../../client/clock.ts";
import { EXIT, warn } from "../output/complain.ts";
import { suspendSelf, type SignalReceiver } from "./exec-signals.ts";
import { JobGuard } from "./job-guard.ts";
import { jobRuns, ownSession, signalJob, stoppedPart, type Job } from "./job-processes.ts";
import { hasTerminalStream } from "../output/terminal.ts";

/** Shells report death by a signal as this number plus the signal number. */
const SIGNAL_BASE = 128;
/** The delay between checks for remaining processes: `LOOK_MS` plus `LOOK_PART` times the duration of a check. */
const LOOK_MS = 20;
const LOOK_PART = 10;
/** How long to wait after SIGKILL. A process that is blocked on disk I/O or belongs to another user may survive. */
const KILLING_MS_MAX = 2_000;
/** How long a command may take to suspend after Ctrl-Z. Editors restore the terminal first. */
const SUSPENDING_MS = 1_000;
/** Signals that the terminal sends to the whole process group. */
const FROM_TERMINAL: readonly string[] = ["SIGINT", "SIGQUIT"];
/**
 * The environment variable that marks a job's processes. The leading underscore keeps it from being read as an
 * option.
 */
const MARK = "_PAXLOCK_JOB";

export class ChildCommand {
  /** Resolves with the exit code, or with 128 plus the signal number. */
  readonly ended: Promise<number>;
  readonly #child: ChildProcess;
  readonly #job: Job;
  readonly #killAfterMs: number;
  readonly #unrenewedMs: number;
  readonly #guard: JobGuard;
  readonly #killAlarm: Alarm;
  /** The time at which SIGKILL is sent, on the lease clock. */
  #killAtMs = Infinity;
  #killedMs = Infinity;
  #hasEnded = false;
  #isSuspending = false;

  /** The command gets `killAfterMs` to stop, or only `unrenewedMs` if the lock is no longer being renewed. */
  constructor(
    words: readonly string[],
    {
      env,
      killAfterMs,
      unrenewedMs,
    }: {
      readonly env: NodeJS.ProcessEnv;
      readonly killAfterMs: number;
      readonly unrenewedMs: number;
    },
  ) {
    const [program = "", ...args] = words;
    const id = randomUUID();
    const mark = `${MARK}=${id}`;
    const guard = new JobGuard(unrenewedMs, mark);
    this.#guard = guard;
    const detached = !hasTerminalStream();
    this.#killAfterMs = killAfterMs;
    this.#unrenewedMs = unrenewedMs;
    this.#child = spawn(program, args, { stdio: "inherit", env: { ...env, [MARK]: id }, detached });
    const { pid = 0 } = this.#child;
    this.#job = { pid, session: detached ? pid : ownSession(), mark };
    if (pid !== 0) guard.watch(this.#job);
    this.#killAlarm = new Alarm(BOOTTIME, () => {
      warn("the command did not stop in time; sending SIGKILL");
      this.#killedMs = performance.now();
      this.#signal("SIGKILL");
    });
    this.ended = new Promise((resolve) => {
      const end = (code: number): void => {
        this.#hasEnded = true;
        this.#killAlarm.clear();
        guard.dismiss();
        resolve(code);
      };
      this.#child.once("exit", (code, signal) => {
        const exitCode = code ?? SIGNAL_BASE + (signal === null ? 0 : constants.signals[signal]);
        const isStopping = this.#killAtMs !== Infinity;
        if (signal === null && !isStopping) {
          end(exitCode);
          return;
        }
        // If a signal killed only the first process, the rest of the job must be stopped too. Ctrl-C has already
        // reached all processes, so they are left to clean up.
        const isTold = !detached && FROM_TERMINAL.includes(signal ?? "");
        if (!isStopping && jobRuns(this.#job)) this.stop(isTold ? null : "SIGTERM");
        void this.#allEnded().then(() => {
          end(exitCode);
        });
      });
      this.#child.once("error", (error: NodeJS.ErrnoException) => {
        if (this.#child.pid !== undefined) return;
        warn(`cannot run ${program}: ${error.message}`);
        end(error.code === "ENOENT" ? EXIT.notFound : EXIT.notExecutable);
      });
    });
  }

  /** Handles a signal that `paxlock` received. */
  readonly receive: SignalReceiver = (signal, effect) => {
    if (effect === "stop") this.stop(signal);
    else if (effect === "suspend") this.#suspendOnce(signal);
    else if (effect !== "shared") this.#signal(signal);
  };

  /** Sends `signal` to the job once, and SIGKILL if the job is still running `withinMs` after the first request. */
  stop(signal: NodeJS.Signals | null = "SIGTERM", withinMs = this.#killAfterMs): void {
    if (this.#hasEnded || this.#job.pid === 0) return;
    if (signal !== null) this.#signal(signal);
    const killAtMs = BOOTTIME.nowMs() + withinMs;
    if (killAtMs >= this.#killAtMs) return;
    this.#killAtMs = killAtMs;
    this.#killAlarm.set(killAtMs);
  }

  /**
   * Stops the job before its lease expires, because renewal has failed. `lateMs` of the time allowed has already
   * passed.
   */
  stopUnrenewed(lateMs: number): void {
    const withinMs = Math.max(0, this.#unrenewedMs - lateMs);
    if (this.#job.pid !== 0 && !this.#hasEnded) this.#guard.killIn(withinMs);
    this.stop("SIGTERM", withinMs);
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#job.pid !== 0 && !this.#hasEnded) signalJob(this.#job, signal);
  }

  /** Ignores repeated signals, because SIGTTIN recurs for as long as the job tries to read. */
  #suspendOnce(signal: NodeJS.Signals): void {
    if (this.#isSuspending) return;
    this.#isSuspending = true;
    void this.#suspend(signal).finally(() => {
      this.#isSuspending = false;
    });
  }

  /**
   * Suspends `paxlock` once the job is suspended. A signal from `kill` reaches only `paxlock`, so it is forwarded
   * to the job. If the job keeps running, `paxlock` does too and keeps renewing the lock.
   */
  async #suspend(signal: NodeJS.Signals): Promise<void> {
    for (const isTold of [true, false]) {
      if (!isTold) this.#signal(signal);
      const endMs = performance.now() + SUSPENDING_MS;
      do await sleep(LOOK_MS);
      while (stoppedPart(this.#job) !== "all" && performance.now() < endMs);
      if (this.#hasEnded) return;
      if (stoppedPart(this.#job) !== "none") {
        this.#signal("SIGSTOP");
        suspendSelf();
        return;
      }
    }
  }

  async #allEnded(): Promise<void> {
    for (;;) {
      const lookedMs = performance.now();
      if (!jobRuns(this.#job)) return;
      const nowMs = performance.now();
      if (nowMs > this.#killedMs + KILLING_MS_MAX) {
        warn("some processes that the command started are still running after SIGKILL");
        return;
      }
      // Scanning thousands of processes is slow, so scan less often to avoid delaying SIGKILL.
      await sleep(LOOK_MS + LOOK_PART * (nowMs - lookedMs));
    }
  }
}
