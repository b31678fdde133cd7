/**
 * The program that `job-guard.ts` runs to terminate a job after `paxlock exec` was killed.
 *
 * Arguments: <ms allowed for stopping> <latest time for SIGKILL> <"yes" if SIGTERM was already sent> <pid>
 * <session> <mark> <system uptime in seconds when `paxlock` exited, on Linux>. If `paxlock` was killed while
 * starting the job, the pid is empty and the session is that of `paxlock`.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { findJob, jobRuns, machineMs, signalJob } from "./job-processes.ts";

const LOOK_MS = 50;

const [stopMs, killAtMs, told, pid, session, mark = "", uptime] = process.argv.slice(2);
const job =
  pid === ""
    ? findJob(mark, Number(session))
    : { pid: Number(pid), session: Number(session), mark };
const beganMs = Number(uptime) * 1000 || machineMs() - performance.now();
const endMs = Math.min(beganMs + Number(stopMs), Number(killAtMs));
// The reader of standard error may have been killed together with `paxlock`.
process.stderr.on("error", () => undefined);
const isTold = told === "yes";
if (job !== null && (isTold || jobRuns(job))) {
  signalJob(job, "SIGTERM", isTold);
  process.stderr.write("paxlock: killed; the command is being stopped\n");
  for (;;) {
    const waitMs = Math.min(LOOK_MS, endMs - machineMs());
    if (waitMs <= 0 || !jobRuns(job)) break;
    await sleep(waitMs);
  }
  signalJob(job, "SIGKILL");
}
// Kill the guard's process group, including the shell's pending kill timers, because the job's pid may be reused.
process.kill(-process.pid, "SIGKILL");
