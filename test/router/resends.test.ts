/** Commands that an agent sends through several nodes of an in-process cluster. */
// runner: slow
import * as assert from "uvu/assert";
import type { CommandName } from "../../src/base/identity/command-name.ts";
import { RECEIPT_KEPT_MS } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import { INVALID_NAME, STOPPING } from "../../src/group/error-replies.ts";
import { OVERTAKEN, RESEND_UNKNOWN, STAMP_IN_FUTURE } from "../../src/machine/error-replies.ts";
import type { LockAcquireOperation } from "../../src/machine/locks/lock-operation.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { sendToAll } from "../../src/server/group-plans.ts";
import { get, increment, lock, many, mset, set } from "../machine/machine-fixture.ts";
import { nameOf, resent } from "../machine/receipts/named.ts";
import type { ClusterOptions, TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire, LockClient } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

const INCR = increment("n", 1);

function ready(options: ClusterOptions = {}) {
  const world = ClusterWorld.ready({ groups: 1, ...options });
  world.until("the first entry", () => world.up.every((node) => node.group(0).summary.level > 0));
  const leader = world.leader(0);
  const [old, next] = world.nodes.filter((node) => node !== leader) as [TestNode, TestNode];
  return { world, leader, old, next, first: nameOf(10, world.clock.wallMs()) };
}

function named(name: CommandName | null) {
  return Object.assign(new Answer(), { context: { name, isAbandoned: false } });
}

function send(node: TestNode, name: CommandName | null, operation: Operation) {
  const { router, routes } = node.core;
  const answer = named(name);
  const way = isWrite(operation) ? "write" : "readBehindWrites";
  router.send(routes.groupOfOperation(operation), operation, way, answer);
  return answer;
}

function ask({ node, session }: LockClient, name: CommandName, operation: LockAcquireOperation) {
  const answer = named(name);
  node.core.locks.requests.ask(session, { group: 0, operation }, answer);
  return answer;
}

const codeOf = (reply: Reply): string => textOf(reply).split(" ", 1)[0] ?? "";

suite("router/resends", (test) => {
  test("writes run whatever the wall clocks do, also after a restart of all nodes", () => {
    const { world } = ready();
    let count = 0;
    const writeEverywhere = (): void => {
      for (const node of world.up) {
        count += 1;
        const answer = send(node, nameOf(count, node.core.stamps.nowMs()), INCR);
        assert.is(world.answered(answer), count);
      }
      // The receipts expire, and raise the horizon.
      world.pass(RECEIPT_KEPT_MS + 1_000);
    };
    const restart = (nodes: readonly TestNode[], jumpMs: number): void => {
      for (const node of nodes) node.kill();
      world.clock.wall += jumpMs;
      for (const node of nodes) node.start();
      world.pass(3_000);
    };
    const hourMs = 3_600_000;
    writeEverywhere();
    restart(world.nodes.slice(0, 1), hourMs);
    writeEverywhere();
    restart(world.nodes.slice(1, 2), -5 * hourMs);
    writeEverywhere();
    restart(world.nodes, -hourMs);
    writeEverywhere();
  });

  test("[S1] a write runs once, through followers and the leader", () => {
    const { world, leader, old, next, first } = ready();
    const copies = [
      send(next, resent(first), INCR),
      send(old, first, INCR),
      send(leader, resent(first), INCR),
    ];

    assert.equal(
      copies.map((copy) => Number(world.answered(copy))),
      [1, 1, 1],
    );
    assert.is(world.answered(send(leader, null, get("n"))), "1");
  });

  test("[S1] a receipt survives the failure of the leader, and a restart of all nodes", () => {
    const { world, leader, next, first } = ready();
    world.answered(send(leader, first, INCR));
    leader.kill();
    assert.is(Number(world.answered(send(next, resent(first), INCR))), 1);

    for (const node of world.up) node.kill();
    for (const node of world.nodes) node.start();
    world.until("a leader", () => world.allLed() && leader.group(0).summary.level > 0);
    assert.is(Number(world.answered(send(leader, resent(first), INCR))), 1);
  });

  test("a write that its node has cancelled leaves no receipt", () => {
    const { world, old, next, first } = ready();
    world.cut(old.id);
    const cancelled = send(old, first, INCR);
    world.pass(50);
    cancelled.context.isAbandoned = true;
    world.heal();
    assert.is(codeOf(world.answered(cancelled)), "UNKNOWN");

    assert.is(Number(world.answered(send(next, resent(first), INCR))), 1);
  });

  test("[S3] a rejection is definite for a first copy, and UNKNOWN for a resent one", () => {
    const { world, old, next, first } = ready();
    const both = (node: TestNode, name: CommandName) =>
      [name, resent(name)].map((one) => world.answered(send(node, one, INCR)));
    const ahead = { ...first, stamp: first.stamp + 60_000 };

    assert.equal(both(next, ahead).map(codeOf), [codeOf(STAMP_IN_FUTURE), "UNKNOWN"]);
    assert.equal(both(next, { ...first, offset: -1 }).map(codeOf), [
      codeOf(INVALID_NAME),
      "UNKNOWN",
    ]);
    world.cut(old.id);
    assert.equal(both(old, first).map(codeOf), ["CLUSTERDOWN", "UNKNOWN"]);
    next.core.stop(() => undefined);
    assert.equal(both(next, first).map(codeOf), [codeOf(STOPPING), "UNKNOWN"]);
  });

  test("[S3] a rejection by the router is UNKNOWN for a resent write", () => {
    const { world, next, first } = ready({ groups: 3, ties: false });
    const replies = [first, resent(first)].map((name) =>
      world.answered(send(next, name, mset({ a: "1", b: "1" }))),
    );

    assert.equal(replies.map(codeOf), ["CROSSSLOT", "UNKNOWN"]);
  });

  test("[S4] a resent read or write that a later write has overtaken gets TRYAGAIN", () => {
    const { world, leader, old, next, first } = ready();
    world.answered(send(old, { ...first, offset: 30 }, set("k", "later")));

    for (const node of [next, leader]) {
      assert.equal(world.answered(send(node, resent(first), get("k"))), OVERTAKEN);
      assert.is(world.answered(send(node, resent(first), get("other"))), null);
    }
    const write = send(next, resent({ ...first, offset: 20 }), set("k", "earlier"));
    assert.equal(world.answered(write), OVERTAKEN);
  });

  test("a resent DEL across groups gets its real result", () => {
    const { world, old, next, first } = ready({ groups: 3 });
    const fill = () => ["a", "b"].map((key) => world.answered(send(old, null, set(key, "v"))));
    fill();
    assert.is(world.answered(send(old, first, many("delete", "a", "b", "c"))), 2);
    fill();

    assert.is(world.answered(send(next, resent(first), many("delete", "a", "b", "c"))), 2);
    assert.is(world.answered(send(next, null, many("exists", "a", "b"))), 2);
  });

  test("a resent write to all groups gets UNKNOWN, except for SCRIPT LOAD", () => {
    const { world, next, first } = ready({ groups: 3 });
    const toAll = (operation: Operation) => {
      const answer = named(resent(first));
      sendToAll(next.core, { kind: "every-group", operation, merge: () => OK }, answer);
      return world.answered(answer);
    };

    assert.is(toAll({ kind: "flush", db: 0 }), RESEND_UNKNOWN);
    assert.is(toAll({ kind: "script-load", sha: "a".repeat(40), body: "return 1" }), OK);
  });

  test("a node does not withdraw a named grant after its client has left", () => {
    const { world, leader, old, next, first } = ready();
    const request = acquire("k", "me", { waitMs: 0 });
    const left = new LockClient(old);
    ask(left, first, request);
    world.until("the grant", () => leader.group(0).summary.stateBytes > 0);
    old.freeze();
    const grant = world.answered(ask(new LockClient(next), resent(first), request));
    left.close();
    old.thaw();
    world.pass(2 * old.core.timings.sessionGraceMs + 1_000);

    assert.ok(Array.isArray(grant));
    assert.is(world.answered(send(next, null, get("k"))), "me");
  });

  test("a lock request that belongs to a session is not resent", () => {
    const { world, next, first } = ready();
    for (const terms of [{ waitMs: 1 }, { waitMs: 0, bind: true }, { waitMs: 0, async: true }]) {
      const answer = ask(new LockClient(next), resent(first), acquire("k", "me", terms));
      assert.is(world.answered(answer), RESEND_UNKNOWN);
    }
    assert.is(world.answered(send(next, null, get("k"))), null);
  });

  test("resent locks do not look like a Redlock client on the ordinary ports", () => {
    const { world, old, next, first } = ready();
    for (let at = 0; at < 5; at += 1) {
      const attempt = lock(`k${at}`, "a random value of a client", 60_000);
      world.answered(send(old, { ...first, offset: 2 * at + 1 }, attempt));
      world.answered(send(next, resent({ ...first, offset: 2 * at + 2 }), attempt));
    }

    assert.not.ok(world.nodes.some(({ events }) => events.some(({ kind }) => kind === "redlock")));
  });
});
