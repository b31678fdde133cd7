/** Detecting whether a job still has processes, with running, zombie and reaped processes. */
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import * as assert from "uvu/assert";
import { jobRuns, ownSession, signalJob } from "../../../src/cli/exec/job-processes.ts";
import { suite } from "../../support/suite.ts";

suite("cli/job-processes", (_test, linuxTest) => {
  linuxTest(
    "a job counts as running until its last process exits, even if that process is not yet reaped",
    async () => {
      const child = spawn("sleep", ["30"], { detached: true, stdio: "ignore" });
      const { pid = 0 } = child;
      const job = { pid, session: pid, mark: "" };
      const gone = once(child, "exit");
      assert.is(jobRuns(job), true);

      // The child stays a zombie, because Node cannot reap it until this function returns to the event loop.
      process.kill(pid, "SIGKILL");
      execFileSync("sleep", ["0.2"]);
      assert.is(process.kill(-pid, 0), true);
      assert.is(jobRuns(job), false);

      await gone;
      assert.is(jobRuns(job), false);
    },
  );

  linuxTest("in a shared session, only processes with the job's marker are signalled", async () => {
    const start = (mark: string): ChildProcess =>
      spawn("sleep", ["30"], { stdio: "ignore", env: { PATH: process.env["PATH"], MARK: mark } });
    const [first, second, other] = [start("mine"), start("mine"), start("mine too")];
    const ended = Promise.all([once(first, "exit"), once(second, "exit")]);
    const job = { pid: first.pid ?? 0, session: ownSession(), mark: "MARK=mine" };
    assert.is(jobRuns(job), true);

    signalJob(job, "SIGTERM");
    await ended;

    assert.is(jobRuns(job), false);
    assert.is(other.exitCode ?? other.signalCode, null);
    other.kill();
    await once(other, "exit");
  });
});
