/** Waits that end while their node stops. */
// runner: slow
import * as assert from "uvu/assert";
import { streamSessionId } from "../../src/machine/locks/stream-session.ts";
import type { LockRequestOperation } from "../../src/router/lock-replies.ts";
import { LockSession } from "../../src/router/lock-session.ts";
import { HASHES } from "../../src/server/hashes.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { acquire, LockAnswer, LockClient } from "../replica/lock-world.ts";
import { suite } from "../support/suite.ts";

const STREAM = "0123456789abcdef";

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
});
