/** A client that is told that it holds a bound lock keeps it for at least a grace period. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { HOLD_ENDING } from "../../src/machine/error-replies.ts";
import { LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { sendClaim } from "../../src/router/bound-grant.ts";
import { ticketState } from "../../src/router/lock-replies.ts";
import type { ClusterOptions, TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire, acquireAll, holderOf, LockClient } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

const BOUND = { bind: true, ttlMs: 0 } as const;
const { sessionGraceMs: GRACE_MS } = DEFAULT_TIMINGS;

function start(options: ClusterOptions = {}) {
  const timings = { requestTimeoutMs: 20_000 };
  const world = ClusterWorld.ready({ groups: 1, timings, ...options });
  world.pass(1_000);
  const [leader, node] = [world.leader(0), world.follower(0)];
  return { world, leader, node, client: new LockClient(node), rival: new LockClient(leader) };
}

function isEnding(leader: TestNode): boolean {
  const sessions = leader.core.group(0).hosted?.queries.sessions(0) ?? [];
  return sessions.some(({ endsMs }) => endsMs !== 0);
}

/** Freezes the node until `intoGraceMs` after the leader has declared it lost. */
function loseAndReturn(world: ClusterWorld, node: TestNode, intoGraceMs: number): void {
  node.freeze();
  world.until("the node is declared lost", () => isEnding(world.leader(0)));
  world.pass(intoGraceMs);
  node.thaw();
}

function check(world: ClusterWorld, node: TestNode, token: string): Reply {
  return world.answered(node.read(0, { kind: "lock-check", db: 0, key: "0k", token }));
}

suite("router/bound-grant", (test) => {
  const held = { featureLevels: { 1: LEAST_FEATURE_LEVEL } };

  for (const [title, options] of [
    ["", {}],
    [" during an upgrade", held],
  ] as const) {
    test(`[L19] a waiter whose node returns within the grace period keeps its late grant${title}`, () => {
      const { world, node, client, rival } = start(options);
      world.answered(rival.ask(acquire("0k", "rival", { ttlMs: 1_000 })));
      const answer = client.ask(acquire("0k", "first", BOUND));
      world.pass(100);

      loseAndReturn(world, node, GRACE_MS / 2);
      world.answered(answer);
      world.pass(3 * GRACE_MS);

      assert.is(check(world, node, answer.told), 1);
    });

    test(`[L19] LOCK.CHECK fails at any node while the session is disconnected, and succeeds after RESUME${title}`, () => {
      const { world, leader, node, client } = start(options);
      const [id, answer] = [client.id(), client.ask(acquire("0k", "first", BOUND))];
      world.answered(answer);

      client.close();
      world.pass(100);
      for (const at of [leader, node])
        assert.is(textOf(check(world, at, answer.told)), HOLD_ENDING.text);
      assert.is(world.answered(new LockClient(leader).resume(id)), id);

      assert.is(check(world, node, answer.told), 1);
    });
  }

  for (const [intoGraceMs, holder] of [
    [GRACE_MS / 2, "first"],
    [2 * GRACE_MS, ""],
  ] as const) {
    test(`[L19] a slow reply without WAIT is ${holder === "" ? "an error after" : "a lasting grant within"} the grace period`, () => {
      const { world, node, client } = start();
      const answer = client.askAll(acquireAll(["0k", "0l"], "first", { ...BOUND, waitMs: 0 }));
      world.pass(1);

      loseAndReturn(world, node, intoGraceMs);
      world.answered(answer);
      world.pass(3 * GRACE_MS);

      assert.match(answer.told, holder === "" ? /^UNKNOWN$/ : /^0k,\d+ 0l,\d+$/);
      assert.equal([holderOf(world, "0k"), holderOf(world, "0l")], [holder, holder]);
    });
  }

  test("[L19] a prompt grant costs no further write", () => {
    const { world, leader, client, rival } = start();
    world.answered(rival.ask(acquire("0k", "rival")));
    const answer = client.ask(acquire("0k", "first", BOUND));
    world.pass(1_000);
    const { appliedIndex } = leader.group(0).machine;

    rival.release("0k", "rival");
    world.answered(answer);

    assert.match(answer.told, /^\d+$/);
    assert.is(leader.group(0).machine.appliedIndex, appliedIndex + 1);
  });

  test("[L19] a node promises the shortest grace period of all nodes, also while that node is down", () => {
    const { world, leader, node } = start();
    assert.is(leader.core.locks.sessions.promisedGraceMs, GRACE_MS);

    Object.assign(node.core.timings, { sessionGraceMs: 200 });
    world.until("it has reported", () => leader.core.locks.sessions.promisedGraceMs === 200);
    node.kill();
    world.pass(1_000);

    assert.is(leader.core.locks.sessions.promisedGraceMs, 200);
  });

  test("[L19] LOCK.CHECK follows the end of a session that is not committed yet", () => {
    const { world, leader, client } = start();
    const answer = client.ask(acquire("0k", "first", BOUND));
    world.answered(answer);
    for (const { disk } of world.nodes) disk.ms = GRACE_MS / 2;

    client.close();
    world.pass(GRACE_MS / 4);

    assert.not(isEnding(leader));
    assert.is(textOf(check(world, leader, answer.told)), HOLD_ENDING.text);
  });

  test("[L19] LOCK.CHECK follows the end of a session to which an uncommitted entry binds the hold", () => {
    const { world, leader, client } = start();
    const answer = client.ask(acquire("0k", "first"));
    world.answered(answer);
    for (const { disk } of world.nodes) disk.ms = GRACE_MS / 2;
    const { node, boot } = { node: client.node.id, boot: client.node.core.boot };

    client.ask(acquire("0k", "first", BOUND));
    world.pass(10);
    leader.write(0, { kind: "lock-node-lost", node, boot, graceMs: GRACE_MS });
    world.pass(10);

    assert.is(textOf(check(world, leader, answer.told)), HOLD_ENDING.text);
  });

  test("[L19] LOCK.RENEW fails while the session is disconnected, also during an upgrade", () => {
    for (const [options, expected] of [
      [{}, /^TRYAGAIN the lock is bound/],
      [held, /^TRYAGAIN the lock is bound/],
    ] as const) {
      const { world, leader, client } = start(options);
      world.answered(client.ask(acquire("0k", "first", BOUND)));
      client.close();
      world.pass(100);

      const renewal = {
        kind: "lock-renew",
        db: 0,
        key: "0k",
        owner: "first",
        ttlMs: 5_000,
        token: "",
      } as const;

      assert.match(textOf(world.answered(leader.write(0, renewal))), expected);
    }
  });

  test("[L19] LOCK.CHECK succeeds while one of the hold's sessions is connected", () => {
    const { world, leader, client, rival } = start();
    world.answered(rival.ask(acquire("0k", "first", BOUND)));
    const answer = client.ask(acquire("0k", "first", BOUND));
    world.answered(answer);

    client.close();
    world.pass(100);

    assert.is(check(world, leader, answer.told), 1);
  });

  test("[L19] the late claim of a ticket does not confirm a hold whose session is ending", () => {
    const { world, node, client } = start();
    const ticket = Number(
      world.answered(client.ask(acquire("0k", "a", { ...BOUND, async: true }))),
    );
    const claim = (): Answer => {
      const answer = new Answer();
      node.core.locks.requests.claim(client.session, { group: 0, ticket }, answer);
      return answer;
    };
    const late = claim();
    world.pass(1);

    loseAndReturn(world, node, GRACE_MS / 2);

    assert.match(textOf(world.answered(late)), /^UNKNOWN /);
    assert.is(textOf(world.answered(claim())), HOLD_ENDING.text);
    world.answered(new LockClient(node).resume(client.id()));
    assert.is(ticketState(world.answered(claim())), "claimed");
  });

  test("[L19] a claim whose every repeat is late returns UNKNOWN instead of the grant", () => {
    let [nowMs, sent] = [0, 0];
    const answer = new Answer();
    const send = (
      _group: number,
      _claim: unknown,
      _way: string,
      sink: Pick<Answer, "resolve">,
    ): void => {
      sent += 1;
      nowMs += DEFAULT_TIMINGS.sessionTimeoutMs;
      sink.resolve({ kind: "map", entries: [["state", "claimed"]] });
    };
    const context = {
      clock: { boottimeMs: () => nowMs },
      timings: DEFAULT_TIMINGS,
      router: { send },
    };
    const request = { group: 0, resolve: (reply: Reply) => answer.resolve(reply) };

    sendClaim(context as never, 0, { kind: "lock-ticket", ticket: 1 }, request as never);

    assert.is(sent, 3);
    assert.match(textOf(answer.replies[0] ?? null), /^UNKNOWN /);
  });
});
