/** Membership from one node's point of view: changes, learners, stale memberships and snapshots. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { PaxosGroup } from "../../src/paxos/group.ts";
import type { Member } from "../../src/paxos/members.ts";
import { changed, decodeMembers, encodeMembers, inOrder } from "../../src/paxos/members.ts";
import { NO_OP } from "../../src/paxos/records.ts";
import { suite } from "../support/suite.ts";
import type { GroupShape } from "./builders.ts";
import {
  AWAKE_MS,
  ballotOf,
  candidate,
  commits,
  follower,
  group,
  leader,
  LEASE_MS,
  sends,
  sent,
  settle,
  tick,
  value,
  voters,
} from "./builders.ts";

const B11 = ballotOf(1, 1);
const B12 = ballotOf(1, 2);
const B13 = ballotOf(1, 3);
const B21 = ballotOf(2, 1);

/** Parses a member list such as `1 2 3?`, where a question mark marks a learner. */
function members(text: string): Member[] {
  return text.split(" ").map((word) => ({
    id: Number(word.replace("?", "")),
    voter: !word.endsWith("?"),
    address: "",
  }));
}

const accepted = (index: number, ballot = B11) => ({ kind: "accepted", ballot, index }) as const;

/** Delivers an immediate heartbeat acknowledgement from each node in `ids`. */
function heard(node: PaxosGroup, ids: readonly number[], round = 9, nowMs = AWAKE_MS): void {
  for (const id of ids) {
    const { ballot } = node;
    node.step(id, { kind: "heartbeat-ack", ballot, round, sentMs: nowMs, chosen: 0 }, nowMs);
  }
}

/** Returns a leader with the members in `text`, whose followers have acknowledged a heartbeat. */
function leaderOf(text: string): PaxosGroup {
  const node = leader({ options: { members: members(text) } });
  heard(
    node,
    node.members.map(({ id }) => id).filter((id) => id !== 1),
  );
  settle(node);
  return node;
}

suite("paxos/changes: the value of a membership", (test) => {
  const addresses = fc.stringMatching(/^[a-z0-9.:-]{0,40}$/);
  const lists = fc
    .uniqueArray(fc.integer({ min: 1, max: 255 }), { minLength: 1, maxLength: 9 })
    .chain((ids) =>
      fc.tuple(
        ...ids.map((id) =>
          fc.record(
            {
              id: fc.constant(id),
              voter: fc.boolean(),
              address: addresses,
            },
            { noNullPrototype: true },
          ),
        ),
      ),
    )
    .filter((list) => list.some(({ voter }) => voter));

  test("[P13] a demoted voter stays a member, and its vote no longer counts", () => {
    const node = leaderOf("1 2 3 4");
    assert.match(node.changeMembers({ kind: "demote", id: 1 }) ?? "", "leads the group");
    const index = node.nextIndex;
    assert.is(node.changeMembers({ kind: "demote", id: 4 }), null);
    settle(node);
    node.step(2, accepted(index), AWAKE_MS);
    assert.equal(node.members, members("1 2 3 4"), "the old voters decide the change");
    node.step(4, accepted(index), AWAKE_MS);
    assert.equal(node.members, members("1 2 3 4?"));

    const next = node.propose(value("a"));
    settle(node);
    node.step(4, accepted(next), AWAKE_MS);
    assert.is(node.chosenIndex, index);
    node.step(3, accepted(next), AWAKE_MS);
    assert.is(node.chosenIndex, next);
    assert.match(node.changeMembers({ kind: "demote", id: 4 }) ?? "", "already a learner");
  });

  test("a member list round-trips through its encoding, in any order", () => {
    fc.assert(
      fc.property(lists, (list) => {
        assert.equal(decodeMembers(encodeMembers(list)), inOrder(list));
      }),
    );
  });

  test("decoding arbitrary bytes returns a member list or null", () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        const read = decodeMembers(Uint8Array.of(0xff, 1, ...bytes));
        if (read !== null) assert.equal(decodeMembers(encodeMembers(read)), read);
      }),
    );
    const golden = [255, 1, 2, 1, 1, 1, 97, 4, 0, 0];
    assert.equal(
      [
        ...encodeMembers([
          { id: 4, voter: false, address: "" },
          { id: 1, voter: true, address: "a" },
        ]),
      ],
      golden,
    );
    for (const broken of [
      [],
      [255],
      [254, ...golden.slice(1)],
      [...golden, 0],
      [255, 1, 1, 1, 0, 0],
    ]) {
      assert.is(decodeMembers(Uint8Array.from(broken)), null);
    }
  });

  test("a membership change affects at most one voter, and an invalid change returns an error", () => {
    const now = [...members("1 2?"), { id: 7, voter: false, address: "a:1" }];

    const refusals = [
      changed(now, { kind: "add", id: 2, address: "" }),
      changed(now, { kind: "address", id: 3, address: "a:1" }),
      changed(now, { kind: "add", id: 256, address: "" }),
      changed(now, { kind: "add", id: 3, address: "\u2713" }),
      changed(now, { kind: "promote", id: 1 }),
      changed(now, { kind: "promote", id: 9 }),
      changed(now, { kind: "remove", id: 9 }),
      changed(now, { kind: "remove", id: 1 }),
    ];

    assert.equal(refusals, [
      "node 2 is already a member",
      "node 3 is no member",
      "a node id is a whole number from 1 to 255",
      "an address is at most 300 printable ASCII characters",
      "node 1 is already a voter",
      "node 9 is no member",
      "node 9 is no member",
      "node 1 is the last voter; add another node first",
    ]);
    assert.equal(changed(members("1 2?"), { kind: "promote", id: 2 }), members("1 2"));
    assert.equal(changed(members("1 2?"), { kind: "remove", id: 2 }), members("1"));
  });
});

suite("paxos/changes: a leader", (test) => {
  test("a leader proposes a membership change alone, between pending and later proposals [P10]", () => {
    const node = leader();
    node.propose(value("x"));
    settle(node);

    const refusal = node.changeMembers({ kind: "add", id: 4, address: "a:1" });
    const waiting = [node.canPropose(), sends(node.takeEffects()).length];
    node.step(2, accepted(1), AWAKE_MS);
    const proposed = sent(settle(node), "accept");
    const alone = [node.canPropose(), node.members.length];
    node.step(3, accepted(2), AWAKE_MS);

    const wanted = [...voters([1, 2, 3]), { id: 4, voter: false, address: "a:1" }];
    assert.is(refusal, null);
    assert.equal(waiting, [false, 0]);
    assert.equal(
      proposed.map(([to, { index, value: bytes }]) => [to, index, bytes]),
      [2, 3].map((to) => [to, 2, encodeMembers(wanted)]),
    );
    assert.equal(alone, [false, 3]);
    const [commit, ...rest] = node.takeEffects();
    assert.equal(commit, { kind: "commit", index: 2, value: NO_OP, members: wanted });
    assert.equal(
      sent(rest, "heartbeat").map(([to, { chosen }]) => [to, chosen]),
      [2, 3, 4].map((to) => [to, 2]),
    );
    assert.equal(node.members, wanted);
    assert.is(node.canPropose(), true);
  });

  test("a leader sends all entries to learners, but does not count their votes [P13]", () => {
    const node = leaderOf("1 2 3 4? 5?");
    node.propose(value("x"));

    const told = sent(settle(node), "accept").map(([to]) => to);
    for (const id of [4, 5]) node.step(id, accepted(1), AWAKE_MS);
    const byLearners = commits(node.takeEffects());
    const before = node.confirmedUntil;
    heard(node, [4, 5], 10, AWAKE_MS + 50);
    const leased = node.confirmedUntil;
    node.step(2, accepted(1), AWAKE_MS);

    assert.equal(told, [2, 3, 4, 5]);
    assert.equal(byLearners, []);
    assert.is(leased, before);
    assert.equal(commits(node.takeEffects()), [[1, "x"]]);
  });

  test("a leader tracks a learner's commit index", () => {
    const node = leaderOf("1 2 3 4?");

    const ack = { kind: "heartbeat-ack", ballot: B11, round: 10, sentMs: AWAKE_MS } as const;
    node.step(4, { ...ack, chosen: 7 }, AWAKE_MS);

    assert.is(node.chosenAt(4), 7);
  });

  test("the leader lease counts the current voters, including their earlier acknowledgements [P8]", () => {
    const node = leaderOf("1 2 3 4?");
    heard(node, [2], 10, AWAKE_MS + 100);
    const byTwo = node.confirmedUntil;
    node.changeMembers({ kind: "promote", id: 4 });
    settle(node);
    for (const id of [2, 3]) node.step(id, accepted(1), AWAKE_MS + 100);

    // A majority of nodes 1 to 4 is three, and the third acknowledgement is an earlier one.
    const byThree = node.confirmedUntil;
    heard(node, [4], 10, AWAKE_MS + 100);

    assert.is(byTwo - byThree, 100);
    assert.is(node.confirmedUntil, byTwo);
  });

  test("a leader ignores the votes, acknowledgements and nacks of a removed member", () => {
    const node = leaderOf("1 2 3 4 5");
    node.changeMembers({ kind: "remove", id: 5 });
    settle(node);
    for (const id of [2, 3]) node.step(id, accepted(1), AWAKE_MS);
    settle(node);
    node.propose(value("x"));
    settle(node);

    node.step(2, accepted(2), AWAKE_MS);
    node.step(5, accepted(2), AWAKE_MS);
    const nack = { kind: "nack", ballot: B11, reason: "ballot", promised: B13, cut: 0 } as const;
    node.step(5, nack, AWAKE_MS);

    assert.equal(commits(node.takeEffects()), []);
    assert.is(node.isLeader, true);
    node.step(4, accepted(2), AWAKE_MS);
    assert.equal(commits(node.takeEffects()), [[2, "x"]]);
  });

  test("a leader rejects an impossible membership change with an error, and changes nothing", () => {
    const node = leaderOf("1 2 3 4?");
    const silent = leader({ options: { members: members("1 2 3 4?") } });
    const handsOver = leaderOf("1 2 3 4?");
    handsOver.propose(value("x"));
    handsOver.handOver(2);
    const changing = leaderOf("1 2 3 4?");
    changing.changeMembers({ kind: "add", id: 5, address: "" });

    const refusals = [
      follower().changeMembers({ kind: "remove", id: 2 }),
      node.changeMembers({ kind: "remove", id: 1 }),
      node.changeMembers({ kind: "add", id: 4, address: "" }),
      silent.changeMembers({ kind: "remove", id: 3 }),
      silent.changeMembers({ kind: "promote", id: 4 }),
      handsOver.changeMembers({ kind: "remove", id: 2 }),
      changing.changeMembers({ kind: "remove", id: 2 }),
    ];

    const silence = "which is no majority; see to it that more of them run";
    assert.equal(refusals, [
      "this node does not lead the group; ask the leader",
      "node 1 leads the group; hand it over to another node first",
      "node 4 is already a member",
      `of the voters 1, 2 only 1 answered lately, ${silence}`,
      `of the voters 1, 2, 3, 4 only 1 answered lately, ${silence}`,
      "the group is being handed over to node 2; ask that one",
      "a change of membership is under way; wait for its end",
    ]);
    assert.equal(
      [node, silent].map((one) => one.takeEffects().length),
      [0, 0],
    );
    assert.is(changing.handOver(2), false);
  });

  test("a sole voter reads and commits alone until a second voter is added [P8]", () => {
    const node = group({ members: [1] });
    node.stored(1);
    node.changeMembers({ kind: "add", id: 2, address: "" });
    settle(node);
    const alone = node.confirmedUntil;
    heard(node, [2], 9, 100);

    node.changeMembers({ kind: "promote", id: 2 });
    settle(node);
    const two = node.confirmedUntil;
    const index = node.propose(value("x"));
    const byItself = commits(settle(node));
    node.step(2, accepted(index, node.ballot), 100);

    assert.equal([alone, byItself], [Infinity, []]);
    assert.ok(two < 100 + LEASE_MS);
    assert.equal(commits(node.takeEffects()), [[index, "x"]]);
    node.changeMembers({ kind: "remove", id: 2 });
    settle(node);
    node.step(2, accepted(index + 1, node.ballot), 100);
    assert.is(node.confirmedUntil, Infinity);
  });

  test("a leader rejects a proposal that looks like a membership entry [P10]", () => {
    assert.throws(() => leader().propose(Uint8Array.of(0xff, 1)), /P10/);
  });
});

/** Elects a node among 1, 2 and 3 with promises that report the given entries. */
function elected(
  reports: readonly (readonly [index: number, bytes: Uint8Array])[],
  shape: GroupShape = {},
): PaxosGroup {
  const node = candidate(shape);
  settle(node);
  const { ballot } = node;
  const entries = reports.map(([index, bytes]) => ({
    index,
    ballot: ballotOf(1, 3),
    value: bytes,
  }));
  node.step(2, { kind: "promise", ballot, from: 1, entries, next: 0 }, AWAKE_MS);
  return node;
}

suite("paxos/changes: a candidate", (test) => {
  const four = encodeMembers(members("1 2 3 4"));

  test("a candidate that finds a membership change commits it, and proposes nothing after it [P11]", () => {
    const node = elected([
      [1, value("x")],
      [2, four],
      [3, value("stale")],
    ]);

    const indexes = sent(settle(node), "accept").map(([to, { index }]) => [to, index]);

    assert.equal(indexes, [
      [2, 1],
      [3, 1],
      [2, 2],
      [3, 2],
    ]);
    assert.is(node.role, "candidate");
    assert.is(node.canPropose(), false);
    assert.is(node.confirmedUntil, -Infinity);
  });

  test("a candidate repeats phase 1 with the new members after committing a membership change [P11]", () => {
    const node = elected([[1, four]]);
    settle(node);
    const { ballot } = node;

    node.step(3, accepted(1, ballot), AWAKE_MS);

    const effects = settle(node);
    assert.ok(node.ballot > ballot);
    assert.is(node.role, "candidate");
    assert.equal(
      sent(effects, "prepare").map(([to, { from }]) => [to, from]),
      [2, 3, 4].map((to) => [to, 2]),
    );
    const promise = {
      kind: "promise",
      ballot: node.ballot,
      from: 2,
      entries: [],
      next: 0,
    } as const;
    node.step(2, promise, AWAKE_MS);
    assert.is(node.isLeader, false);
    node.step(4, promise, AWAKE_MS);
    assert.is(node.isLeader, true);
  });

  test("a candidate retransmits a recovered membership change, and gives up without replies", () => {
    const node = elected([[1, four]]);
    settle(node);

    tick(node, 3);
    const repeated = sent(node.takeEffects(), "accept").map(([to]) => to);
    tick(node, 8);

    assert.equal(repeated, [2, 3]);
    assert.is(node.role, "follower");
  });

  test("a candidate that learns of its removal becomes a follower and starts no election [P10]", () => {
    const node = elected([[1, encodeMembers(members("2 3"))]]);
    settle(node);

    node.step(3, accepted(1, node.ballot), AWAKE_MS);
    settle(node);
    tick(node, 60);

    assert.is(node.role, "follower");
    assert.equal(sends(node.takeEffects()), []);
  });

  test("a node with an unresolved membership change asks for missing entries before an election", () => {
    const node = follower({
      recovered: {
        accepted: [{ index: 1, ballot: B12, value: encodeMembers(members("1 2 3 4")) }],
      },
    });

    tick(node, 8);
    const first = sends(node.takeEffects());
    tick(node, 3);

    assert.equal(
      first.map(({ to, message }) => [to, message.kind]),
      [2, 3, 4].map((to) => [to, "learn"]),
    );
    assert.is(sent(node.takeEffects(), "probe").length, 2);
  });

  test("a node starts no election while it is catching up", () => {
    const node = follower();
    const page = (from: number): void => {
      const entries = [{ index: from, ballot: B12, value: value("x") }];
      node.step(2, { kind: "learned", from, entries, chosen: 90, cut: 0 }, AWAKE_MS);
    };

    for (let index = 1; index <= 20; index += 1) {
      page(index);
      tick(node, 1);
    }
    const meanwhile = sent(node.takeEffects(), "probe").length;
    tick(node, 8);

    assert.is(meanwhile, 0);
    assert.is(sent(node.takeEffects(), "probe").length, 2);
  });

  test("a membership change invalidates a pre-vote in progress [P10]", () => {
    const node = follower();
    tick(node, 8);
    node.takeEffects();

    const entries = [{ index: 1, ballot: B12, value: encodeMembers(members("1 2 3 4 5")) }];
    node.step(2, { kind: "learned", from: 1, entries, chosen: 1, cut: 0 }, AWAKE_MS);
    const ack = { kind: "probe-ack", ballot: B11, granted: true, promised: 0, chosen: 1 } as const;
    node.step(2, ack, AWAKE_MS);

    assert.is(node.role, "follower");
  });
});

suite("paxos/changes: a node without a vote", (test) => {
  const joining = { self: 4, members: [1, 2, 3] } as const;

  test("a learner replies and learns entries, but never starts an election [P13]", () => {
    const node = follower(joining);

    const accept = { kind: "accept", ballot: B12, index: 1, value: value("x"), chosen: 0 } as const;
    node.step(2, accept, AWAKE_MS);
    node.step(3, { kind: "prepare", ballot: B13, from: 1, released: 0 }, AWAKE_MS);
    const answers = sends(settle(node)).map(({ message }) => message.kind);
    node.step(2, { kind: "handover", ballot: B13 }, AWAKE_MS);
    tick(node, 60, 10 * AWAKE_MS);

    assert.equal(answers, ["accepted", "promise"]);
    assert.equal(sends(node.takeEffects()), []);
    assert.is(node.role, "follower");
  });

  test("a joining node can start with an empty member list", () => {
    const node = follower({ self: 4, members: [] });

    const entries = [{ index: 1, ballot: B12, value: encodeMembers(members("1 4?")) }];
    node.step(1, { kind: "learned", from: 1, entries, chosen: 1, cut: 0 }, AWAKE_MS);

    assert.equal(node.members, members("1 4?"));
  });

  test("a learner catches up from a leader whose ballot is lower than its promise", () => {
    const node = follower({ ...joining, recovered: { promised: B13 } });

    node.step(1, { kind: "heartbeat", ballot: B11, round: 1, sentMs: 5, chosen: 3 }, AWAKE_MS);
    tick(node, 3);

    assert.equal(sent(node.takeEffects(), "learn"), [[1, { kind: "learn", from: 1 }]]);
  });
});

suite("paxos/changes: restarts and snapshots", (test) => {
  test("a restarted sole voter waits for one lease if its log has a membership change [P8]", () => {
    const accepted = [
      { index: 1, ballot: B11, value: encodeMembers(members("1 2?")) },
      { index: 2, ballot: B11, value: encodeMembers(members("1 2")) },
    ];
    const shape = { members: [1], recovered: { promised: B12, accepted } } as const;
    const node = group(shape);
    const other = group({ members: [1], recovered: { promised: B11 } });

    node.step(3, { kind: "prepare", ballot: B13, from: 1, released: 0 }, 100);
    node.step(3, { kind: "prepare", ballot: B13, from: 1, released: 0 }, 100 + LEASE_MS);

    assert.is(other.role, "candidate");
    assert.equal(
      sends(settle(node)).map(({ message }) => message.kind),
      ["nack", "promise"],
    );
  });

  test("a restarted sole voter recovers its membership change, then asks the new voter [P11]", () => {
    const accepted = [
      { index: 1, ballot: B11, value: encodeMembers(members("1 2?")) },
      { index: 2, ballot: B11, value: encodeMembers(members("1 2")) },
      { index: 3, ballot: B11, value: value("x") },
    ];
    const node = follower({ members: [1], recovered: { promised: B11, accepted } });

    tick(node, 12);
    const effects = settle(node);

    assert.equal(effects.filter(({ kind }) => kind === "commit").length, 2);
    assert.equal(
      sent(effects, "prepare").map(([to, { from }]) => [to, from]),
      [[2, 3]],
    );
  });

  test("a vote writes one promise record, which survives log truncation [P11]", () => {
    const node = follower();
    const accept = { kind: "accept", ballot: B12, index: 1, value: value("x"), chosen: 0 } as const;

    node.step(2, accept, AWAKE_MS);
    node.step(2, { ...accept, index: 2 }, AWAKE_MS);

    const records = node
      .takeEffects()
      .flatMap((effect) => (effect.kind === "persist" ? effect.records : []));
    assert.equal(
      records.map(({ kind }) => kind),
      ["promise", "accepted", "accepted"],
    );
  });

  test("a snapshot replaces the members and the entries that it covers [P12]", () => {
    const node = follower();
    const accept = { kind: "accept", ballot: B12, value: value("x"), chosen: 0 } as const;
    for (const index of [1, 2, 3]) node.step(2, { ...accept, index }, AWAKE_MS);
    settle(node);

    node.installed(2, members("1 2 4"));

    assert.equal(node.members, members("1 2 4"));
    node.step(4, { kind: "prepare", ballot: B21, from: 2, released: 0 }, AWAKE_MS);
    node.step(4, { kind: "prepare", ballot: B21, from: 3, released: 0 }, AWAKE_MS);
    const effects = settle(node);
    assert.is(sent(effects, "nack")[0]?.[1].reason, "cut");
    assert.equal(
      sent(effects, "promise").map(([, { entries }]) => entries.map(({ index }) => index)),
      [[3]],
    );
  });

  test("a snapshot behind the commit index reverts neither members nor entries [P12]", () => {
    const node = follower();
    const entries = [1, 2, 3].map((index) => ({ index, ballot: B12, value: value("x") }));
    node.step(2, { kind: "learned", from: 1, entries, chosen: 3, cut: 0 }, AWAKE_MS);
    settle(node);
    node.applied(1);

    node.installed(2, members("1 9"));

    assert.equal([node.chosenIndex, node.appliedIndex, node.cutIndex], [3, 2, 2]);
    assert.equal(node.members, voters([1, 2, 3]));
    node.applied(3);
  });

  test("a leader steps down when it installs a snapshot that is ahead of its log [P12]", () => {
    const node = leader();

    node.installed(5, voters([1, 2, 3]));

    assert.is(node.role, "follower");
    assert.is(node.chosenIndex, 5);
  });

  test("applied entries are served to peers in pages until they are truncated [P7]", () => {
    const node = leader({ options: { pageEntries: 2 } });
    for (let index = 1; index <= 6; index += 1) {
      node.propose(value(`v${index}`));
      settle(node);
      node.step(2, accepted(index), AWAKE_MS);
    }
    settle(node);
    node.applied(6);
    node.compact(2);

    for (const from of [1, 3, 5]) node.step(3, { kind: "learn", from }, AWAKE_MS);

    assert.equal(
      sent(node.takeEffects(), "learned").map(([, page]) => [
        page.entries.map(({ index }) => index),
        page.cut,
      ]),
      [
        [[], 2],
        [[3, 4], 2],
        [[5, 6], 2],
      ],
    );
  });
});

suite("paxos/changes: a hint that the leader is gone", (test) => {
  const heartbeat = { kind: "heartbeat", ballot: B12, round: 1, sentMs: 7, chosen: 0 } as const;

  test("a follower that loses its link to the leader starts a pre-vote only after the lease that it granted expires [P8]", () => {
    const node = follower();
    node.step(2, heartbeat, 1_000);
    node.takeEffects();

    node.suspect(2);
    node.tick(1_000 + LEASE_MS - 1);
    const bound = sends(node.takeEffects()).length;
    node.tick(1_000 + LEASE_MS);

    assert.is(bound, 0);
    assert.is(sent(node.takeEffects(), "probe").length, 2);
  });

  test("a lost link starts no election if it is not the leader's, or if the leader is heard again", () => {
    const node = follower();
    node.step(2, heartbeat, 1_000);
    node.suspect(3);
    node.tick(1_000 + LEASE_MS);
    node.suspect(2);
    node.step(2, { ...heartbeat, round: 2 }, 1_000 + LEASE_MS);
    node.takeEffects();

    tick(node, 3, 1_000 + 3 * LEASE_MS);

    assert.equal(sends(node.takeEffects()), []);
  });
});
