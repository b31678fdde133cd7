/** Tests which delays `measured` attributes to other load on the machine. */
import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { measured } from "./bystander.ts";
import { suite } from "./suite.ts";

/** Spins until the threads of this process have used `ms` of CPU time in total. */
function compute(ms: number): void {
  // Reading the clock uses system time, which also counts.
  const used = (): number => process.cpuUsage().user + process.cpuUsage().system;
  const endMicros = used() + ms * 1_000;
  while (used() < endMicros);
}

suite(
  "support/bystander",
  (test) => {
    test("on an idle machine, sleeping and computing both count as the test's own time", async () => {
      for (let attempt = 0; attempt < 20; attempt += 1) {
        const { result, tookMs, heldUpMs, ownMs } = await measured([], async () => {
          await sleep(200);
          for (const endMs = performance.now() + 100; performance.now() < endMs;);
          return "done";
        });

        assert.is(result, "done");
        assert.is(ownMs, tookMs - heldUpMs);
        assert.ok(tookMs > 290, `${tookMs} ms`);
        if (ownMs >= 250) return;
        assert.ok(heldUpMs > 40, `held up for ${heldUpMs} of ${tookMs} ms`);
      }
      // The machine was never idle. The other test covers that case.
    });

    test("time lost to other processes does not count as the test's own time", async () => {
      const others = Array.from({ length: 4 * availableParallelism() }, () =>
        spawn(process.execPath, ["-e", "for (;;);"], { stdio: "ignore" }),
      );
      try {
        await sleep(500);

        const { tookMs, heldUpMs } = await measured([], async () => {
          compute(300);
          await sleep(1);
        });

        assert.ok(tookMs - heldUpMs < 600, `held up for ${heldUpMs} of ${tookMs} ms`);
        assert.ok(tookMs > 600, `nobody else had a processor: ${tookMs} ms`);
      } finally {
        for (const other of others) other.kill("SIGKILL");
      }
    });
  },
  { timeoutMs: 60_000 },
);
