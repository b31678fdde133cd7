/** A node without a password must not open a cluster whose other nodes have one. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { LINK_VERSION } from "../../src/agent/frames.ts";
import {
  withPaxlockCluster,
  withUnstartedCluster,
  type PaxlockCluster,
} from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const PASSWORD = ["--requirepass", "secret"];
const DENIED = "its peers have a password and it has none";

/** Sends the lines on a new connection, and returns the last reply or the failure as text. */
async function reply(port: number, ...lines: readonly string[]): Promise<string> {
  const client = await RespClient.connect({ port });
  try {
    let last: unknown;
    for (const line of lines) last = await client.call(...line.split(" "));
    return last instanceof RespError ? last.message : String(last);
  } catch (thrown) {
    return String(thrown);
  } finally {
    client.close();
  }
}

async function untilReply(port: number, text: string, ...lines: readonly string[]): Promise<void> {
  await until(`${lines.join()} returns ${text}`, async () =>
    (await reply(port, ...lines)).includes(text),
  );
}

async function restartWithPassword(cluster: PaxlockCluster, ids: readonly number[]): Promise<void> {
  await Promise.all(ids.map(async (id) => cluster.node(id).restart(undefined, PASSWORD)));
}

suite(
  "cluster/missing-password",
  (test) => {
    test("the node serves no client on any port, and runs nothing that it had accepted before", async () => {
      const doors = ["http", "redlock", "sentinel", "cluster"] as const;
      const args = ["--request-timeout", "60s"];
      await withPaxlockCluster({ doors, args }, async (cluster) => {
        const [first, third] = [cluster.clientPort(1), cluster.clientPort(3)];
        for (const id of [1, 2, 3]) await cluster.node(id).kill();
        await cluster.node(3).restart();
        const early = ["SET early me", "ACL SETUSER guest on nopass +@all"].map(async (line) =>
          reply(third, line),
        );
        const idle = await cluster.node(3).client();
        assert.is(await idle.call("PING"), "PONG");

        await restartWithPassword(cluster, [1, 2]);

        await untilReply(first, "OK", "AUTH secret", "SET job me");
        await untilReply(third, DENIED, "GET job");
        for (const text of await Promise.all(early)) assert.is.not(text, "OK");
        assert.is(await idle.call("PING").catch(() => "closed"), "closed");
        assert.is(await reply(first, "AUTH secret", "EXISTS early"), "0");
        assert.is(await reply(first, "AUTH secret", "ACL USERS"), "default");
        assert.match(await reply(third, `CLIENT LINK ${LINK_VERSION}`), DENIED);
        for (const door of doors.slice(1))
          assert.match(await reply(cluster.doorPort(3, door), "PING"), DENIED);
        for (const [path, status] of Object.entries({
          "v1/locks": 403,
          metrics: 403,
          readyz: 503,
        })) {
          const response = await fetch(`http://127.0.0.1:${cluster.doorPort(3, "http")}/${path}`);
          assert.is(response.status, status, path);
          assert.match(await response.text(), DENIED);
        }
        const { code, stdout } = await runPaxlock(["status", "--port", `${first}`, ...PASSWORD]);
        assert.is(code, 1);
        assert.match(stdout.replace(/\s+/g, " "), "node 3 serves no clients");

        // The node remembers its peers' password while they are down.
        for (const id of [1, 2]) await cluster.node(id).kill();
        assert.match(await reply(third, "INFO"), DENIED);
        await cluster.node(3).restart();
        assert.match(await reply(third, "INFO"), DENIED);

        // A majority without the password does not open the cluster either.
        await cluster.node(2).restart();
        for (const id of [2, 3])
          assert.match(await reply(cluster.clientPort(id), "GET job"), DENIED);
        await cluster.node(1).restart();
        await untilReply(third, "me", "GET job");
      });
    });

    test("the file that the error names opens a cluster whose only protected node is down", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const [first, second] = [cluster.clientPort(1), cluster.clientPort(2)];
        await untilReply(first, "OK", "SET job me");
        await restartWithPassword(cluster, [3]);
        for (const port of [first, second]) await untilReply(port, DENIED, "GET job");
        const [, name = ""] = /delete the file ([\w-]+)/.exec(await reply(first, "PING")) ?? [];
        const fileOf = (id: number): string => join(cluster.directory(id), name);

        // The password of a connected peer still counts, also after that peer has died.
        rmSync(fileOf(1));
        await until("the file is back", () => existsSync(fileOf(1)));
        await cluster.node(3).kill();
        assert.match(await reply(first, "PAXOS.REMOVENODE 3"), DENIED);

        rmSync(fileOf(1));
        await untilReply(first, "me", "GET job");
        assert.match(await reply(second, "GET job"), DENIED);

        await restartWithPassword(cluster, [3]);
        await untilReply(first, DENIED, "GET job");
        await cluster.node(3).kill();
        await cluster.node(1).kill();
        rmSync(fileOf(1));
        await cluster.node(1).restart();
        await untilReply(first, "me", "GET job");

        // A removed peer does not count, although the file of node 2 still lists it.
        await untilReply(first, "OK", "PAXOS.REMOVENODE 3");
        await untilReply(second, "me", "GET job");
        await cluster.node(2).restart();
        await untilReply(second, "me", "GET job");
      });
    });

    test("a cluster-wide password protects a late node, and lets the nodes get theirs one by one", async () => {
      await withUnstartedCluster({}, async (cluster) => {
        await cluster.start([1, 2]);
        await untilReply(cluster.clientPort(1), "OK", "SET job me");
        await untilReply(cluster.clientPort(1), "OK", "ACL SETUSER default resetpass >secret");
        await untilReply(cluster.clientPort(2), "NOAUTH", "GET job");

        await cluster.start([3]);
        await until("node 3 has the users", async () => {
          const text = await reply(cluster.clientPort(3), "GET job");
          assert.is.not(text, "me");
          return text.includes("NOAUTH");
        });

        await restartWithPassword(cluster, [1]);
        for (const id of [1, 2, 3])
          await untilReply(cluster.clientPort(id), "me", "AUTH secret", "GET job");
      });
    });

    test("a node with a password does not stop an open cluster while it waits to be added", async () => {
      await withPaxlockCluster({ nodes: 1 }, async (cluster) => {
        const joining = await cluster.startJoining(2, [1]);
        await joining.restart(undefined, PASSWORD);
        await until("a link", () =>
          joining.log.some(({ msg }) => msg?.startsWith("connected with")),
        );
        assert.is(await reply(cluster.clientPort(1), "SET job me"), "OK");
      });
    });
  },
  { timeoutMs: 120_000 },
);
