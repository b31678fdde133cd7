/** Every way in which clients and operators learn that a real node cannot serve. It needs strace and root. */
// runner: release
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { runPaxlock } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";

async function withFullDisk(pid: number, body: () => Promise<void>): Promise<void> {
  const fault = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:error=ENOSPC", "-o", "/dev/null"];
  const tracer = spawn("strace", ["-f", "-p", `${pid}`, ...fault], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(tracer, "exit");
  try {
    // strace prints a line once it has attached.
    await once(tracer.stderr, "data");
    await body();
  } finally {
    tracer.kill("SIGINT");
    await exited;
  }
}

suite(
  "a degraded node",
  (test) => {
    test("a follower with a full disk sends its clients away, and takes them back", () =>
      withPaxlockCluster({ doors: ["http", "cluster"] }, async (cluster) => {
        const sick = cluster.node(3);
        const get = (path: string) =>
          fetch(`http://127.0.0.1:${cluster.doorPort(3, "http")}${path}`);
        const subscriber = new Redis({ port: sick.port, retryStrategy: () => null });
        const discovery = new Redis({ port: cluster.doorPort(2, "cluster") });
        const isAdvertised = async () =>
          (await discovery.cluster("SLOTS")).flat(2).includes(cluster.doorPort(3, "cluster"));
        try {
          await subscriber.subscribe("unlocked");
          await until("node 3 has slots", isAdvertised);
          await withFullDisk(sick.pid, async () => {
            await discovery.set("first", "me");
            await until(
              "the subscriber is disconnected",
              () => subscriber.status === "end",
              20_000,
            );
            await until("node 3 has no slots", async () => !(await isAdvertised()));
            const reason = "node 3 is degraded and not ready: its disk does not accept writes";
            const ready = await get("/readyz");
            assert.equal([ready.status, await ready.text()], [503, `${reason}\n`]);
            assert.match(await (await get("/metrics")).text(), 'paxlock_degraded{cause="disk"} 1');
            const quick = await runPaxlock(["status", "--quick", "--port", `${sick.port}`]);
            assert.is(quick.code, 1);
            assert.match(quick.stderr, reason);
            assert.match(sick.stdout, reason);
            const grant = await (await sick.client()).call("LOCK.ACQUIRE", "job", "me", "60000");
            assert.ok(Array.isArray(grant), "requests are still forwarded");
          });
          await until("node 3 has slots again", isAdvertised, 20_000);
          assert.is(await (await get("/readyz")).text(), "ready\n");
        } finally {
          subscriber.disconnect();
          discovery.disconnect();
        }
      }));
  },
  {
    timeoutMs: 90_000,
    needs: ["strace", "root"],
  },
);
