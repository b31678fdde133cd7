/** The real Redisson holds every kind of lock, while the commands that `paxlock assess` prints move them to a tenant. */
// runner: release (installs and runs a Java library)
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createConnection, createServer, type AddressInfo, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import * as assert from "uvu/assert";
import type { Report } from "../../src/cli/assess/report.ts";
import { expectExit, withBoth } from "../cli/import/import-setup.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { javaOptions, pathOf } from "./toolchains.ts";

const LIMIT_MS = 180_000;

/** Stands for an address setting that changes while the holders keep running. */
async function switchable(firstPort: number) {
  let target = firstPort;
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    pipeline(socket, createConnection(target, "127.0.0.1"), socket, () => socket.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const switchTo = (port: number): void => {
    target = port;
    for (const socket of sockets.splice(0)) socket.destroy();
  };
  return { port: (server.address() as AddressInfo).port, switchTo, close: () => server.close() };
}

suite(
  "migration/redisson-import",
  (test) => {
    test("every lock that is held during the import still excludes others, and tokens rise", async () => {
      const args = [...(await javaOptions()), pathOf("java/Import.java")];
      await withBoth([], async ({ server, redis, url, port }) => {
        const cwd = server.directory;
        // An existing directory keeps its password, so one login works on both servers.
        mkdirSync(join(cwd, "app-locks"));
        writeFileSync(join(cwd, "app-locks/password"), "s3cret\n");
        await redis.call("ACL", "SETUSER", "locks", "on", ">s3cret", "~*", "&*", "+@all");
        const proxy = await switchable(server.port);
        const login = { REDIS_URL: `redis://127.0.0.1:${proxy.port}`, REDIS_PASSWORD: "s3cret" };
        const env = { ...process.env, ...login };
        const java = new ManagedProcess({ command: "java", args, cwd, env });
        const assess = new ManagedProcess(
          paxlockCommand(["assess", url, "--duration", "1h", "--json"]),
        );
        const paxlock = (command: string) => {
          const words = command.split(" ").map((word) => word.replaceAll("'", ""));
          return runPaxlock([...words.slice(1), "--port", String(port)], { cwd });
        };
        try {
          await assess.until(() => assess.stderr.includes("Watching"), LIMIT_MS);
          await java.until(() => java.stdout.includes("> ready"), LIMIT_MS);
          writeFileSync(join(cwd, "hold"), "");
          await java.until(() => java.stdout.includes("> held"), LIMIT_MS);
          assert.is((await assess.end("SIGINT")).code, 0, assess.describe());

          const { tenant, imports, unsure } = JSON.parse(assess.stdout) as Report;
          const [{ match = [], command = "" } = {}] = imports;
          assert.equal(unsure, []);
          assert.is(
            match.join(" "),
            "batch:* cart:{*}:items doc:* exports from:* journal:* ledger:* order:* page:{*} price:* seat:* spin:* to:* uploads",
          );
          for (const step of tenant?.commands ?? []) expectExit(await paxlock(step), 0);
          expectExit(await paxlock(command), 0, "dry run");
          expectExit(await paxlock(command.replace(" --dry-run", "")), 0, "is complete");

          proxy.switchTo(port);
          writeFileSync(join(cwd, "switched"), "");
          assert.is((await java.waitForExit(LIMIT_MS)).code, 0, java.describe());
          assert.equal(java.stdout.match(/(?<=^> ).*/gm)?.slice(2), [
            ...["lock", "fair", "spin", "tagged", "multi", "read doc:1", "read page:{2}"].map(
              (kind) => `${kind} false false true`,
            ),
            ...["write", "fenced", "semaphore", "permits", "latch"].map(
              (kind) => `${kind} false true`,
            ),
            "token 5 6",
            "idle token 4 5",
          ]);
        } finally {
          proxy.close();
          await Promise.all([java, assess].map((each) => each.end("SIGKILL")));
        }
      });
    });
  },
  { needs: ["redis-server", "javac", "mvn"], timeoutMs: 900_000 },
);
