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
import { Alarm, BOOTTIME } from "../client/clock.ts";
import { EXIT, warn } from "./complain.ts";
import { suspendSelf, type SignalReceiver } from "./exec-signals.ts";
import { JobGuard } from "./job-guard.ts";
import { jobRuns, ownSession, signalJob, stoppedPart, type Job } from "./job-processes.ts";
import { hasTerminalStream } from "./terminal.ts";

/** As shells have it. */
const SIGNAL_BASE = 128;
/** Between two looks whether the job is gone, and so many times what the look took. */
const LOOK_MS = 20;
const LOOK_PART = 10;
/** The time that SIGKILL may take; a process that waits for a disk or that is another user's may stay. */
const KILLING_MS_MAX = 2_000;
/** The time that a command has to stop at Ctrl-Z: an editor sets back the terminal first. */
const SUSPENDING_MS = 1_000;
/** Signals that a key of the terminal sends, to all processes of the command. */
const FROM_TERMINAL: readonly string[] = ["SIGINT", "SIGQUIT"];
/** No option of `paxlock`, so its name does not begin like one. */
const MARK = "_PAXLOCK_JOB";

export class ChildCommand {
  /** Settles with the exit code, 128 and the number of a signal that ended it. */
  readonly ended: Promise<number>;
  readonly #child: ChildProcess;
  readonly #job: Job;
  readonly #killAfterMs: number;
  readonly #unrenewedMs: number;
  readonly #guard: JobGuard;
  readonly #killAlarm: Alarm;
  /** When SIGKILL comes, or has come, by the clock of the lease. */
  #killAtMs = Infinity;
  #killedMs = Infinity;
  #hasEnded = false;
  #isSuspending = false;

  /** `killAfterMs` is how long it may take to stop, `unrenewedMs` when nobody renews the lock. */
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
        // A signal that ended the command may have been meant for the whole job, but sent to its first process only.
        // Ctrl-C has reached the whole job, and processes that clean up after it must not be disturbed.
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

  /** A signal that came to us. */
  readonly receive: SignalReceiver = (signal, effect) => {
    if (effect === "stop") this.stop(signal);
    else if (effect === "suspend") this.#suspendOnce(signal);
    else if (effect !== "shared") this.#signal(signal);
  };

  /**
   * Asks it to end by a signal, unless it has been asked, and sends SIGKILL when that takes too long
   * since it was asked first.
   */
  stop(signal: NodeJS.Signals | null = "SIGTERM", withinMs = this.#killAfterMs): void {
    if (this.#hasEnded || this.#job.pid === 0) return;
    if (signal !== null) this.#signal(signal);
    const killAtMs = BOOTTIME.nowMs() + withinMs;
    if (killAtMs >= this.#killAtMs) return;
    this.#killAtMs = killAtMs;
    this.#killAlarm.set(killAtMs);
  }

  /** The lock cannot be renewed: all is to be over before its lease is, of which `lateMs` have passed already. */
  stopUnrenewed(lateMs: number): void {
    const withinMs = Math.max(0, this.#unrenewedMs - lateMs);
    if (this.#job.pid !== 0 && !this.#hasEnded) this.#guard.killIn(withinMs);
    this.stop("SIGTERM", withinMs);
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#job.pid !== 0 && !this.#hasEnded) signalJob(this.#job, signal);
  }

  /** SIGTTIN comes again and again while the job tries to read. */
  #suspendOnce(signal: NodeJS.Signals): void {
    if (this.#isSuspending) return;
    this.#isSuspending = true;
    void this.#suspend(signal).finally(() => {
      this.#isSuspending = false;
    });
  }

  /**
   * Stops when the job has. The terminal has told both; `kill` has told us alone, so a job that goes on
   * is told once more. When it goes on still, so do we, and renew its lock.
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
      // Among thousands of processes a look takes a while, and SIGKILL must not come late for it.
      await sleep(LOOK_MS + LOOK_PART * (nowMs - lookedMs));
    }
  }
}
