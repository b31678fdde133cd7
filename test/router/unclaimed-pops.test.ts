/** Blocking pops of an agent whose node stops or restarts, and which no other node takes over. */
import * as assert from "uvu/assert";
import { streamSessionId } from "../../src/machine/locks/stream-session.ts";
import { LockSession } from "../../src/router/lock-session.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";

const STREAM = "0123456789abcdef";

function queuedPop(role: "leader" | "follower" = "follower") {
  const world = ClusterWorld.ready({ groups: 1 });
  const send = (...args: string[]) =>
    world.leader(0).write(0, { kind: "command", db: 0, args, keys: ["l"], write: true });
  world.answered(send("del", "l"));
  world.pass(3_000);
  const node = world[role](0);
  const { core } = node;
  const name = {
    ...{ user: "default", stream: STREAM, offset: 10, stamp: world.clock.wallMs() },
    ...{ isResent: false, releaseAfter: 0, releaseThrough: 0, attempt: 0 },
  };
  const pop = core.locks.requests.ask(
    new LockSession(streamSessionId("default", STREAM, HASHES), "agent"),
    {
      group: 0,
      operation: {
        ...{ kind: "element", db: 0, keys: ["l"], waitMs: 600_000 },
        ...{ type: "list", before: ["lmpop", "1"], after: ["left"] },
      },
    },
    { context: { name }, resolve: () => undefined },
  );
  world.pass(20);
  assert.ok(pop !== null && pop.isQueued);
  return {
    ...{ world, node, pop },
    push: () => send("rpush", "l", "x"),
    length: () => world.answered(send("llen", "l")),
    isActive: () =>
      world
        .leader(0)
        .group(0)
        .queries.sessions(0)
        .some(({ endsMs }) => endsMs === 0),
    stop: () => core.locks.stop(() => core.stop(() => node.kill())),
  };
}

suite("unclaimed pops", (test) => {
  test("a stopping node undoes the pop although its leader answers late", () => {
    const { world, node, push, length, stop } = queuedPop();
    stop();
    world.cut(node.id);
    world.pass(700);
    world.heal();
    world.until("the node has stopped", () => !node.isUp);
    world.answered(push());

    assert.is(length(), 1);
  });

  test("a stopping node returns an element that it could not deliver", () => {
    const { world, node, pop, push, length, stop } = queuedPop();
    push();
    pop.leave(false);
    stop();
    world.until("the node has stopped", () => !node.isUp);

    assert.is(length(), 1);
  });

  test("a restarted node ends the pop promptly", () => {
    const { world, node, push, length } = queuedPop();
    node.kill();
    node.start();
    world.pass(1_000);
    world.answered(push());

    assert.is(length(), 1);
  });

  test("the sessions of a silent node end without a delay, in which it could open new ones", () => {
    const { world, node, isActive } = queuedPop();
    const isDecided = () => world.leader(0).core.locks.cleanups.has("lock-node-lost");
    world.cut(node.id);
    world.until("the node counts as lost", () => isDecided() || !isActive());
    world.pass(50);

    assert.not.ok(isActive());
  });

  test("a node that restarts during an election leaves time for a takeover after it", () => {
    const { world, node, isActive } = queuedPop("leader");
    for (const { id } of world.nodes) world.cut(id);
    node.kill();
    node.start();
    world.pass(2_000);
    world.heal();
    world.until("there is a leader", () => world.allLed());
    world.pass(150);

    assert.ok(isActive());
    world.until("the pop ends", () => !isActive());
  });
});
