/** Links over real sockets on loopback: exchange, loss, restart, members that come and go. */
// runner: slow
import type { Socket } from "node:net";
import { connect, createServer } from "node:net";
import * as assert from "uvu/assert";
import { crc32c } from "../../src/base/encoding/crc32c.ts";
import { frameHeader } from "../../src/transport/frame.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { allLinked, bytesOf, linkAll, pause, TestNode, withNodes, until } from "./support.ts";

suite("transport/peer-transport", (test) => {
  test("bodies arrive whole, once, in order, and at the node they were sent to", async () => {
    await withNodes([{ id: 1 }, { id: 2 }, { id: 3 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two, three] = nodes as [TestNode, TestNode, TestNode];

      for (let number = 0; number < 100; number += 1) {
        one.say(2, `a${number}`);
        if (number % 10 === 0) await pause(1);
        two.say(3, `b${number}`);
        three.say(1, `c${number}`);
      }
      await until("all arrived", () => nodes.every(({ bodies }) => bodies.length === 100));

      const sent = (from: number, letter: string) => [
        `connected ${from}`,
        ...Array.from({ length: 100 }, (_, number) => `received ${from} ${letter}${number}`),
      ];
      assert.equal(two.with(1), sent(1, "a"));
      assert.equal(three.with(2), sent(2, "b"));
      assert.equal(one.with(3), sent(3, "c"));
      assert.equal(one.logged(/^connected with node 2/).length, 1);
    });
  });

  test("a body of many megabytes arrives as it was, and small ones after it", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const large = new Uint8Array(20 * 1024 * 1024).map((_, index) => index % 251);

      assert.ok(one.transport.send(2, large));
      one.say(2, "after");
      await until("both arrived", () => two.bodies.length === 2);

      assert.is(two.bodies[0]?.length, large.length);
      assert.is(crc32c(two.bodies[0] ?? bytesOf("")), crc32c(large));
      assert.is(two.events.at(-1), "received 1 after");
    });
  });

  test("small bodies arrive unchanged when they are sent faster than the socket takes them", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const bodies = Array.from({ length: 250 }, (_, index) => new Uint8Array(30_000).fill(index));

      for (const body of bodies) assert.ok(one.transport.send(2, body));
      await until("all arrived", () => two.bodies.length === bodies.length);

      assert.equal(
        two.bodies.map((body) => crc32c(body)),
        bodies.map((body) => crc32c(body)),
      );
    });
  });

  test("there is one connection per pair, whoever starts first", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      const peers = [one.address, two.address];
      two.start(peers);
      await pause(50);
      one.start(peers);
      await until("linked", () => allLinked(nodes));
      await pause(100);

      assert.equal(one.events, ["connected 2"]);
      assert.equal(two.events, ["connected 1"]);
    });
  });

  test("a connection that arrives during startup is served once the node has started", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      one.start([two.address]);
      await pause(100);
      assert.equal(one.lines, []);
      two.start([one.address]);
      await until("linked", () => allLinked(nodes));

      assert.match(one.lines[0] ?? "", /^connected with node 2/);
    });
  });

  test("closing a node before it has started closes its pending connections", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      one.start([two.address]);
      await pause(50);
      await two.close();
      await until("closed", () => one.logged(/^cannot reach node 2/).length > 0);

      assert.match(
        one.lines[0] ?? "",
        /(closed|reset) the connection during the handshake; it may be starting, otherwise check its log$/,
      );
    });
  });

  test("without a link, send() drops the message and reports failure", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one] = nodes as [TestNode, TestNode];
      one.start([{ id: 2, address: "127.0.0.1:1" }]);

      assert.is(one.transport.send(2, bytesOf("x")), false);
      assert.is(one.transport.send(9, bytesOf("x")), false);
      assert.is(one.transport.isConnected(2), false);
    });
  });

  test("messages are dropped while the send queue is full", async () => {
    await withNodes([{ id: 1, queueBytesMax: 1_000_000 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const body = new Uint8Array(400_000).fill(7);

      let taken = 0;
      // Send everything in one event loop turn, so nothing is read. The kernel buffer fills first, then the queue.
      for (let count = 0; count < 100; count += 1) if (one.transport.send(2, body)) taken += 1;
      const queued = one.transport.links()[0]?.queuedBytes ?? 0;
      assert.ok(taken >= 2 && taken < 100, String(taken));
      assert.ok(queued > 600_000 && queued <= 1_000_000, String(queued));
      assert.is(one.transport.links()[0]?.dropped, 100 - taken);
      assert.is(one.logged(/^the queue of 1000000 bytes to node 2 is full/).length, 1);

      await until("what was taken arrived", () => two.bodies.length === taken);
      assert.ok(one.transport.send(2, body));
      await until("it goes on", () => two.bodies.length === taken + 1);
    });
  });

  test("a body larger than the queue is sent when the queue is empty", async () => {
    await withNodes([{ id: 1, queueBytesMax: 1_000 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];

      let taken = 0;
      while (one.transport.send(2, new Uint8Array(100_000))) taken += 1;
      assert.ok(taken > 0);
      assert.ok(
        (one.transport.links()[0]?.queuedBytes ?? 0) > 1_000,
        "the last one is in the queue",
      );
      assert.not.ok(one.transport.send(2, new Uint8Array(1)));
      await until("they arrived", () => two.bodies.length === taken);
    });
  });

  test("a node that stops is reported gone, and found again after its restart", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const { port } = two.listener.endpoint;

      await two.close();
      await until("noticed", () => !one.transport.isConnected(2));
      // Node 1 may or may not have redialled yet.
      const { problem = "" } = one.transport.links()[0] ?? {};
      assert.match(problem, /^(it closed the connection$|connection refused; )/);
      const again = await TestNode.create(2, { port, identity: { boot: 2 } });
      again.start([one.address, again.address]);
      try {
        await until("linked again", () => allLinked([one, again]));
        again.say(1, "back");
        await until("heard", () => one.events.includes("received 2 back"));
      } finally {
        await again.close();
      }

      assert.equal(one.events.slice(0, 4), [
        "connected 2",
        "disconnected 2",
        "connected 2",
        "received 2 back",
      ]);
      assert.is(
        one.logged(/^lost the link to node 2 at 127.0.0.1:\d+: it closed the connection$/).length,
        1,
      );
    });
  });

  test("a restarted node with the lower ID redials its peer immediately", async () => {
    const slow = { retryMs: 600_000, retryMsMax: 600_000 };
    await withNodes([{ id: 1 }, { id: 2, timing: slow }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const { port } = one.listener.endpoint;
      await one.close();
      await until("noticed", () => !two.transport.isConnected(1));
      await pause(50);

      const again = await TestNode.create(1, { port, identity: { boot: 2 } });
      again.start([two.address]);
      try {
        await until("linked again", () => allLinked([again, two]));
      } finally {
        await again.close();
      }
    });
  });

  test("a restarted node with the higher ID prompts its peer to dial it immediately", async () => {
    const slow = { retryMs: 60_000, retryMsMax: 60_000 };
    await withNodes([{ id: 1, timing: slow }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      const { port } = two.listener.endpoint;
      await two.close();
      await until("noticed", () => !one.transport.isConnected(2));
      // The first retry fails; the next would be a minute later.
      await until("a failed retry", () => one.logged(/^cannot reach node 2/).length === 1);

      const again = await TestNode.create(2, { port, identity: { boot: 2 } });
      again.start([one.address]);
      try {
        await until("linked again", () => allLinked([one, again]), 1_500);
      } finally {
        await again.close();
      }
    });
  });

  test("a new link takes the place of one that has not yet been noticed to be dead", async () => {
    await withNodes([{ id: 1 }, { id: 2, timing: { silentTicks: 1_000 } }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      // A proxy between the nodes, which hides the first node's disconnect from the second.
      const held: Socket[] = [];
      const hole = createServer({ allowHalfOpen: true }, (near) => {
        const far = connect({ port: two.listener.endpoint.port, host: "127.0.0.1" });
        held.push(near, far);
        near.on("error", () => undefined).on("data", (chunk) => far.write(chunk));
        far.on("error", () => undefined).on("data", (chunk) => near.write(chunk));
      });
      const port = await freePort();
      await new Promise<void>((resolve) => {
        hole.listen(port, "127.0.0.1", resolve);
      });
      try {
        one.start([{ id: 2, address: `127.0.0.1:${port}` }]);
        two.start([one.address]);
        await until("linked", () => allLinked(nodes));
        one.transport.setPeers([two.address]);
        await until("linked anew", () => one.events.length === 3);
        await until("linked anew, there too", () => two.events.length === 3);
        // Bytes that still arrive on the old connection must not be delivered.
        const old = held.at(-1);
        old?.write(frameHeader(bytesOf("late")));
        old?.write("late");
        one.say(2, "new");
        await until("heard", () => two.bodies.length === 1);
        await pause(30);
      } finally {
        for (const socket of held) socket.destroy();
        await new Promise((resolve) => hole.close(resolve));
      }

      assert.equal(one.events, ["connected 2", "disconnected 2", "connected 2"]);
      assert.equal(two.events, ["connected 1", "disconnected 1", "connected 1", "received 1 new"]);
    });
  });

  test("a removed peer is disconnected, and learns of its removal when it reconnects", async () => {
    await withNodes([{ id: 1 }, { id: 2 }, { id: 3 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two, three] = nodes as [TestNode, TestNode, TestNode];

      one.transport.setPeers([one.address, two.address]);
      assert.equal(one.with(3), ["connected 3"], "never from within setPeers");
      assert.is(one.transport.isConnected(3), false);
      await until("reported", () => one.with(3).length === 2);
      await until(
        "told",
        () => three.logged(/^node 1 at \S+ refuses this node: node 3 has been removed/).length > 0,
      );

      assert.equal(one.with(3), ["connected 3", "disconnected 3"]);
      assert.ok(one.transport.isConnected(2));
      assert.equal(
        nodes.map(({ transport }) => transport.isRemoved),
        [false, false, true],
      );
      assert.is(one.logged(/^node 3 is no longer a member: its link is closed$/).length, 1);
    });
  });

  test("a removed peer that is added again reconnects", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];

      one.transport.setPeers([]);
      await until("gone", () => one.events.length === 2 && two.transport.isRemoved);
      one.transport.setPeers([two.address]);
      await until("linked again", () => allLinked(nodes));

      assert.not.ok(two.transport.isRemoved);
      assert.equal(one.events, ["connected 2", "disconnected 2", "connected 2"]);
    });
  });

  test("[D6] a new node keeps its link to a leader that the replayed member lists lack", async () => {
    const identity = { initialMembers: "" };
    await withNodes([{ id: 1 }, { id: 5, identity }, { id: 6, identity }], async (nodes) => {
      const [one, leader, added] = nodes as [TestNode, TestNode, TestNode];
      leader.start([leader.address, added.address]);
      added.transport.addSeeds([leader.address, added.address]);
      added.start([one.address]);
      await until("linked", () => allLinked([leader, added]));

      // The leader was once added and removed again, and its final addition follows that of the new node.
      for (const members of [[one, leader], [one], [one, added], nodes]) {
        added.transport.setPeers(members.map(({ address }) => address));
        assert.ok(added.transport.isConnected(5));
      }
      added.transport.setPeers([one.address, added.address]);
      await until("a real removal is reported", () => leader.transport.isRemoved);
    });
  });

  test("[D6] a removed peer that has a leader is accepted only by a node that has none", async () => {
    const readded = { id: 3, identity: { initialMembers: "" }, announces: true, isServing: true };
    await withNodes([{ id: 1 }, { id: 2, isServing: true }, readded], async (nodes) => {
      await linkAll(nodes);
      const [lagging, serving, three] = nodes as [TestNode, TestNode, TestNode];

      for (const { transport } of [lagging, serving])
        transport.setPeers([lagging.address, serving.address]);

      await until("linked again", () => lagging.transport.isConnected(3));
      await until("rejected", () => three.answers.includes("2 removed"));
    });
  });

  test("nothing more of a link is delivered once its peer is removed", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];
      two.onBody = () => {
        two.transport.setPeers([]);
      };

      one.say(2, "first");
      one.say(2, "second");
      await until("removed", () => two.events.length === 3);
      await pause(20);

      assert.equal(two.events, ["connected 1", "received 1 first", "disconnected 1"]);
    });
  });

  test("a node that joins is linked before it is a member, whatever its node ID", async () => {
    const joins = { initialMembers: "" };
    await withNodes(
      [{ id: 1, identity: joins }, { id: 2 }, { id: 9, identity: joins }],
      async (nodes) => {
        const [one, two, nine] = nodes as [TestNode, TestNode, TestNode];
        two.start([two.address]);
        one.start([two.address]);
        nine.start([two.address]);
        await until("linked", () => allLinked([one, two]) && allLinked([two, nine]));

        two.say(9, "welcome");
        nine.say(2, "thanks");
        await until("heard", () => two.with(9).length === 2 && nine.with(2).length === 2);
        assert.is(
          two.logged(/^connected with node 9 from \S+ \(release 1.2.3, joining\)$/).length,
          1,
        );

        // The link survives when the node becomes a member.
        two.transport.setPeers([two.address, nine.address, one.address]);
        await pause(30);
        assert.equal(two.with(9), ["connected 9", "received 9 thanks"]);
      },
    );
  });

  test("an added member links with all of its peers", async () => {
    const joins = { initialMembers: "" };
    await withNodes([{ id: 1 }, { id: 2 }, { id: 3, identity: joins }], async (nodes) => {
      await linkAll(nodes);

      assert.ok(allLinked(nodes));
    });
  });

  test("close() flushes the send queue, is idempotent, and stops all callbacks", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      await linkAll(nodes);
      const [one, two] = nodes as [TestNode, TestNode];

      one.say(2, "last words");
      const closing = one.close();
      assert.is(one.close(), closing);
      await closing;
      await until("noticed", () => two.events.includes("disconnected 1"));

      assert.equal(two.events, ["connected 1", "received 1 last words", "disconnected 1"]);
      assert.equal(one.events, ["connected 2"]);
      assert.is(one.transport.send(2, bytesOf("x")), false);
    });
  });

  test("a closed transport releases its port", async () => {
    await withNodes([{ id: 1 }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([]);
      await one.close();
      const again = await TestNode.create(1, { port: one.listener.endpoint.port });

      await again.close();
    });
  });

  test("a peer's host name is resolved, and a failed lookup is logged", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      one.start([
        { id: 2, address: `localhost:${two.listener.endpoint.port}` },
        { id: 3, address: "no-such-host.invalid:1" },
      ]);
      two.start([one.address]);
      await until("linked", () => allLinked(nodes));
      await until("said", () => one.logged(/^cannot reach node 3/).length === 1);

      assert.match(
        one.logged(/^cannot reach node 3/)[0] ?? "",
        /: cannot resolve the host name no-such-host.invalid \((ENOTFOUND|EAI_AGAIN)\); correct the address or the DNS record$/,
      );
    });
  });

  test("a failing retry is logged once, not each time", async () => {
    await withNodes([{ id: 1 }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([{ id: 2, address: "127.0.0.1:1" }]);
      await pause(300);

      assert.equal(one.lines, [
        "cannot reach node 2 at 127.0.0.1:1: connection refused; is it running at that address?",
      ]);
    });
  });

  test("an unreachable peer is logged only after an initial quiet period", async () => {
    await withNodes([{ id: 1, timing: { quietMs: 150 } }], async (nodes) => {
      const [one] = nodes as [TestNode];
      one.start([{ id: 2, address: "127.0.0.1:1" }]);
      await pause(80);
      assert.equal(one.lines, []);
      await until("worth a line", () => one.lines.length === 1);
    });
  });
});
