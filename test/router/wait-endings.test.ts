/** Waits that end while their node stops, or while the cluster is upgraded from the previous release. */
// runner: slow
import * as assert from "uvu/assert";
import { FEATURES } from "../../src/machine/feature-level.ts";
import { streamSessionId } from "../../src/machine/locks/stream-session.ts";
import type { LockRequestOperation } from "../../src/router/lock-replies.ts";
import { LockSession } from "../../src/router/lock-session.ts";
import { HASHES } from "../../src/server/hashes.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { acquire, acquireAll, holderOf, LockAnswer, LockClient } from "../replica/lock-world.ts";
import { suite } from "../support/suite.ts";

const STREAM = "0123456789abcdef";
const LEVEL = FEATURES.cancellationOutcomes;

const POP: LockRequestOperation = {
  ...{ kind: "element", db: 0, keys: ["l"], waitMs: 60_000 },
  ...{ type: "list", before: ["lmpop", "1"], after: ["left"] },
};

/** Returns a cluster in which a pop has taken an element, while its node is cut off. */
function poppedUnseen() {
  const world = ClusterWorld.ready({ groups: 1 });
  world.pass(3_000);
  const send = (...args: string[]) =>
    world.answered(
      world.leader(0).write(0, { kind: "command", db: 0, args, keys: ["l"], write: true }),
    );
  const node = world.follower(0);
  const client = new LockClient(node);
  const answer = new LockAnswer();
  node.core.locks.requests.ask(client.session, { group: 0, operation: POP }, answer);
  world.pass(20);
  world.cut(node.id);
  send("rpush", "l", "x");
  const { core } = node;
  return {
    ...{ world, node, client, answer },
    stop: () => core.locks.stop(() => core.stop(() => node.kill())),
    lengthAfterStop: () => {
      world.until("the node has stopped", () => !node.isUp);
      return send("llen", "l");
    },
  };
}

/** Returns a cluster in which one follower has the previous release. `node` is the other follower. */
function mixed() {
  const featureLevels = { 3: LEVEL - 1 };
  const world = ClusterWorld.ready({ groups: 1, featureLevels });
  world.pass(3_000);
  const [leader, node] = [world.leader(0), world.follower(0)];
  assert.equal([leader.id, node.id].sort(), [1, 2]);
  const upgrade = (): void => {
    featureLevels[3] = LEVEL;
    world.node(3).kill();
    world.node(3).start();
    world.until("the level has risen", () => node.core.group(0).summary.level >= LEVEL);
  };
  return { world, node, other: new LockClient(leader), upgrade };
}

function askThroughAgent(world: ClusterWorld, node: TestNode, operation: LockRequestOperation) {
  const name = {
    ...{ user: "default", stream: STREAM, offset: 10, stamp: world.clock.wallMs() },
    ...{ isResent: false, releaseAfter: 0, releaseThrough: 0, attempt: 0 },
  };
  const session = new LockSession(streamSessionId("default", STREAM, HASHES), "agent");
  const answer = Object.assign(new LockAnswer(), { context: { name } });
  answer.request = node.core.locks.requests.ask(session, { group: 0, operation }, answer);
  return answer;
}

suite("router/wait-endings", (test) => {
  test("a stopping node delivers an element whose notification it has missed", () => {
    const { world, answer, stop, lengthAfterStop } = poppedUnseen();
    stop();
    world.heal();

    assert.equal([lengthAfterStop(), answer.replies], [0, [["l", ["x"]]]]);
  });

  test("a stopping node puts such an element back if its client has left", () => {
    const { world, client, stop, lengthAfterStop } = poppedUnseen();
    client.close();
    stop();
    world.heal();

    assert.is(lengthAfterStop(), 1);
  });

  test("a stopping node puts back an element that it learns of after returning UNKNOWN", () => {
    const { world, node, answer, stop, lengthAfterStop } = poppedUnseen();
    // The undo of this wait keeps the node running.
    askThroughAgent(world, node, acquire("0k", "other"));
    stop();
    world.answered(answer);
    world.heal();

    assert.equal([answer.told, lengthAfterStop()], ["UNKNOWN", 1]);
  });

  test("[L20] a downgrade through an agent that ran before the feature level rose does not return nil", () => {
    const { world, node, other, upgrade } = mixed();
    world.answered(other.ask(acquire("0k", "me")));
    const answer = askThroughAgent(world, node, acquire("0k", "me", { mode: "shared", ttlMs: 50 }));
    world.inputDelays.set(node.id, 1_000);
    world.pass(100);
    upgrade();
    answer.request?.interrupt(null);
    world.answered(answer);

    assert.equal([answer.told, holderOf(world, "0k")], ["UNKNOWN", ""]);
  });

  test("[L20] below the feature level, a request through an agent that has unbound a hold does not return nil", () => {
    const { world, node, other } = mixed();
    world.answered(other.ask(acquire("0k", "me", { bind: true, ttlMs: 0 })));
    const answer = askThroughAgent(world, node, acquireAll(["0k", "0l"], "me", { ttlMs: 500 }));
    answer.request?.interrupt(null);
    world.answered(answer);
    world.pass(1_000);

    assert.equal([answer.told, holderOf(world, "0k")], ["UNKNOWN", ""]);
  });
});
