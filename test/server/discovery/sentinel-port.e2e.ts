/** Address discovery on the Sentinel and Cluster ports: who may ask, and which addresses are advertised. */
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import * as assert from "uvu/assert";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

const HOST = "127.0.0.1";
const ASK = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks"] as const;

/** A reply or an error as text. */
async function said(client: RespClient, ...args: readonly string[]): Promise<string> {
  const reply = await client.call(...args);
  return reply instanceof Error ? reply.message : JSON.stringify(reply);
}

suite(
  "server/sentinel-port",
  (test) => {
    test("with sentinel-auth no, clients find the master without a login and learn nothing else", async () => {
      const port = await freePort();
      const args = ["--sentinel-port", String(port), "--sentinel-auth", "no"];
      await withPaxlock({ args: [...args, "--requirepass", "pw"] }, async (paxlock) => {
        const sentinels = [{ host: HOST, port }];
        const ioredis = new Redis({ sentinels, name: "locks", password: "pw" });
        assert.is(await ioredis.set("job", "me", "PX", 60_000, "NX"), "OK");
        const nodeRedis = await createSentinel({
          name: "locks",
          sentinelRootNodes: sentinels,
          nodeClientOptions: { password: "pw" },
        }).connect();
        assert.is(await nodeRedis.get("job"), "me");
        await nodeRedis.destroy();

        const anonymous = await RespClient.connect({ port });
        for (const line of ["PUBLISH a b", "CLIENT LIST", "CLIENT KILL TYPE normal"]) {
          assert.match(await said(anonymous, ...line.split(" ")), "NOAUTH", line);
        }
        assert.match(await said(anonymous, "GET", "job"), "unknown command");
        assert.match(String(await anonymous.call("INFO")), /^# Server\r\n(redis_\S+\r\n){2}$/);
        await anonymous.call("PSUBSCRIBE", "*");
        assert.is(await ioredis.publish("news", "private"), 0);
        assert.equal(await anonymous.call("PING"), ["pong", ""]);
        anonymous.close();

        const plain = await RespClient.connect({ port: paxlock.port });
        for (const line of ["PING", "INFO", "HELLO 3", "SUBSCRIBE +switch-master"]) {
          assert.match(await said(plain, ...line.split(" ")), "NOAUTH", line);
        }
        plain.close();
        ioredis.disconnect();
      });
    });

    test("by default discovery needs a login, -@dangerous allows it, and it gives the announced address", async () => {
      const [port, clusterPort] = [await freePort(), await freePort()];
      const args = [
        ...["--sentinel-port", String(port), "--cluster-port", String(clusterPort)],
        ...["--announce-host", "[2001:DB8::1]", "--announce-port", "16379"],
        ...["--announce-cluster-port", "17000", "--announce-sentinel-port", "36379"],
        ...["--requirepass", "pw"],
      ];
      await withPaxlock({ args }, async () => {
        const admin = await RespClient.connect({ port: clusterPort });
        await admin.call("AUTH", "pw");
        assert.match(await said(admin, "CLUSTER", "SLOTS"), '["2001:db8::1",17000,');
        assert.match(await said(admin, "CLUSTER", "NODES"), " 2001:db8::1:17000@");
        assert.match(await said(admin, "PAXOS.STATUS"), '"sentinel",36379');

        const client = await RespClient.connect({ port });
        assert.match(await said(client, ...ASK), "NOAUTH");
        const address = '["2001:db8::1","16379"]';
        for (const [rules, expected] of [
          ["+@all -@dangerous", address],
          ["+@all -@admin", address],
          ["-@all +@admin", address],
          ["+@all -sentinel -@dangerous", "NOPERM"],
          ["-@all +@read", "NOPERM"],
        ] as const) {
          await admin.call("ACL", "SETUSER", "app", "reset", "on", ">pw", ...rules.split(" "));
          await client.call("AUTH", "app", "pw");
          assert.match(await said(client, ...ASK), expected, rules);
        }
        for (const each of [admin, client]) each.close();
      });
    });
  },
  { timeoutMs: 60_000 },
);
