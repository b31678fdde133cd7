/** When a node with an empty data directory may take part: the rules, and the handshakes behind them. */
import * as assert from "uvu/assert";
import type { NodeId } from "../../src/base/ids.ts";
import type { BootstrapCheckOptions } from "../../src/transport/bootstrap-check.ts";
import { BootstrapCheck } from "../../src/transport/bootstrap-check.ts";
import type { FolderStart } from "../../src/transport/admission.ts";
import type { PeerAnswer } from "../../src/transport/verdict.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./support.ts";
import { allLinked, withNodes, until } from "./support.ts";

const WAIT_MS = 3_000;
const ACCEPTED: PeerAnswer = { kind: "accepted" };
const UNKNOWN: PeerAnswer = { kind: "unknown" };
const refused = (code: string): PeerAnswer => ({ kind: "refused", code, reason: code });

/** A started check with a manual clock, and the callbacks that it has made. */
class Checked {
  readonly calls: string[] = [];
  readonly check: BootstrapCheck;
  #timer: { readonly delayMs: number; readonly task: () => void } | null = null;

  constructor(options: Partial<BootstrapCheckOptions> = {}) {
    this.check = new BootstrapCheck({
      ...{ isEmpty: true, joins: false, peers: [2, 3], waitMs: WAIT_MS },
      scheduler: {
        defer: () => assert.unreachable(),
        after: (delayMs, task) => {
          this.#timer = { delayMs, task };
          return () => (this.#timer = null);
        },
      },
      onPassed: () => this.calls.push("passed"),
      onVerdict: ({ kind, peer }) => this.calls.push(`${kind} ${peer}`),
      onBlocked: (peer) => this.calls.push(`blocked ${peer}`),
      ...options,
    });
    this.check.start();
  }

  hear(peer: NodeId, answer: PeerAnswer): this {
    this.check.heard(peer, answer);
    return this;
  }

  pass(ms: number): this {
    for (let leftMs = ms; leftMs > 0 && this.#timer !== null;) {
      const { delayMs, task } = this.#timer;
      this.#timer = null;
      leftMs -= delayMs;
      task();
    }
    return this;
  }

  passesAfter(ms: number): void {
    assert.equal(this.pass(ms - 50).calls, []);
    assert.equal(this.pass(50).calls, ["passed"]);
  }
}

const knowing = (id: NodeId): Map<NodeId, FolderStart> =>
  new Map([[id, { incarnation: "lost", boot: 1, session: "" }]]);

const hears = (node: TestNode, answer: string): Promise<true> =>
  until(`node ${node.id} hears ${answer}`, () => node.answers.includes(answer));

suite("transport/bootstrap-check", (test) => {
  test("a sole initial member waits the full --bootstrap-wait for later members to dial it", () => {
    new Checked({ peers: [] }).passesAfter(WAIT_MS);
  });

  test("a majority of a new cluster bootstraps after the full --bootstrap-wait", () => {
    new Checked().hear(2, ACCEPTED).hear(3, UNKNOWN).passesAfter(WAIT_MS);
  });

  test("a node that all listed peers accept still waits a third of --bootstrap-wait", () => {
    new Checked()
      .hear(2, ACCEPTED)
      .hear(3, ACCEPTED)
      .passesAfter(WAIT_MS / 3);
  });

  test("a node does not bootstrap while its first connection attempt to a listed peer is pending", () => {
    const node = new Checked().hear(2, ACCEPTED).pass(WAIT_MS);
    assert.equal(node.calls, []);
    assert.equal(node.hear(3, refused("incarnation")).calls, ["emptied 3"]);
  });

  test("an empty node that reaches none of its peers does not bootstrap", () => {
    const node = new Checked().hear(2, UNKNOWN).hear(3, UNKNOWN).pass(WAIT_MS);
    assert.equal(node.calls, []);
    assert.equal(node.hear(2, ACCEPTED).calls, ["passed"]);
  });

  test("an empty node does not bootstrap if one peer remembers it, even if all others accept it", () => {
    for (const code of ["incarnation", "removed", "unknown"]) {
      const node = new Checked().hear(2, ACCEPTED).hear(3, ACCEPTED).hear(4, refused(code));
      assert.equal(node.hear(5, refused(code)).pass(WAIT_MS).calls, ["emptied 4"], code);
    }
  });

  test("the bootstrap check stops a node with data if a peer knew it with another directory, but not if a peer has only removed it", () => {
    const node = new Checked({ isEmpty: false }).hear(2, refused("removed")).pass(WAIT_MS);
    assert.equal(node.calls, []);
    assert.equal(node.hear(3, refused("incarnation")).calls, ["emptied 3"]);
  });

  test("a peer with data and different settings blocks bootstrapping until it accepts the node", () => {
    for (const code of ["groups", "lease", "peers", "level", "version"]) {
      const node = new Checked().hear(2, ACCEPTED).hear(3, refused(code)).hear(3, refused(code));
      assert.equal(node.hear(3, UNKNOWN).pass(WAIT_MS).calls, ["blocked 3"], code);
      assert.equal(node.hear(3, ACCEPTED).calls, ["blocked 3", "passed"], code);
    }
  });

  // Nodes 1 and 2 have lost their disks, and node 6 has replaced node 3 at its address.
  test("a peer with data and an unexpected node id blocks bootstrapping", () => {
    const dialled = new Checked().hear(2, ACCEPTED).hear(3, refused("node"));
    assert.equal(dialled.pass(WAIT_MS).calls, ["blocked 3"]);
    const called = new Checked().hear(2, ACCEPTED).hear(3, UNKNOWN).hear(6, refused("node"));
    assert.equal(called.pass(WAIT_MS).calls, ["blocked 6"]);
    const joining = new Checked({ joins: true, peers: [] }).hear(6, refused("node"));
    assert.equal(joining.calls, ["passed"]);
  });

  test("a peer with a different cluster id does not block bootstrapping", () => {
    new Checked().hear(2, ACCEPTED).hear(3, refused("cluster")).passesAfter(WAIT_MS);
  });

  test("a joining node is not stopped for having the ID of a cluster that a restore has replaced", () => {
    assert.equal(new Checked({ joins: true }).hear(2, refused("replaced")).calls, []);
    assert.equal(new Checked().hear(2, refused("replaced")).calls, ["replaced 2"]);
  });

  test("a joining node asks its peers but does not wait", () => {
    const node = new Checked({ joins: true }).hear(2, ACCEPTED);
    assert.equal(node.calls, []);
    assert.equal(node.hear(3, refused("removed")).calls, ["passed"]);
  });

  test("empty nodes neither link nor are remembered until both allow links", async () => {
    const known = [new Map<NodeId, FolderStart>(), new Map<NodeId, FolderStart>()] as const;
    const options = known.map((acquaintances, index) => {
      return { id: index + 1, acquaintances, identity: { isEmpty: true } };
    });
    await withNodes(options, async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      for (const node of nodes) node.start([one.address, two.address]);
      await Promise.all([hears(one, "2 accepted"), hears(two, "1 accepted")]);
      one.transport.allowLinks();
      one.answers.length = 0;
      await until("node 1 calls again", () => one.answers.length >= 3);
      assert.equal([one.events, two.events, known[0].size, known[1].size], [[], [], 0, 0]);

      two.transport.allowLinks();
      await until("they link", () => allLinked(nodes));
    });
  });

  test("a node learns that it has lost its data from an incoming connection of a peer that it does not list", async () => {
    for (const isEmpty of [true, false]) {
      for (const initialMembers of ["", "founded"]) {
        const caller = { id: 2, acquaintances: knowing(1), identity: { initialMembers } };
        await withNodes([{ id: 1, identity: { isEmpty } }, caller], async (nodes) => {
          const [one, two] = nodes as [TestNode, TestNode];
          // An initial member is listed, here with an address that is out of date.
          one.start(initialMembers === "" ? [] : [{ id: 2, address: one.address.address }]);
          two.start([one.address]);
          await hears(one, "2 incarnation");
          assert.equal(one.events, []);
        });
      }
    }
  });

  test("a peer still reports that a node has lost its data after removing that node", async () => {
    await withNodes([{ id: 1 }, { id: 2, acquaintances: knowing(1) }], async (nodes) => {
      const [one, two] = nodes as [TestNode, TestNode];
      two.start([]);
      one.start([two.address]);
      await hears(one, "2 incarnation");
    });
  });

  test("a settings mismatch counts against bootstrapping only if the peer has data", async () => {
    const options = [
      { id: 1, identity: { isEmpty: true } },
      { id: 2, identity: { isEmpty: true, groups: 2 } },
      { id: 3, identity: { groups: 2 } },
    ];
    await withNodes(options, async (nodes) => {
      const [one] = nodes as [TestNode];
      for (const node of nodes) node.start(nodes.map(({ address }) => address));
      await Promise.all([hears(one, "2 unknown"), hears(one, "3 groups")]);
      await until("node 2 calls", () => one.logged(/^node 2 from .* refuses/).length > 0);
      assert.not.ok(one.answers.includes("2 groups"));
    });
  });
});
