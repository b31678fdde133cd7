/**
 * Limits the main threads of processes to a share of one core, by stopping and continuing them. It needs no privileges.
 * The arguments are the share and the process IDs. SIGTERM lifts the limits.
 */
import { mainThreadMicros } from "../machine.ts";

const CHECK_MS = 4;

/** A process can save up this much CPU time. Without any, each wait for a core or for a peer would be lost. */
const SAVED_MS = 10;

const [share = 1, ...pids] = process.argv.slice(2).map(Number);
const usedMs = (pid: number): number => mainThreadMicros(pid) / 1000;
let limited = pids.map((pid) => ({ pid, allowedMs: usedMs(pid), usedMs: 0, isStopped: false }));
let checkedAtMs = performance.now();

/** A benchmark may kill one of the processes. */
function forEachAlive(task: (one: (typeof limited)[number]) => unknown): void {
  for (const one of limited) {
    try {
      task(one);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "ESRCH" && code !== "ENOENT") throw error;
      limited = limited.filter((other) => other !== one);
    }
  }
}

setInterval(() => {
  const elapsedMs = performance.now() - checkedAtMs;
  checkedAtMs += elapsedMs;
  forEachAlive((one) => {
    if (!one.isStopped) one.usedMs = usedMs(one.pid);
    one.allowedMs = Math.min(one.allowedMs + share * elapsedMs, one.usedMs + SAVED_MS);
    const mustStop = one.usedMs > one.allowedMs;
    if (mustStop !== one.isStopped) process.kill(one.pid, mustStop ? "SIGSTOP" : "SIGCONT");
    one.isStopped = mustStop;
  });
}, CHECK_MS);

process.on("SIGTERM", () => {
  forEachAlive(({ pid }) => process.kill(pid, "SIGCONT"));
  process.exit();
});
console.log("ready");
