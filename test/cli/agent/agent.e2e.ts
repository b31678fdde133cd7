/** `paxlock agent` as a process: its options, its readiness check, its log and its shutdown. */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { agentConnector } from "../../../src/client/index.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { encodeCommand, RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";
import { Authority } from "../../transport/certificates.ts";

async function withAgent(
  args: readonly string[],
  body: (agent: ManagedProcess) => Promise<void>,
): Promise<void> {
  const agent = new ManagedProcess(paxlockCommand(["agent", ...args]));
  try {
    await logs(agent, "listening on");
    await body(agent);
  } finally {
    await agent.end("SIGKILL");
  }
}

const logs = (agent: ManagedProcess, text: string) =>
  agent.until(() => agent.stdout.includes(text));

const ready = (args: readonly string[], wait = "30s") =>
  runPaxlock(["agent", ...args, "--ready", "--wait", wait], { limitMs: 60_000 });

suite(
  "cli/agent",
  (test) => {
    test("it starts before the cluster, needs no login to be ready, and stops after the outstanding replies", async () => {
      const [port, nodePort] = [await freePort(), await freePort()];
      const args = ["--port", `${port}`, "--address", `127.0.0.1:${nodePort}`];
      await withAgent(args, async (agent) => {
        await logs(agent, `cannot use 127.0.0.1:${nodePort}: no node listens there`);
        const early = await ready(args, "200ms");
        assert.equal([early.code, /is not ready/.test(early.stderr)], [1, true], early.stderr);

        await withPaxlock({ port: nodePort, args: ["--requirepass", "secret"] }, async (node) => {
          assert.is((await ready(args)).code, 0);
          const [client, direct] = [await RespClient.connect({ port }), await node.client()];
          assert.match(JSON.stringify(await client.call("GET", "a")), "NOAUTH");
          for (const each of [client, direct]) await each.call("AUTH", "secret");
          assert.match(String(await direct.call("INFO", "clients")), "connected_agents:1");
          const status = await runPaxlock([
            "status",
            "--port",
            `${nodePort}`,
            "--requirepass",
            "secret",
          ]);
          assert.match(status.stdout, "agents on node 1: 1 (connections: 1, resumed so far: 0)");

          await node.freeze();
          await client.send(encodeCommand(["INCR", "count"]));
          agent.signal("SIGTERM");
          await logs(agent, "stopping").finally(() => node.signal("SIGCONT"));

          assert.is(await client.reply(), 1);
          assert.is((await agent.waitForExit(30_000)).code, 0);
          client.close();
        });
      });
    });

    test("without a majority, its log, its readiness checks and the commands name the cause", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const [port, metrics] = [await freePort(), `127.0.0.1:${await freePort()}`];
        const nodes = cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
        const args = ["--port", `${port}`, "--address", nodes.join()];
        await withAgent([...args, "--metrics-address", metrics], async (agent) => {
          await logs(agent, "ready, using");
          for (const id of [1, 2]) await cluster.node(id).kill();
          await logs(agent, "a majority of the nodes is down");

          const response = await fetch(`http://${metrics}/readyz`);
          assert.match(`${response.status} ${await response.text()}`, /^503 .*a majority/);
          const run = (...words: string[]) =>
            runPaxlock([...words, "--port", `${port}`], { limitMs: 60_000 });
          const [readiness, status, ...others] = await Promise.all([
            ready(args, "3s"),
            run("status"),
            run("call", "PING"),
            run("info", "job"),
          ]);
          assert.match(readiness.stderr, "CLUSTERDOWN");
          assert.match(status.stdout, /no leader/);
          for (const { stderr } of others) assert.match(stderr, "a majority of the nodes is down");
        });
      });
    });

    test("it reports a wrong certificate and password, and uses the corrected files without a restart", async () => {
      await withTemporaryDirectory(async (folder) => {
        const server = await (await Authority.create(folder, "ours")).sign("server");
        const stranger = await (await Authority.create(folder, "theirs")).sign("stranger");
        await withPaxlock({ tls: server, args: ["--tls-auth-clients", "no"] }, async (node) => {
          const admin = await node.client();
          await until(
            "tenants exist",
            async () => (await admin.call("TENANT", "SET", "shop")) === "OK",
          );
          await admin.call("ACL", "SETUSER", "shop", "on", ">right", "~*", "+@all", "tenant=shop");
          const [ca, password, config, path] = [
            "trust.pem",
            "password",
            "agent.conf",
            "socket",
          ].map((name) => join(folder, name)) as [string, string, string, string];
          copyFileSync(stranger.ca, ca);
          writeFileSync(password, "wrong\n");
          const address = `127.0.0.1:${node.port}`;
          writeFileSync(
            config,
            `address rediss://${address}\ntls-ca-cert-file ${ca}\nuser shop\nrequirepass-file ${password}\npaths-relative-to config-file\nunixsocket socket\n`,
          );
          const args = ["--config", config];
          // A killed agent leaves its socket file behind.
          await withAgent([...args, "--unixsocket", path], async () => undefined);

          await withAgent(args, async (agent) => {
            await logs(agent, "certificate is not trusted");
            copyFileSync(server.ca, ca);
            await logs(agent, `cannot log in as shop at ${address}: WRONGPASS`);
            assert.match((await ready(args, "2s")).stderr, /^paxlock: .*WRONGPASS.*\n$/);
            writeFileSync(password, "right\n");
            assert.is((await ready(args)).code, 0);
            const other = await ready([...args, "--user", "bank"], "2s");
            assert.match(other.stderr, 'the user "shop" instead of "bank"');
            writeFileSync(password, "");
            await logs(agent, "keeping the earlier settings");

            const throughAgent = new Redis({ path });
            const throughConnector = new Redis({
              ...{ Connector: agentConnector([address]), username: "shop", password: "right" },
              tls: { ca: readFileSync(ca) },
            });
            const clients = [throughAgent, throughConnector, throughConnector.duplicate()];
            try {
              for (const [index, client] of clients.entries())
                assert.is(await client.incr("count"), index + 1);
            } finally {
              for (const client of clients) client.disconnect();
            }
            assert.is(await admin.call("GET", "count"), null, "the key belongs to the tenant");
          });
        });
      });
    });

    test("it reloads its addresses together with its password, and on SIGHUP", async () => {
      await withTemporaryDirectory(async (folder) => {
        await withPaxlock({ args: ["--requirepass", "new"] }, async (node) => {
          const [config, port] = [join(folder, "agent.conf"), await freePort()];
          const write = (nodePort: number, password: string): void =>
            writeFileSync(
              config,
              `port ${port}\naddress 127.0.0.1:${nodePort}\nrequirepass ${password}\n`,
            );
          write(await freePort(), "old");
          await withAgent(["--config", config], async (agent) => {
            agent.signal("SIGHUP");
            await logs(agent, "reloaded the addresses");
            write(node.port, "new");
            await logs(agent, "ready, using");
            write(port, "new");
            await logs(agent, "it is this agent");

            const client = await RespClient.connect({ port });
            assert.is(await client.call("INCR", "count").finally(() => client.close()), 1);
          });
        });
      });
    });

    test("it refuses unsafe and contradictory options", async () => {
      const port = `${await freePort()}`;
      const other = ["--address", `127.0.0.1:${await freePort()}`];
      const cases: readonly (readonly [readonly string[], string])[] = [
        [[], "name the nodes with --address"],
        [["--address", `localhost:${port}`], `localhost:${port} is this agent`],
        [[...other, "--follow-nodes"], "follow-nodes needs rediss://"],
        [[...other, "--bind", "0.0.0.0"], "--allow-remote"],
        [[...other, "--unixsocket", "socket"], "either --unixsocket or --port"],
        [[...other, "--tls-ca-cert-file", "ca.pem"], "no address starts with rediss://"],
        [["--address", `redis://${other[1]}/3`], "selects no database"],
      ];
      for (const [args, message] of cases) {
        const { code, stderr } = await runPaxlock(["agent", "--port", port, ...args]);

        assert.equal([code, stderr.includes(message)], [2, true], stderr);
      }
    });
  },
  { timeoutMs: 120_000 },
);
