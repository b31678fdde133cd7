/** Nodes that restart at new IP addresses, while DNS still has the old ones. */
import * as assert from "uvu/assert";
import type { FolderStart } from "../../src/transport/admission.ts";
import type { Lookup } from "../../src/transport/lookup.ts";
import { fixedLookup } from "../../src/transport/lookup.ts";
import { suite } from "../support/suite.ts";
import { allLinked, TestNode, until, withNodes } from "./support.ts";

const timing = { dialBackMs: 0, handshakeMs: 10_000 };

const named = ({ id, listener }: TestNode) => ({
  id,
  address: `node-${id}:${listener.endpoint.port}`,
});

/** Like a dial to a machine that is gone, it neither succeeds nor fails. */
const unanswered: Lookup = () => undefined;

const unknown: Lookup = (_name, _options, done) =>
  process.nextTick(done, Object.assign(new Error("unknown"), { code: "ENOTFOUND" }), "");

async function untilOneLink([one, two]: readonly TestNode[]): Promise<void> {
  assert.ok(one && two);
  await until("linked", () => allLinked([one, two]));
  one.say(2, "there");
  two.say(1, "back");
  await until("delivered", () => one.bodies.length + two.bodies.length === 2);
  assert.equal(one.events, ["connected 2", "received 2 back"]);
  assert.equal(two.events, ["connected 1", "received 1 there"]);
}

suite("transport/stale-dns", (test) => {
  for (const [title, lookup] of Object.entries({ hangs: unanswered, fails: unknown })) {
    test(`the higher ID's connection becomes the link if dialling back ${title}`, () =>
      withNodes(
        [
          { id: 1, timing, lookup },
          { id: 2, timing, lookup: fixedLookup("127.0.0.1") },
        ],
        async (nodes) => {
          for (const node of nodes) node.start(nodes.map(named));
          await untilOneLink(nodes);
        },
      ));
  }

  test("a dial back that proceeds at any step of the caller's next handshake leaves one link", async () => {
    for (let turns = 0; turns < 10; turns += 1) {
      const held: (() => void)[] = [];
      const resume = (left: number): void => {
        if (left > 0) setImmediate(resume, left - 1);
        else for (const proceed of held) proceed();
      };
      const local = fixedLookup("127.0.0.1");
      let dials = 0;
      const late: Lookup = (...args) => void held.push(() => local(...args));
      const counting: Lookup = (...args) => {
        local(...args);
        if ((dials += 1) === 2) resume(turns);
      };
      const options = [
        { id: 1, timing, lookup: late },
        { id: 2, timing, lookup: counting },
      ];
      await withNodes(options, async (nodes) => {
        for (const node of nodes) node.start(nodes.map(named));
        await untilOneLink(nodes);
      });
    }
  });

  test("a rolled-back node without DNS asks for its verdict at the last IP addresses, before it links", async () => {
    const met = (id: number, more: Partial<FolderStart>): [number, FolderStart] => [
      id,
      { incarnation: `folder ${id}`, boot: 1, session: "earlier", ...more },
    ];
    const remembered = new Map([2, 3].map((id) => met(id, { boot: 0, ip: "127.0.0.1" })));
    const options = [
      { id: 1, identity: { boot: 2, logEnd: 49 }, acquaintances: remembered },
      { id: 2, acquaintances: new Map([met(1, { logEnd: 40 })]) },
      { id: 3, acquaintances: new Map([met(1, { logEnd: 50 })]) },
    ];
    await withNodes(
      options.map((each) => ({ ...each, timing, lookup: unknown, announces: true })),
      async (nodes) => {
        const [one] = nodes as [TestNode];
        for (const node of nodes.toReversed()) node.start(nodes.map(named));
        await until("the verdict", () => one.answers.includes("3 older-state"));
        assert.equal(one.events, []);
      },
    );
  });

  test("three nodes restart one after another, and find each other at their last IP addresses", async () => {
    const stale = new Set<string>();
    const lookup: Lookup = (name, ...rest) =>
      (stale.has(name) ? unknown : fixedLookup("127.0.0.1"))(name, ...rest);
    const options = [1, 2, 3].map((id) => ({
      ...{ id, timing, lookup },
      acquaintances: new Map<number, FolderStart>(),
    }));
    await withNodes(options, async (nodes) => {
      const members = nodes.map(named);
      for (const node of nodes) node.start(members);
      await until("linked", () => allLinked(nodes));
      for (const each of options.toReversed()) {
        const old = nodes[each.id - 1];
        assert.ok(old);
        await old.close();
        stale.add(`node-${each.id}`);
        const others = nodes.filter((node) => node !== old);
        await until("gone", () => others.every((node) => !node.transport.isConnected(each.id)));
        const { port } = old.listener.endpoint;
        const restarted = await TestNode.create(each.id, { ...each, port, identity: { boot: 2 } });
        nodes[each.id - 1] = restarted.start(members);
        await until(`node ${each.id} is back`, () => allLinked(nodes));
      }
    });
  });
});
