/** Nodes that change their address, copies of running nodes, probes, and the causes that the status reports. */
import * as assert from "uvu/assert";
import type { PeerAddress, ProbeResult } from "../../src/base/ports.ts";
import type { FolderStart } from "../../src/transport/admission.ts";
import { isDialable } from "../../src/transport/route.ts";
import { suite } from "../support/suite.ts";
import type { NodeOptions } from "./support.ts";
import { allLinked, FAST, linkAll, pause, TestNode, withNodes, until } from "./support.ts";

const announces = true;

/** A short timeout on either side would, on a busy machine, turn a probe's result into "unreachable". */
const PATIENT = { probeMs: 10_000, handshakeMs: 10_000 };

/** Returns a peer's record of each node's start, with the defaults of {@link TestNode}. */
function met(...ids: number[]): Map<number, FolderStart> {
  return new Map(ids.map((id) => [id, { incarnation: `folder ${id}`, boot: 0, session: "" }]));
}

/** An address at which this test has listened, and no longer does. */
async function vacated(id: number): Promise<PeerAddress> {
  const node = await TestNode.create(id);
  await node.close();
  return node.address;
}

/** Runs `body` with nodes 1 and 2. The options of node 1 may depend on the address of node 2. */
function withPair(
  first: (second: PeerAddress) => NodeOptions,
  second: NodeOptions,
  body: (one: TestNode, two: TestNode) => Promise<void>,
): Promise<void> {
  return withNodes([{ id: 2, timing: PATIENT, ...second }], async ([two]) => {
    assert.ok(two);
    await withNodes([{ id: 1, timing: PATIENT, ...first(two.address) }], async ([one]) => {
      assert.ok(one);
      await body(one, two);
    });
  });
}

function probe(from: TestNode, id: number, { address }: PeerAddress): Promise<ProbeResult> {
  return new Promise((resolve) => from.transport.probe(id, address, resolve));
}

function reasonOf(result: ProbeResult): string {
  return result.kind === "reached" ? "reached" : `${result.kind}: ${result.reason}`;
}

suite("transport/addresses", (test) => {
  test("a node that has moved is dialled at the address that it announces", async () => {
    await withPair(
      () => ({}),
      { announces },
      async (one, two) => {
        const recorded = [one.address, await vacated(2)];
        one.start(recorded);
        two.start(recorded);

        await until("linked", () => allLinked([one, two]));
        assert.is(one.transport.announcedAddressOf(2), two.address.address);
      },
    );
  });

  test("nodes that have all moved find each other through --peers, and keep the link once their new addresses are recorded", async () => {
    const first = (second: PeerAddress) => ({ configured: [second], acquaintances: met(2) });
    await withPair(first, {}, async (one, two) => {
      const recorded = [await vacated(1), await vacated(2)];
      for (const node of [one, two]) node.start(recorded);
      await until("linked", () => allLinked([one, two]));

      one.transport.setPeers([one.address, two.address]);
      await pause(30);

      assert.equal(one.events, ["connected 2"]);
    });
  });

  test("a joining node dials back a member that its --peers does not list", async () => {
    const joiner = { announces, identity: { initialMembers: "" } };
    await withPair(
      () => ({ announces }),
      joiner,
      async (one, two) => {
        two.start([two.address]);
        one.start([two.address]);

        await until("linked", () => allLinked([one, two]));
      },
    );
  });

  test("another cluster at an address in an outdated --peers stops neither node", async () => {
    for (const isEmpty of [false, true]) {
      const foreign = {
        identity: { incarnation: "foreign", isEmpty },
        acquaintances: new Map([[1, { incarnation: "foreign 1", boot: 1, session: "" }]]),
      };
      const first = (second: PeerAddress) => ({ configured: [second], acquaintances: met(2) });
      await withPair(first, foreign, async (one, stranger) => {
        stranger.start([]);
        one.start([await vacated(2)]);
        await until("a refusal", () => one.logged(/\(from --peers\)/).length > 0);
        await until("the other side has seen it", () => stranger.lines.length > 0);

        const fatal = [...one.answers, ...stranger.answers].filter((verdict) =>
          /incarnation|accepted/.test(verdict),
        );
        assert.equal(fatal, []);
        assert.is(one.transport.problemOf(2)?.rejected, false);
      });
    }
  });

  for (const [title, isOldAddressKnown, identity] of [
    ["the original exposes a copy", true, {}],
    ["a peer exposes a copy", false, {}],
    ["a peer exposes a cloned machine", false, { site: "host 0.0.0.0:16379" }],
  ] as const) {
    test(`${title} of a running node at a second address, and the duplicate connects to no peer`, async () => {
      // All nodes tick in this process, so a busy machine delays the keepalives and the link timeout alike.
      const timing = { ...PATIENT, silentTicks: 10, tickMs: 30 };
      const original = { id: 2, announces, timing, identity };
      const copyOptions = { id: 2, announces, timing: PATIENT, identity: { ...identity, boot: 2 } };
      const options = [{ id: 1, timing }, original, { id: 3, timing: PATIENT }, copyOptions];
      await withNodes(options, async ([one, two, three, copy]) => {
        assert.ok(one && two && three && copy);
        await linkAll([one, two]);
        // Node 3 has no link to the original, so it would accept the copy.
        three.start([copy.address]);

        copy.start([
          one.address,
          isOldAddressKnown ? two.address : await vacated(2),
          three.address,
        ]);

        await until("proof", () => copy.answers.some((text) => text.endsWith("duplicate")));
        assert.equal([copy.events, three.events, one.events], [[], [], ["connected 2"]]);
      });
    });
  }

  test("a probe reaches an acceptable node, and neither side stores or links anything", async () => {
    const [here, there] = [met(), met()];
    const joiner = { identity: { initialMembers: "" }, acquaintances: there };
    await withPair(
      () => ({ acquaintances: here }),
      joiner,
      async (one, two) => {
        one.start([]);
        two.start([await vacated(1)]);

        assert.is(reasonOf(await probe(one, 2, two.address)), "reached");
        assert.is(reasonOf(await probe(one, 1, one.address)), "reached");
        assert.match(
          reasonOf(await probe(one, 2, await vacated(2))),
          /^unreachable: connection ref/,
        );
        assert.match(reasonOf(await probe(one, 3, two.address)), /^rejected: .* leads to node 2/);
        assert.equal([here.size, there.size, one.events, two.events], [0, 0, [], []]);
      },
    );
  });

  const joins = { initialMembers: "", isEmpty: true };
  const foreignData = /has the data of another cluster/;
  const other = new Map([[1, { incarnation: "other", boot: 1, session: "" }]]);
  const misfits: readonly (readonly [string, NodeOptions, RegExp, NodeOptions?])[] = [
    ["another cluster id", { identity: { ...joins, clusterId: "green" } }, /cluster "green"/],
    ["another group count", { identity: { ...joins, groups: 2 } }, /node 2 has 2 groups/],
    ["an old release", { identity: joins }, /the cluster uses level 19/, { levelInUse: 19 }],
    [
      "a used id",
      { identity: { ...joins, incarnation: "new" } },
      /cannot reuse the id/,
      { acquaintances: met(2) },
    ],
    [
      "a place in a serving cluster",
      { identity: { initialMembers: "" }, isServing: true, announces },
      foreignData,
    ],
    [
      "the data of another cluster",
      { identity: { initialMembers: "" }, acquaintances: other },
      foreignData,
    ],
    [
      "no --join",
      { identity: { initialMembers: "own", isEmpty: true } },
      /--join yes/,
      { identity: { initialMembers: "" } },
    ],
  ];
  for (const [title, options, cause, prober = {}] of misfits) {
    test(`a probe names the cause for a node with ${title}`, async () => {
      await withPair(
        () => prober,
        options,
        async (one, two) => {
          for (const node of [one, two]) node.start([]);

          const result = await probe(one, 2, two.address);

          assert.is(result.kind, "rejected");
          assert.match(reasonOf(result), cause);
        },
      );
    });
  }

  test("a probe remembers a node that was started under a used id and has exited", async () => {
    const reused = { identity: { ...joins, incarnation: "new" } };
    await withPair(
      () => ({ acquaintances: met(2) }),
      reused,
      async (one, two) => {
        one.start([]);
        two.start([one.address]);
        await until("the refusal", () => two.answers.includes("1 incarnation"));
        await two.close();

        assert.match(
          reasonOf(await probe(one, 2, two.address)),
          /^rejected: .*cannot reuse the id/,
        );
      },
    );
  });

  test("a peer is rejected while its handshakes fail, and down once it has stopped", async () => {
    await withPair(
      // A rejection is forgotten after about one handshake timeout.
      () => ({ timing: FAST }),
      { identity: { groups: 2 } },
      async (one, two) => {
        two.start([]);
        one.start([two.address]);
        await until("rejected", () => one.transport.problemOf(2)?.rejected === true);
        assert.is(one.transport.problemOf(2)?.code, "groups");

        await two.close();

        // If the process is paused, the rejection expires before the next dial has failed.
        await until("down, because connections are refused", () => {
          const problem = one.transport.problemOf(2);
          return problem?.rejected === false && problem.reason.includes("connection refused");
        });
      },
    );
  });

  // `paxlock member add` fails as soon as the status calls the node rejected.
  test("a removed node that is added again is not reported as rejected", async () => {
    await withNodes([{ id: 1 }, { id: 2 }], async ([one, two]) => {
      assert.ok(one && two);
      await linkAll([one, two]);
      one.transport.setPeers([]);
      await until("the refusal", () => one.logged(/^rejected node 2 .* removed/).length > 0);

      one.transport.setPeers([two.address]);

      assert.is(one.transport.problemOf(2)?.rejected, false);
    });
  });

  test("wildcard and loopback addresses are not taken from an announcement", () => {
    const announced = ["0.0.0.0:1", "[::]:1", "localhost:1", "127.0.0.1:1", "", "node-2:1"];

    assert.equal(
      announced.filter((address) => isDialable(address, "node-1:1")),
      ["node-2:1"],
    );
    assert.ok(isDialable("localhost:2", "127.0.0.1:1"));
  });
});
