/** ACL users on three nodes, with common clients. A user created on one node exists on all nodes and is durable. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { Client } from "../../src/client/client.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { runProgram } from "../libraries/support.ts";
import { until } from "../support/until.ts";

const NOT_THIS_KEY = /^NOPERM this user has no permissions to access one of the keys/;

/** A restarted node delays its clients for this long. If it is still catching up then, it rejects every login. */
const USERS_WAIT_MS = 3_000;

suite(
  "cluster/users",
  (test) => {
    test("a user's permissions apply on every node, with ioredis, redis-cli and paxlock/client", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const admin = await cluster.node(1).client();
        const rules = ["on", ">s3cret", "~ann:*", "+@all", "-@dangerous"];
        assert.is(await admin.call("ACL", "SETUSER", "ann", ...rules), "OK");

        for (const id of cluster.ids) {
          const port = cluster.clientPort(id);
          const ann = new Redis(`redis://ann:s3cret@127.0.0.1:${port}`);
          try {
            assert.is(await ann.set("ann:k", String(id)), "OK");
            assert.match(await textOf(ann.set("bob:k", "1")), NOT_THIS_KEY);
            // Every replica enforces the script's permissions, whichever node leads.
            assert.match(
              await textOf(ann.eval("return redis.call('set','bob:k','1')", 0)),
              /^ERR The user executing the script can.t access/,
            );
          } finally {
            ann.disconnect();
          }
          const login = ["--no-auth-warning", "--user", "ann", "--pass", "s3cret", "-p", port];
          assert.is((await runProgram("redis-cli", [...login, "GET", "ann:k"])).stdout, `${id}\n`);
        }
        assert.is(await admin.call("EXISTS", "bob:k"), 0);

        const address = `127.0.0.1:${cluster.clientPort(2)}`;
        const client = new Client({ addresses: [`redis://ann:s3cret@${address}`] });
        const lock = await client.acquire("ann:lock");
        await lock.release();
        assert.match(await textOf(client.acquire("bob:lock")), /NOPERM/);
        await client.close();
        const options = ["--address", address, "--user", "ann", "--requirepass", "s3cret"];
        assert.is((await runPaxlock(["info", "ann:lock", ...options])).code, 0);
        assert.match((await runPaxlock(["info", "bob:lock", ...options])).stderr, /NOPERM/);
      });
    });

    test("--rescue-default-user restores access after all users were locked out", async () => {
      await withTemporaryDirectory(async (scratch) => {
        const directory = `${scratch}/node`;
        const answerTo = async (command: readonly string[], ...args: string[]): Promise<string> =>
          withPaxlock({ directory, args }, async (paxlock) => {
            const answer = await (await paxlock.client()).call(...command);
            return answer instanceof RespError ? answer.message : String(answer);
          });

        assert.is(await answerTo(["ACL", "SETUSER", "default", "off", "nocommands"]), "OK");
        assert.match(await answerTo(["PING"]), /^NOAUTH/);
        const letIn = ["ACL", "SETUSER", "default", "on", "allcommands"];
        await withPaxlock(
          { directory, args: ["--rescue-default-user", "yes"] },
          async (paxlock) => {
            assert.is(await (await paxlock.client()).call(...letIn), "OK");
            assert.match(paxlock.stdout, /--rescue-default-user is on: .* without a password/);
            const status = await runPaxlock(["status", "--port", String(paxlock.port)]);
            assert.match(status.stdout, /^! warning: node 1 runs with --rescue-default-user/m);
            assert.not.match(status.stdout, "All is well");
            assert.is(status.code, 0);
          },
        );
        assert.match(await answerTo(["PAXOS.STATUS"]), "rescue-default-user,0");
        assert.is(await answerTo(["PING"]), "PONG");
      });
    });

    test("a restarted node rejects a user that was deleted while it was down", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const admin = await cluster.node(1).client();
        for (const name of ["ann", "bob"]) {
          assert.is(await admin.call("ACL", "SETUSER", name, "on", ">x", "+ping"), "OK");
        }
        await cluster.node(3).stop();
        // Write enough data that the node needs some time to catch up.
        const value = "x".repeat(8 * 1024);
        for (let round = 0; round < 20; round += 1) {
          const sets = Array.from({ length: 100 }, (_, index) => ["SET", `k${index}`, value]);
          await admin.pipeline(sets);
        }
        assert.is(await admin.call("ACL", "DELUSER", "ann"), 1);

        const beganMs = performance.now();
        const restarted = cluster.node(3).restart();
        const client = await firstClient(cluster.clientPort(3));
        const reply = await until("the node has confirmed its users", async () => {
          const text = JSON.stringify(await client.call("AUTH", "ann", "x"));
          const isCatchingUp = text.includes("has not yet confirmed its users");
          return isCatchingUp && performance.now() - beganMs > USERS_WAIT_MS ? null : text;
        });
        assert.match(reply, "WRONGPASS");
        assert.is(await client.call("AUTH", "bob", "x"), "OK");
        client.close();
        await restarted;
      });
    });

    test("a node that restarts without a majority lets outdated users only inspect it, and then disconnects them", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const admin = await cluster.node(3).client();
        for (const name of ["ann", "bob"]) {
          assert.is(await admin.call("ACL", "SETUSER", name, "on", ">old", "~*", "+@all"), "OK");
        }
        await cluster.node(3).stop();
        const change = ["ACL", "SETUSER", "ann", "resetpass", ">new"];
        assert.is(await (await cluster.node(1).client()).call(...change), "OK");
        for (const id of [1, 2]) await cluster.node(id).kill();
        await cluster.node(3).restart();

        const [ann, bob] = [await cluster.node(3).client(), await cluster.node(3).client()];
        assert.is(await ann.call("AUTH", "ann", "old"), "OK");
        assert.is(await bob.call("AUTH", "bob", "old"), "OK");
        assert.ok(Array.isArray(await bob.call("PAXOS.STATUS")));
        for (const command of ["SET k v", "SUBSCRIBE c", "ACL SETUSER eve on"]) {
          const reply = await ann.call(...command.split(" "));
          assert.match(JSON.stringify(reply), "has not yet confirmed its users");
        }

        await cluster.node(1).restart();
        await ann.untilClosed();
        while ((await bob.call("PAXOS.HEALTH")) !== "OK") await sleep(10);
        assert.is(await bob.call("SET", "k", "v"), "OK");
        assert.match(JSON.stringify(await bob.call("AUTH", "ann", "old")), "WRONGPASS");
      });
    });

    test("users survive a restart of all nodes, and a deleted user is disconnected everywhere", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        await (await cluster.node(1).client()).call("ACL", "SETUSER", "ann", "on", ">x", "+ping");
        await Promise.all(cluster.ids.map(async (id) => cluster.node(id).restart()));
        await cluster.untilWell();

        const clients = await Promise.all(cluster.ids.map(async (id) => cluster.node(id).client()));
        for (const client of clients) {
          assert.is(await client.call("AUTH", "ann", "x"), "OK");
          assert.is(await client.call("PING"), "PONG");
        }
        const admin = await cluster.node(2).client();
        assert.is(await admin.call("ACL", "DELUSER", "ann"), 1);
        for (const client of clients) await client.untilClosed();
      });
    });
  },
  { needs: "redis-cli", timeoutMs: 120_000 },
);

/** Connects as soon as the port opens, before the node is ready to serve. */
async function firstClient(port: number): Promise<RespClient> {
  for (;;) {
    try {
      return await RespClient.connect({ port });
    } catch {
      await sleep(5);
    }
  }
}

/** Returns the error text, or an empty string on success. */
async function textOf(answer: Promise<unknown>): Promise<string> {
  return answer.then(
    () => "",
    (error: unknown) => (error instanceof Error ? error.message : String(error)),
  );
}
