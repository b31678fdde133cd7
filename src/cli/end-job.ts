/**
 * Run by the guard of a job (`job-guard.ts`) to end it, with <ms to stop> <when it gets SIGKILL at the
 * latest> <yes, if it got SIGTERM> <pid> <session> <mark> <uptime in s when `paxlock` had ended, on Linux>.
 * Where `paxlock` was killed as it started the job, the pid is empty and the session is that of `paxlock`.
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
// With what the shell has left waiting: the number of the job may soon be that of another.
process.kill(-process.pid, "SIGKILL");
