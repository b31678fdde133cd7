/** `paxlock assess` watches a real Redis while real libraries use it. `REWRITE=1` records the log for the quick tests. */
// runner: release (installs and runs Python and Java libraries)
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import Redlock from "redlock5";
import * as assert from "uvu/assert";
import type { Report } from "../../../src/cli/assess/report.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { paxlockCommand } from "../../support/paxlock-process.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import { suite } from "../../support/suite.ts";
import { assertTraffic } from "./expected-traffic.ts";
import { javaOptions, pathOf, python } from "../../migration/toolchains.ts";

const LIMIT_MS = 180_000;

suite(
  "migration/traffic",
  (test) => {
    test("the report names every lock, the short lease and the mixed client, and nothing else", async () => {
      const programs = [
        { command: await python(), args: [pathOf("python/traffic.py")] },
        { command: "java", args: [...(await javaOptions()), pathOf("java/Traffic.java")] },
      ];
      await withRedisServer({}, async ({ port, directory: cwd }) => {
        const url = `redis://127.0.0.1:${port}`;
        const env = { ...process.env, REDIS_URL: `${url}/0` };
        const clients = programs.map((program) => new ManagedProcess({ ...program, cwd, env }));
        const redis = new Redis(url, { connectionName: "billing" });
        const redlock = new Redlock([redis], { retryCount: 0 });
        const use = async (key: string): Promise<void> => {
          const lock = await redlock.acquire([key], 60_000);
          await (await lock.extend(60_000)).release();
        };
        // The watch sees only the SHA-1 of the scripts that have run before it.
        await use("warm-up");
        for (const client of clients)
          await client.until(() => client.stdout.includes("ready"), LIMIT_MS);
        const recorder = new ManagedProcess({
          command: "redis-cli",
          args: ["-p", String(port), "MONITOR"],
        });
        const assess = new ManagedProcess(
          paxlockCommand(["assess", url, "--duration", "1h", "--json"]),
        );
        try {
          await assess.until(() => assess.stderr.includes("Watching") && recorder.stdout !== "");
          writeFileSync(join(cwd, "go"), "");
          for (let number = 0; number < 5; number += 1) await use(`invoice:${number}`);
          for (const client of clients)
            assert.is((await client.waitForExit(LIMIT_MS)).code, 0, client.describe());
          await redis.echo("end");
          await recorder.until(() => recorder.stdout.endsWith('"end"\n'));
          if (process.env["REWRITE"]) writeFileSync(pathOf("traffic.log"), recorder.stdout);

          assert.is((await assess.end("SIGINT")).code, 0, assess.describe());
          assert.not.match(assess.stdout + assess.stderr, "s3cret");
          assertTraffic(JSON.parse(assess.stdout) as Report);
        } finally {
          redis.disconnect();
          await Promise.all([recorder, assess, ...clients].map((each) => each.end("SIGKILL")));
        }
      });
    });
  },
  { needs: ["redis-server", "redis-cli", "python3", "javac", "mvn"], timeoutMs: 900_000 },
);
