/** `paxlock agent` on its worst days: not started yet, frozen, or with broken files. A test stands in for systemd. */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../../support/managed-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";

/** Holds the socket until it gets SIGCONT, and then passes it on as sd_listen_fds(3) describes. */
const SOCKET_UNIT = `trap 'export LISTEN_FDS=1 LISTEN_PID=$$; exec "$@"' CONT
echo waiting
while :; do sleep 0.05; done`;

/** `body` starts the agent with SIGCONT. */
async function withSocketUnit(
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  body: (agent: ManagedProcess, port: number) => Promise<void>,
): Promise<void> {
  const port = await freePort();
  const server = createServer();
  await once(server.listen(port, "127.0.0.1"), "listening");
  const { fd } = Reflect.get(server, "_handle") as { fd: number };
  const start = paxlockCommand(["agent", "--port", `${port}`, ...args], env);
  const agent = new ManagedProcess({
    ...start,
    command: "sh",
    args: ["-c", SOCKET_UNIT, "sh", start.command, ...start.args],
    descriptors: [fd],
  });
  try {
    await once(server.close(), "close");
    await logs(agent, "waiting");
    await body(agent, port);
  } finally {
    await agent.end("SIGKILL");
  }
}

const logs = (agent: ManagedProcess, text: string) =>
  agent.until(() => agent.stdout.includes(text));

/** Sends a request, and closes the connection as a client does after its timeout. */
async function abandon(port: number, request: string): Promise<void> {
  const socket = connect(port, "127.0.0.1");
  await new Promise((resolve) => socket.write(`${request}\r\n`, resolve));
  await once(socket.destroy(), "close");
}

suite("cli/agent-process", (test) => {
  test("requests of clients that left before its start or during a pause never run, and the others do", () =>
    withPaxlock({}, async (node) =>
      withSocketUnit(["--address", `127.0.0.1:${node.port}`], {}, async (agent, port) => {
        const direct = await node.client();
        const resume = async (key: string): Promise<void> => {
          for (let count = 0; count < 20; count += 1) await abandon(port, `INCR ${key}`);
          const patient = await RespClient.connect({ port });
          const reply = patient.call("INCR", `${key}:patient`);
          agent.signal("SIGCONT");
          assert.is(await reply.finally(() => patient.close()), 1);
          assert.is(await direct.call("GET", key), null);
        };
        await resume("start");
        await logs(agent, "dropped");

        const pooled = await RespClient.connect({ port });
        await pooled.call("SET", "job", "other");
        await agent.freeze();
        await sleep(1_000);
        await pooled.send("DEL job\r\n");
        pooled.close();
        await resume("pause");
        assert.is(await direct.call("GET", "job"), "other");
      }),
    ));

  test("with a missing file, it answers with the cause until the file is back", () =>
    withTemporaryDirectory(async (folder) =>
      withPaxlock({ args: ["--requirepass", "secret"] }, async (node) => {
        const file = join(folder, "password");
        const args = ["--address", `127.0.0.1:${node.port}`, "--requirepass-file", file];
        await withSocketUnit(args, {}, async (agent, port) => {
          const ping = async (): Promise<string> => {
            const socket = connect(port, "127.0.0.1");
            socket.write("PING\r\n");
            return String(await once(socket, "data").finally(() => socket.destroy()));
          };
          agent.signal("SIGCONT");
          assert.match(await ping(), /^-ERR the agent cannot start: .*password/);
          agent.signal("SIGHUP");
          const { stderr } = await runPaxlock([
            "agent",
            "--port",
            `${port}`,
            "--ready",
            "--wait",
            "2s",
          ]);
          assert.match(stderr, "the agent cannot start");

          writeFileSync(file, "secret", { mode: 0o600 });
          await until("the agent serves", async () => (await ping()) === "+PONG\r\n");
          assert.is(agent.stderr.split("cannot start").length, 2, agent.stderr);
        });
      }),
    ));

  test("it signals systemd's watchdog, except while it is frozen", () =>
    withTemporaryDirectory(async (folder) => {
      const file = join(folder, "signals");
      const script = `#!/bin/sh\n[ "$1" = --help ] && echo --no-block || echo "$*" >>"$NOTIFY_SOCKET"\n`;
      writeFileSync(join(folder, "systemd-notify"), script, { mode: 0o755 });
      writeFileSync(file, "");
      const PATH = `${folder}:${process.env["PATH"]}`;
      const env = { PATH, NOTIFY_SOCKET: file, WATCHDOG_USEC: "400000" };
      const signals = (): string[] => readFileSync(file, "utf8").split("\n").slice(0, -1);
      await withSocketUnit(["--address", `127.0.0.1:${await freePort()}`], env, async (agent) => {
        agent.signal("SIGCONT");
        await until("three signals", () => signals().length >= 3);
        assert.is(signals()[0], "WATCHDOG_USEC=400000 WATCHDOG=1");
        await agent.freeze();
        const count = await until("the signals have ended", async () => {
          const { length } = signals();
          await sleep(500);
          return signals().length === length && length;
        });
        agent.signal("SIGCONT");
        await until("another signal", () => signals().length > count);
        assert.is((await agent.end("SIGTERM")).code, 0);
      });
    }));
});
