/** The memory of connections, links and streams that have not logged in, and the clients that its limit must spare. */
// runner: slow (starts simulated clusters)
import * as assert from "uvu/assert";
import type { AgentFrame, ReportFrame } from "../../../src/agent/frames.ts";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { ANONYMOUS_CLIENT_HEAP_BYTES, ANONYMOUS_HEAP_PARTS } from "../../../src/base/limits.ts";
import { TestClient } from "../streams/test-client.ts";
import { OPEN, TestLink, TestNode } from "../streams/test-node.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

const LIMIT_BYTES = 1024 * 1024;
const HEAP_BYTES = LIMIT_BYTES * ANONYMOUS_HEAP_PARTS;

/** Each client of a flood makes the node keep at least this much. */
const FLOOD_BYTES = 100_000;
const FLOOD = 40;

const LOGIN = { user: "default", password: "secret" };

const bytesOf = (text: string): Buffer => Buffer.from(text, "latin1");

/** A command that is allowed before a login, without its last byte. */
const UNFINISHED = encodeCommand(Array<string>(10).fill("x".repeat(FLOOD_BYTES / 10))).slice(0, -1);

function report(login: ReportFrame["login"]): ReportFrame {
  const names = { id: "id", host: "host", version: "1.0.0", problem: "", problemAgeMs: 0 };
  const counts = { node: 1, connections: 0, usableNodes: [1], spareAddresses: 0 };
  return { kind: "report", report: { ...names, ...counts }, login };
}

function startNode(password = LOGIN.password): TestNode {
  const node = new TestNode(1, { heapBytes: HEAP_BYTES });
  if (password !== "") new TestClient(node).call(`ACL SETUSER default resetpass >${password}`);
  return node;
}

/** Returns a function that tells whether the node has closed the link or its stream. */
function onLink(node: TestNode, frames: (link: TestLink) => AgentFrame[]): () => boolean {
  const link = new TestLink(node);
  link.send(...frames(link));
  return () => link.socket.destroyed || link.isStreamClosed;
}

const pieces = (link: TestLink, text: string, size: number): AgentFrame[] =>
  Array.from({ length: Math.ceil(text.length / size) }, (_, index) => ({
    ...link.data(),
    bytes: bytesOf(text.slice(index * size, (index + 1) * size)),
  }));

const FLOODS: Record<string, (node: TestNode) => () => boolean> = {
  "unfinished commands": (node) => {
    const client = new TestClient(node);
    client.write(bytesOf(UNFINISHED));
    node.pass(1);
    return () => client.socket.destroyed;
  },
  "unread replies": (node) => {
    const client = new TestClient(node);
    Object.assign(client.socket, { writableLength: FLOOD_BYTES });
    client.call("PING");
    return () => client.socket.destroyed;
  },
  "unfinished frames": (node) => {
    const [link, header] = [new TestLink(node), new ByteWriter()];
    header.u32(FLOOD_BYTES + 1);
    link.write(Buffer.concat([header.take(), Buffer.alloc(FLOOD_BYTES)]));
    return () => link.socket.destroyed;
  },
  "reports with long user names": (node) =>
    onLink(node, () => [report({ user: "u".repeat(FLOOD_BYTES), password: "" })]),
  "unfinished commands of streams": (node) =>
    onLink(node, (link) => [OPEN, ...pieces(link, UNFINISHED, 30_000)]),
  "tiny frames behind a command that waits for its tie": (node) =>
    onLink(node, (link) => [
      { ...OPEN, history: { tiedThrough: 0, waitedMs: 0, attempt: 0 } },
      link.data("FLUSHALL"),
      ...pieces(link, "x".repeat(FLOOD_BYTES / 200), 1),
    ]),
  "stamps of empty lines": (node) =>
    onLink(node, (link) => [
      OPEN,
      ...Array.from({ length: FLOOD_BYTES / 50 }, (_, stamp) => ({ ...link.data(""), stamp })),
    ]),
};

suite("server/anonymous-memory", (test) => {
  for (const [name, start] of Object.entries(FLOODS)) {
    test(`a flood of ${name} loses its oldest clients, and spares everybody else`, () => {
      const node = startNode();
      const idleAgent = new TestLink(node);
      idleAgent.send(report(LOGIN));
      const [idle, member, late] = [1, 2, 3].map(() => new TestClient(node));
      member?.write(bytesOf(`AUTH secret\r\n${UNFINISHED}`));
      const stream = onLink(node, (link) => [
        { ...OPEN, login: LOGIN },
        ...pieces(link, UNFINISHED, 30_000),
      ]);

      const flood = Array.from({ length: FLOOD }, () => start(node));
      // This login arrives in two parts while the flood continues.
      const login = `HELLO 2 AUTH default secret SETNAME ${"n".repeat(200)}${" ".repeat(5_000)}`;
      late?.write(bytesOf(login));
      flood.push(start(node));

      assert.match(late?.call("", "PING") ?? "", /\+PONG\r\n$/);
      const closed = flood.map((isClosed) => isClosed());
      const open = closed.filter((isClosed) => !isClosed).length;
      assert.ok(open * FLOOD_BYTES <= LIMIT_BYTES, `${open} are open`);
      assert.equal(closed, closed.toSorted().toReversed());
      assert.is(node.frontEnd.port.statistics().connectionsRejected, flood.length - open);
      const spared = [idleAgent, idle, member].map((one) => one?.socket.destroyed);
      assert.equal([...spared, stream()], [false, false, false, false]);
    });
  }

  test("without a password, no flood is limited, even if the password is removed later", () => {
    const [never, removed] = [startNode(""), startNode()];
    const starts = Object.values(FLOODS);
    const earlier = starts.slice(0, 2).map((start) => start(removed));
    new TestClient(removed).call("AUTH secret", "ACL SETUSER default nopass");
    for (const node of [never, removed]) {
      const flood = [...starts, ...starts, ...starts].map((start) => start(node));
      assert.not([...earlier, ...flood].some((isClosed) => isClosed()));
    }
  });

  test("a reported password takes no memory, and is still checked", () => {
    const node = startNode();
    const passwords = [...Array<string>(FLOOD).fill("p".repeat(FLOOD_BYTES)), LOGIN.password];
    for (const password of passwords) new TestLink(node).send(report({ ...LOGIN, password }));

    assert.equal(
      node.frontEnd.server.agents?.list().map(({ login }) => login),
      passwords.map((password) => (password === LOGIN.password ? "ok" : "failed")),
    );
  });

  test("a small heap limits the number of connections without a login, and not of the others", () => {
    const node = startNode();
    const most = HEAP_BYTES / ANONYMOUS_CLIENT_HEAP_BYTES;
    const connect = (input: string): TestClient[] =>
      Array.from({ length: most + 10 }, () => {
        const client = new TestClient(node);
        client.write(bytesOf(input));
        node.pass(1);
        return client;
      });
    const [members, strangers] = [connect("AUTH secret\r\n"), connect("PING\r\n")];

    assert.not(members.some(({ socket }) => socket.destroyed));
    assert.equal(
      strangers.map(({ socket }) => socket.destroyed),
      strangers.map((_, index) => index < 10),
    );
    assert.is(new TestClient(node).call("AUTH secret"), "+OK\r\n");
  });

  test("a link that is closed to make room for its own stream leaves no connection behind", () => {
    const node = startNode();
    const before = node.frontEnd.connectionCount;
    const count = (2 * HEAP_BYTES) / ANONYMOUS_CLIENT_HEAP_BYTES;
    const link = new TestLink(node);
    link.send(...Array.from({ length: count }, (_, index) => ({ ...OPEN, handle: index + 1 })));

    assert.equal([link.socket.destroyed, node.frontEnd.connectionCount], [true, before]);
  });
});
