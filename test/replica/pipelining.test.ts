/** Pipelined log entries: how many may be in flight, and what happens to those whose predecessor was lost. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { WINDOW_ENTRIES } from "../../src/base/limits.ts";
import {
  BUSY_ENTRY_OPERATIONS,
  GATHERED_OPERATIONS,
  RELAY_INTERVAL_MS,
} from "../../src/replica/batching/thresholds.ts";
import type { Proposal } from "../../src/machine/entry.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { decodeEntry } from "../../src/wire/entry-codec.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";
import type { Answer } from "./world.ts";
import { get } from "./world.ts";

function append(value: string): Operation {
  return { kind: "append", db: 0, key: "k", value };
}

/** Makes the leader of group 0 propose `first`, which is lost, and `second`, which is delivered. */
function tornPipeline(
  world: ClusterWorld,
  write: (leader: TestNode, operation: Operation) => Answer = (leader, operation) =>
    leader.write(0, operation),
): { readonly leader: TestNode; readonly first: Answer; readonly second: Answer } {
  world.pass(1_000);
  const leader = world.leader(0);
  const first = write(leader, append("1"));
  world.scheduler.settle();
  world.cut(leader.id);
  world.heal();
  world.scheduler.settle();
  const second = write(leader, append("2"));
  world.pass(2);
  for (const node of world.up) {
    const { machine, paxos } = node.group(0);
    assert.ok(
      paxos.nextIndex > machine.appliedIndex + 2 || node !== leader,
      "two entries are open",
    );
  }
  return { leader, first, second };
}

/** Returns a leader's proposals, without duplicates. */
function proposalsOf({ sent }: TestNode): Proposal[] {
  const proposals = new Map<number, Proposal>();
  for (const { messages } of sent) {
    for (const each of messages) {
      if (each.kind !== "paxos" || each.group !== 0 || each.message.kind !== "accept") continue;
      const proposal = decodeEntry(each.message.value)?.proposal ?? null;
      if (proposal !== null) proposals.set(proposal.number, proposal);
    }
  }
  return [...proposals.values()];
}

/** The kinds of the operations that a node has forwarded. */
function forwardedBy({ sent }: TestNode): string[] {
  return sent.flatMap(({ messages }) =>
    messages.flatMap((each) =>
      each.kind === "forward" ? each.requests.map(({ operation }) => operation.kind) : [],
    ),
  );
}

suite("replica/pipelining", (test) => {
  test("the number of log entries in flight reaches the pipelining window but never exceeds it", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const leader = world.leader(0);
    for (const node of world.nodes) if (node !== leader) node.disk.stuck = true;
    const answers: Answer[] = [];

    for (let count = 0; count < WINDOW_ENTRIES + 3; count += 1) {
      answers.push(leader.write(0, append("x")));
      world.pass(3);
    }

    const { paxos } = leader.group(0);
    assert.is(paxos.nextIndex - 1 - paxos.chosenIndex, WINDOW_ENTRIES);
    for (const node of world.nodes) node.disk.release();
    for (const answer of answers) world.answered(answer);
    assert.is(world.answered(leader.read(0, get("k"))), "x".repeat(WINDOW_ENTRIES + 3));
  });

  test("a small batch waits for the pending entry only on fast links, and a large batch never does", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.pass(1_000);
    const leader = world.leader(0);
    const { paxos } = leader.group(0);
    const openAfter = (count: number): number => {
      for (let done = 0; done < count; done += 1) leader.write(0, append("x"));
      world.scheduler.settle();
      return paxos.nextIndex - 1 - paxos.chosenIndex;
    };
    const openWith = (linkMs: number, indexes: number): number[] => {
      world.linkMs = linkMs;
      for (let done = 0; done < indexes; done += 1) world.answered(leader.write(0, append("x")));
      return [1, 1, GATHERED_OPERATIONS - 2, 1].map(openAfter);
    };

    assert.equal(openWith(1, 1), [1, 2, 3, 4]);
    assert.equal(openWith(0, 2), [1, 1, 1, 2]);
    assert.equal(openWith(1, 150), [1, 2, 3, 4]);
  });

  test("on slow links, a write waits behind a large entry only until that entry is overdue", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.pass(1_000);
    world.linkMs = 10;
    const leader = world.leader(0);
    const { paxos } = leader.group(0);
    world.answered(leader.write(0, append("x")));
    const first = paxos.nextIndex;

    for (const count of [BUSY_ENTRY_OPERATIONS, 1]) {
      for (let done = 0; done < count; done += 1) leader.write(0, append("x"));
      world.scheduler.settle();
    }

    assert.is(paxos.nextIndex, first + 1);
    world.pass(2 * RELAY_INTERVAL_MS);
    assert.equal([paxos.chosenIndex, paxos.nextIndex], [first - 1, first + 2]);
  });

  for (const fault of ["dies", "has a disk that hangs"]) {
    test(`whichever follower ${fault}, one write waits until it is overdue and the next not at all`, () => {
      const waits = [0, 1].map((which) => {
        const world = ClusterWorld.ready({ groups: 1 });
        const leader = world.leader(0);
        const timed = (): number => {
          const sinceMs = world.clock.monotonicMs();
          world.answered(leader.write(0, append("x")));
          return world.clock.monotonicMs() - sinceMs;
        };
        const usualMs = timed();
        world.pass(100);
        // Enough writes for the leader to pick its fastest follower.
        for (let count = 0; count < 3; count += 1) timed();
        const node = present(world.nodes.filter((one) => one !== leader)[which], "there are two");
        if (fault === "dies") node.kill();
        else node.disk.stuck = true;
        const firstMs = timed() - usualMs;
        assert.is(timed(), usualMs);
        return firstMs;
      });

      assert.is(Math.min(...waits), 0);
      const longest = Math.max(...waits);
      assert.ok(longest >= RELAY_INTERVAL_MS && longest <= 2 * RELAY_INTERVAL_MS, `${longest} ms`);
    });
  }

  test("a follower that the leader skipped for a proposal stores the write by the next tick", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    world.answered(leader.write(0, append("x")));
    let lagged = 0;
    for (let round = 0; round < 30; round += 1) {
      for (let count = 0; count < 3; count += 1) world.answered(leader.write(0, append("x")));
      const { chosenIndex } = leader.group(0).paxos;
      const stored = (): number =>
        world.nodes.filter(({ disk }) => {
          const { log = [], checkpoint = null } = disk.groups[0] ?? {};
          return Math.max(log.at(-1)?.index ?? 0, checkpoint?.appliedIndex ?? 0) >= chosenIndex;
        }).length;

      assert.ok(stored() >= 2);
      if (stored() === 2) lagged += 1;
      world.until("all have it", () => stored() === 3, 1.5 * DEFAULT_TIMINGS.tickMs);
    }
    assert.ok(lagged > 15, `${lagged} rounds were no race`);
  });

  test("with several groups, a leader sends each proposal to all followers", () => {
    const world = ClusterWorld.ready({ groups: 2 });
    for (let count = 0; count < 20; count += 1) {
      const leader = world.leader(count % 2);
      world.answered(leader.write(count % 2, append("x")));

      assert.not.ok(world.nodes.some(({ id }) => leader.group(count % 2).paxos.spares(id)));
    }
  });

  test("the leader resumes sending proposals to the faster follower after it has stalled once", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    const fast = world.follower(0);
    for (const node of world.nodes) if (node !== leader && node !== fast) node.disk.ms = 2;
    const isSparedAfter = (writes: number): boolean => {
      for (let count = 0; count < writes; count += 1) world.answered(leader.write(0, append("x")));
      return leader.group(0).paxos.spares(fast.id);
    };
    assert.not.ok(isSparedAfter(10));

    fast.disk.ms = 20;
    assert.ok(isSparedAfter(1));
    fast.disk.ms = 1;

    assert.not.ok(isSparedAfter(60));
    for (let count = 0; count < 100; count += 1) assert.not.ok(isSparedAfter(1));
  });

  test("an entry names the previous entry as its predecessor only while that one is pending", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const leader = world.leader(0);
    leader.sent.length = 0;

    world.answered(leader.write(0, append("1")));
    const second = leader.write(0, append("2"));
    world.scheduler.settle();
    const third = leader.write(0, append("3"));
    for (const answer of [second, third]) world.answered(answer);

    const chains = proposalsOf(leader).map(({ number, after }) => [number, after]);
    const first = chains[0]?.[0] ?? 0;
    assert.equal(chains, [
      [first, 0],
      [first + 1, 0],
      [first + 2, first + 1],
    ]);
  });

  test("when a pipelined entry is lost, the writes after it are resent immediately", () => {
    // The number of no-ops depends on the heartbeat schedule, which the writes of policies would shift.
    const world = ClusterWorld.ready({ timings: { policyMs: 3_600_000 } });
    world.pass(1_000);
    const leader = world.leader(0);
    const other = world.follower(0);
    world.cut(leader.id);
    const answers = ["1", "2", "3"].map((value) => {
      const answer = leader.write(0, append(value));
      world.pass(3);
      return answer;
    });
    world.until("another leads", () => world.ledByAnother(0, leader), 20_000);
    world.answered(other.write(0, append("0")));
    leader.sent.length = 0;
    world.heal();

    for (const answer of answers) world.answered(answer);

    assert.equal(
      answers.map(({ replies }) => replies[0]),
      [2, 3, 4],
    );
    // The second and third commands are resent without waiting for their old entries to be decided.
    const kinds = forwardedBy(leader);
    assert.equal(
      kinds.filter((kind) => kind === "append"),
      ["append", "append", "append"],
    );
    assert.ok(kinds.length <= 4, kinds.join(" "));
  });

  test("a new leader does not execute an entry whose predecessor was lost", () => {
    const world = ClusterWorld.ready();
    const { leader } = tornPipeline(world);
    leader.kill();
    world.until("another leads", () => world.ledByAnother(0, leader), 20_000);

    assert.is(world.answered(world.leader(0).read(0, get("k"))), null);
  });

  test("when an entry is skipped because its predecessor was lost, the old leader forwards both writes in order", () => {
    const world = ClusterWorld.ready();
    const { leader, first, second } = tornPipeline(world);
    world.cut(leader.id);
    world.until("another leads", () => world.ledByAnother(0, leader), 20_000);
    world.heal();

    world.answered(second);
    assert.equal([first.replies, second.replies], [[1], [2]]);
    for (const node of world.nodes) assert.is(world.answered(node.read(0, get("k"))), "12");
  });

  test("a re-elected leader proposes its lost writes again, in order and before newer ones", () => {
    const world = ClusterWorld.ready();
    const { leader, first, second } = tornPipeline(world);
    world.cut(leader.id);
    world.until("another leads", () => world.ledByAnother(0, leader), 20_000);
    const third = leader.write(0, append("3"));
    world.heal();
    world.pass(10);
    world.until("the old one hears", () => !leader.group(0).isLeader);
    const back = leader.admin("PAXOS.HANDOVER", "0", String(leader.id));

    for (const answer of [back, first, second, third]) world.answered(answer);
    assert.is(world.answered(leader.read(0, get("k"))), "123");
  });

  test("commands of another node keep their order when the later one was proposed alone", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const leader = world.leader(0);
    const origin = world.follower(0);
    const first = origin.write(0, append("1"));
    // The leader has received and proposed the command, but its messages about it are lost.
    world.until(
      "it is proposed",
      () => leader.group(0).paxos.nextIndex > 1 && !leader.group(0).idle,
    );
    world.cut(leader.id);
    world.heal();
    world.scheduler.settle();
    const second = origin.write(0, append("2"));
    world.pass(3);
    const { paxos } = leader.group(0);
    assert.is(paxos.nextIndex - 1 - paxos.chosenIndex, 2, "two entries are open");
    leader.kill();

    world.answered(second);
    assert.equal([first.replies, second.replies], [[1], [2]]);
    assert.is(world.answered(world.leader(0).read(0, get("k"))), "12");
  });
});
