/** Cluster splits in virtual time: the steps, nodes that fail along the way, and bad input. */
// runner: slow
import * as assert from "uvu/assert";
import { KeySlots, namespaceOf } from "../../../src/base/slots/key-slots.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { MapChange } from "../../../src/machine/cluster/cluster-map.ts";
import { changeMapOperation } from "../../../src/machine/moves/map-operations.ts";
import { departureOf, moveOperation } from "../../../src/machine/moves/move-steps.ts";
import { CatchUp } from "../../../src/server/catch-up.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { acquire, LockClient } from "../../replica/lock-world.ts";
import { Answer, setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { edit, restart } from "../placement/placed-world.ts";
import { command, SPLIT, SplitWorld } from "./split-world.ts";

const STAYING = "host:7001,host:7002,host:7003";
const LEAVING = "host:7004,host:7005,host:7006";

function assertSplit(rig: SplitWorld): void {
  rig.assertServes([1, 2, 3], ["", "b", "c"]);
  rig.assertServes([4, 5, 6], ["a"]);
  rig.assertRejects([1, 2, 3], "a", LEAVING);
  for (const tenant of ["", "b"]) rig.assertRejects([4, 5, 6], tenant, STAYING);
  for (const { id, core } of rig.world.up.filter((node) => node.id <= 6)) {
    const { cluster, nodes } = core.status();
    const facts = [cluster, nodes.map(({ node }) => node).join(), ...core.catalog.userNames()];
    const leaving = ["test-split1", "4,5,6", "user-a"];
    assert.equal(facts, id > 3 ? leaving : ["test", "1,2,3", "user-b", "user-c"]);
    assert.ok(core.routes.isWhole);
  }
}

/** Passes the point of no return, and kills the leaving nodes before they learn of it. */
function commitWithoutLeavingNodes({ world }: SplitWorld): void {
  world.node(1).admin("paxos.split", "commit");
  world.until("the commit", () => world.leader(0).core.routes.map.split?.stage === "committed");
  for (const id of [4, 5, 6]) world.node(id).kill();
}

function changeMap({ world }: SplitWorld, node: number, change: MapChange): string {
  return textOf(world.answered(world.node(node).write(0, changeMapOperation(change))));
}

function move(slots: KeySlots, group: number): MapChange {
  return { kind: "move", subject: "test", slots: slots.text, counted: slots.text, to: { group } };
}

suite("cluster/split", (test) => {
  test("each side keeps its locks, users and scripts, also after a restart, and rejects the others", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    const load = (sha: string, tenant: string): void => {
      const operation = { kind: "script-load", sha, body: sha, tenant: rig.db(tenant) } as const;
      assert.is(world.answered(world.node(1).write(0, operation)), sha);
    };
    for (const tenant of ["", "a", "b"]) load(`${tenant}0`.padEnd(40, "0"), tenant);
    rig.complete(1);

    assertSplit(rig);
    const shas = world.node(5).group(0).queries.scriptShas();
    assert.equal(shas.map(([first]) => first).sort(), ["0", "a"]);
    assert.is(world.node(1).group(0).machine.inspect.document("split-seed"), "");
    assert.is(rig.status(5, `check ${SPLIT}`)["stage"], "done");
    assert.is(rig.split(5, `start ${SPLIT}`), "OK");
    for (const node of world.up) restart(node);
    world.pass(3_000);
    assertSplit(rig);
  });

  test("both sides keep a hold of the feature level, and each ends it alone", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    const level = world.answered(world.node(1).admin("paxos.upgrade", "hold"));
    const held = () => [1, 5].map((id) => world.node(id).core.status().heldLevel);
    rig.complete(1);
    assert.equal(held(), [level, level]);

    assert.is(world.answered(world.node(5).admin("paxos.upgrade", "confirm")), OK);
    world.pass(1_000);
    assert.equal(held(), [level, undefined]);
  });

  test("neither cluster recreates a tenant or user of the other, and new tenants get unused databases [X1]", () => {
    const rig = new SplitWorld();
    rig.complete(4);

    for (const [node, name] of [[1, "a"] as const, [4, "b"] as const]) {
      const lines = [`tenant set ${name} note groups 2`, `tenant del ${name}`];
      lines.push(`acl setuser user-${name} on`, `acl deluser user-${name}`);
      for (const line of [...lines, `acl setuser other tenant=${name}`]) {
        assert.match(textOf(rig.record(node, line)), /^WRONGCLUSTER /, line);
      }
      rig.createTenant(node, `new-${node}`);
      assert.is(rig.run(node, { ...setNx("k", "v"), db: rig.db(`new-${node}`) }), OK);
    }
    const { routes } = rig.world.node(1).core;
    assert.match(textOf(routes.tenantError("a")), `has tenant a; connect to ${LEAVING}`);
    assert.is(routes.tenantError("b"), null);
    assert.is(new Set(rig.databases.values()).size, rig.databases.size);
    assert.match(textOf(rig.admin(1, "paxos.addnode 4 host:4")), "use another id");
    assert.match(changeMap(rig, 1, move(KeySlots.ALL, 1)), "group 1 belongs to another cluster");
    assert.match(changeMap(rig, 4, move(KeySlots.ALL, 0)), "group 0 takes no hash slots");
    assert.match(changeMap(rig, 4, { kind: "groups", count: 1, spread: null }), "only add groups");
    assert.is(changeMap(rig, 4, move(KeySlots.ALL, 1)), "4");
    rig.world.until(
      "the move ends",
      () => rig.world.node(4).core.routes.map.moves[0]?.state === "done",
    );
  });

  test("a node that is down at the point of no return switches when it returns, without the old cluster", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    rig.prepare(1);
    for (const id of [3, 6]) world.node(id).kill();
    world.pass(3_000);

    assert.match(rig.split(1, "commit"), "no reply from nodes 3, 6");
    assert.is(rig.split(1, "commit force"), "OK");
    rig.awaitStage(1, "done");
    // Node 5 needs the vote of node 6, which knows nothing of the new cluster yet.
    for (const id of [1, 2, 4]) world.node(id).kill();
    world.node(6).start();
    world.pass(5_000);
    assert.is(rig.record(6, "acl setuser admin on"), OK);
    assert.is(rig.record(6, "acl deluser admin"), 1);
    for (const id of [1, 2, 3, 4]) world.node(id).start();
    world.pass(3_000);
    assertSplit(rig);
  });

  test("leaving nodes without a majority hold up the split before and after the point of no return [X4]", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    rig.prepare(1);
    for (const id of [5, 6]) world.node(id).kill();
    world.pass(3_000);
    assert.match(
      rig.split(1, "commit force"),
      "group 1 has no leader; start a majority of nodes 4, 5, 6",
    );
    for (const id of [5, 6]) world.node(id).start();
    world.pass(3_000);

    commitWithoutLeavingNodes(rig);
    world.pass(3_000);
    assert.match(textOf(rig.status(1)["detail"] ?? null), "waiting for nodes 4, 5, 6 to switch");
    assert.match(rig.split(1, "cancel"), "has passed the point of no return");
    rig.assertServes([1], ["", "b"]);
    rig.assertRejects([1], "a", LEAVING);
    for (const id of [4, 5, 6]) world.node(id).start();
    rig.awaitStage(1, "done");
    world.pass(2_000);
    assertSplit(rig);
  });

  test("former voters of group 0 leave only after its new voters have checkpointed that change [G1]", () => {
    const rig = new SplitWorld({ groups: 3 });
    const { world } = rig;
    const words = "nodes 1 2 3 tenants a";
    const followers = [5, 6].map((id) => world.node(id));
    for (const { disk } of followers) disk.checkpoint = () => undefined;
    rig.awaitStage(4, "planned", words);
    assert.is(rig.split(4, `start ${words}`), "OK");
    world.until("the seal", () => world.node(4).core.routes.map.split?.stage === "sealed", 60_000);
    world.pass(2_000);
    const early = rig.split(4, "commit force");
    world.pass(2_000);

    world.node(4).kill();
    for (const node of followers) {
      Reflect.deleteProperty(node.disk, "checkpoint");
      restart(node);
    }
    world.until("group 0 has a leader", () => followers.some((node) => node.leads(0)));
    assert.match(early, /^TRYAGAIN .* have not stored/);
    rig.awaitStage(5, "ready", words);
  });

  test("a leaving node does not acknowledge a change to users that has reached only the old cluster", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    assert.is(rig.record(1, "acl setuser admin on"), OK);
    rig.prepare(1);
    world.node(4).disk.ms = 100;
    world.node(1).admin("paxos.split", "commit");
    world.until("the commit", () => world.leader(0).core.routes.map.split?.stage === "committed");
    const remove = (id: number): Answer => {
      const { core } = world.node(id);
      const answer = new Answer();
      const sink = new CatchUp(core).onceInForce(answer);
      core.group(0).write(command(["acl", "deluser", "admin"]), sink);
      return answer;
    };

    assert.match(textOf(world.answered(remove(4))), /^UNKNOWN the cluster was split/);
    assert.is(world.answered(remove(2)), 0);
    rig.awaitStage(1, "done");
    world.pass(2_000);
    assert.ok(world.node(4).core.catalog.userNames().includes("admin"));
    assert.is(world.answered(remove(4)), 1);
  });

  test("both clusters add nodes and replace the old ones", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    rig.complete(1);
    for (const [old, added, cluster] of [[3, 7, "test"] as const, [6, 8, "test-split1"] as const]) {
      world.join(added, cluster);
      assert.is(rig.admin(old - 1, `paxos.addnode ${added} host:${added}`), OK);
      world.pass(3_000);
      assert.is(rig.admin(old - 1, `paxos.removenode ${old}`), OK);
      world.node(old).kill();
    }
    for (const id of [1, 4]) world.node(id).kill();
    for (const id of [7, 8]) restart(world.node(id));
    world.pass(3_000);

    rig.assertServes([2, 7], ["", "b", "c"]);
    rig.assertServes([5, 8], ["a"]);
    rig.assertRejects([7], "a", LEAVING);
    rig.assertRejects([8], "b", STAYING);
    for (const id of [7, 8]) assert.is(rig.record(id, "acl setuser admin on"), OK);
  });

  test("PAXOS.REMOVENODE removes a majority of the leaving nodes only after one has switched [X4]", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    rig.prepare(1);
    commitWithoutLeavingNodes(rig);

    assert.match(textOf(rig.admin(1, "paxos.removenode 3")), "a split is in progress");
    const [first, second] = ["4", "5"].map((id) => world.leader(0).admin("paxos.removenode", id));
    assert.is(world.answered(first as Answer), OK);
    assert.match(textOf(world.answered(second as Answer)), "could lose tenant a for good");
    world.node(6).start();
    rig.awaitStage(1, "done");
    for (const id of [4, 5]) world.node(id).start();
    world.pass(3_000);
    assertSplit(rig);
  });

  test("PAXOS.SPLIT ABANDON gives up leaving nodes that never switch", () => {
    const rig = new SplitWorld();
    rig.prepare(1);
    assert.match(rig.split(1, "abandon 4"), "no committed split takes node 4");
    commitWithoutLeavingNodes(rig);

    assert.match(rig.split(1, "abandon 3"), "no committed split takes node 3");
    assert.match(rig.split(1, "abandon x"), "a node id is a whole number");
    for (const id of [4, 5, 5]) assert.is(rig.split(2, `abandon ${id}`), "OK");
    rig.awaitStage(1, "done");
    rig.assertServes([1, 2, 3], ["", "b"]);
  });

  test("PAXOS.SPLIT ABANDON rejects a leaving node that is running", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    rig.prepare(1);
    commitWithoutLeavingNodes(rig);
    world.node(4).start();
    world.node(4).freeze();

    assert.match(rig.split(1, "abandon 4"), "node 4 is running, and can still switch");
  });

  test("a group that is sealed for a split moves no slots until the split is cancelled, and other changes are rejected meanwhile [X2]", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    const slots = KeySlots.ofNamespace(namespaceOf(rig.db("a")));
    const leave = (): number | undefined => {
      const view = { lastMove: 1_000, partners: "" };
      const step = { step: "leave", slots: slots.text, to: 2, move: 0, groups: 3, view } as const;
      return departureOf(world.answered(world.node(4).write(1, moveOperation(step))))?.number;
    };
    rig.prepare(1);

    assert.is(leave(), undefined);
    const rejections = [
      ...["addnode 7 host:7", "removenode 2", "replicas 5"].map((line) =>
        textOf(rig.admin(2, `paxos.${line}`)),
      ),
      changeMap(rig, 2, move(slots, 2)),
      changeMap(rig, 2, { kind: "groups", count: 5, spread: null }),
      textOf(rig.record(2, "tenant del a")),
      rig.split(2, "start nodes 4 5 6 tenants b"),
    ];
    for (const text of rejections) assert.match(text, /^ERR (a|another) split is in progress/);
    rig.createTenant(2, "late");
    assert.is(rig.split(5, "cancel"), "OK");
    assert.is(rig.split(5, "cancel"), "ERR no split is in progress");
    world.pass(1_000);
    assert.ok(leave());
    rig.assertServes([1, 4], ["", "a", "b"]);
  });

  test("committing a split needs both rounds of seals, and the second round must find every slot in place [X2]", () => {
    const rig = new SplitWorld();
    rig.prepare(1);
    const group = rig.world.leader(0).core.group(1);
    const write = group.write.bind(group);
    /** Replaces one field in the report of group 1. */
    const commitWith = (round: number, field: number, value: Reply): string => {
      let seals = 0;
      group.write = (operation, sink) => {
        if (operation.kind !== "split-seal" || (seals += 1) !== round)
          return write(operation, sink);
        const resolve = (reply: Reply): void =>
          sink.resolve((reply as Reply[]).map((old, index) => (index === field ? value : old)));
        write(operation, { resolve });
      };
      return rig.split(1, "commit");
    };
    const [version, since, slots, isCrossing] = [0, 1, 2, 3];

    assert.match(commitWith(1, version, 99), "group 1 has not confirmed its seal");
    assert.match(commitWith(2, version, 99), "group 1 has not confirmed its seal");
    assert.match(commitWith(2, since, 1e9), "not known to be on one side yet");
    assert.match(commitWith(2, slots, ""), "hash slots are still moving");
    assert.match(commitWith(2, isCrossing, 1), "group 1 is still sending hash slots");
    assert.is(commitWith(1, slots, ""), "OK");
  });

  test("connections on the wrong side are listed, and the split proceeds only with FORCE", () => {
    const rig = new SplitWorld();
    const client = (tenant: string) => ({
      db: rig.db(tenant),
      address: "c:1",
      user: tenant,
      name: "",
    });
    for (const id of [2, 5]) rig.world.node(id).connections = ["", "a", "b"].map(client);
    const listed = (words: string): string[] => {
      const text = JSON.stringify(rig.status(3, words)["connections"]);
      return [...text.matchAll(/"node",(\d).*?"user","(\w?)"/g)].map(
        ([, node, user]) => `${node}${user}`,
      );
    };

    rig.awaitStage(3, "planned");
    assert.equal(listed(`check ${SPLIT}`), ["2a", "5", "5b"]);
    assert.is(rig.status(3)["stage"], "none");
    rig.prepare(3);
    assert.equal(listed(""), ["2a", "5", "5b"]);
    assert.match(rig.split(3, "commit"), /^TRYAGAIN .* 3 connections are on the wrong side/);
    assert.is(rig.split(3, "commit force"), "OK");
  });

  test("a forced split ends the sessions on the wrong side, and leaves no request behind", () => {
    const rig = new SplitWorld();
    const { world } = rig;
    rig.prepare(1);
    const ask = (client: LockClient, owner: string): Answer =>
      client.ask(acquire("1k", owner, { db: rig.db("a"), bind: true, ttlMs: 0 }));
    const [holder, stray, waiter] = [1, 2, 5].map((id) => new LockClient(world.node(id))) as [
      LockClient,
      LockClient,
      LockClient,
    ];
    assert.ok(Array.isArray(world.answered(ask(holder, "holder"))));
    ask(stray, "stray");
    world.pass(100);
    const waiting = ask(waiter, "waiter");
    assert.is(rig.split(1, "commit force"), "OK");
    world.pass(200);
    for (const client of [holder, stray]) client.close();

    assert.ok(Array.isArray(world.answered(waiting)));
    for (const { core } of world.up) assert.is(core.locks.cleanups.size, 0);
  });

  test("the first nodes can leave, and the new cluster balances itself and splits again", () => {
    const rig = new SplitWorld({ nodes: 9 });
    const { world } = rig;
    edit(world, { kind: "balancing", on: true });
    rig.complete(9, "nodes 1 2 3 4 5 6 tenants a b");
    const balancer = () => world.up.slice(0, 6).find((node) => node.leads(0))?.core.balancer;
    world.until("the new cluster is balanced", () => balancer()?.status()?.state === "balanced");
    const { hosted } = world.node(1).core;
    assert.ok(hosted.some(({ summary }) => summary.slots.size > 0));
    rig.complete(1, "nodes 2 4 6 tenants b");

    rig.assertServes([7, 8, 9], ["", "c"]);
    rig.assertServes([1, 3, 5], ["a"]);
    rig.assertServes([2, 4, 6], ["b"]);
    rig.assertRejects([2], "c", "host:7007,host:7008,host:7009");
    rig.assertRejects([2], "a", "host:7001,host:7003,host:7005");
    assert.is(world.node(2).core.status().cluster, "test-split1-split2");
  });

  test("an impossible split is rejected with its cause", () => {
    const plain = ClusterWorld.ready({ nodes: 3, groups: 1 });
    assert.match(textOf(plain.answered(plain.node(2).admin("paxos.split"))), "needs placement");

    const rig = new SplitWorld();
    rig.world.pass(1_500);
    const causes = {
      "nodes 4 5 9 tenants a": "node 9 is not a member",
      "nodes 4 5 6 tenants a x": "there is no tenant x",
      "nodes 5 6 tenants a": "needs at least 3 nodes, but 2 would leave",
      "nodes 3 4 5 6 tenants a": "needs at least 3 nodes, but 2 would stay",
      "nodes 4 5 x tenants a": "a node id is a whole number",
      "nodes 4 5 6 tenants": "syntax error",
    };
    for (const [words, cause] of Object.entries(causes)) {
      assert.match(rig.split(1, `start ${words}`), cause);
    }
    rig.world.node(5).kill();
    rig.world.pass(100);
    assert.match(rig.split(1, `start ${SPLIT}`), "node 5 is unreachable");
    assert.is(rig.split(1, "commit"), "ERR no split is in progress");
  });
});
