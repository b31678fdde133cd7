/** Sessions: which state ends on a disconnect, node failure or restart, and which remains for a client that resumes. */
// runner: slow
import * as assert from "uvu/assert";
import { LOST_SESSION_KEPT_MS } from "../../src/base/limits.ts";
import { MOVED } from "../../src/machine/error-replies.ts";
import type { LockConnection } from "../../src/server/locks/lock-connection.ts";
import { LockPlans } from "../../src/server/locks/lock-plans.ts";
import { localEntry } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire, holderOf, LockClient, waitersOf } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";

const BOUND = { bind: true, ttlMs: 0 } as const;

/** A client of `node` that holds a key for as long as its session lives. */
function bound(world: ClusterWorld, node: TestNode, key: string, owner = "bound"): LockClient {
  const client = new LockClient(node);
  const answer = client.ask(acquire(key, owner, BOUND));
  world.answered(answer);
  assert.match(answer.told, /^\d+$/);
  return client;
}

function isFreed(world: ClusterWorld, key: string, limitMs: number): number {
  const began = world.clock.monotonic;
  world.until(`${key} is free`, () => world.allLed() && holderOf(world, key) === "", limitMs);
  return world.clock.monotonic - began;
}

/** A closed session whose lock in group 1 has ended, and whose lock in group 0 is still in its grace period. */
function halfLost(world: ClusterWorld): string {
  const node = world.node(1);
  const client = bound(world, node, "0k");
  world.answered(client.ask(acquire("1k", "bound", BOUND)));
  const id = client.id();
  const end = { kind: "lock-session-end", session: id, node: node.id, boot: node.boot } as const;
  world.answered(node.write(1, { ...end, graceMs: 0 }));
  client.close();
  world.pass(100);
  assert.equal([holderOf(world, "0k"), holderOf(world, "1k")], ["bound", ""]);
  return id;
}

/** A connection to the node. The function sends LOCK.SESSION over it, with RESUME unless the id is null. */
function sessionCommands({ core }: TestNode): (id: string | null) => Answer {
  const plans = new LockPlans({ core });
  let answer = new Answer();
  const connection: LockConnection = {
    session: {
      address: "client",
      name: "",
      user: "default",
      blocked: false,
      protocol: 2,
      lockSession: null,
      db: 0,
    },
    onGone: null,
    reply: (reply) => {
      answer.resolve(reply);
    },
    defer: () => answer,
    block: () => answer,
    blockedBy: () => undefined,
    pushAfterReplies: () => undefined,
  };
  return (resume) => {
    answer = new Answer();
    plans.carryOut({ kind: "lock-session", resume }, [], connection);
    return answer;
  };
}

suite("router/connection-sessions", (test) => {
  test("LOCK.SESSION RESUME still reports lost locks when it is retried on the same connection after an error", () => {
    const world = ClusterWorld.ready();
    const client = bound(world, world.node(1), "0k");
    const id = client.id();
    const session = sessionCommands(world.node(3));
    client.close();
    world.cut(3);
    assert.match(textOf(world.answered(session(id))), /^(?:CLUSTERDOWN|UNKNOWN) /);
    isFreed(world, "0k", 5_000);
    world.heal();

    assert.is(world.answered(session(id)), null);
  });

  test("a connection gets a new session after it tries to resume one that has lost some of its locks", () => {
    const world = ClusterWorld.ready();
    const id = halfLost(world);
    const session = sessionCommands(world.node(2));

    assert.is(world.answered(session(id)), null);

    const next = world.answered(session(null));
    assert.type(next, "string");
    assert.is.not(next, id);
  });

  test("RESUME returns nil if one group has freed a bound lock, and the remaining locks end", () => {
    const world = ClusterWorld.ready();
    const id = halfLost(world);

    const [back, retry] = [new LockClient(world.node(2)), new LockClient(world.node(3))];

    assert.is(world.answered(back.resume(id)), null);
    assert.is(world.answered(retry.resume(id)), null, "a retry reports the loss again");
    assert.ok(back.session.closed, "the connection has left the session");
    isFreed(world, "0k", 1_300);
  });

  test("the loss of some of a session's locks is reported after all nodes have restarted from a checkpoint", () => {
    const world = ClusterWorld.ready({ timings: { sessionGraceMs: 60_000 } });
    const id = halfLost(world);
    let running = world.nodes.length;
    for (const { core } of world.nodes) core.stop(() => void (running -= 1));
    world.until("all have stopped", () => running === 0);
    for (const node of world.nodes) node.kill();
    for (const node of world.nodes) node.start();
    world.until("all groups have leaders", () => world.allLed());

    assert.is(holderOf(world, "0k"), "bound");
    assert.is(world.answered(new LockClient(world.node(2)).resume(id)), null);
  });

  test("a lock that was released, or lost and reported, does not count against a later RESUME", () => {
    const world = ClusterWorld.ready();
    const id = halfLost(world);
    isFreed(world, "0k", 1_300);
    const client = new LockClient(world.node(2));
    assert.is(world.answered(client.resume(id)), null);
    for (const key of ["0k", "2k"]) world.answered(client.ask(acquire(key, "bound", BOUND)));
    world.answered(client.release("2k", "bound"));

    client.close();

    assert.is(world.answered(new LockClient(world.node(3)).resume(id)), id);
  });

  test("tombstones of lost sessions expire", () => {
    const world = ClusterWorld.ready({ nodes: 1 });
    halfLost(world);
    const { machine } = world.node(1).group(1);
    assert.ok(machine.inspect.stateBytes > 0);

    const nowMs = machine.nowMs + LOST_SESSION_KEPT_MS + 1;
    machine.apply(localEntry({ nowMs, wallMs: 0, operations: [] }), machine.appliedIndex + 1);

    assert.is(machine.inspect.stateBytes, 0);
  });

  test("a lock taken with BIND is released one grace period after its connection closes", () => {
    const world = ClusterWorld.ready();
    const client = bound(world, world.follower(0), "0k");
    world.pass(20_000);
    assert.is(holderOf(world, "0k"), "bound", "for as long as the connection lives");

    client.close();

    const tookMs = isFreed(world, "0k", 5_000);
    assert.ok(tookMs >= 3_000 && tookMs < 3_300, `${tookMs} ms`);
  });

  test("a client that comes back in time, on any node, keeps its locks and its place", () => {
    for (const other of [true, false]) {
      const world = ClusterWorld.ready();
      const node = world.follower(0);
      const holder = new LockClient(world.leader(0));
      world.answered(holder.ask(acquire("0q", "holder")));
      const client = bound(world, node, "0k");
      const id = client.id();
      client.ask(acquire("0q", "bound"));
      world.until("it waits", () => waitersOf(world, 0) === 1);
      const behind = new LockClient(world.leader(0)).ask(acquire("0q", "behind"));
      world.until("both wait", () => waitersOf(world, 0) === 2);

      client.close();
      world.pass(500);
      const to = world.nodes.find((candidate) => (candidate === node) !== other);
      const back = new LockClient(to ?? node);
      assert.is(world.answered(back.resume(id)), id);
      const again = back.ask(acquire("0q", "bound"));
      world.pass(10_000);

      assert.is(holderOf(world, "0k"), "bound");
      holder.release("0q", "holder");
      world.answered(again);
      assert.match(again.told, /^\d+$/);
      assert.is(behind.told, "-", "it kept its place");
      back.close();
      isFreed(world, "0k", 3_000);
    }
  });

  test("resuming a session that has ended returns nil", () => {
    const world = ClusterWorld.ready();
    const client = bound(world, world.follower(0), "0k");
    const id = client.id();
    client.close();
    isFreed(world, "0k", 5_000);

    const late = new LockClient(world.follower(0));

    assert.is(world.answered(late.resume(id)), null);
    // The session exists again, and can take new locks.
    world.answered(late.ask(acquire("0k", "bound", BOUND)));
    assert.is(holderOf(world, "0k"), "bound");
  });

  // A client times out on a paused node and resumes on another. The paused node processes its RESUME much later.
  test("a late resume and disconnect on one node does not end the session on other nodes", () => {
    const world = ClusterWorld.ready();
    const [one, two, three] = world.nodes;
    if (one === undefined || two === undefined || three === undefined)
      throw new Error("no cluster");
    const client = bound(world, one, "0k");
    const id = client.id();
    const back = new LockClient(two);
    assert.is(world.answered(back.resume(id)), id);
    client.close();

    const late = new LockClient(three);
    assert.is(world.answered(late.resume(id)), id);
    late.close();
    world.pass(5_000);

    assert.is(holderOf(world, "0k"), "bound");
    back.close();
    isFreed(world, "0k", 3_000);
  });

  test("a lock bound to connections on several nodes ends when the last one closes", () => {
    const world = ClusterWorld.ready();
    const [one, two] = world.nodes;
    if (one === undefined || two === undefined) throw new Error("there are three nodes");
    const client = bound(world, one, "0k");

    const late = bound(world, two, "0k");
    late.close();
    world.pass(5_000);

    assert.is(holderOf(world, "0k"), "bound");
    client.close();
    isFreed(world, "0k", 3_000);
  });

  test("a resumed session keeps its queue position, and the lock that it is then granted", () => {
    for (const [other, more] of [
      [true, { ttlMs: 60_000 }],
      [true, BOUND],
      [false, { ttlMs: 60_000 }],
      [false, BOUND],
    ] as const) {
      const world = ClusterWorld.ready();
      const node = world.follower(0);
      const holder = new LockClient(world.leader(0));
      world.answered(holder.ask(acquire("0k", "holder")));
      const client = new LockClient(node);
      const id = client.id();
      client.ask(acquire("0k", "first", more));
      world.until("it waits", () => waitersOf(world, 0) === 1);
      const behind = new LockClient(world.leader(0)).ask(acquire("0k", "behind"));

      client.close();
      const to = world.nodes.find((candidate) => (candidate === node) !== other) ?? node;
      const back = new LockClient(to);
      assert.is(world.answered(back.resume(id)), id);
      holder.release("0k", "holder");
      world.pass(5_000);

      assert.is(holderOf(world, "0k"), "first");
      assert.is(behind.told, "-");
      const again = back.ask(acquire("0k", "first", more));
      world.answered(again);
      assert.match(again.told, /^\d+$/);
    }
  });

  test("a session that has moved is not ended by the node that it has left, however late", () => {
    const world = ClusterWorld.ready();
    const [one, two] = world.nodes;
    if (one === undefined || two === undefined) throw new Error("there are three nodes");
    const client = bound(world, one, "0k");
    const back = new LockClient(two);
    world.answered(back.resume(client.id()));

    client.close();
    world.pass(5_000);

    assert.is(holderOf(world, "0k"), "bound");
    back.close();
    isFreed(world, "0k", 3_000);
  });

  test("a session shared by several connections of a node ends when the last one closes", () => {
    const world = ClusterWorld.ready();
    const node = world.follower(0);
    const client = bound(world, node, "0k");
    const holder = bound(world, node, "0q", "holder");
    const waiting = client.ask(acquire("0q", "bound"));
    world.until("it waits", () => waitersOf(world, 0) === 1);

    const back = new LockClient(node);
    world.answered(back.resume(client.id()));

    client.close();
    world.pass(5_000);
    assert.is(holderOf(world, "0k"), "bound");
    assert.is(waitersOf(world, 0), 1);
    assert.is(waiting.told, "-");
    holder.close();
    back.close();
    isFreed(world, "0k", 3_000);
  });

  // The client received UNKNOWN, asked for the session id, and resumed on another node.
  test("a request in flight during LOCK.SESSION does not keep the session alive", () => {
    const world = ClusterWorld.ready();
    const [one, two] = world.nodes;
    if (one === undefined || two === undefined) throw new Error("there are three nodes");
    const other = bound(world, two, "0q", "other");
    const client = new LockClient(one);
    client.ask(acquire("0q", "bound"));
    const back = new LockClient(two);
    world.answered(back.resume(client.id()));
    world.answered(back.ask(acquire("0k", "bound", BOUND)));
    world.until("both are in the queue or hold", () => waitersOf(world, 0) === 1);

    client.close();
    back.close();

    isFreed(world, "0k", 3_000);
    other.close();
  });

  test("the end of a session reaches a leaderless group once it has a leader again", () => {
    const world = ClusterWorld.ready();
    const [one] = world.nodes;
    if (one === undefined) throw new Error("there are three nodes");
    const client = bound(world, one, "0k");
    world.cut(1);
    world.cut(2);

    client.close();
    world.pass(8_000);
    world.heal();

    isFreed(world, "0k", 8_000);
    world.until("nothing is owed", () => one.core.locks.statistics.cleanups === 0);
  });

  test("a node that is gone for the session timeout loses the sessions of its clients, not before", () => {
    const world = ClusterWorld.ready();
    const lost = world.follower(0);
    const [other] = world.nodes.filter((node) => node !== lost);
    if (other === undefined) throw new Error("there are three nodes");
    bound(world, lost, "0k");
    const held = bound(world, other, "0h");
    const dead = new LockClient(lost).ask(acquire("0h", "dead"));
    world.until("it waits", () => waitersOf(world, 0) === 1);
    const next = new LockClient(other).ask(acquire("0h", "next"));
    world.until("both wait", () => waitersOf(world, 0) === 2);

    lost.kill();

    const tookMs = isFreed(world, "0k", 12_000);
    assert.ok(tookMs > 7_000 && tookMs < 10_000, `${tookMs} ms`);
    assert.is(waitersOf(world, 0), 1, "who waited there waits no more");
    assert.is(dead.told, "-");
    held.release("0h", "bound");
    world.answered(next);
    assert.match(next.told, /^\d+$/);
  });

  test("a new leader waits the full session timeout before it declares a node lost", () => {
    // With one group, followers have heard nothing of one another.
    const world = ClusterWorld.ready({ groups: 1, nodes: 5 });
    // Wait until the preferred node leads the group.
    world.pass(12_000);
    const leader = world.leader(0);
    const node = world.follower(0);
    bound(world, node, "0k");

    world.cut(node.id);
    leader.kill();
    world.until("another leads", () => world.ledByAnother(0, leader));
    world.pass(3_000);
    world.heal();
    world.pass(20_000);

    assert.is(holderOf(world, "0k"), "bound");
  });

  test("a restarted node ends the sessions of its previous boot", () => {
    const world = ClusterWorld.ready();
    const node = world.follower(0);
    bound(world, node, "0k");
    world.pass(200);

    node.kill();
    world.pass(100);
    node.start();

    const tookMs = isFreed(world, "0k", 4_500);
    assert.ok(tookMs < 4_000, `${tookMs} ms`);
    const again = bound(world, node, "0k", "again");
    world.pass(8_000);
    assert.is(holderOf(world, "0k"), "again", "those of this start live");
    again.close();
  });

  test("sessions that moved away before their node was lost live on", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const [one, two] = world.nodes.filter((node) => node !== leader);
    if (one === undefined || two === undefined) throw new Error("there are three nodes");
    const id = bound(world, one, "0k").id();
    one.kill();
    const back = new LockClient(two);
    assert.is(world.answered(back.resume(id)), id);

    world.pass(15_000);

    assert.is(holderOf(world, "0k"), "bound");
  });

  test("after all nodes are killed, waiters keep their positions in whatever order they reconnect", () => {
    for (let run = 0; run < 4; run += 1) {
      const world = ClusterWorld.ready({ groups: 1 });
      const holder = world.node(1);
      world.answered(new LockClient(holder).ask(acquire("0k", "holder")));
      const owners = Array.from({ length: 9 }, (_, index) => `w${index}`);
      const waits = owners.map((owner, index) => {
        const client = new LockClient(world.node((index % 3) + 1));
        const id = client.id();
        client.ask(acquire("0k", owner));
        world.pass(20);
        return { owner, id };
      });
      for (const node of world.nodes) node.kill();
      world.pass(100);
      for (const node of world.nodes) node.start();
      world.until("somebody leads", () => world.allLed());

      const back = waits.map((_, index) => waits[(index * 4 + run) % 9] ?? { owner: "", id: "" });
      const left = new Map<string, { readonly client: LockClient; readonly answer: Answer }>();
      for (const [index, { owner, id }] of back.entries()) {
        const client = new LockClient(world.node(((index + run) % 3) + 1));
        world.answered(client.resume(id));
        left.set(owner, { client, answer: client.ask(acquire("0k", owner)) });
        world.pass(50);
      }
      new LockClient(holder).release("0k", "holder");
      const told: string[] = [];
      while (left.size > 0) {
        const next = (): string | undefined =>
          [...left.keys()].find((owner) => left.get(owner)?.answer.replies.length === 1);
        world.until("the next one has it", () => next() !== undefined, 10_000);
        const owner = next() ?? "";
        told.push(owner);
        left.get(owner)?.client.release("0k", owner);
        left.delete(owner);
      }

      assert.equal(told, owners, `run ${run}`);
    }
  });

  test("restarting a single node frees the bound locks of its previous clients", () => {
    const world = ClusterWorld.ready({ nodes: 1, groups: 1 });
    const [node] = world.nodes;
    if (node === undefined) throw new Error("there is one node");
    bound(world, node, "0k");
    world.pass(100);

    node.kill();
    node.start();
    world.until("it leads", () => world.allLed());

    isFreed(world, "0k", 4_000);
  });

  test("a resume that a slot move repeats after the disconnect does not revive the session", () => {
    const world = ClusterWorld.ready({ nodes: 3, groups: 2 });
    const first = bound(world, world.node(1), "0k");
    const second = new LockClient(world.node(2));
    const group = second.node.core.locks.context.group(1);
    const write = group.write.bind(group);
    const delayed: (() => void)[] = [];
    group.write = (_, sink) => delayed.push(() => sink.resolve(MOVED));
    const resumed = second.resume(first.id());
    group.write = write;
    second.close();
    world.pass(100);

    // Group 0 has applied the session's end by the time group 1 reports slots in transit.
    for (const reply of delayed) reply();
    world.answered(resumed);
    world.pass(2_000);
    assert.is(holderOf(world, "0k"), "bound");
    first.close();

    isFreed(world, "0k", 2_000);
  });
});
