/** [S11] Agent processes, `--ready` and the connector while their addresses or files lead to other clusters. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { agentConnector } from "../../src/client/index.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";

const NAMED = ["--cluster-id", "trial"];

async function withAgent(
  config: string,
  body: (agent: ManagedProcess) => Promise<void>,
): Promise<void> {
  const agent = new ManagedProcess(
    paxlockCommand(["agent", "--config", config], { STATE_DIRECTORY: "" }),
  );
  await body(agent).finally(async () => agent.end("SIGKILL"));
}

const logs = async (agent: ManagedProcess, text: string) =>
  agent.until(() => agent.stdout.includes(text));

async function succeed(...args: readonly (string | number)[]): Promise<string> {
  const { code, stdout, stderr } = await runPaxlock(args.map(String), { limitMs: 60_000 });
  assert.is(code, 0, stderr);
  return stdout;
}

const isReady = async (config: string) =>
  succeed("agent", "--config", config, "--ready", "--wait", "30s");

/** Repeats the check, because a stalled machine makes it fail for another reason. */
async function failsReady(config: string): Promise<void> {
  await until("--ready names the other cluster", async () => {
    const { code, stderr } = await runPaxlock([
      "agent",
      "--config",
      config,
      "--ready",
      "--wait",
      "1s",
    ]);
    return code === 1 && stderr.includes("another cluster");
  });
}

/** Returns the path of the agent's configuration. */
async function createApp(folder: string, nodePort: number, agentPort: number): Promise<string> {
  const options = [
    "--dir",
    folder,
    "--agent-port",
    agentPort,
    "--address",
    `127.0.0.1:${nodePort}`,
  ];
  await succeed("app", "create", "shop", ...options);
  return join(folder, "app-shop", "agent.conf");
}

suite(
  "agent/identity",
  (test) => {
    test("an application's agent refuses an erased cluster and a drill, and follows a restore", async () => {
      await withTemporaryDirectory(async (folder) => {
        const [port, backup] = [await freePort(), join(folder, "backup")];
        const agentPort = await freePort();
        const config = await withPaxlock({ port, args: NAMED }, async () => {
          const path = await createApp(folder, port, agentPort);
          await succeed("backup", backup, "--port", port);
          return path;
        });
        const restore = async (...options: readonly string[]) =>
          succeed("restore", backup, "--port", port, "--hold", "1ms", "--force-hold", ...options);
        const restored = ["--cluster-id", "restored", "--bootstrap", "restore"];

        await withAgent(config, async (agent) => {
          await withPaxlock({ port, args: NAMED }, async () => {
            await logs(agent, "If its cluster was erased");
            await failsReady(config);
          });
          await withPaxlock({ port, args: restored }, async () => {
            await restore("--drill");
            await failsReady(config);
          });
          assert.not.match(agent.stdout, "ready, using");
          await withPaxlock({ port, args: restored }, async () => {
            await restore("--old-cluster-stopped");
            await isReady(config);
          });

          await withPaxlock({ port, args: NAMED }, async () => {
            await createApp(folder, port, agentPort);
            await logs(agent, "files name another cluster");
            await failsReady(config);
            await agent.end("SIGKILL");
            await withAgent(config, async () => void (await isReady(config)));
          });
        });
      });
    });

    test("agents without a configured identity remember their clusters in separate files, and report changed addresses", async () => {
      await withTemporaryDirectory(async (folder) => {
        const [port, agentPort, config] = [
          await freePort(),
          await freePort(),
          join(folder, "one.conf"),
        ];
        const known = join(folder, "one.conf.known-nodes.json");
        const configure = (nodePort: number): void =>
          writeFileSync(config, `port ${agentPort}\naddress 127.0.0.1:${nodePort}\n`);
        configure(port);
        await withPaxlock({ port, args: NAMED }, async () =>
          withAgent(config, async (agent) => {
            await isReady(config);
            await until("the identity is stored", () => {
              try {
                return /"identity":"\w{32}"/.test(readFileSync(known, "utf8"));
              } catch {
                return false;
              }
            });
            await withPaxlock({ args: NAMED }, async (other) => {
              configure(other.port);
              await failsReady(config);
              await logs(agent, "files name another cluster");
              await until("the cluster shows the problem", async () =>
                (await succeed("agents", "--port", port)).includes("must be restarted"),
              );
              const { stdout } = await runPaxlock(["status", "--port", String(port)]);
              assert.match(stdout, "1 agent must be restarted to use another cluster");
            });
          }),
        );

        configure(port);
        await withPaxlock({ port, args: NAMED }, async () => {
          await withAgent(config, async (agent) => void (await logs(agent, `delete ${known}`)));
          rmSync(known);
          await withAgent(config, async () => void (await isReady(config)));
        });
      });
    });

    test("a connector serves a new server at its address once its clients have disconnected", async () => {
      const port = await freePort();
      const Connector = agentConnector([`127.0.0.1:${port}`]);
      for (let round = 0; round < 2; round += 1) {
        await withPaxlock({ port, args: NAMED }, async () => {
          const redis = new Redis({ Connector });
          assert.is(await redis.set("job", "me", "NX").finally(async () => redis.quit()), "OK");
        });
      }
    });
  },
  { timeoutMs: 90_000 },
);
