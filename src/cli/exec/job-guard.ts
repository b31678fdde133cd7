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
 * The first line comes before the job starts, the second one has its pid, one more tells when it gets SIGKILL;
 * the end of the pipe is the end of `paxlock`.
 *
 * A job with a session of its own gets its signals from the shell, for Node takes seconds to
 * start on a busy machine. Only `end-job.ts` can tell a job from others of a shared session, and counts the
 * time that the machine was suspended, since the kill of `paxlock`: `sleep` does not.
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

  /** Begins before there is a job, so that none runs without a guard. */
  constructor(stopMs: number, mark: string) {
    const script = join(import.meta.dirname, `end-job${extname(import.meta.url)}`);
    const endJob = [process.execPath, ...process.execArgv, script, String(stopMs)];
    // In a session of its own, so that nothing ends it together with us.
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

  /** The lease ends, and the job gets SIGKILL in `ms`, also if we are killed meanwhile. */
  killIn(ms: number): void {
    this.#shell.stdin?.write(`${ms / 1000} ${machineMs() + ms}\n`);
  }

  /** The job has ended, and what it left behind may stay. */
  dismiss(): void {
    const { pid } = this.#shell;
    if (pid === undefined || this.#shell.exitCode !== null) return;
    try {
      process.kill(-pid, "SIGKILL");
    } catch {
      // It has ended by itself.
    }
  }
}
