/** Rejected handshakes, and the single line that each side logs about them. */
import type { Socket } from "node:net";
import { connect, createServer } from "node:net";
import * as assert from "uvu/assert";
import { encodeHandshake, HandshakeReader } from "../../src/transport/handshake.ts";
import type { Identity } from "../../src/transport/handshake.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import type { FolderStart } from "../../src/transport/admission.ts";
import type { NodeOptions } from "./support.ts";
import { allLinked, linkAll, pause, TestNode, textOf, withNodes, until } from "./support.ts";

/** An identity that fits the nodes of these tests. */
const GUEST: Identity = {
  node: 2,
  clusterId: "blue",
  incarnation: "folder 2",
  boot: 1,
  session: "guest",
  initialMembers: "founded",
  groups: 8,
  leaseMs: 600,
  release: "1.2.3",
  featureLevel: 18,
  protection: "none",
  address: "",
  site: "",
  logEnd: 0,
};

const OFFLINE_UPGRADE =
  "stop all nodes, copy their data directories, and start each with the newer release";

suite("transport/refusals", (test) => {
  refused(
    test,
    "a node of another cluster",
    { identity: { clusterId: "green" } },
    'node 2 belongs to cluster "green", node 1 to cluster "blue"; correct the address in --peers, or give new nodes the same --cluster-id',
    'node 1 belongs to cluster "blue", node 2 to cluster "green"; correct the address in --peers, or give new nodes the same --cluster-id',
  );
  refused(
    test,
    "a node with another number of groups",
    { identity: { groups: 16 } },
    "node 2 has 16 groups, node 1 has 8; create a new data directory with the same --groups as the cluster",
    "node 1 has 8 groups, node 2 has 16; create a new data directory with the same --groups as the cluster",
  );
  refused(
    test,
    "a node with another lease",
    { identity: { leaseMs: 900 } },
    "node 2 has a lease period of 900ms, node 1 600ms; stop all nodes, then start them with the same --leader-lease and --heartbeat-interval",
    "node 1 has a lease period of 600ms, node 2 900ms; stop all nodes, then start them with the same --leader-lease and --heartbeat-interval",
  );
  refused(
    test,
    "a node founded with another list of peers",
    { identity: { initialMembers: "1=a:1,2=b:2" } },
    "node 2 was bootstrapped with --peers 1=a:1,2=b:2, node 1 with founded; restart the misconfigured node with the correct list or --join yes, and empty its data directory if it has connected to a node",
    "node 1 was bootstrapped with --peers founded, node 2 with 1=a:1,2=b:2; restart the misconfigured node with the correct list or --join yes, and empty its data directory if it has connected to a node",
  );
  refused(
    test,
    "a node whose folder is not the remembered one",
    { identity: { incarnation: "a new folder" } },
    "node 2 has an empty or different data directory and may have forgotten promises; if two nodes run as node 2, stop one; if its data is lost, add it under a new node id with --join yes and PAXOS.ADDNODE, and remove node 2; a new node cannot reuse the id of a removed node",
    null,
    new Map([[2, { incarnation: "folder 2", boot: 0, session: "" }]]),
  );

  test("an unexpected node ID at a peer's address is rejected, and both sides log it", async () => {
    await withNodes([{ id: 1 }, { id: 3 }], async (nodes) => {
      const [one, three] = nodes as [TestNode, TestNode];
      one.start([{ id: 2, address: three.address.address }]);
      three.start([one.address]);

      const reason =
        "the address of node 2 leads to node 3; correct it in --peers, or --node-id there";
      // Node 3 also dials, and is rejected for another reason. The two rejections come in either order.
      const refused = `node 2 at ${three.address.address} refuses this node: ${reason}`;
      await until("node 1 is told", () => one.lines.includes(refused));
      await until("node 3 says so", () =>
        three.lines.includes(`rejected node 1 from 127.0.0.1: ${reason}`),
      );
      assert.not.ok(one.transport.isConnected(2));
      assert.equal(one.events, []);
    });
  });

  test("a replacement at its predecessor's address causes no advice about --peers", async () => {
    const acquaintances = new Map([[1, { incarnation: "folder 1", boot: 1, session: "s" }]]);
    const joining = { id: 4, identity: { initialMembers: "" } };
    await withNodes([{ id: 2, acquaintances }, joining], async (nodes) => {
      const [two, four] = nodes as [TestNode, TestNode];
      const replaced = { id: 1, address: four.address.address };
      two.start([replaced, four.address]);
      four.start([replaced, two.address]);

      const line = `cannot reach node 1 at ${replaced.address}: another node has its address; if it has been replaced, remove node 1`;
      await until("both say so", () => nodes.every(({ lines }) => lines.includes(line)));
      assert.not.match([...two.lines, ...four.lines].join(), "--peers");
    });
  });

  test("a peer address that points to the node itself is reported", async () => {
    await withNodes([{ id: 1 }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([{ id: 2, address: one.address.address }]);
      await until("said", () => one.lines.length > 0);

      const reason = "the address of node 2 leads back to node 1 itself; correct it in --peers";
      assert.ok(one.lines.includes(`rejected node 1 from 127.0.0.1: ${reason}`), one.lines.join());
    });
  });

  test("a non-member without --join is rejected with instructions for joining", async () => {
    await withNodes([{ id: 1 }, { id: 2 }, { id: 3 }], async (nodes) => {
      const [one, two, three] = nodes as [TestNode, TestNode, TestNode];
      await linkAll([one, two]);
      three.start([one.address]);
      await until("said", () => three.lines.length > 0);

      const reason =
        "node 1 has no node 3 in its cluster; start new nodes with an empty data directory and --join yes, and add them with PAXOS.ADDNODE";
      assert.equal(three.lines, [`node 1 at ${one.address.address} refuses this node: ${reason}`]);
      assert.equal(one.logged(/^rejected/), [`rejected node 3 from 127.0.0.1: ${reason}`]);
    });
  });

  test("of two nodes with the same ID, the second is refused while the first stays linked", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const twin = await TestNode.create(2, { identity: { incarnation: "another" } });
      twin.start([one.address]);
      try {
        await until("told", () => twin.lines.length > 0);
        await pause(50);
      } finally {
        await twin.close();
      }

      assert.match(twin.lines[0] ?? "", /if two nodes run as node 2, stop one/);
      assert.equal(twin.events, []);
      assert.equal([...one.events, ...two.events], ["connected 2", "connected 1"]);
    });
  });

  test("a data directory with a lower boot counter than before is rejected as a stale copy", async () => {
    await withNodes([{ id: 1 }, { id: 2, identity: { boot: 5 } }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const { port } = two.listener.endpoint;
      await two.close();
      const old = await TestNode.create(2, { port, identity: { boot: 4 } });
      old.start([one.address]);
      try {
        await until("told", () => old.lines.length > 0);
      } finally {
        await old.close();
      }

      assert.match(
        one.logged(/^rejected node 2/)[0] ?? "",
        /node 2 has boot counter 4, but was seen earlier with 5: an older copy/,
      );
      assert.equal(old.events, []);
    });
  });

  for (const boot of [4, 5]) {
    test(`a directory rolled back to boot ${boot} of 5 is also rejected by a restarted peer`, async () => {
      const acquaintances = new Map<number, FolderStart>();
      await withNodes(
        [
          { id: 1, acquaintances },
          { id: 2, identity: { boot: 5 } },
        ],
        linkAll,
      );

      await withNodes(
        [
          { id: 1, acquaintances },
          { id: 2, identity: { boot } },
        ],
        async (nodes) => {
          const [one, two] = nodes as [TestNode, TestNode];
          one.start([two.address]);
          two.start([one.address]);
          await until("told", () => one.lines.length > 0 && two.lines.length > 0);
          await pause(50);

          assert.match(
            one.lines.join("\n"),
            new RegExp(
              `node 2 has boot counter ${boot}, .*: an older copy of the data directory was restored, .*empty its data directory, .*PAXOS.ADDNODE`,
            ),
          );
          assert.equal([...one.events, ...two.events], []);
          assert.is(acquaintances.get(2)?.boot, 5, "what is remembered stays");
        },
      );

      await withNodes(
        [
          { id: 1, acquaintances },
          { id: 2, identity: { boot: 6 } },
        ],
        linkAll,
      );
      assert.is(acquaintances.get(2)?.boot, 6, "a start that follows is let in, and remembered");
    });
  }

  test("a peer's boot is recorded once, however often it reconnects", async () => {
    const written: number[] = [];
    class Counting extends Map<number, FolderStart> {
      override set(node: number, start: FolderStart): this {
        written.push(start.boot);
        return super.set(node, start);
      }
    }
    const acquaintances = new Counting();
    await withNodes([{ id: 1, acquaintances }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      one.transport.setPeers([]);
      await until("cut off", () => !two.transport.isConnected(1));
      one.transport.setPeers([two.address]);
      await until("linked again", () => allLinked(nodes));

      assert.equal(written, [1]);
    });
  });

  test("a second process on a copy of the folder is refused", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one] = nodes as [TestNode];
      const copy = await TestNode.create(2);
      copy.start([one.address]);
      try {
        await until("told", () => copy.lines.length > 0);
      } finally {
        await copy.close();
      }

      assert.match(
        copy.lines[0] ?? "",
        /has boot counter 1, and another process was seen with the same value: .* two processes run/,
      );
      assert.ok(allLinked(nodes));
    });
  });

  test("a peer is accepted only once its data directory ID has been recorded", async () => {
    await withNodes([{ id: 1, refusesToRemember: true }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      one.start([two.address]);
      two.start([one.address]);
      await until("said", () => one.lines.length > 0 && two.lines.length > 0);
      await pause(150);

      assert.match(
        one.lines[0] ?? "",
        /^rejected node 2 .*: node 1 cannot record the data directory id of node 2 \(disk full\); free space or repair the disk of node 1$/,
      );
      assert.equal([...one.events, ...two.events], []);
    });
  });

  test("a protocol version mismatch is rejected, and both sides get the reason", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      one.start([two.address]);
      const hello = encodeHandshake({ kind: "hello", to: 1, identity: GUEST }, 2, 1);
      hello[8] = 7;
      const answer = await exchange(one, hello);

      const reason = `node 2 speaks version 7 of the peer protocol, but node 1 speaks version 2; ${OFFLINE_UPGRADE}`;
      assert.equal(answer, { kind: "refusal", code: "version", reason });
      assert.ok(one.lines.includes(`rejected node 2 from 127.0.0.1: ${reason}`));
    });
  });

  const LEVEL_REFUSALS: readonly (readonly [string, number, Partial<Identity>, string])[] = [
    [
      "a release that lacks the feature level in use",
      19,
      { featureLevel: 18, release: "1.1.0" },
      "node 2 runs release 1.1.0, which supports feature levels up to 18, but the cluster uses level 19; upgrade it to the release of node 1, 1.2.3",
    ],
    [
      "a release before the previous one",
      17,
      { featureLevel: 17, release: "0.14.0" },
      `node 2 runs release 0.14.0, which cannot run in a cluster with release 1.2.3 of node 1; ${OFFLINE_UPGRADE}`,
    ],
  ];
  for (const [subject, levelInUse, identity, reason] of LEVEL_REFUSALS) {
    test(`${subject} is rejected, and both sides log the reason`, async () => {
      const options = [
        { id: 1, levelInUse, identity: { featureLevel: 19 } },
        { id: 2, identity },
      ];
      await withNodes(options, async (nodes) => {
        const [one, two] = nodes as [TestNode, TestNode];
        one.start([two.address]);
        two.start([one.address]);
        await until("told", () =>
          nodes.every(({ lines }) => lines.some((line) => line.endsWith(reason))),
        );

        assert.equal([...one.events, ...two.events], []);
      });
    });
  }

  test("linked nodes know each other's feature levels, also when the link is gone", async () => {
    await withNodes([{ id: 1 }, { id: 2, identity: { featureLevel: 19 } }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      assert.is(one.transport.featureLevelOf(2), undefined);
      await linkAll(nodes);
      await two.close();
      await until("gone", () => !one.transport.isConnected(2));

      assert.is(one.transport.featureLevelOf(2), 19);
    });
  });

  test("a peer that answers in another version is named with its version", async () => {
    const newer = encodeHandshake({ kind: "link", to: 1, identity: GUEST }, 2, 1);
    newer[8] = 7;
    const line = await lineAbout((socket) => void socket.write(newer));

    assert.match(
      line,
      /^node 2 at \S+ speaks version 7 of the peer protocol, but node 1 speaks version 2; stop all nodes, /,
    );
  });

  test("a peer address that points to a client port is reported", async () => {
    const line = await lineAbout((socket) => void socket.write("-ERR unknown command\r\n"));

    assert.match(
      line,
      /^node 2 at \S+ does not reply as a Paxlock node \(other data\); the address must be the node's peer port, not its client port$/,
    );
  });

  test("a peer that accepts the connection but stays silent times out", async () => {
    const line = await lineAbout(() => undefined);

    assert.match(
      line,
      /^cannot reach node 2 at \S+: it accepts connections but has not replied for 0.4 s; is it overloaded, stopped, or not a Paxlock node\?$/,
    );
  });

  test("a Redis client on the peer port gets an error that names the client port", async () => {
    await withNodes([{ id: 1 }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([]);
      const answer = await raw(one, "*1\r\n$4\r\nPING\r\n");

      assert.is(
        answer,
        "-ERR this port is for other Paxlock nodes; connect to the client port (--port)\r\n",
      );
      assert.equal(one.lines, [
        "closed a connection from 127.0.0.1 to the peer port: it sent other data instead of a handshake",
      ]);
    });
  });

  test("a handshake that is damaged or too long is refused, and costs no more than its deadline", async () => {
    const good = encodeHandshake({ kind: "hello", to: 1, identity: GUEST }, 2, 1);
    const flipped = good.slice();
    flipped[20] = (flipped[20] ?? 0) ^ 1;
    const long = good.slice();
    long[14] = 1;
    for (const bytes of [flipped, long]) {
      await withNodes([{ id: 1 }], async (nodes) => {
        const [one] = nodes as [TestNode];
        one.start([]);
        await raw(one, bytes);
        assert.match(
          one.lines.join(),
          /it sent a handshake (with a wrong checksum|that is too long)/,
        );
      });
    }
  });

  test("a handshake that comes byte by byte must be done by the deadline", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      one.start([two.address]);
      const hello = encodeHandshake({ kind: "hello", to: 1, identity: GUEST }, 2, 1);
      const socket = connect({ port: one.listener.endpoint.port, host: "127.0.0.1" });
      let closed = false;
      socket.on("close", () => (closed = true)).on("error", () => undefined);
      let next = 0;
      const timer = setInterval(() => {
        socket.write(hello.subarray(next, next + 1));
        next += 1;
      }, 20);
      const beganMs = performance.now();
      await until("closed", () => closed);
      clearInterval(timer);

      const tookMs = performance.now() - beganMs;
      assert.ok(tookMs > 300, String(tookMs));
      assert.equal(one.logged(/^closed/), [
        "closed a connection from 127.0.0.1 to the peer port: it did not finish the handshake within 0.4 s",
      ]);
    });
  });

  test("pending handshakes are limited, and a member can still connect afterwards", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      two.start([]);
      const idle = Array.from({ length: 80 }, () =>
        connect({ port: two.listener.endpoint.port, host: "127.0.0.1" }).on(
          "error",
          () => undefined,
        ),
      );
      let closed = 0;
      for (const socket of idle) socket.on("close", () => (closed += 1));
      await until("some are closed", () => closed >= 16);
      assert.ok(closed < 80);
      assert.is(two.logged(/^more than 64 connections are in the handshake/).length, 1);

      one.start([two.address]);
      two.transport.setPeers([one.address]);
      await until("linked", () => allLinked(nodes));
      for (const socket of idle) socket.destroy();
    });
  });

  test("a connection that closes without data, like a port check, is not logged", async () => {
    await withNodes([{ id: 1 }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([]);
      const socket = connect({ port: one.listener.endpoint.port, host: "127.0.0.1" });
      await new Promise((resolve) => socket.once("connect", resolve));
      socket.destroy();
      await pause(50);

      assert.equal(one.lines, []);
    });
  });

  test("corrupt data closes a link with a log message, and the link is re-established", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      let spoil = (): void => undefined;
      const proxy = createServer((near) => {
        const far = connect({ port: two.listener.endpoint.port, host: "127.0.0.1" });
        near.on("error", () => undefined).pipe(far);
        far.on("error", () => undefined).pipe(near);
        spoil = () => void near.write(Uint8Array.of(3, 0, 0, 0, 1, 9, 9, 9, 9, 65, 66, 67));
      });
      const port = await freePort();
      await new Promise<void>((resolve) => {
        proxy.listen(port, "127.0.0.1", resolve);
      });
      one.start([{ id: 2, address: `127.0.0.1:${port}` }]);
      two.start([one.address]);
      await until("linked", () => allLinked(nodes));
      spoil();
      await until("linked anew", () => one.events.length === 3);
      proxy.close();

      assert.equal(one.events, ["connected 2", "disconnected 2", "connected 2"]);
      assert.match(
        one.logged(/^lost/)[0] ?? "",
        /^lost the link to node 2 at \S+: it sent a frame with a wrong checksum$/,
      );
    });
  });
});

/** Declares a test in which node 1 rejects node 2, whichever of them dials. */
function refused(
  test: (title: string, body: () => Promise<void>) => void,
  title: string,
  wrong: NodeOptions,
  seenByOne: string,
  seenByTwo: string | null,
  acquaintances = new Map<number, FolderStart>(),
): void {
  test(`${title} is refused, and each side says why in one line`, async () => {
    await withNodes(
      [
        { id: 1, acquaintances },
        { id: 2, ...wrong },
      ],
      async (nodes) => {
        const [one, two] = nodes as [TestNode, TestNode];
        one.start([two.address]);
        two.start([one.address]);
        await until("said", () => one.lines.length >= 1 && two.lines.length >= 1);
        await pause(150);

        // Node 1 rejects the connection from node 2, and learns why its own connection is rejected.
        const allowed = [
          `rejected node 2 from 127.0.0.1: ${seenByOne}`,
          `rejected node 2 at ${two.address.address}: ${seenByOne}`,
          `node 2 at ${two.address.address} refuses this node: ${seenByTwo ?? ""}`,
          `node 2 from 127.0.0.1 refuses this node: ${seenByTwo ?? ""}`,
        ];
        for (const line of one.lines) assert.ok(allowed.includes(line), line);
        assert.ok(one.lines.length <= 2, one.lines.join("\n"));
        assert.ok(
          two.lines.some((line) => line.endsWith(`refuses this node: ${seenByOne}`)),
          two.lines.join("\n"),
        );
        assert.equal([...one.events, ...two.events], []);
        assert.is(one.transport.links()[0]?.problem.startsWith("refused: "), true);
      },
    );
  });
}

/** Sends the first bytes of a handshake, and returns the node's reply. */
function exchange(node: TestNode, bytes: Uint8Array): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const reader = new HandshakeReader();
    const socket = connect({ port: node.listener.endpoint.port, host: "127.0.0.1" });
    socket.write(bytes);
    socket.on("error", reject).on("data", (chunk) => {
      reader.push(chunk);
      const read = reader.next();
      if (read.state === "more") return;
      socket.destroy();
      resolve(read.state === "message" ? read.message : read);
    });
  });
}

/** Everything a node answers until it closes the connection. */
function raw(node: TestNode, bytes: Uint8Array | string): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    const socket = connect({ port: node.listener.endpoint.port, host: "127.0.0.1" });
    socket.write(bytes);
    socket.on("data", (chunk) => (text += textOf(chunk)));
    socket.on("error", reject).on("close", () => {
      resolve(text);
    });
  });
}

/** Returns the first line that node 1 logs when peer 2 behaves as given. */
async function lineAbout(behave: (socket: Socket) => void): Promise<string> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on("error", () => undefined).resume());
    behave(socket);
  });
  await new Promise<void>((resolve) => {
    server.listen(0, "127.0.0.1", resolve);
  });
  try {
    let line = "";
    await withNodes([{ id: 1 }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([{ id: 2, address: `127.0.0.1:${(server.address() as { port: number }).port}` }]);
      await until("said", () => one.lines.length > 0);
      line = one.lines[0] ?? "";
    });
    return line;
  } finally {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}
