/** Lock waits on three nodes: the replies that clients get when nodes, links or other clients fail. */
// runner: slow
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import { UNBLOCKED } from "../../src/server/error-replies.ts";
import { suite } from "../support/suite.ts";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import type { ClusterOptions, TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import {
  acquire,
  acquireAll,
  groupOf,
  holderOf,
  LockAnswer,
  LockClient,
  waitersOf,
} from "../replica/lock-world.ts";
import { Answer, setNx } from "../replica/world.ts";

/** The ways to pause a node: SIGSTOP, or a machine suspend, which also stops the monotonic clock. */
const STOPS = ["freeze", "suspend"] as const;

/** Returns the group's leader, followed by its followers. */
function byRole(world: ClusterWorld, group: number): [TestNode, TestNode, TestNode] {
  const leader = world.leader(group);
  const [one, two] = world.nodes.filter((node) => node !== leader);
  if (one === undefined || two === undefined) throw new Error("there are three nodes");
  return [leader, one, two];
}

function told(world: ClusterWorld, answer: LockAnswer, limitMs?: number): string {
  world.answered(answer, limitMs);
  return answer.told;
}

/** Returns a cluster whose nodes all know that its groups have the latest feature level. */
function ready(options: ClusterOptions = {}): ClusterWorld {
  const world = ClusterWorld.ready(options);
  world.until("the feature level has risen", () =>
    world.up.every(({ core }) =>
      core.groups.every(({ summary }) => summary.level === FEATURE_LEVEL),
    ),
  );
  return world;
}

/** A client that holds the key, connected to `node`. */
function holder(world: ClusterWorld, node: TestNode, key: string): LockClient {
  const client = new LockClient(node);
  assert.match(told(world, client.ask(acquire(key, "holder"))), /^\d+$/);
  return client;
}

/** Waits until the group of `key` has `count` waiters. */
function queued(world: ClusterWorld, key: string, count: number): void {
  world.until(`${count} wait for ${key}`, () => waitersOf(world, groupOf(key)) === count);
}

/** Waits until no node has waiters or unsent operations. */
function atRest(world: ClusterWorld): void {
  world.until("all is over", () =>
    world.up.every(({ core }) => {
      const { requests, cleanups, waiters } = core.locks.statistics;
      return requests + cleanups + waiters === 0;
    }),
  );
}

/** LOCK.TICKET. */
function claim(client: LockClient, ticket: number): Answer {
  const answer = new Answer();
  client.node.core.locks.requests.claim(client.session, { group: 0, ticket }, answer);
  return answer;
}

/** Extracts the grant's state from a LOCK.TICKET reply. */
function ticketOf(reply: Reply): { readonly state: Reply; readonly isHeld: boolean } {
  if (typeof reply !== "object" || reply === null || !("kind" in reply) || reply.kind !== "map") {
    throw new Error("the ticket is known");
  }
  const fields = new Map(reply.entries);
  return { state: fields.get("state") ?? null, isHeld: Number(fields.get("remaining-ms")) > 0 };
}

/** Returns a cluster in which a node has forwarded a ticket claim, and was cut off before the reply arrived. */
function claiming(): Claiming {
  const world = ready();
  const node = world.follower(0);
  const client = new LockClient(node);
  const asked = client.ask(acquire("0k", "waiter", { async: true, claimMs: 60_000 }));
  const ticket = Number(world.answered(asked));
  world.pass(100);
  const answered = claim(client, ticket);
  // The claim reaches the leader after 1 ms, and the reply cannot leave before the disk write completes.
  world.pass(2);
  world.cut(node.id);
  return { world, node, client, ticket, answered };
}

interface Claiming {
  readonly world: ClusterWorld;
  readonly node: TestNode;
  readonly client: LockClient;
  readonly ticket: number;
  readonly answered: Answer;
}

/** Like {@link claiming}, but the client has just received UNKNOWN and the node has reconnected. */
function claimUnknown(): Claiming {
  const made = claiming();
  const { world, answered } = made;
  const reply = world.answered(answered);
  assert.ok(isError(reply) && reply.text.startsWith("UNKNOWN "));
  world.heal();
  return made;
}

suite("router/lock-waits", (test) => {
  test("a release on one node grants a waiter on another, without a heartbeat in between", () => {
    const world = ready();
    const [leader, one, two] = byRole(world, 0);
    const first = holder(world, one, "0k");
    const waiter = new LockClient(two).ask(acquire("0k", "waiter"));
    queued(world, "0k", 1);
    world.pass(500);

    // The rounds cover different offsets between two heartbeats.
    for (let round = 0; round < 20; round += 1) {
      assert.is(waiter.told, "-");
      world.pass(7);
    }
    first.release("0k", "holder");

    // Just enough time to reach the leader, two disks and the waiter's node.
    assert.match(told(world, waiter, 8), /^\d+$/);
    assert.is(holderOf(world, "0k"), "waiter");
    assert.ok(leader.isUp);
  });

  test("waiters of all nodes are granted in the order in which they came", () => {
    const world = ready();
    const first = holder(world, world.leader(0), "0k");
    const order: string[] = [];
    const clients = Array.from({ length: 9 }, (_, at) => {
      const client = new LockClient(world.nodes[at % 3] ?? world.leader(0));
      const answer = client.ask(acquire("0k", `w${at}`));
      queued(world, "0k", at + 1);
      return { client, answer, owner: `w${at}` };
    });

    let held = { client: first, owner: "holder" };
    for (let turn = 0; turn < clients.length; turn += 1) {
      held.client.release("0k", held.owner);
      world.until("the next one", () =>
        clients.some(({ answer, owner }) => answer.told !== "-" && !order.includes(owner)),
      );
      for (const { answer, client, owner } of clients) {
        if (answer.told === "-" || order.includes(owner)) continue;
        order.push(owner);
        held = { client, owner };
      }
    }

    assert.equal(
      order,
      clients.map(({ owner }) => owner),
    );
    held.client.release("0k", held.owner);
    atRest(world);
  });

  test("a wait that times out returns nil, and leaves no state", () => {
    const world = ready();
    const [, one, two] = byRole(world, 0);
    holder(world, one, "0k");

    const answer = new LockClient(two).ask(acquire("0k", "waiter", { waitMs: 300 }));

    assert.is(told(world, answer, 600), "nil");
    atRest(world);
  });

  test("the leader dies while clients of other nodes wait: the next one grants in order", () => {
    const world = ready();
    const [leader, one, two] = byRole(world, 0);
    const first = holder(world, one, "0k");
    const early = new LockClient(two).ask(acquire("0k", "early"));
    queued(world, "0k", 1);
    const late = new LockClient(one).ask(acquire("0k", "late"));
    queued(world, "0k", 2);

    leader.kill();
    world.until("another leads", () => world.ledByAnother(0, leader));
    first.release("0k", "holder");

    assert.match(told(world, early), /^\d+$/);
    assert.is(late.told, "-");
    assert.is(holderOf(world, "0k"), "early");
  });

  test("a request in flight when the leader dies is queued exactly once", () => {
    for (let ms = 0; ms < 12; ms += 1) {
      const world = ready();
      const [leader, one, two] = byRole(world, 0);
      const first = holder(world, one, "0k");
      const answer = new LockClient(two).ask(acquire("0k", "waiter"));
      world.pass(ms);

      leader.kill();
      world.until("another leads", () => world.ledByAnother(0, leader));
      queued(world, "0k", 1);
      first.release("0k", "holder");

      assert.match(told(world, answer), /^\d+$/, `killed after ${ms} ms`);
      world.pass(200);
      assert.is(answer.replies.length, 1);
      assert.is(holderOf(world, "0k"), "waiter");
    }
  });

  test("a node learns the outcome of a wait from a snapshot after a partition", () => {
    for (const outcome of ["granted", "waiting", "gone"]) {
      const world = ready();
      const [leader, , away] = byRole(world, 0);
      const first = holder(world, leader, "0k");
      const waitMs = outcome === "gone" ? 2_500 : 60_000;
      const answer = new LockClient(away).ask(acquire("0k", "waiter", { waitMs }));
      queued(world, "0k", 1);
      world.until("its reply", () => away.group(0).forwards.size === 0);
      world.cut(away.id);
      if (outcome === "granted") first.release("0k", "holder");
      for (let at = 0; at < 30; at += 1) leader.write(0, setNx(`0x${at}`, "v"));
      world.pass(3_000);
      for (const { core } of [leader]) {
        for (const group of core.replica.groups) group.paxos.compact(group.paxos.appliedIndex);
      }

      world.heal();
      world.until("it has a snapshot", () =>
        away.events.some((event) => event.kind === "snapshot" && event.state === "installed"),
      );

      if (outcome === "waiting") {
        assert.is(answer.told, "-");
        first.release("0k", "holder");
      }
      const expected = outcome === "gone" ? /^TRYAGAIN|nil$/ : /^\d+$/;
      assert.match(told(world, answer), expected, outcome);
      assert.is(holderOf(world, "0k"), outcome === "gone" ? "holder" : "waiter");
    }
  });

  test("a grant delayed by a partition reports the remaining lease, or TRYAGAIN if it has ended", () => {
    for (const [terms, expected] of [
      [{ ttlMs: 500 }, "TRYAGAIN"],
      [{ ttlMs: 0, bind: true }, "TRYAGAIN"],
      [{ ttlMs: 60_000 }, "granted"],
    ] as const) {
      const world = ready();
      const [leader, , away] = byRole(world, 0);
      const first = holder(world, leader, "0k");
      const answer = new LockClient(away).ask(acquire("0k", "waiter", terms));
      queued(world, "0k", 1);
      world.until("its reply", () => away.group(0).forwards.size === 0);
      world.cut(away.id);
      first.release("0k", "holder");
      const next = new LockClient(leader).ask(acquire("0k", "next"));
      world.pass(20_000);
      assert.is(next.told === "-", expected === "granted");

      world.heal();
      world.until("it is told", () => answer.told !== "-");

      const [reply] = answer.replies;
      if (expected === "TRYAGAIN") assert.is(answer.told, expected);
      // Group time is the last entry's timestamp, so it may lag by up to one timestamp interval.
      else assert.ok(Number((reply as readonly unknown[])[1]) <= 40_000 + 5_000, String(reply));
    }
  });

  test("a grant delayed by a frozen node reports the remaining lease, or TRYAGAIN if it has ended", () => {
    for (const [ttlMs, expected] of [
      [2_000, "TRYAGAIN"],
      [60_000, "granted"],
    ] as const) {
      // When the node resumes, buffered messages and due timers run in time order.
      for (const [afterMs, stop] of [0, 20, 40, 60, 80].flatMap((ms) =>
        STOPS.map((how) => [ms, how] as const),
      )) {
        const world = ready();
        const [leader, , frozen] = byRole(world, 0);
        const first = holder(world, leader, "0k");
        const answer = new LockClient(frozen).ask(acquire("0k", "waiter", { ttlMs }));
        queued(world, "0k", 1);
        world.pass(200 + afterMs);
        frozen[stop]();
        first.release("0k", "holder");
        const next = new LockClient(leader).ask(acquire("0k", "next"));
        world.pass(4_000);
        assert.is(next.told === "-", expected === "granted");

        frozen.thaw();
        world.until("it is told", () => answer.told !== "-");

        const [reply] = answer.replies;
        if (expected === "TRYAGAIN")
          assert.is(answer.told, expected, `${stop} after ${afterMs} ms`);
        else assert.ok(Number((reply as readonly unknown[])[1]) <= 56_100, String(reply));
      }
    }
  });

  test("a delayed grant is confirmed, although its sender became the leader during the delay", () => {
    const world = ready({ groups: 1 });
    world.pass(1_000);
    const [leader, successor, node] = byRole(world, 0);
    const first = holder(world, leader, "0k");
    const answer = new LockClient(node).ask(acquire("0k", "waiter", { ttlMs: 500 }));
    queued(world, "0k", 1);
    const deliver = node.received.bind(node);
    const delayed: Uint8Array[] = [];
    node.received = (from, body) => {
      if (from === successor.id) delayed.push(body);
      else deliver(from, body);
    };
    world.answered(leader.admin("PAXOS.HANDOVER", "0", String(successor.id)));
    first.release("0k", "holder");
    const next = new LockClient(successor).ask(acquire("0k", "next"));
    assert.match(told(world, next), /^\d+$/);

    for (let body = delayed.shift(); body !== undefined; body = delayed.shift()) {
      deliver(successor.id, body);
      world.pass(0);
    }
    node.received = deliver;

    assert.is(told(world, answer), "TRYAGAIN");
  });

  test("a leader that was frozen does not deliver a grant that has passed to another owner", () => {
    for (const stop of STOPS) {
      for (let ms = 0; ms < 6; ms += 1) {
        const world = ready();
        const [leader, one] = byRole(world, 0);
        const first = holder(world, one, "0k");
        const terms = { ttlMs: 1_000 } as const;
        const answer = new LockClient(leader).ask(acquire("0k", "waiter", terms));
        queued(world, "0k", 1);
        first.release("0k", "holder");
        world.pass(ms);
        const wasTold = answer.told !== "-";

        leader[stop]();
        const next = new LockClient(one).ask(acquire("0k", "next"));
        assert.match(told(world, next, 20_000), /^\d+$/);
        leader.thaw();

        if (!wasTold) assert.is(told(world, answer), "TRYAGAIN", `${stop} after ${ms} ms`);
      }
    }
  });

  test("a delayed status check reports the lease that remains when its reply is sent", () => {
    for (const delay of ["a write before it", "a round of heartbeats"] as const) {
      const world = ready({ groups: 1, nodes: 5 });
      world.pass(2_000);
      const [leader, one] = byRole(world, 0);
      const others = world.nodes.filter((node) => node !== leader && node !== one);
      const first = holder(world, leader, "0k");
      const answer = new LockClient(one).ask(acquire("0k", "waiter", { ttlMs: 5_000 }));
      queued(world, "0k", 1);
      world.pass(20);
      world.cut(leader.id, one.id);
      world.answered(first.release("0k", "holder"));
      const grantedMs = world.clock.monotonicMs();
      world.pass(10);

      for (const node of others) node.freeze();
      if (delay === "a write before it") one.write(0, setNx("other", "1"));
      else world.pass(620);
      world.heal();
      world.pass(310);
      for (const node of others) node.thaw();

      const [, leftMs] = world.answered(answer) as [string, number];
      const overMs = leftMs - (5_000 - (world.clock.monotonicMs() - grantedMs));
      assert.ok(overMs <= 5, `behind ${delay}: ${overMs} ms too many`);
    }
  });

  test("an immediate grant on a frozen node reports the remaining lease, or UNKNOWN if it has ended", () => {
    for (const [ttlMs, expected] of [
      [2_000, /^UNKNOWN$/],
      [60_000, /^\d+$/],
    ] as const) {
      for (let ms = 0; ms < 5; ms += 1) {
        const world = ready();
        const [leader, , frozen] = byRole(world, 0);
        const answer = new LockClient(frozen).ask(acquire("0k", "waiter", { ttlMs }));
        world.pass(ms);
        frozen.freeze();
        world.pass(100);
        // The node was frozen before it sent the request, so no grant is delayed.
        if (holderOf(world, "0k") === "") continue;
        world.pass(3_900);
        frozen.thaw();

        const reply = world.answered(answer);
        assert.match(answer.told, expected, `frozen after ${ms} ms`);
        if (ttlMs > 4_000) assert.ok(Number((reply as readonly unknown[])[1]) <= 56_000);
        assert.ok(leader.isUp);
      }
    }
  });

  test("an immediate grant whose lease ends before its reply gives UNKNOWN, because it may have ended an earlier hold", () => {
    for (const waitMs of [60_000, 100]) {
      for (const role of [0, 1] as const) {
        const world = ready({ groups: 1 });
        const client = new LockClient(byRole(world, 0)[role]);
        for (const { disk } of world.nodes) disk.ms = 400;
        const terms = { ttlMs: 50, waitMs };
        const answers = [
          client.ask(acquire("0k", "waiter", terms)),
          client.ask(acquire("0l", "waiter", { ...terms, mode: "shared" })),
          client.askAll(acquireAll(["0m", "0n"], "waiter", terms)),
        ];

        const [exclusive, shared = "", all] = answers.map((answer) => told(world, answer));
        assert.equal([exclusive, all], ["UNKNOWN", "UNKNOWN"]);
        // A shared hold is listed until its expiry is logged, which can prove that it was new.
        assert.ok(["UNKNOWN", waitMs === 100 ? "nil" : "TRYAGAIN"].includes(shared), shared);
        atRest(world);
        for (const key of ["0k", "0l", "0m", "0n"]) assert.is(holderOf(world, key), "");
      }
    }
  });

  test("a late grant that has entered an earlier hold is delivered with its present lease and count", () => {
    const world = ready({ groups: 1 });
    const [leader, , frozen] = byRole(world, 0);
    const first = new LockClient(leader);
    const terms = { ttlMs: 1_000, reentrant: true };
    world.answered(first.ask(acquire("0k", "holder", terms)));
    const answer = new LockClient(frozen).ask(acquire("0k", "holder", terms));
    world.pass(2);
    frozen.freeze();
    world.pass(100);
    world.answered(first.ask(acquire("0k", "holder", { reentrant: true })));
    world.pass(1_500);
    frozen.thaw();

    const [, remainingMs, holds] = world.answered(answer) as readonly number[];
    assert.equal([Math.round(Number(remainingMs) / 1_000), holds], [58, 3]);
    assert.is(holderOf(world, "0k"), "holder");
  });

  test("a slow leader subtracts its delay from the reported lease", () => {
    for (const ttlMs of [200, 60_000]) {
      const world = ready();
      const [leader, one, two] = byRole(world, 0);
      const first = holder(world, one, "0k");
      const answer = new LockClient(two).ask(acquire("0k", "waiter", { ttlMs }));
      queued(world, "0k", 1);
      first.release("0k", "holder");
      world.pass(1);
      world.scheduler.settle();
      leader.freeze();
      world.pass(300);
      leader.thaw();

      const reply = world.answered(answer);

      if (ttlMs < 300) assert.is(answer.told, "TRYAGAIN");
      else assert.ok(Number((reply as readonly unknown[])[1]) <= 59_700, String(reply));
    }
  });

  /** Returns the client's reply for a grant that arrived while its node was frozen and then cut off. */
  function toldLate(
    terms: Parameters<typeof acquire>[2],
    stop: (typeof STOPS)[number] = "freeze",
    meanwhile: (answer: LockAnswer) => void = () => undefined,
  ): LockAnswer {
    const world = ready();
    const [leader, , frozen] = byRole(world, 0);
    const first = holder(world, leader, "0k");
    const answer = new LockClient(frozen).ask(acquire("0k", "waiter", { waitMs: 5_000, ...terms }));
    queued(world, "0k", 1);
    world.pass(200);
    frozen[stop]();
    first.release("0k", "holder");
    world.pass(3_000);

    frozen.thaw();
    world.scheduler.settle();
    world.cut(frozen.id);
    meanwhile(answer);
    world.until("it is told", () => answer.told !== "-");
    return answer;
  }

  test("a grant that cannot be confirmed reports a lower bound of its remaining lease", () => {
    for (const stop of STOPS) {
      const answer = toldLate({}, stop);

      assert.match(answer.told, /^\d+$/);
      const [reply] = answer.replies;
      assert.ok(Number((reply as readonly unknown[])[1]) < 54_000, `${stop}: ${String(reply)}`);
    }
  });

  test("a late grant that cannot be confirmed returns UNKNOWN if its lease or session may have ended", () => {
    for (const terms of [{ ttlMs: 4_000 }, { bind: true }, { bind: true, ttlMs: 0 }]) {
      for (const stop of STOPS) assert.is(toldLate(terms, stop).told, "UNKNOWN", stop);
    }
  });

  /** An owner that holds `0k` waits for `0j` and `0k`. No withdrawal lowers the hold count of `0k` after the grant. */
  function reentering(): {
    world: ClusterWorld;
    node: TestNode;
    answer: LockAnswer;
    grant: () => void;
    assertCounted: () => void;
  } {
    const world = ready();
    const [leader, , node] = byRole(world, 0);
    const first = holder(world, leader, "0j");
    told(world, first.ask(acquire("0k", "waiter", { reentrant: true })));
    const terms = { reentrant: true, waitMs: 5_000, ttlMs: 4_000 };
    const answer = new LockClient(node).askAll(acquireAll(["0j", "0k"], "waiter", terms));
    world.pass(200);
    const assertCounted = (): void => {
      atRest(world);
      first.release("0k", "waiter");
      world.pass(100);
      assert.is(holderOf(world, "0k"), "waiter");
    };
    return { world, node, answer, grant: () => void first.release("0j", "holder"), assertCounted };
  }

  test("a late reentrant grant that cannot be confirmed returns UNKNOWN", () => {
    const { world, node, answer, grant, assertCounted } = reentering();
    node.freeze();
    grant();
    world.pass(3_000);
    node.thaw();
    world.scheduler.settle();
    world.cut(node.id);

    assert.is(told(world, answer), "UNKNOWN");
    world.heal();
    assertCounted();
  });

  for (const frozenMs of [4_300, 6_000]) {
    test(`a reentrant grant of which only an earlier hold is left after ${frozenMs} ms returns UNKNOWN`, () => {
      const { world, node, answer, grant, assertCounted } = reentering();
      node.freeze();
      grant();
      world.pass(frozenMs);
      node.thaw();

      assert.is(told(world, answer), "UNKNOWN");
      assertCounted();
    });
  }

  test("a reentrant wait for several locks that is interrupted as it is granted returns UNKNOWN", () => {
    const { world, answer, grant, assertCounted } = reentering();
    grant();
    answer.request?.interrupt(null);

    assert.is(told(world, answer), "UNKNOWN");
    assertCounted();
  });

  test("a stopping node that cannot cancel a reentrant wait for several locks returns UNKNOWN", () => {
    const { world, node, answer, grant } = reentering();
    world.cut(node.id);
    grant();
    node.core.locks.stop(() => undefined);

    assert.is(told(world, answer), "UNKNOWN");
  });

  test("a stopping node returns UNKNOWN for a re-entry whose reply is lost", () => {
    const world = ready();
    const [, , node] = byRole(world, 0);
    const answer = holder(world, node, "0k").ask(acquire("0k", "holder", { reentrant: true }));
    world.pass(2);
    world.cut(node.id);
    node.core.locks.stop(() => undefined);

    assert.is(told(world, answer), "UNKNOWN");
  });

  /** A node that is cut off still sees a request as queued after its grant. A retry would count a second hold. */
  function grantedUnseen(more = {}): {
    world: ClusterWorld;
    node: TestNode;
    answer: LockAnswer;
  } {
    const world = ready();
    const [leader, , node] = byRole(world, 0);
    const first = holder(world, leader, "0k");
    const terms = { reentrant: true, waitMs: 1_000, ...more };
    const answer = new LockClient(node).ask(acquire("0k", "waiter", terms));
    world.pass(200);
    world.cut(node.id);
    first.release("0k", "holder");
    world.pass(100);
    assert.is(holderOf(world, "0k"), "waiter");
    return { world, node, answer };
  }

  test("a stopping node that cannot cancel a reentrant wait for one lock returns UNKNOWN", () => {
    const { world, node, answer } = grantedUnseen();
    node.core.locks.stop(() => undefined);

    assert.is(told(world, answer), "UNKNOWN");
  });

  test("a stopping node that cannot cancel a wait returns UNKNOWN, also if a retry would count once", () => {
    for (const terms of [{ sequence: { id: "a", number: 1 } }, { reentrant: false }]) {
      const { world, node, answer } = grantedUnseen(terms);
      node.core.locks.stop(() => undefined);

      assert.is(told(world, answer), "UNKNOWN");
    }
  });

  test("a stopping node returns UNKNOWN for the wait of a resumable session, which stays queued", () => {
    const world = ready();
    const [leader, , node] = byRole(world, 0);
    const first = holder(world, leader, "0k");
    const client = new LockClient(node);
    const id = client.id();
    const answer = client.ask(acquire("0k", "waiter"));
    queued(world, "0k", 1);
    node.core.locks.stop(() => undefined);

    assert.is(told(world, answer), "UNKNOWN");
    world.answered(new LockClient(leader).resume(id));
    world.answered(first.release("0k", "holder"));
    assert.is(holderOf(world, "0k"), "waiter");
  });

  test("a stopping node cancels a reentrant wait for several locks in the queue, and returns TRYAGAIN", () => {
    const { world, node, answer } = reentering();
    node.core.locks.stop(() => undefined);

    assert.is(told(world, answer), "TRYAGAIN");
  });

  test("below the feature level, a cancellation says that nothing happened only for a request without an earlier hold", () => {
    const world = ClusterWorld.ready({ featureLevels: { 1: FEATURES.cancellationOutcomes - 1 } });
    const client = holder(world, byRole(world, 0)[2], "0k");
    const answers = [
      client.ask(acquire("0k", "other")),
      client.ask(acquire("0k", "holder", { mode: "shared" })),
    ];
    for (const { request } of answers) request?.interrupt(null);

    assert.equal(
      answers.map((answer) => told(world, answer)),
      ["nil", "UNKNOWN"],
    );
  });

  test("a reentrant wait whose interruption does not reach the group returns UNKNOWN", () => {
    const { world, answer } = grantedUnseen();
    answer.request?.interrupt(UNBLOCKED);

    assert.is(told(world, answer), "UNKNOWN");
  });

  test("a stopping node that cancels a reentrant wait in the queue returns TRYAGAIN", () => {
    const world = ready();
    const [leader, , node] = byRole(world, 0);
    holder(world, leader, "0k");
    const answer = new LockClient(node).ask(acquire("0k", "waiter", { reentrant: true }));
    world.pass(200);
    node.core.locks.stop(() => undefined);

    assert.is(told(world, answer), "TRYAGAIN");
  });

  test("a reentrant wait for one lock that is interrupted in the queue returns nil", () => {
    const world = ready();
    const [leader, , node] = byRole(world, 0);
    holder(world, leader, "0k");
    const answer = new LockClient(node).ask(acquire("0k", "waiter", { reentrant: true }));
    answer.request?.interrupt(null);

    assert.is(told(world, answer), "nil");
  });

  test("a reentrant wait for several locks returns nil when its time runs out", () => {
    const { world, answer } = reentering();

    world.answered(answer);

    assert.equal(answer.replies, [null]);
  });

  test("an interrupted wait times out with UNKNOWN if its grant cannot be confirmed", () => {
    const answer = toldLate({}, "freeze", ({ request }) => {
      request?.interrupt(null);
    });

    assert.is(answer.told, "UNKNOWN");
  });

  test("a grant in a snapshot is not delivered if the lock has since passed to another owner", () => {
    const world = ready();
    const [leader, , away] = byRole(world, 0);
    const first = holder(world, leader, "0k");
    const answer = new LockClient(away).ask(acquire("0k", "waiter", { ttlMs: 3_000 }));
    queued(world, "0k", 1);
    world.until("its reply", () => away.group(0).forwards.size === 0);
    world.cut(away.id);
    first.release("0k", "holder");
    new LockClient(leader).ask(acquire("0k", "next"));
    // The idle group takes a checkpoint. The lease then expires in a later log entry.
    world.pass(2_500);
    for (const { paxos } of leader.core.replica.groups) paxos.compact(paxos.appliedIndex);
    world.pass(1_000);
    assert.is(holderOf(world, "0k"), "next");

    world.heal();
    world.until("it has a snapshot", () =>
      away.events.some((event) => event.kind === "snapshot" && event.state === "installed"),
    );

    assert.is(told(world, answer), "TRYAGAIN");
  });

  test("a partitioned former leader finds its waiters in the snapshot that it receives", () => {
    const seen: string[] = [];
    for (const outcome of ["granted", "waiting"]) {
      for (const ms of [1, 2, 3]) {
        const world = ready();
        const [leader, one, two] = byRole(world, 0);
        const first = holder(world, one, "0k");
        const answer = new LockClient(leader).ask(acquire("0k", "waiter"));
        world.pass(ms);
        world.cut(leader.id);
        world.until("another leads", () => world.ledByAnother(0, leader));
        const next = world.leader(0);
        // Skip the cases in which the request never reached another node.
        if (next.group(0).machine.inspect.waiterCount === 0) continue;
        if (outcome === "granted") first.release("0k", "holder");
        for (let at = 0; at < 30; at += 1) next.write(0, setNx(`0x${at}`, "v"));
        world.pass(200);
        for (const { core } of [one, two]) {
          for (const group of core.replica.groups) group.paxos.compact(group.paxos.appliedIndex);
        }

        world.heal();
        world.until("it has a snapshot", () =>
          leader.events.some((event) => event.kind === "snapshot" && event.state === "installed"),
        );
        if (outcome === "waiting") first.release("0k", "holder");

        assert.match(told(world, answer), /^\d+$/, `${outcome}, cut off after ${ms} ms`);
        assert.is(holderOf(world, "0k"), "waiter");
        seen.push(outcome);
      }
    }
    assert.ok(seen.includes("granted") && seen.includes("waiting"), seen.join(" "));
  });

  test("a waiter keeps its position when its node installs an older snapshot", () => {
    const world = ready();
    const [leader, other, away] = byRole(world, 0);
    const first = holder(world, other, "0k");
    world.cut(away.id);
    for (let at = 0; at < 30; at += 1) leader.write(0, setNx(`0x${at}`, "v"));
    world.pass(3_000);
    for (const group of leader.core.replica.groups) group.paxos.compact(group.paxos.appliedIndex);
    world.heal();
    const has = (state: string) => (): boolean =>
      away.events.some((event) => event.kind === "snapshot" && event.state === state);
    world.until("a snapshot is on its way", has("begun"));
    const answer = new LockClient(away).ask(acquire("0k", "waiter"));
    world.until("its reply", () => away.group(0).forwards.size === 0);
    assert.is(away.group(0).machine.inspect.waiterCount, 0);
    world.until("it has a snapshot", has("installed"));
    assert.is(
      away.group(0).machine.inspect.waiterCount,
      0,
      "the snapshot is older than the request",
    );
    world.pass(4_000);
    assert.is(answer.told, "-");

    first.release("0k", "holder");

    assert.match(told(world, answer), /^\d+$/);
  });

  test("a multi-key grant that a snapshot shows only in part returns UNKNOWN, and is withdrawn", () => {
    const world = ready();
    const [leader, , away] = byRole(world, 0);
    const first = holder(world, leader, "0j");
    const client = new LockClient(away);
    told(world, client.ask(acquire("0k", "waiter")));
    const answer = new LockAnswer();
    const what = { group: 0, operation: acquireAll(["0j", "0k"], "waiter") };
    away.core.locks.requests.ask(client.session, what, answer);
    queued(world, "0k", 1);
    world.until("its reply", () => away.group(0).forwards.size === 0);
    world.cut(away.id);
    first.release("0j", "holder");
    for (let at = 0; at < 30; at += 1) leader.write(0, setNx(`0x${at}`, "v"));
    world.pass(3_000);
    for (const group of leader.core.replica.groups) group.paxos.compact(group.paxos.appliedIndex);

    world.heal();

    assert.is(told(world, answer), "UNKNOWN");
    world.until("what is new is given back", () => holderOf(world, "0j") === "");
    assert.is(holderOf(world, "0k"), "waiter");
  });

  test("without a majority, a wait times out with UNKNOWN, and leaves no waiter or holder", () => {
    const world = ready();
    const [leader, one, two] = byRole(world, 0);
    const first = holder(world, one, "0k");
    const answer = new LockClient(two).ask(acquire("0k", "waiter", { waitMs: 1_000 }));
    queued(world, "0k", 1);
    world.cut(leader.id, one.id);
    world.cut(leader.id, two.id);
    world.cut(one.id, two.id);

    assert.is(told(world, answer, 6_500), "UNKNOWN");

    world.heal();
    world.until("a leader", () => world.allLed());
    atRest(world);
    world.answered(first.release("0k", "holder"));
    world.pass(200);
    assert.is(holderOf(world, "0k"), "");
  });

  test("a disconnect at any moment leaves no orphaned waiter or holder", () => {
    for (let ms = 0; ms < 16; ms += 1) {
      const world = ready();
      const [, one, two] = byRole(world, 0);
      const first = holder(world, one, "0k");
      const client = new LockClient(two);
      const answer = client.ask(acquire("0k", "gone"));
      const next = new LockClient(one).ask(acquire("0k", "next"));

      if (ms % 2 === 0) first.release("0k", "holder");
      world.pass(ms);
      const wasTold = answer.told;
      client.close();
      first.release("0k", "holder");
      if (wasTold !== "-") {
        world.pass(50);
        assert.is(holderOf(world, "0k"), "gone", "it holds what it was told of");
        client.release("0k", "gone");
      }

      assert.match(told(world, next, 2_000), /^\d+$/, `closed after ${ms} ms`);
      assert.is(answer.told, wasTold, "nobody is told any more");
      assert.is(holderOf(world, "0k"), "next");
      atRest(world);
    }
  });

  test("an immediate grant is released if its client disconnects before the reply", () => {
    for (let ms = 0; ms < 8; ms += 1) {
      const world = ready();
      const [, one] = byRole(world, 0);
      const client = new LockClient(one);
      const answer = client.ask(acquire("0k", "gone", { waitMs: 0 }));
      world.pass(ms);
      const wasTold = answer.told !== "-";

      client.close();
      world.pass(100);

      assert.is(holderOf(world, "0k"), wasTold ? "gone" : "", `closed after ${ms} ms`);
      atRest(world);
    }
  });

  test("a disconnect does not release a grant that its owner has requested again", () => {
    for (let ms = 0; ms < 10; ms += 1) {
      const world = ready();
      const [, one, two] = byRole(world, 0);
      const first = holder(world, two, "0k");
      const client = new LockClient(one);
      client.ask(acquire("0k", "me"));
      queued(world, "0k", 1);

      first.release("0k", "holder");
      world.pass(ms);
      client.close();
      const again = new LockClient(two).ask(acquire("0k", "me"));

      const token = told(world, again);
      world.pass(300);
      assert.match(token, /^\d+$/);
      assert.is(holderOf(world, "0k"), "me", `after ${ms} ms: it was told of its grant`);
    }
  });

  test("an interrupted wait returns nil, and its undelivered grant is released", () => {
    for (let ms = 0; ms < 8; ms += 1) {
      const world = ready();
      const [, one, two] = byRole(world, 0);
      const first = holder(world, one, "0k");
      const answer = new LockClient(two).ask(acquire("0k", "waiter"));
      queued(world, "0k", 1);

      first.release("0k", "holder");
      world.pass(ms);
      const wasTold = answer.told !== "-";
      answer.request?.interrupt(null);

      world.answered(answer);
      assert.is(answer.told === "nil", !wasTold);
      world.pass(100);
      assert.is(holderOf(world, "0k"), wasTold ? "waiter" : "");
      assert.is(answer.replies.length, 1);
    }
  });

  test("an interrupted wait does not return a grant that has expired meanwhile", () => {
    for (let ms = 0; ms < 8; ms += 1) {
      const world = ready();
      const [leader, one, two] = byRole(world, 0);
      const first = holder(world, one, "0k");
      const answer = new LockClient(two).ask(acquire("0k", "waiter", { ttlMs: 100 }));
      queued(world, "0k", 1);
      const next = new LockClient(one).ask(acquire("0k", "next"));
      first.release("0k", "holder");
      world.pass(ms);
      const wasTold = answer.told !== "-";
      answer.request?.interrupt(null);
      world.scheduler.settle();
      leader.freeze();
      world.pass(300);
      leader.thaw();

      assert.is(told(world, answer) === "nil", !wasTold, `ended after ${ms} ms`);
      assert.match(told(world, next), /^\d+$/);
    }
  });

  test("a claim with an unknown outcome is released after the grace period, unless it is retried", () => {
    const { world, answered, client } = claimUnknown();
    const began = world.clock.monotonic;

    world.until("it is given back", () => holderOf(world, "0k") === "");

    const tookMs = world.clock.monotonic - began;
    assert.ok(tookMs >= 2_950 && tookMs < 3_300, `${tookMs} ms`);
    assert.is(answered.replies.length, 1);
    assert.is(client.session.requests.size, 0);
    atRest(world);
  });

  test("retrying a claim with an unknown outcome keeps the grant, on any node", () => {
    for (const elsewhere of [true, false]) {
      const { world, node, ticket } = claimUnknown();
      world.pass(300);

      const other = elsewhere ? world.leader(0) : node;
      const again = claim(new LockClient(other), ticket);

      assert.equal(ticketOf(world.answered(again)), { state: "claimed", isHeld: true });
      world.pass(5_000);
      assert.is(holderOf(world, "0k"), "waiter");
      atRest(world);
    }
  });

  test("a claim whose connection has closed can be retried within the grace period", () => {
    const { world, node, client, ticket } = claiming();
    client.close();
    world.until("nobody knows", () => client.session.requests.size === 0);
    world.heal();
    world.pass(300);

    const again = claim(new LockClient(node), ticket);

    assert.equal(ticketOf(world.answered(again)), { state: "claimed", isHeld: true });
    world.pass(5_000);
    assert.is(holderOf(world, "0k"), "waiter");
  });

  test("a stopping node first releases claims with an unknown outcome that were not retried", () => {
    const { world, node } = claimUnknown();
    const stopped = { is: false };

    node.core.locks.stop(() => {
      stopped.is = true;
    });
    world.until("nothing is owed", () => stopped.is, 3_300);

    assert.is(holderOf(world, "0k"), "");
  });

  test("a reentrant request returns its grant even if it is interrupted in flight", () => {
    const world = ready();
    const [leader, , two] = byRole(world, 0);
    const client = holder(world, two, "0k");

    const answer = client.ask(acquire("0k", "holder", { reentrant: true }));
    answer.request?.interrupt(null);

    assert.match(told(world, answer), /^\d+$/);
    const info = world.answered(leader.read(0, { kind: "lock-info", db: 0, key: "0k" }));
    assert.match(JSON.stringify(info), /"holds",2/);
    atRest(world);
  });

  test("pending requests beyond the limit per connection get TRYAGAIN", () => {
    const world = ready({ nodes: 1 });
    const client = new LockClient(world.leader(0));
    for (let at = 0; at < 10_000; at += 1) client.ask(acquire(`0k${at}`, "me", { waitMs: 1 }));

    assert.is(client.ask(acquire("0k", "me")).told, "TRYAGAIN");
  });

  test("a node that stops tells its waiting clients to ask another node, after their sessions have ended", () => {
    const world = ready();
    const [, one, two] = byRole(world, 0);
    const first = holder(world, one, "0k");
    const answer = new LockClient(two).ask(acquire("0k", "stopped"));
    queued(world, "0k", 1);
    const next = new LockClient(one).ask(acquire("0k", "next"));
    queued(world, "0k", 2);
    const bound = new LockClient(two);
    told(world, bound.ask(acquire("1b", "bound", { bind: true, ttlMs: 0 })));
    const ended = { is: false };

    two.core.locks.stop(() => {
      ended.is = true;
    });
    world.until("its sessions have ended", () => ended.is, 2_500);

    assert.is(answer.told, "TRYAGAIN");
    assert.is(waitersOf(world, 0), 1, "it waits no more");
    first.release("0k", "holder");
    assert.match(told(world, next), /^\d+$/);
    world.until("what was bound is free", () => holderOf(world, "1b") === "", 3_000);
  });
});
