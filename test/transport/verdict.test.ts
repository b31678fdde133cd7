/** The permanent rejections (verdicts) that peers deliver in the handshake, and the cases in which they must not. */
import * as assert from "uvu/assert";
import type { NodeId } from "../../src/base/ids.ts";
import type { Roster } from "../../src/base/identity/roster.ts";
import { replacedEntries } from "../../src/base/identity/roster.ts";
import type { FolderStart } from "../../src/transport/admission.ts";
import type { Identity } from "../../src/transport/handshake.ts";
import { isCredible, verdictOf } from "../../src/transport/verdict.ts";
import { suite } from "../support/suite.ts";
import type { NodeOptions, TestNode } from "./support.ts";
import { allLinked, linkAll, withNodes, until } from "./support.ts";

const knowing = (id: NodeId, start: Partial<FolderStart>): Map<NodeId, FolderStart> =>
  new Map([[id, { incarnation: `folder ${id}`, boot: 1, session: "earlier", ...start }]]);

const listing = (id: NodeId, directory: string, isRemoved = false): Roster => ({
  directories: new Map([[id, { id: directory, isRemoved }]]),
  replaces: [],
});

async function hears(node: TestNode, answer: string): Promise<void> {
  await until(`node ${node.id} hears ${answer}`, () => node.answers.includes(answer));
}

/** Node 1 has the given identity, and dials node 2. */
function withPair(
  identity: Partial<Identity>,
  peer: NodeOptions & { readonly roster?: Roster },
  body: (one: TestNode, two: TestNode) => Promise<void>,
): Promise<void> {
  const options = [
    { id: 1, announces: true, identity },
    { id: 2, announces: true, ...peer },
  ];
  return withNodes(options, async (nodes) => {
    const [one, two] = nodes as [TestNode, TestNode];
    if (peer.roster !== undefined) two.transport.setRoster(peer.roster);
    for (const node of [two, one]) node.start([one.address, two.address]);
    await body(one, two);
  });
}

async function linked(one: TestNode, two: TestNode): Promise<void> {
  await until("the nodes link", () => allLinked([one, two]));
}

const FOUNDER = { initialMembers: "1=one:1,2=two:1" };

type Copied = Readonly<Record<NodeId, string>>;

/** A node of a cluster that was restored from a copy of cluster "blue" with these data directories. */
function successorOf(copied: Copied): NodeOptions & { readonly roster: Roster } {
  const listed = Object.entries(copied).map(
    ([node, id]) => [Number(node), { id, isRemoved: false }] as const,
  );
  const roster = {
    directories: new Map(),
    replaces: replacedEntries({ name: "blue", identity: "0".repeat(32) }, new Map(listed)),
  };
  return { roster, identity: { clusterId: "green" } };
}

/** Node 1 knows the added node 2 by the directory `known`, and finds a restored cluster at its address. */
async function isStoppedBy(copied: Copied, known: string | null): Promise<boolean> {
  let isStopped = false;
  await withPair({ initialMembers: "1=one:1" }, successorOf(copied), async (one) => {
    if (known !== null) one.transport.setRoster(listing(2, known));
    await until("node 1 is refused", () => one.logged(/refuses this node/).length > 0);
    isStopped = one.answers.includes("2 replaced");
  });
  return isStopped;
}

suite("transport/verdict", (test) => {
  test("only handshake rejections that are permanent stop a node for good", () => {
    const kindOf = (code: string): string | undefined =>
      verdictOf(2, { kind: "refused", code, reason: "" })?.kind;
    const final = ["retired", "incarnation", "older-state", "copy", "replaced", "duplicate"];
    const kinds = ["removed", "emptied", "rolled-back", "rolled-back", "replaced", "duplicate"];
    assert.equal(final.map(kindOf), kinds);
    for (const code of ["removed", "unknown", "cluster", "split", "level", "constructor"]) {
      assert.is(kindOf(code), undefined, code);
    }
  });

  test("a node whose log ends too early is rejected, however often it has restarted", async () => {
    const acquaintances = knowing(1, { logEnd: 50 });
    await withPair({ boot: 99, logEnd: 49 }, { acquaintances }, async (one) => {
      await hears(one, "2 older-state");
      assert.equal([one.events, acquaintances.get(1)?.boot], [[], 1]);
    });
  });

  test("a node reverted to a machine snapshot is rejected as rolled back, even if its release and settings are also outdated", async () => {
    const peer = { acquaintances: knowing(1, { logEnd: 50 }), levelInUse: 19 };
    const identity = { boot: 2, logEnd: 49, featureLevel: 1, leaseMs: 900 };
    await withPair(identity, peer, (one) => hears(one, "2 older-state"));
  });

  test("a restarted node is accepted if its log is complete", async () => {
    for (const identity of [{ logEnd: 50 }, { logEnd: 51 }]) {
      await withPair(
        { boot: 2, ...identity },
        { acquaintances: knowing(1, { logEnd: 50 }) },
        linked,
      );
    }
  });

  test("the log position that a peer reports is stored periodically, when the link is lost, and at shutdown", async () => {
    for (const occasion of ["tick", "lost link", "shutdown"]) {
      const acquaintances = new Map<NodeId, FolderStart>();
      const timing = { saveTicks: occasion === "tick" ? 1 : Infinity };
      await withPair({ logEnd: 3 }, { acquaintances, timing }, async (one, two) => {
        await linked(one, two);
        for (const logEnd of [7, 8]) two.transport.sawLogEnd(1, logEnd);
        if (occasion !== "tick") await (occasion === "shutdown" ? two : one).close();
        await until(`it is stored at the ${occasion}`, () => acquaintances.get(1)?.logEnd === 8);
      });
    }
  });

  test("a running node whose log position goes backwards is disconnected and rejected as rolled back", async () => {
    await withPair({ logEnd: 3 }, {}, async (one, two) => {
      await linked(one, two);
      const accepted = [500, 500, 10].map((logEnd) => two.transport.sawLogEnd(1, logEnd));
      assert.equal(accepted, [true, true, false]);
      await hears(one, "2 older-state");
      assert.not.ok(two.transport.isConnected(1));
    });
  });

  test("a node reverted to a snapshot from before the cluster grew asks the nodes in --peers, and lets later members call it", async () => {
    for (const isListed of [true, false]) {
      const later = {
        id: 2,
        acquaintances: knowing(1, { logEnd: 9 }),
        identity: { initialMembers: "" },
      };
      await withNodes([later], async ([two]) => {
        const { address } = two as TestNode;
        const stale = { announces: true, identity: { boot: 2, logEnd: 1 } };
        await withNodes(
          [{ id: 1, ...stale, configured: isListed ? [address] : [] }],
          async (nodes) => {
            const [one] = nodes as [TestNode];
            two?.start(isListed ? [] : [one.address]);
            one.transport.addSeeds([one.address, address]);
            one.start([one.address]);
            await hears(one, "2 older-state");
          },
        );
      });
    }
  });

  test("a node whose directory is on record accepts a report of its data loss only from a caller that has a leader", async () => {
    for (const isServing of [false, true]) {
      const caller = { id: 4, isServing, announces: true, identity: { initialMembers: "" } };
      const options = [
        { id: 1 },
        { ...caller, acquaintances: knowing(1, { incarnation: "other" }) },
      ];
      await withNodes(options, async (nodes) => {
        const [one, four] = nodes as [TestNode, TestNode];
        one.transport.setRoster(listing(1, "folder 1"));
        one.start([]);
        four.start([one.address]);
        await until("node 1 is refused", () => one.logged(/refuses this node/).length > 0);
        assert.is(one.answers.includes("4 incarnation"), isServing);
      });
    }
  });

  test("[D2] a node whose directory is on record believes an initial member that the roster lacks", async () => {
    for (const [recorded, isBelieved] of [
      [[1], true],
      [[1, 2], false],
    ] as const) {
      const directories = new Map(
        recorded.map((id) => [id, { id: `folder ${id}`, isRemoved: false }]),
      );
      const survivor = { id: 2, acquaintances: knowing(1, { incarnation: "other" }) };
      const options = [{ id: 1 }, survivor].map((one) => ({
        ...one,
        announces: true,
        identity: FOUNDER,
      }));
      await withNodes(options, async (nodes) => {
        const [one, two] = nodes as [TestNode, TestNode];
        one.transport.setRoster({ directories, replaces: [] });
        for (const node of [two, one]) node.start([one.address, two.address]);
        await until("node 1 is refused", () => one.logged(/refuses this node/).length > 0);
        // Node 1 may have dialled first. It believes a node that it has met only when that node calls.
        if (isBelieved) await hears(one, "2 incarnation");
        assert.is(one.answers.includes("2 incarnation"), isBelieved);
      });
    }
  });

  test("[D2] until its roster has every initial member, a node also believes a survivor that joined later", async () => {
    for (const [recorded, isBelieved] of [
      [[1], true],
      [[1, 2], false],
    ] as const) {
      const directories = new Map(
        recorded.map((id) => [id, { id: `folder ${id}`, isRemoved: false }]),
      );
      const survivor = { id: 4, announces: true, identity: { initialMembers: "" } };
      const options = [
        { id: 1, identity: FOUNDER },
        { id: 2, identity: FOUNDER },
        { ...survivor, acquaintances: knowing(1, { incarnation: "other" }) },
      ];
      await withNodes(options, async (nodes) => {
        const [one, neverStarted, four] = nodes as [TestNode, TestNode, TestNode];
        one.transport.setRoster({ directories, replaces: [] });
        one.start([one.address, neverStarted.address]);
        four.start([one.address]);
        await until("node 1 is refused", () => one.logged(/refuses this node/).length > 0);
        assert.is(one.answers.includes("4 incarnation"), isBelieved);
      });
    }
  });

  test("a report that the cluster was replaced is trusted from an address in the member list, even if --peers differs", () => {
    const replaced = { kind: "refused", code: "replaced", reason: "" } as const;
    const sender = { kind: "address", isOnlyAddress: false, hasMetPeer: true } as const;
    const believed = [true, false].map((isInMemberList) =>
      isCredible(replaced, { ...sender, isInMemberList }, { isEmpty: false, isInRoster: true }),
    );
    assert.equal(believed, [true, false]);
  });

  test("a node detects the data loss of a member that it has never met, from the cluster's record of data directories", async () => {
    await withPair({ isEmpty: true }, { roster: listing(1, "lost") }, async (one) => {
      await hears(one, "2 incarnation");
    });
  });

  test("the cluster's record of a member's data directory overrides a node's own wrong record", async () => {
    const acquaintances = knowing(1, { incarnation: "impostor", boot: 7, logEnd: 9 });
    await withPair({ logEnd: 1 }, { acquaintances, roster: listing(1, "folder 1") }, linked);
  });

  test("recording a node's removal closes its link, and the node is then rejected permanently", async () => {
    await withPair({}, {}, async (one, two) => {
      await linked(one, two);
      two.transport.setRoster(listing(1, "folder 1"));
      assert.ok(two.transport.isConnected(1));
      two.transport.setRoster(listing(1, "folder 1", true));
      await hears(one, "2 retired");
      assert.not.ok(two.transport.isConnected(1));
    });
  });

  test("a node of a restored cluster stops only the nodes of the cluster that it replaces", async () => {
    const successor = successorOf({ 1: "folder 1", 2: "lost" });
    await withPair(FOUNDER, successor, (one) => hears(one, "2 replaced"));
    for (const stranger of [{ clusterId: "red" }, { incarnation: "of another blue cluster" }]) {
      await withPair({ ...FOUNDER, ...stranger }, successor, (one) => hears(one, "2 cluster"));
    }
    for (const incomplete of [{}, { 1: "folder 1" }]) {
      await withPair(FOUNDER, successorOf(incomplete), (one) => hears(one, "2 replaced"));
    }
  });

  test("a restored cluster does not stop a node that dials a member added after the copy [D5]", async () => {
    assert.not.ok(await isStoppedBy({ 1: "folder 1" }, "added later"));
  });

  test("a replacement is ignored at the address of an added member that was never seen [D5]", async () => {
    assert.not.ok(await isStoppedBy({}, null));
    assert.ok(await isStoppedBy({}, "lost"));
  });

  test("a node that the copy does not list stops only if it knows the replaced member's directory [D5]", async () => {
    assert.ok(await isStoppedBy({ 2: "lost" }, "lost"));
    assert.not.ok(await isStoppedBy({ 2: "lost" }, "of another blue cluster"));
  });

  test("two clusters with the same ID do not stop each other when an address changes hands", async () => {
    const options = [1, 2].map((id) => ({
      id,
      acquaintances: knowing(3 - id, { incarnation: "its own peer" }),
    }));
    await withNodes(options, async (nodes) => {
      for (const node of nodes) node.start(nodes.map(({ address }) => address));
      await until("both are refused", () =>
        nodes.every((node) => node.logged(/refuses this node/).length > 0),
      );
      for (const node of nodes) assert.equal(node.answers, []);
    });
  });

  test("a restarted node links with no peer if any one peer rejects it permanently", async () => {
    const options = [
      { id: 1, announces: true, identity: { boot: 2, logEnd: 1 } },
      { id: 2 },
      { id: 3, acquaintances: knowing(1, { logEnd: 2 }) },
    ];
    await withNodes(options, async (nodes) => {
      const [one, two, three] = nodes as [TestNode, TestNode, TestNode];
      await linkAll([two, three]);
      const peers = nodes.map(({ address }) => address);
      two.transport.setPeers(peers);
      one.start(peers);
      await hears(one, "3 older-state");
      await until("node 2 gives up", () => two.logged(/node 1 .* has not replied/).length > 0);
      assert.equal(one.events, []);
    });
  });

  test("a restarted node links with the other peers when one does not answer", async () => {
    await withNodes([{ id: 1, identity: { boot: 2 } }, { id: 2 }, { id: 3 }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      for (const node of [two, one]) node.start(nodes.map(({ address }) => address));
      await linked(one, two);
    });
  });
});
