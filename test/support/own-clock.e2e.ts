/** Tests when a timeout excludes the time that child processes wait for a CPU. */
import { availableParallelism, constants, getPriority, setPriority } from "node:os";
import * as assert from "uvu/assert";
import { ManagedProcess } from "./managed-process.ts";
import { ownClockMs, waitedMs } from "./own-clock.ts";
import { suite } from "./suite.ts";

/** An idle parent of more busy children than there are cores. It prints their IDs, and ends them on SIGUSR1. */
const PARENT = `
for i in $(seq ${2 * availableParallelism()}); do while :; do :; done & children="$children $!"; done
trap 'kill $children; wait; echo ended; exec sleep 600' USR1
echo $children
wait`;

const WAIT_MS = 300;
const { PRIORITY_LOW } = constants.priority;

suite(
  "support/own-clock",
  (_, linuxTest) => {
    linuxTest("the waits of children stop the clock only at the lowest priority", async () => {
      const parent = new ManagedProcess({ command: "sh", args: ["-c", PARENT] });
      // Bounds of the time subtracted for the children. The order of the terms makes them hold during a stall.
      const lowerBoundMs = () =>
        performance.now() - ownClockMs(parent.pid) - waitedMs([parent.pid]);
      const upperBoundMs = () =>
        -waitedMs([parent.pid]) - ownClockMs(parent.pid) + performance.now();
      try {
        await parent.until(() => parent.stdout.includes("\n"));
        const children = parent.stdout.trim().split(" ").map(Number);
        await parent.until(() => children.some((child) => waitedMs([child]) > WAIT_MS));
        assert.ok(lowerBoundMs() < 1);

        setPriority(parent.pid, PRIORITY_LOW);
        assert.ok(upperBoundMs() >= WAIT_MS);
      } finally {
        parent.signal("SIGUSR1");
        await parent.until(() => parent.stdout.includes("ended"));
        await parent.end("SIGKILL");
      }
      assert.ok(upperBoundMs() >= WAIT_MS);
    });
  },
  {
    timeoutMs: 60_000,
    unavailable: getPriority() === PRIORITY_LOW ? "the tests run at the lowest priority" : null,
  },
);
