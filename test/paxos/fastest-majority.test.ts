/**
 * A leader sends proposals to the fastest majority. Tests which nodes it picks, and when the others get the entries.
 */
import * as assert from "uvu/assert";
import { ballotOf } from "../../src/paxos/ballot.ts";
import type { PaxosGroup } from "../../src/paxos/group.ts";
import { suite } from "../support/suite.ts";
import { AWAKE_MS, follower, leader, sends, settle, tick, value } from "./builders.ts";

/** Formats the outgoing accepts as `log index→node`, with a `!` if the entry is already chosen. */
function accepts(node: PaxosGroup): string[] {
  return sends(settle(node)).flatMap(({ to, message }) =>
    message.kind === "accept"
      ? [`${message.index}→${to}${message.index <= message.chosen ? "!" : ""}`]
      : [],
  );
}

function votes(node: PaxosGroup, voter: number, index: number): void {
  node.step(voter, { kind: "accepted", ballot: node.ballot, index }, AWAKE_MS);
}

/** Returns a leader of three nodes. Node 2 was the fastest to accept its first entry. */
function sparing3(): PaxosGroup {
  const node = leader({ options: { fastestMajority: true } });
  node.propose(value("a"));
  assert.equal(accepts(node), ["1→2", "1→3"]);
  votes(node, 2, 1);
  node.relay();
  return node;
}

suite("paxos/fastest-majority", (test) => {
  test("a leader sends proposals to the fastest follower, and relays chosen entries to the other", () => {
    const node = sparing3();
    assert.not.ok(node.mustRelay);
    for (const index of [2, 3]) {
      node.propose(value("b"));
      assert.equal(accepts(node), [`${index}→2`]);
      assert.ok(node.expectsDecision);
      votes(node, 2, index);
    }
    assert.equal([node.mustRelay, node.expectsDecision], [true, false]);

    node.relay();

    assert.equal(accepts(node), ["2→3!", "3→3!"]);
    assert.not.ok(node.mustRelay);
  });

  test("a busy leader delays sending chosen entries to the skipped follower until its proposals pause", () => {
    const node = sparing3();
    for (const index of [2, 3]) {
      node.propose(value("b"));
      node.relay(true);
      assert.equal(accepts(node), [`${index}→2`]);
      votes(node, 2, index);
      assert.ok(node.mustRelay);
    }

    node.relay(true);

    assert.equal(accepts(node), ["2→3!", "3→3!"]);
    assert.not.ok(node.mustRelay);
  });

  test("a busy leader sends an overdue proposal to the skipped follower without further delay", () => {
    const node = sparing3();
    for (const text of ["b", "c"]) {
      node.propose(value(text));
      node.relay(true);
    }

    assert.equal(accepts(node), ["2→2", "3→2", "2→3"]);
  });

  test("an overdue proposal goes to all followers, and the one that commits it gets later proposals", () => {
    const node = sparing3();
    node.propose(value("b"));
    node.relay();
    assert.equal(accepts(node), ["2→2"]);

    node.relay();
    assert.equal(accepts(node), ["2→3"]);
    assert.not.ok(node.expectsDecision);
    node.propose(value("c"));
    votes(node, 3, 2);
    node.propose(value("d"));

    assert.equal(accepts(node), ["3→2", "3→3", "4→3"]);
  });

  test("a leader that stops using its fastest majority sends its delayed entries and all later ones to every follower", () => {
    const node = sparing3();
    node.propose(value("b"));
    assert.equal(accepts(node), ["2→2"]);

    node.useFastestMajority(false);
    assert.equal(accepts(node), ["2→3"]);
    votes(node, 2, 2);
    node.propose(value("c"));

    assert.equal(accepts(node), ["3→2", "3→3"]);
    assert.equal([node.mustRelay, node.expectsDecision], [false, false]);
  });

  test("a leader periodically sends three proposals to all followers, and the third selects the fastest", () => {
    const node = sparing3();
    tick(node, 4);
    const asked = [2, 2, 3, 3].map((first, index) => {
      node.propose(value("b"));
      const sent = accepts(node);
      votes(node, first, 2 + index);
      return sent.join(" ");
    });

    assert.equal(asked, ["2→2 2→3", "3→2 3→3", "4→2 4→3", "5→3"]);
  });

  test("both followers get proposals while the leader's own disk is the slowest", () => {
    const node = sparing3();
    node.propose(value("b"));
    node.relay();
    node.relay();
    votes(node, 2, 2);
    votes(node, 3, 2);
    node.takeEffects();

    node.propose(value("c"));

    assert.equal(accepts(node), ["3→2", "3→3"]);
  });

  const occasions: [string, (node: PaxosGroup) => unknown][] = [
    ["a heartbeat", (node) => node.confirm(AWAKE_MS)],
    ["being told", (node) => node.tell(3)],
    ["a change of members", (node) => node.changeMembers({ kind: "add", id: 4, address: "d" })],
    ["a handover", (node) => node.handOver(3)],
  ];
  for (const [occasion, come] of occasions) {
    test(`a skipped follower receives the chosen entries before ${occasion}`, () => {
      const node = sparing3();
      node.propose(value("b"));
      settle(node);
      votes(node, 2, 2);
      const { ballot } = node;
      node.step(3, { kind: "heartbeat-ack", ballot, round: 1, sentMs: 0, chosen: 1 }, AWAKE_MS);

      come(node);

      const [first] = sends(settle(node)).filter(({ to }) => to === 3);
      assert.equal(first?.message, {
        kind: "accept",
        ballot,
        index: 2,
        value: value("b"),
        chosen: 2,
      });
    });
  }

  test("with five nodes, two followers get proposals, and retransmissions reach the others", () => {
    const node = leader({ members: [1, 2, 3, 4, 5], options: { fastestMajority: true } });
    node.propose(value("a"));
    settle(node);
    for (const voter of [5, 3]) votes(node, voter, 1);

    node.propose(value("b"));
    assert.equal(accepts(node), ["2→3", "2→5"]);
    votes(node, 3, 2);
    tick(node, 3);

    assert.equal([...new Set(accepts(node))], ["2→2", "2→4", "2→5"]);
  });

  test("a follower stores an already chosen entry without a vote or an immediate fsync", () => {
    const node = follower({ self: 3 });
    const accept = { kind: "accept", ballot: ballotOf(1, 1), value: value("a") } as const;

    node.step(1, { ...accept, index: 1, chosen: 1 }, AWAKE_MS);
    const kinds = node.takeEffects().map(({ kind }) => kind);
    assert.equal(kinds.sort(), ["commit", "persist", "role"]);
    assert.not.ok(node.awaitsDisk);

    node.step(1, { ...accept, index: 2, chosen: 1 }, AWAKE_MS);
    assert.ok(node.awaitsDisk);
    assert.equal(
      sends(settle(node)).map(({ message }) => message.kind),
      ["accepted"],
    );
    assert.not.ok(node.awaitsDisk);
  });
});
