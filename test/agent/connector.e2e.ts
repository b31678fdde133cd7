/** The ioredis connector of `paxlock/client`, with both major versions of ioredis. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import * as assert from "uvu/assert";
import { agentConnector } from "../../src/client/index.ts";
import { FlakyNetwork, UNKNOWN } from "../support/flaky-proxy.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { Authority } from "../transport/certificates.ts";

suite(
  "agent/connector",
  (test) => {
    test("clients and their duplicates notice neither restarts nor kills, and no request runs twice", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const Connector = agentConnector(
          cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`),
        );
        const [six, five] = [new Redis({ Connector }), new Redis5({ Connector })];
        const subscriber = five.duplicate();
        const clients = [six, six.duplicate(), five as unknown as Redis];
        const problems: unknown[] = [];
        const messages: string[] = [];
        for (const [index, client] of [...clients, subscriber as unknown as Redis].entries()) {
          client.on("error", ({ message }) => problems.push(`client ${index}: ${message}`));
          client.on("close", () => problems.push(`client ${index} was closed`));
        }
        const stop = new AbortController();
        const counts = clients.map(() => 0);
        const count = async (client: Redis, index: number): Promise<void> => {
          for (let next = 1; !stop.signal.aborted; next += 1) {
            assert.is(await client.incr(`count:${index}`), next);
            counts[index] = next;
          }
        };
        try {
          const loops = Promise.all(clients.map(count)).catch((error: unknown) =>
            problems.push(error),
          );
          const untilServed = async (): Promise<void> => {
            const before = [...counts];
            await until("all clients make progress", () => {
              assert.equal(problems, []);
              return counts.every((value, index) => value > (before[index] ?? 0) + 2);
            });
          };
          for (const fault of ["restart", "kill"] as const) {
            await untilServed();
            const node = await until("a node has the streams", async () => {
              for (const id of cluster.ids)
                if (((await cluster.status(id))?.agents?.streams ?? 0) >= 3)
                  return cluster.node(id);
              return null;
            });
            await node[fault]();
            await untilServed();
            if (fault === "restart") await cluster.untilWell();
          }
          stop.abort();
          await loops;
          await subscriber.on("message", (_, text) => messages.push(text)).subscribe("news");
          await six.eval("return redis.call('publish', 'news', 'once')", 0);
          await until("the message arrives", () => messages.length > 0);
          const large = "x".repeat(500_000);

          assert.equal([await five.echo(large), messages, problems], [large, ["once"], []]);
        } finally {
          stop.abort();
          for (const client of [...clients, subscriber]) client.disconnect();
        }
      });
    });

    test("an element that an outage has swallowed returns, although the only connection has closed", async () => {
      await withPaxlock({}, async (node) => {
        const network = new FlakyNetwork(() => UNKNOWN);
        const port = await network.add(1, { host: "127.0.0.1", port: node.port });
        const worker = new Redis({
          Connector: agentConnector([`127.0.0.1:${port}`]),
          maxRetriesPerRequest: 0,
        });
        worker.on("error", () => undefined);
        try {
          const admin = await node.client();
          const popped = worker.blpop("jobs", 0).catch(() => null);
          await until("the pop waits", async () =>
            String(await admin.call("INFO", "clients")).includes("blocked_clients:1"),
          );
          network.part(UNKNOWN, 1);
          await admin.call("RPUSH", "jobs", "job");
          assert.is(await popped, null);
          assert.is(await admin.call("LLEN", "jobs"), 0);

          network.healAll();

          await until("the job returns", async () => (await admin.call("LLEN", "jobs")) === 1);
        } finally {
          worker.disconnect();
          await network.close();
        }
      });
    });

    test("the process exits after the last client has quit or disconnected", async () => {
      await withPaxlock({ args: ["--requirepass", "secret"] }, async ({ port }) => {
        const source = `
          import { Redis } from "ioredis";
          import { Redis as Redis5 } from "ioredis5";
          import { agentConnector } from "./src/client/index.ts";
          const options = { Connector: agentConnector(["127.0.0.1:${port}"]), password: "secret" };
          for (const Client of [Redis, Redis5]) {
            new Client(options).disconnect();
            const one = new Client(options);
            const other = one.duplicate();
            console.log(await one.incr("count"), await one.quit(), await other.incr("count"));
            other.blpop("never", 0).catch(() => undefined);
            other.disconnect();
          }`;
        const args = ["--import", "tsx", "--input-type=module", "-e", source];
        const cwd = new URL("../../", import.meta.url).pathname;
        const program = new ManagedProcess({ command: process.execPath, args, cwd });

        assert.is((await program.waitForExit(30_000)).code, 0, program.describe());
        assert.equal([program.stdout, program.stderr], ["1 OK 2\n3 OK 4\n", ""]);
      });
    });

    test("commands leave during their call, and an unreferenced stream lets the process exit", async () => {
      await withPaxlock({}, async (node) => {
        const source = `
          import { Redis } from "ioredis";
          import { Redis as Redis5 } from "ioredis5";
          import { agentConnector } from "./src/client/index.ts";
          const Connector = agentConnector(["localhost:${node.port}"]);
          for (const [index, Client] of [Redis, Redis5].entries()) {
            const redis = new Client({ Connector });
            await redis.mset("a" + index, "me", "b" + index, "me");
            redis.stream.unref().ref();
            await redis.blpop("never", 0.05);
            process.on("exit", () => [redis.del("a" + index), redis.del("b" + index)]);
            redis.stream.unref();
          }`;
        const args = ["--import", "tsx", "--input-type=module", "-e", source];
        const cwd = new URL("../../", import.meta.url).pathname;
        const program = new ManagedProcess({ command: process.execPath, args, cwd });

        assert.is((await program.waitForExit(30_000)).code, 0, program.describe());
        const client = await node.client();
        await until("all keys are deleted", async () => (await client.call("DBSIZE")) === 0);
      });
    });

    test("with TLS, the writes of other clients do not hold back an unlock in an exit handler", async () => {
      await withTemporaryDirectory(async (directory) => {
        const files = await (await Authority.create(directory, "ours")).sign("server");
        const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) =>
          readFileSync(path, "utf8"),
        );
        await withPaxlock({ tls: files }, async (node) => {
          const source = `
            import { Redis } from "ioredis";
            import { agentConnector } from "./src/client/index.ts";
            const Connector = agentConnector(["127.0.0.1:${node.port}"]);
            const busy = new Redis({ Connector, tls: ${JSON.stringify({ ca, cert, key })} });
            const holders = [busy.duplicate(), busy.duplicate()];
            console.log((await busy.echo("x".repeat(500_000))).length);
            for (const [index, holder] of holders.entries()) {
              await holder.set("lock" + index, "me");
              process.on("exit", () => holder.del("lock" + index));
            }
            for (let count = 0; count < 10; count += 1) busy.blpop("never", 0);
            process.exit();`;
          const args = ["--import", "tsx", "--input-type=module", "-e", source];
          const cwd = new URL("../../", import.meta.url).pathname;
          const program = new ManagedProcess({ command: process.execPath, args, cwd });

          assert.is((await program.waitForExit(30_000)).code, 0, program.describe());
          assert.equal([program.stdout, program.stderr], ["500000\n", ""]);
          const client = await node.client();
          await until("both locks are free", async () => (await client.call("DBSIZE")) === 0);
        });
      });
    });

    test("without any node, the client's error names each address and its problem", async () => {
      const address = `127.0.0.1:${await freePort()}`;
      const redis = new Redis({ Connector: agentConnector([address]) });

      const [error] = (await once(redis, "error")) as [Error];
      redis.disconnect();

      assert.match(error.message, "no node was available");
      assert.match(error.message, `cannot use ${address}: no node listens there`);
    });

    test("following the nodes needs verified TLS", () => {
      const Connector = agentConnector(["127.0.0.1:1"], { followNodes: true });
      for (const options of [{}, { tls: { rejectUnauthorized: false } }])
        assert.throws(
          () => new Redis({ Connector, lazyConnect: true, ...options }),
          /followNodes needs/,
        );
    });

    test("invalid addresses are rejected without being quoted", () => {
      assert.throws(() => agentConnector([]), /needs a list of addresses/);
      assert.throws(() => agentConnector(["a:1", "b"]), /address 2 .* has no port/);
      assert.throws(() => agentConnector(["redis://u:secret@a:1"]), /^(?!.*secret).*is a URL/);
    });
  },
  { timeoutMs: 90_000 },
);
