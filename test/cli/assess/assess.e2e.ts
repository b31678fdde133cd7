/** `paxlock assess` as a process: its sources, logins, failures and exit codes. `assess.test.ts` checks its conclusions. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { Report } from "../../../src/cli/assess/report.ts";
import { UNLOCK } from "../../libraries/support.ts";
import { line } from "./log-lines.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { textOf } from "../../support/moves.ts";
import { paxlockCommand, runPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { expectExit } from "../import/import-setup.ts";

async function watching(...args: readonly string[]): Promise<ManagedProcess> {
  const command = new ManagedProcess(paxlockCommand(["assess", ...args, "--duration", "1h"]));
  await command.until(() => command.stderr.includes("Watching"));
  return command;
}

suite(
  "cli/assess",
  (test) => {
    test("Ctrl-C prints the report, and Redis has received only reads", async () => {
      await withRedisServer({}, async (server) => {
        const redis = await server.client();
        await redis.call(
          "ACL",
          "SETUSER",
          "audit",
          "on",
          ">s3cret/",
          "+monitor",
          "+info",
          "+client|list",
        );
        await redis.call("CLIENT", "SETNAME", "shop");
        const sha = textOf(await redis.call("SCRIPT", "LOAD", UNLOCK));
        const command = await watching(
          `redis://audit:s3cret%2F@127.0.0.1:${server.port}/5`,
          "--json",
        );
        await redis.call("SET", "page", "s3cret".repeat(500_000));
        await redis.call("SET", "job:1", "s3cret", "NX", "PX", "600000");
        await redis.call("EVALSHA", sha, "1", "job:1", "s3cret");
        await command.until(async () =>
          /obl=0 oll=0 .*cmd=monitor/.test(textOf(await redis.call("CLIENT", "LIST"))),
        );
        expectExit(
          { ...(await command.end("SIGINT")), stdout: command.stdout, stderr: command.stderr },
          0,
        );
        const { patterns, clients, imports } = JSON.parse(command.stdout) as Report;
        assert.equal(
          patterns.map(({ pattern, released }) => [pattern, released]),
          [["job:*", 1]],
        );
        assert.equal(
          clients.map(({ name, kind }) => [name, kind]),
          [["shop", "mixed"]],
        );
        assert.match(
          imports[0]?.command ?? "",
          `redis://audit@127.0.0.1:${server.port}/0' --source-password-file FILE`,
        );
        assert.equal(await redis.call("ACL", "LOG"), []);
      });
    });

    test("an earlier subscription is other data, unless it was a wait for a lock", async () => {
      await withRedisServer({}, async (server) => {
        const named = async (name: string, ...command: string[]) => {
          const client = await server.client();
          await client.pipeline([["CLIENT", "SETNAME", name], command]);
          return client;
        };
        const channel = "redisson_lock__channel:{job}";
        await named("worker", "PSUBSCRIBE", "orders:*");
        const waiter = await named("waiter", "SUBSCRIBE", channel);
        const command = await watching(`redis://127.0.0.1:${server.port}`, "--json");
        await waiter.call("UNSUBSCRIBE", channel);
        for (const name of ["worker", "waiter"])
          await (await named(name, "SET", "job", name, "NX")).call("DEL", "job");
        await command.end("SIGINT");
        assert.equal(
          (JSON.parse(command.stdout) as Report).clients
            .map(({ name, kind, hasDataNearby }) => `${name} ${kind} ${hasDataNearby}`)
            .sort(),
          ["waiter locks-only false", "worker locks-only true", "worker no-locks false"],
        );
      });
    });

    test("a denied MONITOR, a missing login and a replica are explained", async () => {
      await withRedisServer({}, async (server) => {
        const redis = await server.client();
        const run = (login: string) =>
          runPaxlock(["assess", `redis://${login}127.0.0.1:${server.port}`]);
        await redis.call("ACL", "SETUSER", "app", "on", ">s3cret", "+@all", "-monitor");
        await redis.call("CONFIG", "SET", "requirepass", "s3cret");
        expectExit(await run("app:s3cret@"), 1, "denied MONITOR (NOPERM", "+monitor");
        expectExit(await run(""), 1, "put the password in the URL");
        expectExit(await run("app:s3cret2@"), 69, "WRONGPASS");
        await redis.call("AUTH", "s3cret");
        await redis.call("REPLICAOF", "127.0.0.1", String(server.port));
        expectExit(await run(":s3cret@"), 1, "is a replica");
      });
    });

    test("the watch ends by itself, and says that it covers one node of a Redis Cluster", async () => {
      await withRedisServer(
        { args: ["--cluster-enabled", "yes", "--cluster-port", String(await freePort())] },
        async ({ port }) => {
          const result = await runPaxlock([
            "assess",
            `redis://127.0.0.1:${port}`,
            "--duration",
            "1s",
          ]);
          expectExit(result, 0, "No locks were found", "one node of a Redis Cluster");
        },
      );
    });

    test("a lost connection still gives a report", async () => {
      await withRedisServer({}, async (server) => {
        const command = await watching(`redis://127.0.0.1:${server.port}`);
        await (await server.client()).call("CLIENT", "KILL", "TYPE", "normal");
        assert.is((await command.waitForExit(30_000)).code, 69, command.describe());
        assert.match(command.stdout, "The watch ended early");
      });
    });

    test("the command disconnects when the lines arrive later and later", async () => {
      const server = createServer((socket) => {
        socket
          .on("error", () => undefined)
          .on("data", (request) => {
            socket.write("+OK\r\n");
            if (!request.includes("MONITOR")) return;
            const timer = setInterval(
              () => socket.write(`+${line(0, "0 10.0.0.1:1", "SET job me NX")}`),
              20,
            );
            socket.on("close", () => clearInterval(timer));
          });
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
      try {
        const result = await runPaxlock([
          "assess",
          `redis://127.0.0.1:${(server.address() as AddressInfo).port}`,
        ]);
        expectExit(result, 1, "fell over 2 seconds behind", "job: ");
      } finally {
        server.close();
      }
    });

    test("a log comes from a file or standard input, and no error quotes it or its path", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const log = `OK\n${line(0, "0 10.0.0.1:1", "SET job s3cret NX")}`;
        writeFileSync(join(cwd, "good"), log);
        writeFileSync(join(cwd, "wide"), `\uFEFF${log}`, "utf16le");
        writeFileSync(join(cwd, "idle"), "OK\r\n");
        writeFileSync(join(cwd, "cut"), log + log.slice(3, -6));
        const run = (...args: string[]) => runPaxlock(["assess", ...args], { cwd });
        const fromFile = await run("good");
        expectExit(fromFile, 0, "job: they are taken only while free");
        const { command, args, ...rest } = paxlockCommand(["assess", "-"], {}, cwd);
        const piped = new ManagedProcess({
          ...rest,
          command: "sh",
          args: ["-c", 'cat good | "$@"', "sh", command, ...args],
        });
        await piped.waitForExit(30_000);
        assert.is(piped.stdout, fromFile.stdout);
        expectExit(await run("wide"), 1, "UTF-16");
        expectExit(await run("idle"), 1, "record it again");
        expectExit(await run("cut"), 0, "1 command in", "The last line was skipped");
        expectExit(await run(":s3cret@host:6379"), 1, "no such file", "redis://host:port");
        expectExit(await run("good", "--duration", "5s"), 2, "does not apply to a log");
      });
    });
  },
  { needs: "redis-server", timeoutMs: 120_000 },
);
