/** [S11] Which cluster an agent uses, in virtual time. All clusters have the same name unless a split changes it. */
import * as assert from "uvu/assert";
import type { Following } from "../../src/agent/address-list.ts";
import { present } from "../../src/base/assert.ts";
import type { ClusterIdentity } from "../../src/base/identity/cluster-identity.ts";
import { suite } from "../support/suite.ts";
import type { FakeNode } from "./fake-nodes.ts";
import { BALANCER, FakeCluster, VirtualAgent } from "./fake-nodes.ts";

const [A = "", B = "", C = ""] = ["a", "b", "c"].map((digit) => digit.repeat(32));

function form(
  nodes: readonly FakeNode[],
  identity: string,
  more: Partial<ClusterIdentity> = {},
): void {
  for (const node of nodes) {
    node.become({ cluster: more.name ?? "one" });
    node.identity = { identity, replaces: [], ancestors: [], founders: [], ...more };
  }
}

/** Each node belongs to the cluster with the given identity. */
function scene(...identities: readonly string[]) {
  const cluster = new FakeCluster(identities.length, 6379);
  const { nodes } = cluster;
  identities.forEach((identity, index) => form(nodes.slice(index, index + 1), identity));
  const start = (options: Following = {}): VirtualAgent =>
    new VirtualAgent(cluster, "agent", options);
  /** Returns the identity of the cluster that serves a new connection, or null. */
  const used = (agent: VirtualAgent): string | null => {
    const client = agent.connect("new");
    cluster.pass(6_000);
    return client.received === "new" ? agent.node.cluster.identity : null;
  };
  return { cluster, nodes, start, used };
}

const knownBy = ({ log }: VirtualAgent) =>
  log.findLast((event) => event.kind === "nodes-learnt")?.known ?? null;

const changes = ({ log }: VirtualAgent): number =>
  log.filter(({ kind }) => kind === "cluster-changed").length;

suite("agent: the first cluster", (test) => {
  test("the majority of the addresses decides, however late it answers", () => {
    for (const lateMs of [100, 3_000, 20_000]) {
      const { cluster, nodes, start, used } = scene(B, A, A);
      for (const node of nodes.slice(1)) node.freeze(lateMs);
      const agent = start();
      agent.connect("early");
      cluster.pass(lateMs);

      assert.equal([used(agent), nodes[0]?.opened], [A, []]);
    }
  });

  test("half of the addresses suffice only if the others are absent", () => {
    for (const isUp of [true, false]) {
      const { cluster, start, used } = scene(A, B);
      cluster.node("node1:6379").isUp = isUp;

      assert.is(used(start()), isUp ? null : A);
    }
  });

  test("a minority of the addresses is reported, and used only if it is configured", () => {
    for (const [identity, configured, expected] of [
      [A, "", null],
      [A, A, A],
    ] as const) {
      const { nodes, start, used } = scene(identity, identity, identity);
      for (const node of nodes.slice(1)) node.kill();
      const agent = start({ identity: configured });

      assert.is(used(agent), expected);
      assert.is(JSON.stringify(agent.log).includes("no majority"), expected === null);
      assert.not.match(JSON.stringify(agent.log), "remove");
    }
  });

  test("the configuration outranks the earlier run, which outranks the majority", () => {
    const { nodes, start, used } = scene(A, A, A, C);
    const first = start();
    used(first);
    form(nodes.slice(0, 2), B);
    const known = knownBy(first);

    assert.equal([start({ known }), start({ known, identity: C })].map(used), [A, C]);
  });

  test("an erased cluster's successor is reported, and used only if the earlier run is tentative", () => {
    const { nodes, start, used } = scene(A, A, A);
    const first = start({ isKnownTentative: true });
    used(first);
    const known = knownBy(first);
    form(nodes.slice(1), B);
    nodes[0]?.kill();
    assert.is(used(start({ known, isKnownTentative: true })), null);

    form(nodes, B);
    for (const node of nodes) node.isUp = true;
    const agents = [first, start({ known }), start({ known, isKnownTentative: true })];
    assert.equal(agents.map(used), [null, null, B]);
    assert.equal(
      agents.map(({ core }) => core.conflict?.cause),
      ["addresses", "addresses", undefined],
    );
  });

  test("a wrong identity can be corrected until a cluster has been used", () => {
    const { cluster, nodes, start, used } = scene(A, A, A);
    const agent = start({ identity: B });
    assert.is(used(agent), null);
    agent.core.configure(
      nodes.map(({ address }) => address),
      false,
      A,
    );
    cluster.pass(1_500);

    assert.is(used(agent), A);
  });

  test("a stored file without an identity leads to the identity that most addresses give to its name", () => {
    const { nodes, start, used } = scene(A, A, B, C, C, C);
    form(nodes.slice(3), C, { name: "two" });
    const addresses = nodes.map(({ address }) => address);
    const known = { cluster: "one", configured: addresses, nodes: addresses.slice(0, 3) };
    for (const node of nodes.slice(2, 3)) node.freeze(100);
    const agent = start({ known, followsNodes: true });

    assert.equal([used(agent), knownBy(agent)?.identity], [A, A]);
  });
});

suite("agent: changing clusters", (test) => {
  function running(size: number, options: Following = {}) {
    const parts = scene(...Array.from({ length: size }, () => A));
    const agent = parts.start(options);
    parts.cluster.pass(300);
    const client = agent.connect("SUBSCRIBE");
    parts.cluster.pass(3_000);
    return { ...parts, agent, client };
  }

  function replace(
    nodes: readonly FakeNode[],
    identity: string,
    more: Partial<ClusterIdentity>,
  ): void {
    for (const node of nodes) [node.kill(), (node.isUp = true), (node.opened.length = 0)];
    form(nodes, identity, more);
  }

  test("a cluster that names no predecessor, or another one, is never used", () => {
    for (const replaces of [[], [C, "one"]]) {
      const { cluster, nodes, agent, used } = running(3);
      replace(nodes, B, { replaces });
      cluster.pass(60_000);

      assert.equal([used(agent), nodes.flatMap(({ opened }) => opened)], [null, []]);
    }
  });

  test("a restored cluster takes over while old nodes are ready, for good, and gets no old connection", () => {
    const { cluster, nodes, agent, client, start, used } = running(3, { identity: A });
    const successor = nodes.filter((node) => node !== agent.node).slice(0, 1);
    replace(successor, B, {});
    cluster.pass(10_000);
    assert.equal([client.isClosed, changes(agent)], [false, 0]);

    form(successor, B, { replaces: ["one", A] });
    cluster.pass(1_500);
    assert.equal(
      [client.isClosed, successor[0]?.opened.length, used(agent), agent.core.conflict],
      [true, 0, B, null],
    );

    successor[0]?.kill();
    assert.equal([agent, start({ identity: A, known: knownBy(agent) })].map(used), [null, null]);
  });

  test("files that name another cluster are reported, and their password is withheld", () => {
    const { cluster, nodes, agent, used } = running(3, { identity: A });
    const addresses = nodes.map(({ address }) => address);
    agent.login = { user: "shop", password: "changed" };
    agent.core.configure(addresses, false, B);
    assert.equal([used(agent), agent.core.conflict?.cause], [A, "files"]);
    assert.match(agent.core.selfReport().problem, `another cluster, ${B}`);
    assert.not.match(JSON.stringify(nodes.map(({ frames }) => frames)), "changed");

    replace(nodes, B, { replaces: [A] });
    cluster.pass(1_000);
    assert.equal(
      [used(agent), agent.core.conflict, agent.node.opened.at(-1)?.login],
      [B, null, agent.login],
    );
  });

  for (const [title, size, leaving, down, expected] of [
    ["all its addresses leave", 3, [1, 2, 3], [], B],
    ["all its addresses leave, and one is down", 3, [1, 2, 3], [1], B],
    ["one of its addresses stays", 3, [1, 2], [], A],
    ["the staying address is down", 3, [1, 2], [3], null],
    ["half of its addresses stay, and are down", 6, [1, 2, 3], [4, 5, 6], null],
  ] as const) {
    test(`a split ${expected === B ? "takes" : "does not take"} an agent if ${title}`, () => {
      const { cluster, nodes, agent, used } = running(size);
      const having = (ids: readonly number[]) => nodes.filter(({ id }) => ids.includes(id));
      for (const node of having(down)) node.kill();
      for (const node of having(leaving)) {
        form([node], B, { name: "one-split1", ancestors: [A], founders: leaving });
        cluster.pass(8_000);
      }

      assert.equal([used(agent), changes(agent)], [expected, Number(expected === B)]);
    });
  }

  test("a split does not take an agent whose only address also leads to a staying node", () => {
    for (const leaving of [0, 1]) {
      const { cluster, nodes } = scene(A, A);
      let dials = 0;
      cluster.balance = () => present(nodes[(dials += 1) % 2], "a node");
      const agent = new VirtualAgent(cluster, "agent", { addresses: [BALANCER] });
      cluster.pass(3_000);
      const child = { name: "one-split1", ancestors: [A], founders: [leaving + 1] };
      form(nodes.slice(leaving, leaving + 1), B, child);
      cluster.pass(8_000);
      const client = agent.connect("new");
      cluster.pass(1_000);

      assert.equal([client.received, nodes[leaving]?.opened, changes(agent)], ["new", [], 0]);
    }
  });
});
