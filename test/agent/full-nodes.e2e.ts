/** A tenant has more connections than one node allows it. */
import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import * as assert from "uvu/assert";
import { agentConnector } from "../../src/client/index.ts";
import { withAgent } from "../support/agent-process.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const LOGIN = { username: "shop", password: "secret" };

type Cluster = Parameters<Parameters<typeof withPaxlockCluster>[1]>[0];

async function createTenant(cluster: Cluster): Promise<void> {
  const admin = await RespClient.connect({ port: cluster.clientPort(1) });
  await admin.call("TENANT", "SET", "shop");
  await admin.call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all", "tenant=shop");
  admin.close();
}

/** Kills the node with the most streams. */
async function killFullest(cluster: Cluster, streamsMin: number): Promise<void> {
  const id = await until("a node is full", async () => {
    for (const each of cluster.ids)
      if (((await cluster.status(each))?.agents?.streams ?? 0) >= streamsMin) return each;
    return null;
  });
  await cluster.node(id).kill();
}

suite(
  "agent/full-nodes",
  (test) => {
    test("an agent carries 5,000 connections of one tenant with the default limits, also with one node down", () =>
      withPaxlockCluster({}, async (cluster) => {
        await createTenant(cluster);
        const nodes = cluster.ids.map((id) => cluster.clientPort(id));
        const args = ["--user", LOGIN.username, "--requirepass", LOGIN.password];
        await withAgent({ nodes, args }, async (agent) => {
          const clients: RespClient[] = [];
          const count = async (): Promise<unknown[]> => {
            const replies = new Set<unknown>();
            for (let at = 0; at < clients.length; at += 250) {
              const some = clients.slice(at, at + 250);
              const calls = some.map(async (client, index) => client.call("INCR", at + index));
              for (const reply of await Promise.all(calls)) replies.add(reply);
            }
            return [...replies];
          };
          try {
            const connect = async (): Promise<number> =>
              clients.push(await RespClient.connect({ port: agent.port }));
            while (clients.length < 5_000) await Promise.all(Array.from({ length: 100 }, connect));
            assert.equal(await count(), [1]);
            await killFullest(cluster, 1_667);
            assert.equal([await count(), agent.closings], [[2], []]);
          } finally {
            for (const client of clients) client.close();
          }
        });
      }));

    test("clients that log in themselves find room through the connector, and get the error only if there is none", () =>
      withPaxlockCluster({ args: ["--maxclients", "40"] }, async (cluster) => {
        await createTenant(cluster);
        const addresses = cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
        const options = { Connector: agentConnector(addresses), ...LOGIN, retryStrategy: null };
        const clients: Redis[] = [];
        const problems: string[] = [];
        const add = async (): Promise<boolean> => {
          const client =
            clients.length % 2 === 0
              ? new Redis(options)
              : (new Redis5(options) as unknown as Redis);
          clients.push(client.on("error", ({ message }) => problems.push(message)));
          return client.ping().then(Boolean, () => false);
        };
        const count = async (): Promise<number[]> => [
          ...new Set(await Promise.all(clients.map(async (each, at) => each.incr(String(at))))),
        ];
        try {
          // A node has room for 17 connections of the tenant, and a link.
          await Promise.all(Array.from({ length: 28 }, add));
          assert.equal(await count(), [1]);
          await killFullest(cluster, 10);
          assert.equal([await count(), problems], [[2], []]);

          // An idle connection that has left its node takes no room.
          while (await add()) assert.ok(clients.length <= 28 + 2 * 18, "the limits still apply");
          assert.match(problems[0] ?? "", "max number of clients reached for tenant shop");
        } finally {
          for (const client of clients) client.disconnect();
        }
      }));
  },
  { timeoutMs: 120_000 },
);
