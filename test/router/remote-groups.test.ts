/** A node that serves a group without a replica of it: summaries, queries, the event feed and client tracking. */
// runner: slow
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { keySlot, KeySlots } from "../../src/base/slots/key-slots.ts";
import { FEED_KEPT_MS } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import type { EventFilter } from "../../src/group/subscriptions.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { EventMessages } from "../../src/server/messages/event-messages.ts";
import { LockLog } from "../../src/server/locks/lock-log.ts";
import type { Frame } from "../../src/server/messages/subscriber.ts";
import { PubSub } from "../../src/server/messages/pubsub.ts";
import type { TrackingClient } from "../../src/server/messages/tracker.ts";
import { TRACKED_KINDS, Tracking } from "../../src/server/messages/tracking.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { edit, placedWorld, settle } from "../cluster/placement/placed-world.ts";
import { append, set } from "../machine/machine-fixture.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { acquire, release } from "../replica/lock-world.ts";
import { Answer, get } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

/** Group 1 owns these keys. It runs on nodes 1, 2 and 4, so it is remote for node 3. */
const [KEY, OTHER] = ["a", "d"];
const REMOTE = 3;

function sent<Kind extends PeerMessage["kind"]>(world: ClusterWorld, kind: Kind, to: NodeId) {
  return world.nodes
    .flatMap((node) => node.sent.flatMap((body) => (body.to === to ? body.messages : [])))
    .filter((message): message is Extract<PeerMessage, { kind: Kind }> => message.kind === kind);
}

function forgetSent(world: ClusterWorld): void {
  for (const node of world.nodes) node.sent.length = 0;
}

/** Returns the events that have crossed the network to the remote node. */
function carriedEvents(world: ClusterWorld) {
  return sent(world, "feed-batch", REMOTE)
    .flatMap(({ result }) => (result.outcome === "events" ? result.entries : []))
    .flatMap(({ events }) => events);
}

function feedHost(world: ClusterWorld): TestNode {
  const isPoll = ({ kind }: PeerMessage): boolean => kind === "feed-poll";
  const body = world.node(REMOTE).sent.findLast(({ messages }) => messages.some(isPoll));
  return world.node(present(body, "the node has polled").to);
}

function write(world: ClusterWorld, operation: Operation): Reply {
  return world.answered(world.leader(1).write(1, operation));
}

function prepare(world: ClusterWorld, kinds: EventFilter["kinds"]): void {
  let isReady = false;
  isReady = world.node(REMOTE).core.remote.prepare(kinds, () => (isReady = true));
  world.until("the feed has started", () => isReady, 100);
}

/** Subscribes on the remote node. The list receives the log index of each change of a key, and "gap". */
function follow(world: ClusterWorld, filter: Partial<EventFilter> = {}): (number | "gap")[] {
  const seen: (number | "gap")[] = [];
  const kinds = ["key-changed", "gap"] as const;
  world.node(REMOTE).core.events.subscribe({ kinds, group: 1, ...filter }, (events) => {
    for (const { kind, index } of events) seen.push(kind === "gap" ? kind : index);
  });
  return seen;
}

function followedWorld() {
  const world = placedWorld({ nodes: 4 });
  prepare(world, ["key-changed"]);
  return world;
}

/** Changes a key, and returns the log index of the change. */
function change(world: ClusterWorld, key = KEY): number {
  assert.is(write(world, set(key, `at ${world.clock.monotonicMs()}`)), OK);
  return world.leader(1).group(1).machine.appliedIndex;
}

function script(...args: string[]): Operation {
  return { kind: "eval", db: 0, sha: "a".repeat(40), body: "x", keys: [], args, readOnly: false };
}

/** A connection of the remote node with CLIENT TRACKING ON. */
function trackingClient(world: ClusterWorld, noLoop = false) {
  prepare(world, TRACKED_KINDS);
  const { core } = world.node(REMOTE);
  const tracking = new Tracking(() => undefined);
  tracking.connect(core.events);
  const invalidated: Reply[] = [];
  const client: TrackingClient = {
    session: {
      id: 1,
      protocol: 3,
      db: 0,
      channels: 0,
      patterns: 0,
      shardChannels: 0,
      tracking: null,
    },
    push: (frame: Frame) => void invalidated.push(frame.reply.items[1] ?? null),
  };
  const options = { redirect: 0, broadcast: false, prefixes: [], optIn: false, optOut: false };
  tracking.turnOn(client, { ...options, noLoop });
  const send = (method: "read" | "write", operation: Operation, keys: string[] = []): Answer => {
    const witness = present(client.session.tracking, "it tracks").command(tracking);
    const answer = new Answer();
    witness.waits();
    witness.keysRead(keys);
    const resolve = (reply: Reply): void => {
      answer.resolve(reply);
      witness.answered(reply);
    };
    core.group(1)[method](operation, { context: { witness }, resolve });
    return answer;
  };
  return { invalidated, send };
}

suite("router/remote-groups", (test) => {
  test("a cluster without placement sends no summaries and no polls", () => {
    const world = ClusterWorld.ready({ groups: 2 });
    follow(world);
    change(world);
    world.pass(1_500);

    const kinds = ["summary", "feed-poll", "feed-demand"] as const;
    assert.equal(
      kinds.flatMap((kind) => [1, 2, 3].flatMap((to) => sent(world, kind, to))),
      [],
    );
  });

  test("[G4] the summaries of a remote group report a new leader, and a group without a majority becomes leaderless", () => {
    const world = placedWorld({ nodes: 4 });
    const { summary } = world.node(REMOTE).core.group(1);
    change(world);
    world.pass(1_100);
    assert.is(summary.counts(0).keys, 1);

    world.leader(1).kill();
    assert.is(world.answered(world.node(REMOTE).write(1, set(OTHER, "v"))), OK);
    assert.equal([summary.leader, summary.leaderless], [world.leader(1).id, false]);
    world.follower(1).kill();
    world.until("the group is leaderless", () => summary.leaderless, 3_000);
  });

  test("[G4] a group's slot list is sent when it changes, and on request to a node that has missed the change", () => {
    const world = placedWorld({ nodes: 4 });
    const node = world.node(REMOTE);
    const { text } = KeySlots.of([keySlot(0, "b")]);
    const wish = { subject: "b", slots: text, counted: text, to: { group: 1 } };
    const withSlots = (): number =>
      sent(world, "summary", REMOTE).filter(({ group, slots }) => group === 1 && slots !== null)
        .length;
    world.answered(node.write(0, changeMapOperation({ kind: "move", ...wish })));
    world.until("the slot has moved", () => node.core.routes.groupOf(0, "b") === 1);
    world.pass(1_000);
    assert.is(withSlots(), 1);

    node.kill();
    node.start();
    world.until("the route is known again", () => node.core.routes.groupOf(0, "b") === 1, 2_000);
    assert.is(withSlots(), 2);
  });

  test("a query goes to another host if the leader is silent, and fails if no host replies", () => {
    const world = placedWorld({ nodes: 4 });
    const countKeys = (): number | undefined => {
      const results: (number | undefined)[] = [];
      const range = { first: 0, last: 16_383 };
      const group = world.node(REMOTE).core.group(1);
      group.query("countKeys", [0, [range]], (counts) => results.push(counts?.keys));
      world.until("the query has ended", () => results.length > 0, 2_500);
      return results[0];
    };
    change(world);
    world.pass(200);

    world.leader(1).freeze();
    assert.is(countKeys(), 1);
    for (const id of [1, 2, 4]) world.node(id).freeze();
    assert.is(countKeys(), undefined);
  });

  test("[F3] a follower serves a group's event feed, and sends only the subscribed keys", () => {
    const world = followedWorld();
    const seen = follow(world, { about: { db: 0, key: KEY } });
    const hostedOnly = follow(world, { hostedOnly: true });
    change(world, OTHER);
    const index = change(world);
    world.pass(200);

    assert.equal([seen, hostedOnly], [[index], []]);
    assert.equal(
      carriedEvents(world).map((event) => event.index),
      [index],
    );
    assert.is.not(feedHost(world), world.leader(1));
  });

  test("[F2] a group's replicas generate a kind of event only while some node subscribes to it", () => {
    const world = followedWorld();
    const demand = (): number[] =>
      [1, 2, 4].map((id) => world.node(id).core.events.demand["key-changed"]);
    assert.equal(demand(), [1, 1, 1]);

    world.pass(3 * FEED_KEPT_MS + 1_000);
    assert.equal(demand(), [0, 0, 0]);
  });

  test("[F4] a subscription misses no event that its host applies before the new filter arrives", () => {
    const world = followedWorld();
    follow(world, { about: { db: 0, key: OTHER } });
    world.pass(50);
    world.linkMs = 400;
    const seen = follow(world, { about: { db: 0, key: KEY } });
    world.pass(0);
    world.linkMs = 1;
    const index = change(world);
    change(world, OTHER);
    world.pass(1_000);

    assert.equal(seen, [index]);
  });

  test("[F4] events keep arriving while the subscription filter changes continuously", () => {
    const world = followedWorld();
    const seen = follow(world, { about: { db: 0, key: KEY } });
    const index = change(world);
    for (let turn = 0; turn < 300; turn += 1) {
      follow(world, { about: { db: 0, key: `key ${turn}` } });
      world.pass(1);
    }

    assert.equal(seen, [index]);
  });

  for (const fault of ["kill", "freeze"] as const) {
    test(`[F4] the feed resumes at another host without a gap after a ${fault}`, () => {
      const world = followedWorld();
      const seen = follow(world);
      const indexes = [change(world)];
      world.pass(200);
      feedHost(world)[fault]();
      indexes.push(change(world), change(world));
      world.pass(1_500);

      assert.equal(seen, indexes);
    });
  }

  test("[F4] the feed delivers a batch that needs longer than a host may be silent", () => {
    const world = followedWorld();
    const seen = follow(world);
    world.pass(100);
    world.limitInput(REMOTE, 0.3);
    const indexes: number[] = [];
    while (indexes.length < 4) {
      forgetSent(world);
      indexes.push(change(world, `{${KEY}}${"k".repeat(60_000)}`));
      world.until("the event arrives", () => seen.length === indexes.length, 20_000);
    }

    assert.equal(seen, indexes);
    assert.is(carriedEvents(world).length, 1, "the last event is sent once");
  });

  test("[F4] a node that is partitioned for longer than events are buffered is notified of a gap", () => {
    const world = followedWorld();
    const seen = follow(world);
    world.cut(REMOTE);
    change(world);
    world.pass(FEED_KEPT_MS + 500);
    world.heal();
    world.pass(500);
    const index = change(world);
    world.pass(200);

    assert.equal(seen, ["gap", index]);
  });

  test("[F4] if replicas start generating a kind of event late, only subscribers of that kind see a gap", () => {
    const world = followedWorld();
    const others = follow(world);
    world.node(REMOTE).freeze();
    const locks = follow(world, { kinds: ["acquired", "gap"] });
    write(world, acquire(OTHER, "alice"));
    world.pass(200);
    others.length = 0;
    world.node(REMOTE).thaw();
    world.pass(200);

    assert.equal(locks, ["gap"]);
    assert.not.ok(others.includes("gap"));
  });

  test("a node keeps the order of its writes and events while its replica comes and goes", () => {
    const world = followedWorld();
    const seen = follow(world);
    const answers: Answer[] = [];
    let stop = (): void => undefined;
    const writeNext = (): void => {
      answers.push(world.node(REMOTE).write(1, append(KEY, "x")));
      stop = world.scheduler.after(7, writeNext);
    };
    writeNext();
    for (const hosts of [
      [1, 2, 3],
      [2, 3, 4],
      [1, 2, 4],
    ]) {
      edit(world, { kind: "hosts", group: 1, hosts });
      settle(world);
    }
    stop();
    world.pass(500);

    assert.equal(
      answers.map(({ replies }) => replies),
      answers.map((_, index) => [index + 1]),
    );
    assert.is(seen.length, answers.length);
    assert.equal(
      seen,
      seen.map(Number).sort((a, b) => a - b),
    );
  });

  test("a tracked read is invalidated, and other keys do not cross the network", () => {
    const world = placedWorld({ nodes: 4 });
    const { invalidated, send } = trackingClient(world);
    world.answered(send("read", get(KEY), [KEY]));
    forgetSent(world);
    change(world, OTHER);
    change(world);
    world.pass(200);

    assert.equal(invalidated, [[KEY]]);
    assert.is(carriedEvents(world).length, 1);
  });

  test("a key that a script has read is invalidated by a change in the same batch", () => {
    const world = placedWorld({ nodes: 4 });
    const { invalidated, send } = trackingClient(world);
    world.pass(50);
    // The open poll times out before the script runs, and the frozen node sends no other.
    world.linkMs = 800;
    send("write", script("GET", KEY));
    world.pass(0);
    world.linkMs = 1;
    world.node(REMOTE).freeze();
    world.pass(900);
    change(world);
    world.pass(150);
    world.node(REMOTE).thaw();
    world.pass(200);

    assert.equal(invalidated, [[KEY]]);
  });

  test("NOLOOP suppresses the invalidation for a client's own forwarded write, and keeps no state for that write", () => {
    const world = placedWorld({ nodes: 4 });
    const { invalidated, send } = trackingClient(world, true);
    world.answered(send("read", get(KEY), [KEY]));
    world.answered(send("write", set(KEY, "v")));
    world.answered(send("write", set(OTHER, "v")));
    world.pass(200);

    assert.equal(invalidated, []);
    const last = present(sent(world, "forward", world.leader(1).id).at(-1), "it was sent");
    const sequence = last.sequence + last.requests.length - 1;
    assert.is(world.node(REMOTE).core.group(1).forwards.witnessOf(sequence), null);
  });

  test("keyspace notifications and script messages are sent only for channels with subscribers", () => {
    const world = placedWorld({ nodes: 4 });
    const channels = [`__keyspace@0__:${KEY}`];
    const published: string[] = [];
    const pubsub = Object.assign(new PubSub(), {
      channels: () => channels,
      deliver: (channel: string, message: string) => published.push(`${channel} ${message}`),
      deliverLogged: (event: { channel: string; message: string }) =>
        published.push(`${event.channel} ${event.message}`),
    });
    const messages = new EventMessages(world.node(REMOTE).core.events, pubsub, "K$");
    prepare(world, []);
    change(world, OTHER);
    change(world);
    messages.appeared("channel", "news");
    write(world, script("PUBLISH", "news", "hello"));
    world.pass(200);

    assert.equal(published, [`${channels[0]} set`, "news hello"]);
  });

  test("the lock log follows the locks of this node's clients, and no others", () => {
    const world = placedWorld({ nodes: 4 });
    const { clock, scheduler, events } = world.node(REMOTE).core;
    const lines: string[] = [];
    const options = { waitMs: 0, holdMs: 100, clock, scheduler, events };
    const log = new LockLog({
      ...options,
      write: ({ event, key }) => lines.push(`${event} ${key}`),
    });
    prepare(world, []);
    log.noteRequest({ address: "", name: "", blocked: false }, acquire(KEY, "alice"));
    write(world, acquire(KEY, "alice"));
    write(world, acquire(OTHER, "bob"));
    world.pass(1_100);
    write(world, release(KEY, "alice"));
    world.pass(200);

    assert.equal(lines, [`holds ${KEY}`, `ended ${KEY}`]);
    assert.is(carriedEvents(world).length, 2);
  });

  test("LOCK.WATCH takes a gap in the feed for a change of its lock", () => {
    const world = placedWorld({ nodes: 4 });
    const { core } = world.node(REMOTE);
    const changes = core.locks.changesOf(1);
    let calls = 0;
    changes.watch({ db: 0, key: KEY }, () => (calls += 1));
    world.pass(200);
    calls = 0;
    const before = core.group(1).delivered.lockVersion;
    world.cut(REMOTE);
    write(world, acquire(KEY, "alice"));
    world.pass(FEED_KEPT_MS + 500);
    world.heal();
    world.pass(500);

    assert.ok(calls > 0);
    assert.ok(changes.mayHaveChanged(0, KEY, before));
  });

  test("LOCK.WATCH treats a lock in a remote group as possibly changed at any time before it was first watched", () => {
    const world = placedWorld({ nodes: 4 });
    const { core } = world.node(REMOTE);
    const changes = core.locks.changesOf(1);
    changes.watch({ db: 0, key: OTHER }, () => undefined);
    world.pass(200);
    const before = core.group(1).delivered.lockVersion;
    write(world, acquire(KEY, "alice"));
    world.pass(300);
    assert.equal(carriedEvents(world), []);

    changes.watch({ db: 0, key: KEY }, () => undefined);
    assert.ok(changes.mayHaveChanged(0, KEY, before));
    assert.not.ok(changes.mayHaveChanged(0, OTHER, before));
    assert.not.ok(changes.mayHaveChanged(0, KEY, core.group(1).summary.lockVersion));
  });
});
