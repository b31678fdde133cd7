/** A distant follower delivers a grant before its loss, and does not let a wait delay the loss of another hold. */
import * as assert from "uvu/assert";
import { isError } from "../../../src/base/reply.ts";
import type { LockPlan } from "../../../src/commands/plan.ts";
import type { LockConnection } from "../../../src/server/locks/lock-connection.ts";
import { LockPlans } from "../../../src/server/locks/lock-plans.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { acquire, acquireAll, LockClient } from "../../replica/lock-world.ts";
import { suite } from "../../support/suite.ts";

type Request = Extract<LockPlan, { kind: "lock-wait" }>["operation"];

/** Returns a cluster with a RESP3 client at a follower. `seen` lists its replies and pushes. */
function start() {
  const world = new ClusterWorld({ groups: 1 });
  world.linkMs = 15;
  const leader = world.node(1);
  world.until("node 1 leads", () => leader.leads(0));
  const other = new LockClient(leader);
  world.answered(other.ask(acquire("0busy", "holder")));
  // While any request waits, the leader keeps sharing its votes.
  other.ask(acquire("0busy", "waiter"));
  world.pass(3_000);
  const seen: unknown[] = [];
  const session = {
    address: "",
    name: "",
    user: "default",
    db: 0,
    blocked: false,
    protocol: 3 as const,
    lockSession: null,
  };
  const block: LockConnection["block"] = () => {
    session.blocked = true;
    return {
      resolve: (reply) => {
        session.blocked = false;
        seen.push(reply === null || isError(reply) ? reply : "grant");
      },
    };
  };
  const connection: LockConnection = {
    ...{ session, block, onGone: null },
    reply: (reply) => seen.push(reply),
    defer: () => block(undefined),
    blockedBy: () => undefined,
    pushAfterReplies: ({ reply }) => seen.push(reply.items[0]),
  };
  const plans = new LockPlans({ core: world.node(2).core });
  /** Also waits until the follower leaves grants to the leader's notification. */
  const ask = (operation: Request): void => {
    plans.carryOut({ kind: "lock-wait", operation }, [], connection);
    world.pass(5_500);
  };
  const signal = (kind: "lock-break" | "lock-revoke"): void => {
    leader.write(0, { kind, db: 0, key: "0k", reason: "", address: "" });
  };
  return { world, other, seen, ask, signal };
}

suite("server/push-order", (test) => {
  test("a waiter receives its grant before the pushes about it", () => {
    for (const request of [acquire("0k", "me"), acquireAll(["0free", "0k"], "me")]) {
      const { world, other, seen, ask, signal } = start();
      world.answered(other.ask(acquire("0k", "holder")));
      ask(request);
      other.release("0k", "holder");
      world.pass(10);
      signal("lock-revoke");
      signal("lock-break");
      world.pass(200);
      assert.equal(seen, ["grant", "lock-revoked", "lock-lost"]);
    }
  });

  test("a wait for another lock does not delay a push", () => {
    const { world, seen, ask, signal } = start();
    ask(acquire("0k", "me"));
    ask(acquire("0busy", "me"));
    signal("lock-break");
    world.pass(29);
    assert.equal(seen, ["grant", "lock-lost"]);
  });

  test("a wait for the same lock delays a push only for a status check, even if that fails", () => {
    for (const isCutOff of [false, true]) {
      const { world, seen, ask, signal } = start();
      ask(acquire("0k", "me"));
      ask(acquire("0k", "another owner"));
      signal("lock-revoke");
      world.pass(29);
      assert.equal(seen, ["grant"]);
      if (isCutOff) world.cut(2);
      world.pass(isCutOff ? 6_000 : 100);
      assert.equal(seen, ["grant", "lock-revoked"]);
    }
  });
});
