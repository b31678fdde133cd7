/**
 * Streams between a real agent and real nodes. Each switch happens after the commands have run, and before their
 * replies.
 */
import { once } from "node:events";
import { connect } from "node:net";
import * as assert from "uvu/assert";
import type { AgentFrame, OpenFrame } from "../../src/agent/frames.ts";
import {
  DATA_BYTES_MAX,
  LATEST_REVISION,
  LINK_REQUEST,
  writeFrame,
} from "../../src/agent/frames.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { untilQueued } from "../support/lock-queue.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import { encodeCommand } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { shareCluster } from "../support/shared-cluster.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import type { TestAgent } from "./test-agent.ts";
import { withTestAgent } from "./test-agent.ts";

type Command = readonly (string | number)[];

const PUBLISH = "return redis.call('publish', ARGV[1], ARGV[2])";

const sharedCluster = shareCluster({ args: ["--groups", "2"] });

/** Waits until every node has applied the writes that have been answered. */
async function untilApplied(): Promise<void> {
  const cluster = await sharedCluster();
  await until("all nodes have applied the same entries", async () => {
    const statuses = await Promise.all(cluster.ids.map((id) => cluster.status(id)));
    const indexes = statuses.map((status) =>
      status?.groups.map((group) => group.appliedIndex).join(),
    );
    return indexes.every((text) => text !== undefined && text === indexes[0]);
  });
}

interface Scene {
  readonly agent: TestAgent;
  readonly client: RespClient;
  /** Connected straight to a node. */
  readonly direct: RespClient;
  /** Sends commands, waits until `hasRun`, and switches the stream before their replies arrive. */
  readonly across: (
    commands: readonly Command[],
    hasRun: () => Promise<boolean>,
    on?: RespClient,
  ) => Promise<void>;
}

async function scene(body: (scene: Scene) => Promise<void>, login?: string): Promise<void> {
  const cluster = await sharedCluster();
  const direct = await cluster.node(1).client();
  await direct.call("FLUSHALL");
  // A node that applied the flush later would invalidate a cache, or give a subscriber an older cursor.
  await untilApplied();
  const ports = cluster.ids.map((id) => cluster.clientPort(id));
  await withTestAgent(
    { ports, login: login === undefined ? null : { user: login, password: "secret" } },
    async (agent) => {
      const client = await agent.client();
      const across: Scene["across"] = (commands, hasRun, on = client) =>
        agent.losingReplies(async () => {
          await on.send(commands.map(encodeCommand).join(""));
          await until("the commands have run", hasRun);
        });
      await body({ agent, client, direct, across });
    },
  );
  direct.close();
}

const replies = (client: RespClient, count: number) =>
  Promise.all(Array.from({ length: count }, () => client.reply()));

const codeOf = (reply: unknown): unknown => (reply instanceof RespError ? reply.code : reply);

const has = (client: RespClient, key: string, value: string) => async () =>
  (await client.call("GET", key)) === value;

async function addTenant(admin: RespClient, name: string): Promise<void> {
  assert.is(await admin.call("TENANT", "SET", name), "OK");
  const rules = ["on", ">secret", "~*", "&*", "+@all", `tenant=${name}`];
  assert.is(await admin.call("ACL", "SETUSER", name, ...rules), "OK");
}

const hasSomewhere = (text: string) => async (): Promise<boolean> => {
  const cluster = await sharedCluster();
  const lists = cluster.ids.map(async (id) => {
    const client = await cluster.node(id).client();
    return String(await client.call("CLIENT", "LIST").finally(() => client.close()));
  });
  return (await Promise.all(lists)).some((list) => list.includes(text));
};

suite("streams", (test) => {
  test("a resent write returns its first result", () =>
    scene(async ({ client, direct, across }) => {
      const pop = "return redis.call('lpop', KEYS[1])";
      const commands = [
        ["SET", "lock", "a", "NX"],
        ["RPUSH", "list", "x", "y"],
        ["EVAL", pop, 1, "list"],
      ];
      await across([...commands, ["INCR", "n"], ["INCR", "n"]], has(direct, "n", "2"));
      assert.equal(await replies(client, 5), ["OK", 2, "x", 1, 2]);
      assert.equal(
        await client.pipeline([
          ["GET", "n"],
          ["LLEN", "list"],
        ]),
        ["2", 1],
      );
    }));

  test("a resent read never sees a later write of its connection", () =>
    scene(async ({ client, direct, across }) => {
      await across(
        [
          ["GET", "other"],
          ["GET", "k"],
          ["SET", "k", "later"],
        ],
        has(direct, "k", "later"),
      );
      assert.equal((await replies(client, 3)).map(codeOf), [null, "TRYAGAIN", "OK"]);
    }));

  test("the settings are those at the last delivered reply", () =>
    scene(async ({ client, direct, across }) => {
      await client.hello3("SETNAME", "worker");
      await client.call("SELECT", 2);
      await direct.call("SELECT", 3);
      await across(
        [
          ["INCR", "n"],
          ["SELECT", 3],
          ["INCRBY", "n", 5],
        ],
        has(direct, "n", "5"),
      );
      assert.equal(await replies(client, 3), [1, "OK", 5]);
      assert.match(String(await client.call("CLIENT", "INFO")), /name=worker .*db=3 .*resp=3/);
    }));

  test("a transaction is queued again without replies, and runs once", () =>
    scene(async ({ client, direct, across }) => {
      assert.equal(await client.pipeline([["WATCH", "n"], ["MULTI"], ["INCR", "n"]]), [
        "OK",
        "OK",
        "QUEUED",
      ]);
      await across([["INCR", "n"], ["EXEC"]], has(direct, "n", "2"));
      assert.equal(await replies(client, 2), ["QUEUED", [1, 2]]);
      assert.is(await client.call("GET", "n"), "2");
    }));

  test("WATCH notices a write from before the switch", () =>
    scene(async ({ agent, client, direct }) => {
      const transaction = [["MULTI"], ["INCR", "k"], ["EXEC"]];
      for (const [key, expected] of [
        ["k", null],
        ["other", [2]],
      ] as const) {
        await client.call("WATCH", "k");
        await agent.losingReplies(() => direct.call("SET", key, 1));
        assert.equal((await client.pipeline(transaction)).at(-1), expected);
      }
    }));

  test("a transaction with a rejected command is not resumed", () =>
    scene(async ({ agent, client }) => {
      await client.pipeline([["MULTI"], ["INCR"]]);
      await agent.losingReplies(async () => undefined);
      await client.untilClosed();
    }));

  test("a subscriber gets each message of a script once, in order", () =>
    scene(async ({ agent, client, direct }) => {
      const publish = (text: string) => direct.call("EVAL", PUBLISH, 1, "k", "news", text);
      await publish("before the subscription");
      await untilApplied();
      await client.pipeline([
        ["SUBSCRIBE", "news"],
        ["PSUBSCRIBE", "ne*"],
      ]);
      await publish("one");
      const received = await replies(client, 2);
      await agent.losingReplies(() => Promise.all([publish("two"), publish("three")]));
      await publish("four");
      received.push(...(await replies(client, 6)));
      assert.equal(
        received,
        ["one", "two", "three", "four"].flatMap((text) => [
          ["message", "news", text],
          ["pmessage", "ne*", "news", text],
        ]),
      );
      assert.equal(await client.call("PING"), ["pong", ""]);
    }));

  test("a subscriber to keyspace or lock events is closed, because they cannot be replayed", () =>
    scene(async ({ agent, client }) => {
      const other = await agent.client();
      await client.call("SUBSCRIBE", "__lock@0__:k");
      await other.call("PSUBSCRIBE", "*");
      await agent.losingReplies(async () => undefined);
      await Promise.all([client.untilClosed(), other.untilClosed()]);
    }));

  test("a switch invalidates a client's whole cache, and tracking continues", () =>
    scene(async ({ agent, client, direct }) => {
      await client.hello3();
      await client.pipeline([
        ["CLIENT", "TRACKING", "ON"],
        ["GET", "k"],
      ]);
      await agent.losingReplies(() => direct.call("SET", "k", 1));
      assert.equal(await client.push(), ["invalidate", null]);
      assert.is(await client.call("GET", "k"), "1");
      await direct.call("SET", "k", 2);
      assert.equal(await client.push(), ["invalidate", ["k"]]);
    }));

  test("a command without a receipt returns UNKNOWN", () =>
    scene(async ({ client, direct, across }) => {
      await across(
        [
          ["PUBLISH", "c", "m"],
          ["INCR", "n"],
        ],
        has(direct, "n", "1"),
      );
      assert.equal((await replies(client, 2)).map(codeOf), ["UNKNOWN", 1]);
    }));

  test("a lock request whose reply is lost counts once, as do the commands around it", () =>
    scene(async ({ client, direct, across }) => {
      const acquire = ["LOCK.ACQUIRE", "lock", "owner", 600_000, "WAIT", 600_000, "REENTRANT"];
      await across([["INCR", "n"], acquire, ["INCR", "n"]], has(direct, "lock", "owner"));
      const [before, grant, after] = await replies(client, 3);
      assert.equal([before, (grant as unknown[])[2], after], [1, 1, 2]);
    }));

  test("a connection can be resumed again after a blocking pop", () =>
    scene(async ({ client, direct, across }) => {
      const popped = client.pipeline([
        ["BLPOP", "list", 0],
        ["INCR", "n"],
      ]);
      await until("the pop waits", hasSomewhere("cmd=blpop"));
      await direct.call("RPUSH", "list", "x");
      assert.equal(await popped, [["list", "x"], 1]);
      await across([["INCR", "n"]], has(direct, "n", "2"));
      assert.is(await client.reply(), 2);
    }));

  test("the agent's login applies after a switch and after RESET, unless the client has its own", () =>
    scene(async ({ agent, client, direct }) => {
      for (const name of ["first", "second"]) await addTenant(direct, name);
      const whoAfterSwitch = async (): Promise<unknown> => {
        await agent.losingReplies(async () => undefined);
        return client.call("ACL", "WHOAMI");
      };
      assert.equal(
        [await client.call("ACL", "WHOAMI"), await whoAfterSwitch()],
        ["first", "first"],
      );
      await client.call("AUTH", "second", "secret");
      assert.equal([await whoAfterSwitch(), await whoAfterSwitch()], ["second", "second"]);
      assert.equal(await client.pipeline([["RESET"], ["ACL", "WHOAMI"]]), ["RESET", "first"]);
      assert.is(await whoAfterSwitch(), "first");
    }, "first"));

  test("no command runs after the agent's login has failed", () =>
    scene(async ({ agent, client, direct }) => {
      assert.is(codeOf(await client.call("SET", "k", 1)), "WRONGPASS");
      await client.untilClosed();
      assert.is(await direct.call("GET", "k"), null);
      assert.match(JSON.stringify(agent.events.at(-1)), "WRONGPASS");
    }, "nobody"));

  test("a resent write that its user may no longer run returns UNKNOWN", () =>
    scene(async ({ agent, client, direct }) => {
      await direct.call("ACL", "SETUSER", "limited", "on", ">secret", "~*", "+@all");
      await client.call("AUTH", "limited", "secret");
      await agent.losingReplies(async () => {
        await client.send(encodeCommand(["INCR", "n"]));
        await until("the write has run", has(direct, "n", "1"));
        const cluster = await sharedCluster();
        for (const id of cluster.ids) {
          const admin = await cluster.node(id).client();
          await admin.call("ACL", "SETUSER", "limited", "-incr").finally(() => admin.close());
        }
      });
      assert.equal([await client.reply(), await client.call("INCR", "n")].map(codeOf), [
        "UNKNOWN",
        "NOPERM",
      ]);
    }));

  test("large values and a long pipeline pass, also if the client reads only afterwards", () =>
    scene(async ({ client }) => {
      const value = "v".repeat(300_000);
      client.pause();
      const commands = Array.from({ length: 20 }, () => [
        ["SET", "k", value],
        ["GET", "k"],
      ]).flat();
      await client.send(commands.map(encodeCommand).join(""));
      client.resume();
      assert.ok(
        (await replies(client, 40)).every((reply, index) => reply === (index % 2 ? value : "OK")),
      );
    }));

  test("a client that closes its side gets its replies, also across a switch", () =>
    scene(async ({ agent, client, direct }) => {
      await agent.losingReplies(async () => {
        void client.send(encodeCommand(["INCR", "n"]));
        client.endWriting();
        await until("the write has run", has(direct, "n", "1"));
      });
      assert.is(await client.reply(), 1);
      await client.untilClosed();
    }));

  test("a frame that breaks the protocol closes only its link", () =>
    scene(async ({ client }) => {
      const port = (await sharedCluster()).clientPort(1);
      const [nothing, id] = [new Uint8Array(), "0123456789abcdef"];
      const open: OpenFrame = {
        ...{ kind: "open", handle: 1, id, port: 0, login: null, state: nothing, cursor: nothing },
        ...{ restart: 0, answered: 0, resentThrough: 0 },
        history: { tiedThrough: 0, waitedMs: 0, attempt: 0 },
      };
      const data = (text: string) =>
        ({ kind: "data", handle: 1, stamp: 0, answered: 0, bytes: Buffer.from(text) }) as const;
      const encode = (...frames: AgentFrame[]): Uint8Array => {
        const writer = new ByteWriter();
        for (const frame of frames) writeFrame(writer, frame);
        return writer.take();
      };
      const flood = Array.from({ length: 60 }, () => data("x".repeat(DATA_BYTES_MAX)));
      const flushInState = Uint8Array.from(Buffer.from("\x00\x01\x08FLUSHALL"));
      await client.call("SET", "k", 1);
      for (const bytes of [
        Buffer.from("ffffffff", "hex"),
        Buffer.from("0100000063", "hex"),
        encode(data("PING\r\n")),
        encode(open, open),
        encode({ ...open, state: flushInState }),
        encode(open, { kind: "credit", handle: 1, bytes: 1 }),
        encode(open, data("BLPOP none 0\r\n"), ...flood),
      ]) {
        const socket = connect({ host: "127.0.0.1", port }).on("error", () => undefined);
        socket.write(LINK_REQUEST);
        await once(socket, "data");
        socket.write(encode({ kind: "revision", latest: LATEST_REVISION }));
        socket.write(bytes);
        await new Promise((closed) => socket.on("close", closed));
      }
      assert.is(await client.call("GET", "k"), "1");
    }));
});

suite("streams on one node", (test) => {
  test("with --nx-wait, a stream's SET NX keeps its place in the queue and does not block", () =>
    withPaxlock({ args: ["--nx-wait", "10000"] }, (node) =>
      withTestAgent({ ports: [node.port] }, async (agent) => {
        const [direct, client] = [await node.client(), await agent.client()];
        await direct.call("SET", "k", "first", "NX", "PX", 600_000);
        const attempt = client.call("SET", "k", "second", "NX", "PX", 600_000);
        await untilQueued(direct, "k", 1);
        await direct.call("DEL", "k");

        // A blocked attempt would have been granted.
        assert.is(await attempt, null);
      }),
    ));

  test("streams count against maxclients, and show the client's own port", () =>
    withPaxlock({ args: ["--maxclients", "4"] }, (node) =>
      withTestAgent({ ports: [node.port] }, async (agent) => {
        const clients = await Promise.all([1, 2, 3, 4].map(() => agent.client()));
        const ports = new Set<string>();
        let refusal = "";
        for (const client of clients) {
          const info = await client.call("CLIENT", "INFO");
          if (info instanceof RespError) refusal = info.message;
          else ports.add(/ addr=127\.0\.0\.1:(\d+)/.exec(String(info))?.[1] ?? "");
        }
        // With one address, the agent has two links.
        assert.equal([ports.size, refusal], [2, "ERR max number of clients reached"]);
      }),
    ));
});
