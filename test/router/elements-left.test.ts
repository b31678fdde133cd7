/** If a client disconnects before a popped element reaches it, the element is returned to its list. */
// runner: slow
import * as assert from "uvu/assert";
import { errorReply } from "../../src/base/reply.ts";
import type { ElementRequest } from "../../src/machine/locks/pops/elements.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { stateOf } from "../machine/locks/lock-rig.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { LockClient } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";

const KEY = "0k";
/** Longer than an entry takes from a client's node to the leader, to the disks and back. */
const WAY_MS = 24;

const pop: ElementRequest = {
  kind: "element",
  db: 0,
  keys: [KEY],
  type: "list",
  before: ["lmpop", "1"],
  after: ["left"],
  waitMs: 60_000,
};

function command(...args: readonly string[]): Operation {
  const write = args[0] !== "lrange";
  return { kind: "command", db: 0, args, keys: [KEY], write };
}

/** Returns a cluster whose feature level supports blocking pops. */
function ready(): ClusterWorld {
  const world = ClusterWorld.ready();
  world.answered(world.leader(0).write(0, command("del", KEY)));
  return world;
}

function list(world: ClusterWorld): string {
  const answer = world.leader(0).read(0, command("lrange", KEY, "0", "-1"));
  return JSON.stringify(world.answered(answer));
}

/** Sends a pop to `node` and disconnects `afterMs` later. Returns whether the client had received its element. */
function askAndGo(world: ClusterWorld, node: TestNode, afterMs: number): boolean {
  const client = new LockClient(node);
  const answer = new Answer();
  const request = node.core.locks.requests.ask(
    client.session,
    { group: 0, operation: pop },
    answer,
  );
  world.pass(afterMs);
  const had = answer.replies.length > 0;
  request?.gone();
  client.close();
  return had;
}

/** Sends a pop with a timeout of one second, and cuts its node off `afterMs` later. */
function popAndCut(world: ClusterWorld, node: TestNode, afterMs: number): Answer {
  const answer = new Answer();
  const what = { group: 0, operation: { ...pop, waitMs: 1_000 } };
  node.core.locks.requests.ask(new LockClient(node).session, what, answer);
  world.pass(afterMs);
  world.cut(node.id);
  return answer;
}

suite("router/elements-left", (test) => {
  test("a blocked client that loses its permission gets an error, and its undelivered element returns to the list", () => {
    const world = ready();
    const denial = errorReply("NOPERM");
    const client = new LockClient(world.follower(0));
    const outcomes = new Set<boolean>();
    for (let afterMs = 0; afterMs < WAY_MS; afterMs += 1) {
      const answer = new Answer();
      const what = { group: 0, operation: pop };
      const request = client.node.core.locks.requests.ask(client.session, what, answer);
      world.pass(WAY_MS);
      world.leader(0).write(0, command("rpush", KEY, "a", "b"));
      world.pass(afterMs);
      const had = answer.replies.length > 0;
      outcomes.add(had);
      request?.deny(denial);
      world.pass(2_000);
      assert.equal(answer.replies, [had ? [KEY, ["a"]] : denial], `after ${afterMs} ms`);
      assert.is(list(world), had ? '["b"]' : '["a","b"]', `after ${afterMs} ms`);
      world.answered(world.leader(0).write(0, command("ltrim", KEY, "1", "0")));
    }
    assert.is(outcomes.size, 2);
  });

  test("a popped element is delivered or put back, whenever its client disconnects", () => {
    const world = ready();
    const outcomes = new Set<boolean>();
    for (let afterMs = 0; afterMs < WAY_MS; afterMs += 1) {
      world.answered(world.leader(0).write(0, command("rpush", KEY, "a", "b")));
      const had = askAndGo(world, world.follower(0), afterMs);
      outcomes.add(had);
      world.pass(2_000);
      assert.is(list(world), had ? '["b"]' : '["a","b"]', `gone after ${afterMs} ms`);
      world.answered(world.leader(0).write(0, command("ltrim", KEY, "1", "0")));
    }
    assert.is(outcomes.size, 2, "some had it, and some had gone");
  });

  test("an element that is popped at once is delivered although its node is stopping", () => {
    const world = ready();
    const node = world.follower(0);
    const answer = new Answer();
    world.answered(world.leader(0).write(0, command("rpush", KEY, "a")));
    node.core.locks.requests.ask(
      new LockClient(node).session,
      { group: 0, operation: pop },
      answer,
    );
    node.core.locks.stop(() => undefined);
    world.pass(200);
    assert.equal([answer.replies, list(world)], [[[KEY, ["a"]]], "[]"]);
  });

  test("an undelivered element of a disconnected waiter goes to the next waiter", () => {
    const world = ready();
    const outcomes = new Set<boolean>();
    for (let afterMs = 0; afterMs < WAY_MS; afterMs += 1) {
      const node = world.follower(0);
      const first = new LockClient(node);
      const answer = new Answer();
      const request = node.core.locks.requests.ask(
        first.session,
        { group: 0, operation: pop },
        answer,
      );
      world.pass(200);
      const push = world.leader(0).write(0, command("rpush", KEY, "a"));
      world.pass(afterMs);
      const had = answer.replies.length > 0;
      outcomes.add(had);
      request?.gone();
      world.answered(push);
      const second = new LockClient(world.leader(0));
      const next = new Answer();
      const other = world
        .leader(0)
        .core.locks.requests.ask(second.session, { group: 0, operation: pop }, next);
      world.pass(2_000);
      assert.is(next.replies.length > 0, !had, `gone after ${afterMs} ms`);
      other?.gone();
      world.pass(200);
    }
    assert.is(outcomes.size, 2, "some had it, and some had gone");
  });

  test("no element is lost if a client disconnects while its wait is interrupted", () => {
    const world = ready();
    for (let afterMs = 0; afterMs < 12; afterMs += 1) {
      const node = world.follower(0);
      const client = new LockClient(node);
      const answer = new Answer();
      const request = node.core.locks.requests.ask(
        client.session,
        { group: 0, operation: pop },
        answer,
      );
      world.pass(200);
      world.leader(0).write(0, command("rpush", KEY, "a"));
      world.pass(afterMs);
      const had = answer.replies.length > 0;
      request?.interrupt(null);
      request?.gone();
      client.close();
      world.pass(1_000);
      assert.is(list(world), had ? "[]" : '["a"]', `gone after ${afterMs} ms`);
      world.answered(world.leader(0).write(0, command("ltrim", KEY, "1", "0")));
    }
  });

  test("an element is put back if its client's node is partitioned", () => {
    for (const end of ["unknown", "gone", "ended and gone"]) {
      const world = ready();
      const node = world.follower(0);
      const client = new LockClient(node);
      const answer = new Answer();
      const request = node.core.locks.requests.ask(
        client.session,
        { group: 0, operation: pop },
        answer,
      );
      // If the node is cut off before the leader replies, the client eventually receives UNKNOWN.
      world.pass(end === "unknown" ? 3 : 200);
      world.cut(node.id);
      world.pass(100);
      world.answered(world.leader(0).write(0, command("rpush", KEY, "a")));
      assert.is(list(world), "[]");
      if (end === "ended and gone") request?.interrupt(null);
      if (end !== "unknown") request?.gone();
      world.pass(15_000);

      world.heal();
      world.pass(3_000);

      assert.is(JSON.stringify(answer.replies).includes('"a"'), false);
      assert.is(list(world), '["a"]', end);
      assert.is(node.core.locks.statistics.requests, 0);
    }
  });

  test("an element that is popped at once is delivered or put back when the reply is lost", () => {
    for (const at of ["follower", "leader"] as const) {
      for (const cutMs of [1_500, 8_000]) {
        for (const afterMs of [1, 2]) {
          const world = ready();
          world.answered(world.leader(0).write(0, command("rpush", KEY, "a", "b")));
          const answer = popAndCut(world, world[at](0), afterMs);
          world.pass(cutMs);

          world.heal();
          world.pass(4_000);

          const reply = textOf(world.answered(answer));
          const situation = `${at}, cut after ${afterMs} ms for ${cutMs} ms: ${reply}`;
          assert.is(reply.startsWith("UNKNOWN "), cutMs === 8_000, situation);
          assert.is(list(world), cutMs === 8_000 ? '["a","b"]' : '["b"]', situation);
        }
      }
    }
  });

  test("a group stores the reply to a blocking pop that succeeds immediately", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    world.answered(leader.write(0, command("rpush", KEY, "a")));

    assert.ok(askAndGo(world, leader, 100));

    const asker = { session: "", node: leader.id, boot: leader.core.boot, request: 1 };
    const stored = { reply: [KEY, ["a"]], elsewhere: false, endsMs: 0, keys: 1 };
    assert.equal(stateOf(leader.group(0).machine, asker), stored);
  });

  test("a group stops keeping an element that is put back", () => {
    const world = ready();
    const [leader, node] = [world.leader(0), world.follower(0)];
    world.answered(leader.write(0, command("rpush", KEY, "a")));

    assert.not(askAndGo(world, node, 1));
    world.pass(1_000);

    const asker = { session: "", node: node.id, boot: node.core.boot, request: 1 };
    assert.equal([list(world), stateOf(leader.group(0).machine, asker)], ['["a"]', "unknown"]);
  });

  test("a node checks all of its blocked pops with one query", () => {
    const world = ready();
    const node = world.follower(0);
    for (let at = 0; at < 100; at += 1) {
      const { session } = new LockClient(node);
      node.core.locks.requests.ask(session, { group: 0, operation: pop }, new Answer());
    }
    world.pass(200);
    node.sent.length = 0;

    world.pass(4_000);

    const sent = node.sent.flatMap(({ messages }) => messages);
    const questions = sent.flatMap((each) => (each.kind === "forward" ? each.requests : [])).length;
    assert.ok(questions > 0 && questions < 5, `${questions} questions`);
  });

  test("large elements reach all of their waiters after a partition", () => {
    const world = ready();
    const node = world.follower(0);
    const answers = Array.from({ length: 9 }, () => {
      const answer = new Answer();
      const { session } = new LockClient(node);
      node.core.locks.requests.ask(session, { group: 0, operation: pop }, answer);
      return answer;
    });
    world.pass(200);
    world.cut(node.id);
    const long = "x".repeat(900_000);
    for (const _ of answers) {
      world.answered(world.leader(0).write(0, command("rpush", KEY, long)));
    }

    world.heal();
    world.pass(1_000);

    for (const { replies } of answers) assert.equal(replies, [[KEY, [long]]]);
  });

  test("the reply to a pop is ignored if a lookup has already reported its element", () => {
    for (const isGone of [false, true]) {
      const world = ready();
      world.answered(world.leader(0).write(0, command("rpush", KEY, "a")));
      const node = world.follower(0);
      const { router } = node.core;
      const send = router.send.bind(router);
      const held = new Answer();
      router.send = (group, operation, method) => {
        router.send = send;
        send(group, operation, method, held);
      };
      const answer = new Answer();
      const { session } = new LockClient(node);
      const request = node.core.locks.requests.ask(session, { group: 0, operation: pop }, answer);
      const reply = world.answered(held);
      if (isGone) request?.gone();
      world.until("a lookup finds it", () => node.core.locks.blocked.waits.size === 0);

      request?.resolve(reply);
      world.pass(100);

      assert.equal(answer.replies, isGone ? [] : [[KEY, ["a"]]]);
      assert.is(list(world), isGone ? '["a"]' : "[]");
    }
  });

  test("an element is put back only once, even after a failover", () => {
    for (let afterMs = 0; afterMs < 12; afterMs += 1) {
      const world = ready();
      const leader = world.leader(0);
      const node = world.follower(0);
      const client = new LockClient(node);
      const answer = new Answer();
      const request = node.core.locks.requests.ask(
        client.session,
        { group: 0, operation: pop },
        answer,
      );
      world.pass(200);
      leader.write(0, command("rpush", KEY, "a"));
      world.pass(afterMs);
      request?.gone();
      world.pass(30);

      leader.kill();
      world.until("another leads", () => world.ledByAnother(0, leader));
      world.pass(1_000);

      const had = answer.replies.length > 0;
      assert.is(list(world), had ? "[]" : '["a"]', `gone after ${afterMs} ms`);
    }
  });
});
