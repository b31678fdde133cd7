/** The CLI's connection to a node: it accepts arbitrarily fragmented replies, and rejects other protocols. */
import { createServer, type Socket } from "node:net";
import * as assert from "uvu/assert";
import { move } from "../../../src/cli/admin/move.ts";
import { clusterConnector } from "../../../src/cli/connection/auto-join.ts";
import { NodeClient, NodeUnreachable } from "../../../src/cli/connection/node-client.ts";
import { Unavailable } from "../../../src/cli/output/complain.ts";
import { ClusterPort } from "../../../src/cli/restore/cluster-port.ts";
import { parseReply } from "../../../src/resp/reply-parser.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";

/** Runs `body` with the port of a server that calls `answer` for each chunk of input. */
async function withServer(
  answer: (input: string, socket: Socket) => void,
  body: (port: number) => Promise<void>,
): Promise<void> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("data", (chunk) => {
      answer(chunk.toString("latin1"), socket);
    });
  });
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  try {
    await body(port);
  } finally {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}

/** Hides the test runner's `PAXLOCK_` variables, which the configuration would reject. */
function withoutEnvironment<T>(body: () => T): T {
  const { env } = process;
  process.env = {};
  try {
    return body();
  } finally {
    process.env = env;
  }
}

async function refused(asking: Promise<unknown>): Promise<string> {
  try {
    await asking;
  } catch (thrown) {
    assert.instance(thrown, NodeUnreachable);
    return (thrown as Error).message;
  }
  throw new Error("it was answered");
}

suite("cli/node-client", (test) => {
  test("replies are read whole, wherever the bytes are split", () => {
    const text = "*5\r\n:-7\r\n$3\r\na\r\n\r\n+OK\r\n$-1\r\n*1\r\n-ERR no\r\n";
    for (let end = 0; end < text.length; end += 1) {
      assert.is(parseReply(text.slice(0, end)), null, String(end));
    }
    assert.equal(parseReply(`${text}+MORE`), {
      reply: [-7, "a\r\n", "OK", null, [{ kind: "error", text: "ERR no" }]],
      end: text.length,
    });
  });

  test("the next address is tried when a node accepts connections but does not reply", async () => {
    const pong = (_: string, socket: Socket): void => void socket.write("+PONG\r\n");
    await withServer(
      () => undefined,
      (silent) =>
        withServer(pong, async (port) => {
          const fallbacks = [{ host: "127.0.0.1", port }];
          const address = { host: "127.0.0.1", port: silent, password: "", fallbacks };
          const client = await NodeClient.open(address, 300);
          client.close();
          assert.is(client.endpoint.port, port);
        }),
    );
  });

  test("--auto-join gets past an address whose node replies but is not a member", async () => {
    const replying = (text: string) => (_: string, socket: Socket) => void socket.write(text);
    await withServer(replying("-CLUSTERDOWN not a member\r\n"), (own) =>
      withServer(replying(":4\r\n"), async (member) => {
        const addresses = `127.0.0.1:${own},127.0.0.1:${member}`;
        const connect = withoutEnvironment(() => clusterConnector(addresses, []));
        const results: unknown[] = [];
        for (const client of [connect(), connect(), connect()]) {
          results.push(await client.call("PAXOS.NEWID", "request").finally(() => client.close()));
        }
        const refusal = "CLUSTERDOWN not a member";
        assert.equal(results, [refusal, { reply: 4 }, refusal]);
      }),
    );
  });

  test("paxlock move does not repeat its request after an unknown outcome", async () => {
    let moves = 0;
    const answer = (input: string, socket: Socket): void => {
      if (input.includes("PAXOS.MOVE")) moves += 1;
      socket.write("-UNKNOWN no reply from the leader\r\n");
    };
    await withServer(answer, async (port) => {
      const argv = ["--key", "k", "--address", `127.0.0.1:${port},127.0.0.1:${port}`];
      const moving = withoutEnvironment(() => move(argv));
      assert.instance(await moving.catch((thrown: unknown) => thrown), Unavailable);
      assert.is(moves, 1);
    });
  });

  test("a restore continues at the next address, on one connection, if its node is cut off", async () => {
    const sockets = new Set<Socket>();
    const replying = (text: string) => (input: string, socket: Socket) => {
      sockets.add(socket);
      socket.write(text.repeat(input.split("*").length - 1));
    };
    await withServer(replying("-CLUSTERDOWN no leader\r\n"), (cutOff) =>
      withServer(replying(":1\r\n"), async (healthy) => {
        const host = "127.0.0.1";
        const fallbacks = [{ host, port: healthy }];
        const port = new ClusterPort({ host, port: cutOff, fallbacks, password: "" });
        const read = async (): Promise<unknown> =>
          new Promise((done) => port.readAll({ kind: "recovery-read" }, done));
        try {
          await Promise.all([read(), read()]);
          assert.ok(port.isUnavailable);
          assert.equal(await Promise.all([read(), read()]), [[1], [1]]);
          assert.is(sockets.size, 2);
        } finally {
          port.close();
        }
      }),
    );
  });

  test("invalid RESP is reported as malformed, not as incomplete", () => {
    const deep = "*1\r\n".repeat(40);
    for (const text of [
      "HTTP/1.1 200\r\n",
      ":x\r\n",
      "$-2\r\n",
      "*-2\r\n",
      "$99999999999\r\n",
      deep,
    ]) {
      assert.is(parseReply(text), "malformed", text);
    }
  });

  test("AUTH is sent first, and a rejected password is reported", async () => {
    const inputs: string[] = [];
    await withServer(
      (input, socket) => {
        inputs.push(input);
        socket.write(inputs.length === 1 ? "+OK\r\n" : "-WRONGPASS x\r\n");
      },
      async (port) => {
        const address = { host: "127.0.0.1", port, password: "s\xe9" };
        const client = await NodeClient.open(address, 2_000);
        assert.is(inputs[0], "*2\r\n$4\r\nAUTH\r\n$2\r\ns\xe9\r\n");
        client.close();

        assert.is(await refused(NodeClient.open(address, 2_000)), `127.0.0.1:${port}: WRONGPASS x`);
        assert.is(
          await refused(NodeClient.open({ ...address, passwordSource: "--requirepass" }, 2_000)),
          `127.0.0.1:${port}: WRONGPASS x (the password comes from --requirepass)`,
        );
      },
    );
  });

  test("a closed port, a timeout and another protocol give different errors", async () => {
    let port = 0;
    await withServer(
      (input, socket) => {
        if (input.includes("SPEAK")) socket.write("HTTP/1.1 400 Bad Request\r\n");
      },
      async (open) => {
        port = open;
        const address = { host: "127.0.0.1", port, password: "" };
        const silent = await NodeClient.open(address, 50);
        assert.is(await refused(silent.call("PING")), "no reply within 50 ms");
        assert.is(silent.isOpen, false);
        const other = await NodeClient.open(address, 2_000);
        assert.match(await refused(other.call("SPEAK")), "this is not a Paxlock node");
      },
    );
    assert.match(
      await refused(NodeClient.open({ host: "127.0.0.1", port, password: "" }, 2_000)),
      `no node answers at 127.0.0.1:${port}`,
    );
  });
});
