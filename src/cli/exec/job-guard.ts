/**
 * Starts a guard process that terminates the job if `paxlock exec` is killed.
 *
 * The guard is a shell that blocks on a pipe from `paxlock` and runs `end-job.ts` when the pipe closes. A
 * waiting shell uses 1 MB of memory, compared with 40 MB for Node. On a system without a shell, the job is
 * not guarded.
 *
 * The lock is no longer renewed after `paxlock` dies, so the job must be gone before the lease expires:
 *
 *     paxlock is killed ─▶ SIGTERM ─▶ SIGKILL ─▶ the lease ends
 *                          ├─ stopMs ─┤
 */
import { spawn, type ChildProcess } from "node:child_process";
import { extname, join } from "node:path";
import { machineMs, ownSession, type Job } from "./job-processes.ts";

/**
 * The guard's shell script. It reads one line before the job starts, and a second line with the job's pid. Any further
 * line schedules a SIGKILL. End of input means that `paxlock` has exited.
 *
 * The shell itself signals a job that has its own session, because Node takes seconds to start on a busy machine. Only
 * `end-job.ts` can identify a job's processes in a shared session. Unlike `sleep`, it also counts the time for which
 * the machine has been suspended since `paxlock` was killed.
 */
const WAIT = `
read -r session mark || exit
read -r pid its_session && session=$its_session
told=no kill_at=Infinity
end() { [ "$pid" = "$session" ] && kill -s "$1" -- "-$pid" 2>/dev/null; }
while read -r seconds at; do kill_at=$at; { sleep "$seconds" && end KILL; } & done
end TERM && told=yes
{ sleep "$0" && end KILL; } &
read -r uptime _ 2>/dev/null </proc/uptime
exec "$@" "$kill_at" "$told" "$pid" "$session" "$mark" "$uptime"`;

export class JobGuard {
  readonly #shell: ChildProcess;

  /** Create the guard before the job starts, so that the job never runs unguarded. */
  constructor(stopMs: number, mark: string) {
    const script = join(import.meta.dirname, `end-job${extname(import.meta.url)}`);
    const endJob = [process.execPath, ...process.execArgv, script, String(stopMs)];
    // The guard has its own session, so that signals to the process group or session of `paxlock` do not kill it.
    this.#shell = spawn("/bin/sh", ["-c", WAIT, String(stopMs / 1000), ...endJob], {
      detached: true,
      stdio: ["pipe", "ignore", "inherit"],
    });
    this.#shell.on("error", () => undefined);
    this.#shell.stdin?.on("error", () => undefined);
    this.#shell.stdin?.write(`${ownSession()} ${mark}\n`);
  }

  watch({ pid, session }: Job): void {
    this.#shell.stdin?.write(`${pid} ${session}\n`);
  }

  /** Schedules a SIGKILL for the job in `ms`, because its lease is ending. This works even if `paxlock` is killed. */
  killIn(ms: number): void {
    this.#shell.stdin?.write(`${ms / 1000} ${machineMs() + ms}\n`);
  }

  /** Stops the guard after the job has exited. The job's background processes keep running. */
  dismiss(): void {
    const { pid } = this.#shell;
    if (pid === undefined || this.#shell.exitCode !== null) return;
    try {
      process.kill(-pid, "SIGKILL");
    } catch {
      // The guard has already exited.
    }
  }
}
