/** The slot table of the Cluster port, MOVED replies and LOCK.ROUTES. */
import * as assert from "uvu/assert";
import { HASH_SLOTS } from "../../../src/base/slots/hash-slot.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { KeySlots, namespaceOf } from "../../../src/base/slots/key-slots.ts";
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import { NameMap } from "../../../src/base/collections/name-map.ts";
import type { MapReply, Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { Session } from "../../../src/commands/session.ts";
import { planCommand } from "../../../src/commands/table.ts";
import { ClientRoutes } from "../../../src/server/discovery/client-routes.ts";
import type { GroupRoute } from "../../../src/server/discovery/slot-table.ts";
import { slotTable } from "../../../src/server/discovery/slot-table.ts";
import { edit, placedWorld } from "../../cluster/placement/placed-world.ts";
import { fakeServer, fakeSession, words } from "../../commands/fakes.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";

const SIX = [1, 2, 3, 4, 5, 6];
const THIRDS = "0-5460:1 5461-10921:2 10922-16383:3";
const HALVES = "0-2729:1 2730-5460:2 5461-8191:3 8192-10921:4 10922-13652:5 13653-16383:6";

function group(
  hosts: readonly NodeId[],
  leader: NodeId,
  ...ranges: [number, number][]
): GroupRoute {
  return { hosts, leader, ranges: ranges.map(([first, last]) => ({ first, last })) };
}

function shown(groups: readonly GroupRoute[], nodes: readonly NodeId[]): string {
  return slotTable(groups, nodes)
    .map(({ first, last, node }) => `${first}-${last}:${node}`)
    .join(" ");
}

function routesAt(world: ClusterWorld, id: NodeId, redirects = true): ClientRoutes {
  const routes = new ClientRoutes(world.node(id).core, { redirects });
  const ports = new Map([["cluster", 7000]]);
  routes.setNodes(SIX.map((node) => ({ node, host: `host${node}`, ports })));
  return routes;
}

function tableWith(world: ClusterWorld, ready: readonly NodeId[]) {
  const routes = routesAt(world, 1);
  routes.setNodes(ready.map((node) => ({ node, host: "", ports: new Map([["cluster", 7000]]) })));
  return routes.table(0).map(({ first, last, node }) => ({ first, last, node: node.node }));
}

suite("server/client-routes", (test) => {
  for (const [title, start] of [
    ["without placement", () => ClusterWorld.ready({ nodes: 5, groups: 1 })],
    ["with placement", placedWorld],
  ] as const) {
    test(`${title}, Redisson can follow any change of the ready nodes`, () => {
      const world = start();
      const ids = world.nodes.map(({ id }) => id);
      const states = Array.from({ length: 2 ** ids.length - 1 }, (_, index) => {
        const ready = ids.filter((id) => ((index + 1) >> (id - 1)) & 1);
        const table = tableWith(world, ready);
        const at = (slot: number) =>
          table.find(({ first, last }) => first <= slot && slot <= last)?.node ?? 0;
        return { ready, table, at };
      });
      for (const before of states) {
        for (const after of states) {
          for (const { first } of [...before.table, ...after.table]) {
            const [from, to] = [before.at(first), after.at(first)];
            const where = `slot ${first}, from nodes ${before.ready.join()} to ${after.ready.join()}`;
            assert.ok(after.ready.includes(to), `${where}: no ready node`);
            if (from === to || !before.ready.includes(to)) continue;
            assert.not.ok(after.ready.includes(from), `${where}: moved between healthy nodes`);
            assert.ok(
              before.table.every((range) => range.node !== to || after.at(range.first) === to),
              `${where}: the node that gains it has lost the start of a range`,
            );
          }
        }
      }
    });
  }

  test("without placement, a new cluster advertises equal slot ranges in order of node id", () => {
    for (let count = 1; count <= 16; count += 1) {
      const start = (id: number): number => Math.ceil((id * HASH_SLOTS) / count);
      const groups = Array.from({ length: count }, (_, id) =>
        group([], (id % 3) + 1, [start(id), start(id + 1) - 1]),
      );
      assert.is(shown(groups, [1, 2, 3]), THIRDS, `${count} groups`);
    }
  });

  test("each slot range is advertised at its group's leader if that gives every node one range", () => {
    const groups = [
      group([], 1, [10923, 16383]),
      group([], 2, [0, 5461]),
      group([], 3, [5462, 10922]),
    ];
    assert.is(shown(groups, [1, 2, 3]), "0-5460:2 5461-10921:3 10922-16383:1");
  });

  test("advertised slots are spread over their hosts, and are unaffected by a few moved slots or slots in transit", () => {
    const [left, right] = [SIX.slice(0, 3), SIX.slice(3)];
    assert.is(shown([group(left, 0, [0, 8191]), group(right, 0, [8192, 16383])], SIX), HALVES);

    const tied = group(left, 0, [0, 8191], [9000, 9000], [12_000, 12_020]);
    const rest = group(right, 0, [8192, 8999], [9001, 11_999], [12_021, 15_999], [16_200, 16_383]);
    assert.is(shown([tied, rest], SIX), HALVES);
  });

  test("the slots of a host that is not listed go to the other hosts, or to all nodes if there is none", () => {
    const groups = [group([1, 2, 3], 0, [0, 8191]), group([4, 5, 6], 0, [8192, 16383])];
    assert.is(shown(groups, [1, 2, 4]), "0-4095:1 4096-8191:2 8192-16383:4");
    assert.is(shown(groups, [1, 2]), "0-8191:1 8192-16383:2");
  });

  test("the advertised slot table stays small when the groups own alternating slots", () => {
    const owned = (rest: number): [number, number][] =>
      Array.from({ length: HASH_SLOTS / 2 }, (_, half) => [2 * half + rest, 2 * half + rest]);
    const groups = [group([1, 2, 3], 0, ...owned(0)), group([4, 5, 6], 0, ...owned(1))];
    assert.is(shown(groups, SIX), THIRDS);
  });

  test("each tenant has its own slot table, and only a node without a replica redirects, to a host", () => {
    const world = placedWorld();
    const tenant = FIRST_TENANT_DATABASE;
    const all = SIX.map((id) => routesAt(world, id));
    const targets = (db: number, slot: number): (NodeId | undefined)[] =>
      all.map((routes) => routes.redirectTarget(db, slot)?.node);
    assert.equal(all[0]?.ownSlots(tenant), [{ first: 0, last: 2729 }]);

    const slots = KeySlots.ofNamespace(namespaceOf(tenant)).text;
    edit(world, { kind: "move", subject: "tenant", slots, counted: slots, to: { group: 1 } });
    world.until("the tenant has moved", () =>
      world.up.every(({ core }) => core.routes.ownsDatabase(1, tenant)),
    );
    assert.equal(all[0]?.ownSlots(tenant), []);
    assert.equal(all[3]?.ownSlots(tenant), [{ first: 0, last: 5460 }]);
    assert.equal(all[0]?.ownSlots(0), [{ first: 0, last: 2729 }]);
    const none = SIX.map(() => undefined);
    assert.equal([targets(tenant, 0), targets(0, 16_383)], [none, none], "the table is too new");

    world.pass(5_000);
    assert.equal(targets(tenant, 0), [4, 4, 4, undefined, undefined, undefined]);
    assert.equal(targets(0, 16_383), [6, 6, 6, undefined, undefined, undefined]);
    const plain = routesAt(world, 1, false);
    plain.table(0);
    world.pass(5_000);
    assert.is(plain.redirectTarget(0, 16_383), null);
  });

  test("LOCK.ROUTES lists the groups that have hosts and slots, and tells clusters of one name apart", () => {
    const base = fakeServer();
    const groups = [
      group([1, 2, 3], 0),
      group([4, 5, 6], 0, [0, 9], [20, 29]),
      group([], 0, [10, 19]),
    ];
    const fields = (peer: string): ReadonlyMap<Reply, Reply> => {
      const routes = { ...base.routes, groups: () => groups, peerAddresses: () => [peer] };
      const server = { ...base, routes, sha1: (text: string) => text };
      const plan = planCommand(words("lock.routes"), fakeSession(), server);
      return new Map(plan.kind === "reply" ? (plan.reply as MapReply).entries : []);
    };
    const entries = [
      ["hosts", [4, 5, 6]],
      [
        "ranges",
        [
          [0, 9],
          [20, 29],
        ],
      ],
    ];
    assert.equal(fields("a:1").get("routes"), [{ kind: "map", entries }]);
    assert.is.not(fields("a:1").get("cluster"), fields("b:1").get("cluster"));
  });

  test("MOVED is sent only on the Cluster port, for one slot, and outside transactions", () => {
    const target = { node: 4, host: "host4", ports: new Map([["cluster", 7000]]) };
    const base = fakeServer();
    const server = { ...base, routes: { ...base.routes, redirectTarget: () => target } };
    const errorOf = (line: string, state: Partial<Session> = {}): string => {
      const session = { ...fakeSession(), listener: "cluster" as const, ...state };
      const plan = planCommand(words(line), session, server);
      return plan.kind === "reply" && isError(plan.reply) ? plan.reply.text : "";
    };
    assert.is(errorOf("get foo"), "MOVED 12182 host4:7000");
    assert.is(errorOf("mget {foo}a {foo}b"), "MOVED 12182 host4:7000");
    for (const line of ["mget foo bar", "ping", "watch foo", "spublish foo x"]) {
      assert.is(errorOf(line), "", line);
    }
    const states: Partial<Session>[] = [
      { listener: "plain" },
      { replyMode: "off" },
      { transaction: { commands: [], bytes: 0, isAborted: false } },
      { watched: { keys: new NameMap(), bytes: 0 } },
    ];
    for (const state of states) assert.is(errorOf("get foo", state), "", JSON.stringify(state));
  });
});
