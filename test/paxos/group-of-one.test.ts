/** A single-member group, which uses the same code path as larger groups. */
import * as assert from "uvu/assert";
import { ballotOf } from "../../src/paxos/ballot.ts";
import { PaxosGroup } from "../../src/paxos/group.ts";
import type { Recovered } from "../../src/paxos/records.ts";
import { NO_OP } from "../../src/paxos/records.ts";
import { suite } from "../support/suite.ts";
import { sent, settle, voters } from "./builders.ts";

function lone(recovered: Partial<Recovered> = {}, window = 4): PaxosGroup {
  return new PaxosGroup(
    { self: 1, members: voters([1]), window, takesLeases: true },
    { promised: 0, accepted: [], appliedIndex: 0, ...recovered },
  );
}

function leading(recovered: Partial<Recovered> = {}, window = 4): PaxosGroup {
  const group = lone(recovered, window);
  group.start();
  group.takeEffects();
  group.stored(1);
  return group;
}

const value = (text: string): Uint8Array => Uint8Array.from(text, (char) => char.charCodeAt(0));

suite("paxos/group of one", (test) => {
  test("a sole voter starts an election immediately, and first stores its own promise [P1]", () => {
    const group = lone();

    group.start();

    const ballot = ballotOf(1, 1);
    assert.equal(group.takeEffects(), [
      { kind: "role", role: "candidate", ballot, leader: null },
      { kind: "persist", mark: 1, records: [{ kind: "promise", ballot }] },
    ]);
    assert.is(group.isLeader, false);
  });

  test("a sole voter becomes the leader only once its promise is durable [P3]", () => {
    const group = lone();
    group.start();
    group.takeEffects();

    group.stored(1);

    const ballot = ballotOf(1, 1);
    assert.equal(group.takeEffects(), [{ kind: "role", role: "leader", ballot, leader: 1 }]);
    assert.is(group.canPropose(), true);
  });

  test("a sole voter commits a value once it is durable, without copying it", () => {
    const group = leading();
    group.takeEffects();
    const proposed = value("a");

    const index = group.propose(proposed);

    const ballot = ballotOf(1, 1);
    assert.is(index, 1);
    assert.equal(group.takeEffects(), [
      { kind: "persist", mark: 2, records: [{ kind: "accepted", index, ballot, value: proposed }] },
    ]);
    group.stored(2);
    const [commit] = group.takeEffects();
    assert.equal(commit, { kind: "commit", index: 1, value: proposed, members: null });
    assert.ok(commit?.kind === "commit" && commit.value === proposed);
  });

  test("all proposals between two calls of takeEffects() share one disk write", () => {
    const group = leading();
    group.takeEffects();

    group.propose(value("a"));
    group.propose(value("b"));
    const first = group.takeEffects();
    group.propose(value("c"));
    const second = group.takeEffects();

    assert.equal(
      [...first, ...second].map((effect) =>
        effect.kind === "persist" ? [effect.mark, effect.records.length] : effect.kind,
      ),
      [
        [2, 2],
        [3, 1],
      ],
    );
    group.stored(3);
    assert.equal(
      group.takeEffects().map((effect) => effect.kind === "commit" && effect.index),
      [1, 2, 3],
    );
  });

  test("the window limits the number of pending proposals (window=2)", () => {
    const group = leading({}, 2);
    group.propose(value("a"));
    group.propose(value("b"));

    assert.is(group.canPropose(), false);
    assert.throws(() => group.propose(value("c")), /window/);
    group.takeEffects();
    group.stored(2);
    assert.is(group.canPropose(), true);
  });

  test("a restarted sole voter uses a higher ballot, and commits its entries without rewriting them", () => {
    const ballot = ballotOf(3, 1);
    const accepted = [
      { index: 5, ballot, value: value("five") },
      { index: 6, ballot, value: value("six") },
    ];
    const group = lone({ promised: ballot, accepted, appliedIndex: 4 });

    group.start();
    group.takeEffects();
    group.stored(1);

    assert.equal(group.takeEffects(), [
      { kind: "role", role: "leader", ballot: ballotOf(4, 1), leader: 1 },
      { kind: "commit", index: 5, value: value("five"), members: null },
      { kind: "commit", index: 6, value: value("six"), members: null },
    ]);
    assert.is(group.nextIndex, 7);
  });

  test("a restarted sole voter fills a gap with a no-op before it commits later entries [P6]", () => {
    const ballot = ballotOf(3, 1);
    const group = leading({
      promised: ballot,
      accepted: [{ index: 2, ballot, value: value("two") }],
    });

    const recovered = group.takeEffects();
    group.stored(2);

    assert.equal(recovered.slice(1), [
      {
        kind: "persist",
        mark: 2,
        records: [{ kind: "accepted", index: 1, ballot: ballotOf(4, 1), value: NO_OP }],
      },
    ]);
    assert.equal(group.takeEffects(), [
      { kind: "commit", index: 1, value: NO_OP, members: null },
      { kind: "commit", index: 2, value: value("two"), members: null },
    ]);
  });

  test("an accepted record alone counts as a promise of its ballot", () => {
    const ballot = ballotOf(9, 1);
    const group = lone({ promised: 0, accepted: [{ index: 1, ballot, value: value("a") }] });

    group.start();

    assert.is(group.ballot, ballotOf(10, 1));
  });

  test("the last record of a log index applies, unless a checkpoint covers it", () => {
    const group = leading({
      promised: 0,
      accepted: [
        { index: 1, ballot: ballotOf(1, 1), value: value("gone") },
        { index: 2, ballot: ballotOf(1, 1), value: value("old") },
        { index: 2, ballot: ballotOf(2, 1), value: value("new") },
      ],
      appliedIndex: 1,
    });

    assert.equal(group.takeEffects().slice(1), [
      { kind: "commit", index: 2, value: value("new"), members: null },
    ]);
  });

  test("a sole voter sends its learner a valid heartbeat time before its first clock reading", () => {
    const members = [...voters([1]), { id: 2, voter: false, address: "" }];
    const stored = { promised: 0, accepted: [], appliedIndex: 0 };
    const group = new PaxosGroup({ self: 1, members, window: 4 }, stored);

    group.start();

    const times = sent(settle(group), "heartbeat").map(([to, { sentMs }]) => [to, sentMs]);
    assert.equal(times, [[2, 0]]);
  });

  test("a sole voter serves reads once its recovered entries are applied, without a lease wait [P9]", () => {
    const ballot = ballotOf(1, 1);
    const group = leading({
      promised: ballot,
      accepted: [{ index: 1, ballot, value: value("a") }],
    });

    assert.is(group.canRead(0, -Infinity), false);
    group.applied(1);
    assert.is(group.canRead(0, -Infinity), true);
    assert.is(group.confirmedUntil, Infinity);
  });

  test("a sole voter stays the leader without hearing from other nodes", () => {
    const group = leading();
    group.takeEffects();

    for (let tick = 1; tick <= 200; tick += 1) group.tick(tick * 50);

    assert.equal(group.takeEffects(), []);
    assert.is(group.isLeader, true);
  });

  test("only applied entries can be truncated [P7]", () => {
    const group = leading();
    group.propose(value("a"));
    group.takeEffects();
    group.stored(2);

    assert.throws(() => {
      group.compact(1);
    }, /P7/);
    group.applied(1);
    group.compact(1);
    assert.is(group.cutIndex, 1);
  });

  test("records cannot be reported as durable before their effect is taken [P3]", () => {
    const group = leading();
    group.propose(value("a"));

    assert.throws(() => {
      group.stored(2);
    }, /P3/);
    assert.throws(() => {
      group.stored(9);
    }, /P3/);
  });

  test("describe() summarises the group's state in one line", () => {
    const group = leading();
    group.propose(value("a"));

    assert.is(group.describe(), "n1 leader 1.1 of n1 chosen 0 applied 0 next 2 promised 1.1");
  });
});
