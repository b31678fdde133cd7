/** The replies of LOCK.TICKET and LOCK.WATCH when their WAIT times out, in virtual time. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { BlockedRequest } from "../../../src/router/blocked-request.ts";
import { LockWatch } from "../../../src/router/lock-watch.ts";
import { TicketWait } from "../../../src/router/ticket-wait.ts";
import { UNBLOCKED } from "../../../src/server/error-replies.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { acquire, holderOf, LockClient, release } from "../../replica/lock-world.ts";
import { Answer } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";

const STATE: Operation & { kind: "lock-state" } = { kind: "lock-state", db: 0, key: "0j" };

/** Returns a cluster in which `holder` holds 0k, and a ticket for that lock that was requested through a follower. */
function staged(): { world: ClusterWorld; node: TestNode; client: LockClient; ticket: number } {
  const world = ClusterWorld.ready();
  const node = world.follower(0);
  const client = new LockClient(node);
  world.answered(client.ask(acquire("0j", "holder")));
  const ticket = Number(world.answered(client.ask(acquire("0j", "waiter", { async: true }))));
  return { world, node, client, ticket };
}

/** LOCK.TICKET with WAIT. */
class Poll extends Answer {
  readonly wait: TicketWait;

  constructor(client: LockClient, ticket: number, waitMs: number) {
    super();
    const { session, node } = client;
    const { core } = node;
    const operation = { kind: "lock-ticket", ticket } as const;
    const plan = { kind: "lock-ticket", group: 0, operation, waitMs } as const;
    this.wait = new TicketWait(core.locks, session, plan, this);
  }
}

function pollLock(
  node: TestNode,
  { version, waitMs }: { version: number; waitMs: number },
): Answer {
  const answer = new Answer();
  const plan = { kind: "lock-watch", operation: STATE, version, waitMs } as const;
  const { core } = node;
  new LockWatch(core.locks, plan, answer);
  return answer;
}

/** The version that LOCK.WATCH answers at once. */
function versionOf(world: ClusterWorld, node: TestNode): number {
  const reply = world.answered(pollLock(node, { version: 0, waitMs: 0 }));
  assert.ok(Array.isArray(reply));
  return Number(reply[0]);
}

function field(reply: Reply, name: string): Reply | undefined {
  if (typeof reply !== "object" || reply === null || !("kind" in reply)) return undefined;
  return reply.kind === "map" ? reply.entries.find(([key]) => key === name)?.[1] : undefined;
}

function codeOf(reply: Reply): string {
  return isError(reply)
    ? (reply.text.split(" ", 1)[0] ?? "")
    : `no error: ${JSON.stringify(reply)}`;
}

suite("server/lock-polls", (test) => {
  test("a ticket poll that times out returns the ticket's current state", () => {
    const { world, client, ticket } = staged();
    const late = Number(world.answered(client.ask(acquire("0j", "late", { async: true }))));
    const answer = new Poll(client, late, 2_000);
    world.pass(1_000);
    world.answered(client.node.write(0, { kind: "lock-cancel", ticket }));

    const reply = world.answered(answer);

    assert.is(field(reply, "state"), "pending");
    assert.is(field(reply, "position"), 1);
    assert.ok(Number(field(reply, "waited-ms")) >= 2_000);
  });

  test("a lock claimed for a closed connection is released after the grace period", () => {
    const { world, node, client, ticket } = staged();
    const gone = new LockClient(node);
    const poll = new Poll(gone, ticket, 60_000);
    world.pass(100);
    // The node learns of the grant and claims it. The connection closes before the reply arrives.
    client.release("0j", "holder");
    world.until("it claims", () => gone.session.requests.size > 0);
    poll.wait.gone();
    gone.close();

    world.until("the claim is in", () => holderOf(world, "0j") === "waiter");
    world.pass(2_900);
    assert.is(holderOf(world, "0j"), "waiter");
    world.until("it is given back", () => holderOf(world, "0j") === "", 300);
  });

  test("a client that presents its ticket again within the grace period keeps the lock", () => {
    const { world, node, client, ticket } = staged();
    const gone = new LockClient(node);
    const poll = new Poll(gone, ticket, 60_000);
    world.pass(100);
    client.release("0j", "holder");
    world.until("it claims", () => gone.session.requests.size > 0);
    poll.wait.gone();
    gone.close();
    world.pass(100);

    const back = new Poll(new LockClient(node), ticket, 1);
    assert.is(field(world.answered(back), "state"), "claimed");
    world.pass(5_000);

    assert.is(holderOf(world, "0j"), "waiter");
  });

  test("a ticket poll on a partitioned node returns an error after its timeout", () => {
    const { world, node, client, ticket } = staged();
    const answer = new Poll(client, ticket, 2_000);
    world.pass(500);
    world.cut(node.id);

    world.pass(1_400);
    assert.equal(answer.replies, []);
    assert.match(codeOf(world.answered(answer, 7_000)), /^(CLUSTERDOWN|UNKNOWN|TRYAGAIN)$/);
  });

  test("a watch on a partitioned node returns CLUSTERDOWN instead of reporting no change", () => {
    const { world, node } = staged();
    const version = versionOf(world, node);
    const quiet = pollLock(node, { version, waitMs: 1_000 });
    assert.is(world.answered(quiet), null);

    const answer = pollLock(node, { version, waitMs: 2_000 });
    world.pass(500);
    world.cut(node.id);
    world.until("another leads", () => world.ledByAnother(0, node));
    const other = world.nodes.find((one) => one !== node && one.group(0).leads);
    assert.is(world.answered(other?.write(0, release("0j", "holder")) ?? new Answer()), 1);

    assert.is(codeOf(world.answered(answer, 9_000)), "CLUSTERDOWN");
  });

  test("a poll that starts on a partitioned node fails at the request timeout, whatever its WAIT", () => {
    for (const waitMs of [0, 2_000, 4_900, 60_000]) {
      const { world, node, client, ticket } = staged();
      const version = versionOf(world, node);
      world.cut(node.id);
      const watch = pollLock(node, { version, waitMs });
      const poll = new Poll(client, ticket, waitMs);

      world.pass(4_900);
      assert.equal([...watch.replies, ...poll.replies], []);
      world.pass(200);

      assert.is(codeOf(watch.replies[0] ?? null), "CLUSTERDOWN", `watch of ${waitMs} ms`);
      assert.match(codeOf(poll.replies[0] ?? null), /^(CLUSTERDOWN|UNKNOWN)$/);
      world.heal();
      world.pass(10_000);
      assert.is(watch.replies.length, 1);
      assert.is(poll.replies.length, 1);
    }
  });

  test("a stopping node ends polls with TRYAGAIN, but completes a claim in progress", () => {
    const { world, node, client, ticket } = staged();
    const late = Number(world.answered(client.ask(acquire("0j", "late", { async: true }))));
    const watch = pollLock(node, { version: 1_000_000, waitMs: 60_000 });
    const poll = new Poll(new LockClient(node), late, 60_000);
    const claimer = new LockClient(node);
    const claim = new Poll(claimer, ticket, 60_000);
    world.pass(100);
    client.release("0j", "holder");
    world.until("it claims", () => claimer.session.requests.size > 0);

    node.core.locks.stop(() => undefined);

    assert.equal(
      [watch, poll].map(({ replies }) => replies.map(codeOf)),
      [["TRYAGAIN"], ["TRYAGAIN"]],
    );
    assert.is(field(world.answered(claim), "state"), "claimed");
  });

  test("a poll leaves the table of blocked requests however it ends", () => {
    const ends: Record<string, (poll: BlockedRequest) => void> = {
      deadline: () => undefined,
      unblocked: (poll) => poll.interrupt(null),
      "unblocked with an error": (poll) => poll.interrupt(UNBLOCKED),
      disconnected: (poll) => poll.gone(),
      stopped: (poll) => poll.stop(),
    };
    const { world, node, client, ticket } = staged();
    const { locks } = node.core;
    for (const [name, end] of Object.entries(ends)) {
      const version = versionOf(world, node);
      const plan = { kind: "lock-watch", operation: STATE, version, waitMs: 300 } as const;
      const watched = new Answer();
      const watch = new LockWatch(locks, plan, watched);
      const poll = new Poll(client, ticket, 300);
      world.pass(100);
      assert.is(locks.statistics.watchers, 2, name);

      end(watch);
      end(poll.wait);
      world.pass(100);
      assert.is(locks.statistics.watchers, name === "deadline" ? 2 : 0, name);
      world.pass(300);

      assert.is(locks.statistics.watchers, 0, name);
      assert.is(locks.changesOf(0).watcherCount, 0, name);
      assert.equal([watched.replies.length, poll.replies.length], [1, 1], name);
    }
  });

  test("a watch that times out still reports a committed change that its node has not yet applied", () => {
    const { world, node, ticket } = staged();
    const leader = world.leader(0);
    world.answered(leader.write(0, { kind: "lock-cancel", ticket }));
    world.pass(100);
    const version = versionOf(world, node);
    const answer = pollLock(node, { version, waitMs: 1_000 });
    world.pass(996);
    // The other nodes commit the release. This node learns of it with the leader's next message.
    assert.is(world.answered(leader.write(0, release("0j", "holder")), 4), 1);
    assert.equal(answer.replies, []);
    assert.ok(node.group(0).summary.lockVersion < leader.group(0).summary.lockVersion);

    const reply = world.answered(answer);

    assert.ok(Array.isArray(reply));
    assert.ok(Number(reply[0]) > version);
  });

  test("changes to other locks do not keep a watch from timing out with nil", () => {
    const { world, node, client } = staged();
    const version = versionOf(world, node);
    const answer = pollLock(node, { version, waitMs: 1_000 });
    for (let round = 0; round < 60; round += 1) {
      client.node.write(0, acquire(`0other${round}`, "x"));
      world.pass(20);
    }

    assert.equal(answer.replies, [null]);
  });
});
