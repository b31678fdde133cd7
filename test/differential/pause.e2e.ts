/** CLIENT PAUSE: the same scenarios run against a real Redis and Paxlock, and must have the same outcome. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { untilBlocked } from "../support/lock-queue.ts";
import { textOf } from "../support/moves.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withBothServers } from "./both-servers.ts";

type Connect = () => Promise<RespClient>;

const NO_WRITES = "#!lua flags=no-writes\nreturn 1";

async function invalidArguments(connect: Connect): Promise<unknown> {
  const lines = ["", " x", " -1", " 1.5", " x y", " 1 write x", " 0 WrItE"];
  const commands = [
    ...lines.map((rest) => `client pause${rest}`),
    "client unpause x",
    "client unpause",
  ];
  const replies = await (await connect()).pipeline(commands.map((line) => line.split(" ")));
  return replies.map(textOf);
}

async function writePause(connect: Connect): Promise<unknown> {
  const [admin, queued, leaver] = [await connect(), await connect(), await connect()];
  const sha = textOf(await admin.call("SCRIPT", "LOAD", NO_WRITES));
  await queued.pipeline([["MULTI"], ["SET", "queued", "1"]]);
  await admin.call("CLIENT", "PAUSE", 60_000, "WRITE");
  // A later and shorter pause does not shorten the first.
  await admin.call("CLIENT", "PAUSE", 1, "WRITE");
  const delayed = [queued.pipeline([["EXEC"]])];
  for (const commands of [
    [
      ["SET", "k", "1"],
      ["GET", "k"],
    ],
    [["EVAL", "return 1", "0"]],
    [["PUBLISH", "c", "m"]],
    [["MULTI"], ["DEL", "other"], ["EXEC"]],
  ]) {
    delayed.push((await connect()).pipeline(commands));
  }
  await leaver.send("SET left 1\r\n");
  await untilBlocked(admin, 6);
  leaver.close();
  await untilBlocked(admin, 5);
  const served = await admin.pipeline([
    ...[
      ["GET", "k"],
      ["EVAL_RO", "return 1", "0"],
      ["EVAL", NO_WRITES, "0"],
      ["EVALSHA", sha, "0"],
    ],
    ...[["SET", "k"], ["MULTI"], ["GET", "queued"], ["EXEC"], ["CLIENT", "UNPAUSE"]],
  ]);
  const replies = await Promise.all(delayed);
  await untilBlocked(admin, 0);
  return [served.map(textOf), replies, await admin.call("EXISTS", "left")];
}

async function fullPause(connect: Connect): Promise<unknown> {
  const [admin, other] = [await connect(), await connect()];
  const startMs = performance.now();
  // The pause takes effect after EXEC, with the stricter of the two modes.
  const replies = await admin.pipeline([
    ["MULTI"],
    ["CLIENT", "PAUSE", 200],
    ["CLIENT", "PAUSE", 100, "WRITE"],
    ["EXEC"],
  ]);
  const waited = async (client: RespClient, ...args: string[]): Promise<unknown> => [
    await client.call(...args),
    performance.now() - startMs >= 195,
  ];
  return [replies, await Promise.all([waited(admin, "CLIENT", "UNPAUSE"), waited(other, "PING")])];
}

suite(
  "differential/pause",
  (test) => {
    test("CLIENT PAUSE delays the same commands as in Redis, and leases keep running", async () => {
      await withBothServers({}, async ({ ports }) => {
        const clients: RespClient[] = [];
        const to = (port: number) => async (): Promise<RespClient> => {
          const client = await RespClient.connect({ port });
          clients.push(client);
          return client;
        };
        try {
          for (const scenario of [invalidArguments, writePause, fullPause]) {
            const [ours, theirs] = await Promise.all(
              [ports.paxlock, ports.redis].map((port) => scenario(to(port))),
            );
            assert.equal(ours, theirs, scenario.name);
          }

          const connect = to(ports.paxlock);
          const [admin, holder] = [await connect(), await connect()];
          await holder.pipeline([
            ["LOCK.ACQUIRE", "lease", "me", 50],
            ["CLIENT", "PAUSE", 60_000, "WRITE"],
          ]);
          const renewal = holder.call("PEXPIRE", "lease", 60_000);
          const request = (await connect()).call("LOCK.ACQUIRE", "free", "me", 60_000);
          await untilBlocked(admin, 2);
          while ((await admin.call("EXISTS", "lease")) !== 0) await sleep(10);
          await admin.call("CLIENT", "UNPAUSE");
          assert.is(await renewal, 0);
          assert.ok(Array.isArray(await request));
          // The node must also stop gracefully during a pause.
          await admin.call("CLIENT", "PAUSE", 2 ** 40);
        } finally {
          for (const client of clients) client.close();
        }
      });
    });
  },
  { needs: "redis-server", timeoutMs: 60_000 },
);
