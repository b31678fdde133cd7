/** Slots that move between the groups of several replicas, and the requests that follow them. */
// runner: slow
import * as assert from "uvu/assert";
import { keySlot, KeySlots } from "../../src/base/slots/key-slots.ts";
import { PACKET_ROWS } from "../../src/base/limits.ts";
import { OK } from "../../src/base/reply.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { moveOperation } from "../../src/machine/moves/move-steps.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { Lane } from "../../src/router/lane.ts";
import { append, get, many, mset, set } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire, acquireAll, LockAnswer, LockClient, release } from "../replica/lock-world.ts";
import { Answer } from "../replica/world.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { present } from "../../src/base/assert.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { MapChange } from "../../src/machine/cluster/cluster-map.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
} from "../../src/machine/locks/lock-operation.ts";
import type { Operation } from "../../src/machine/operation.ts";

/** With three groups, "b" is in group 0, "c" in 1 and "a" in 2. */
const slotsOf = (...keys: string[]) => KeySlots.of(keys.map((key) => keySlot(0, key)));

const anyNode = ({ up }: ClusterWorld) => present(up[0], "a node runs");

function send(node: TestNode, operation: Operation, lane?: Lane) {
  const { router, routes } = node.core;
  const answer = Object.assign(new Answer(), { context: { lane } });
  const way = isWrite(operation) ? "write" : "readBehindWrites";
  router.send(routes.groupOfOperation(operation), operation, way, answer);
  return answer;
}

function ask(client: LockClient, operation: LockAcquireOperation | LockAcquireAllOperation) {
  const { locks, routes } = client.node.core;
  const answer = new LockAnswer();
  const what = { group: routes.groupOfOperation(operation), operation };
  answer.request = locks.requests.ask(client.session, what, answer);
  return answer;
}

function changeMap(world: ClusterWorld, change: MapChange) {
  return world.answered(anyNode(world).write(0, changeMapOperation(change)));
}

function beginMove(world: ClusterWorld, slots: KeySlots, group: number) {
  const { text } = slots;
  const wish = { subject: "some", slots: text, counted: text, to: { group } };
  return changeMap(world, { kind: "move", ...wish });
}

function ended(world: ClusterWorld, id: Reply) {
  const moveAt = ({ core }: TestNode) => core.routes.map.moves.find((one) => one.id === id);
  const isOver = (node: TestNode) => (moveAt(node)?.state ?? "moving") !== "moving";
  const isWhole = ({ core }: TestNode) => core.routes.isWhole;
  world.until("the move has ended", () => world.up.every((node) => isOver(node) && isWhole(node)));
  return moveAt(anyNode(world));
}

function move(world: ClusterWorld, slots: KeySlots, group: number) {
  assert.is(ended(world, beginMove(world, slots, group))?.state, "done");
}

const groupOf = (node: TestNode, key: string) => node.core.routes.groupOf(0, key);

/** Writes enough keys to group 0 that a slot move needs this many packets (batches of keys). */
function fill(world: ClusterWorld, packets: number): void {
  for (let packet = 0; packet < packets; packet += 1) {
    const pairs = Array.from({ length: PACKET_ROWS }, (_, at) => [`${packet}:${at}`, ""] as const);
    world.answered(send(world.leader(0), mset(Object.fromEntries(pairs))));
  }
}

const hasPacket = (node: TestNode, group: number) =>
  node.group(group).machine.inspect.ownership.facts.outgoing !== null;

suite("router/moves", (test) => {
  test("a move finishes although its packet needs longer than the request timeout", () => {
    const world = ClusterWorld.ready({ groups: 2, timings: { requestTimeoutMs: 300 } });
    const value = "v".repeat(200_000);
    world.answered(send(world.leader(0), set("b", value)));
    for (const { id } of world.nodes) world.limitInput(id, 4);

    move(world, slotsOf("b"), 1);
    world.until("the source has forgotten the packet", () => !hasPacket(world.leader(0), 0));
    assert.ok(world.answered(send(world.leader(1), get("b"))) === value);
  });

  test("a pipeline keeps its order while its key moves to and fro", () => {
    const world = ClusterWorld.ready();
    const lanes = world.nodes.map(() => new Lane());
    const answers = world.nodes.map((): Answer[] => []);
    const key = (node: number) => `{a}${node}`;
    const goOn = () => {
      for (const [at, node] of world.nodes.entries()) {
        answers[at]?.push(send(node, append(key(at), "x"), lanes[at]));
      }
    };

    for (const group of [0, 1, 2, 1]) {
      beginMove(world, slotsOf("a"), group);
      for (let ms = 0; ms < 200; ms += 1) {
        goOn();
        world.pass(1);
      }
      assert.is(groupOf(world.node(1), "a"), group);
    }

    for (const own of answers) {
      assert.equal(
        own.map((answer) => world.answered(answer)),
        own.map((_, index) => index + 1),
      );
    }
  });

  test("no pipeline of three commands notices that a slot moves away, whichever of them arrive too late", () => {
    const world = ClusterWorld.ready();
    const kinds = [
      get,
      (key: string) => append(key, "x"),
      (key: string) => many("delete", key),
      (key: string) => acquire(key, "me"),
      (key: string) => release(key, "me"),
    ];
    const on = (tag: string) => kinds.map((make) => (name: string) => make(tag + name));
    const commands = [...on("{a}"), ...on("{c}")];
    const pipelines = on("{a}").flatMap((first) =>
      commands.flatMap((second) => commands.map((third) => [first, second, third])),
    );
    /** The slot leaves its group in front of the command at index `late`. Fencing tokens are not compared. */
    const repliesOf = (late: number | null) => {
      const from = groupOf(anyNode(world), "a");
      const leader = world.leader(from);
      const runs = pipelines.map((pipeline) => ({ pipeline, lane: new Lane() }));
      const columns = [0, 1, 2].map((index) => {
        const step = { slots: slotsOf("a").text, to: 2 - from, move: 0, groups: 3 };
        if (index === late) leader.write(from, moveOperation({ step: "leave", ...step }));
        return runs.map(({ pipeline, lane }, at) =>
          send(leader, present(pipeline[index], "a command")(`${late}:${at}`), lane),
        );
      });
      const replies = columns.flat().map((answer) => world.answered(answer));
      world.until("the slot has arrived", () => world.up.every(({ core }) => core.routes.isWhole));
      assert.is(groupOf(leader, "a"), late === null ? from : 2 - from);
      return replies.map((reply) => (Array.isArray(reply) ? "granted" : textOf(reply)));
    };

    const undisturbed = repliesOf(null);
    for (const late of [0, 1, 2]) {
      const different = repliesOf(late).filter((reply, at) => reply !== undisturbed[at]);
      assert.equal([...new Set(different)], []);
    }
  });

  test("a request is rejected rather than reordered if its slot moves away and back before a later request runs", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(2);
    const lane = new Lane();
    world.answered(send(leader, set("a", "")));
    const slots = slotsOf("a").text;

    leader.write(2, moveOperation({ step: "leave", slots, to: 0, move: 0, groups: 3 }));
    const first = send(leader, append("a", "1"), lane);
    leader.write(2, moveOperation({ step: "return", number: 1 }));
    const second = send(leader, append("a", "2"), lane);

    assert.match(textOf(world.answered(first)), "TRYAGAIN");
    assert.is(world.answered(second), 1);
  });

  test("waiters keep their positions through a move, and a disconnect removes one in the new group", () => {
    const world = ClusterWorld.ready();
    const clients = [1, 2, 3, 1].map((id) => new LockClient(world.node(id)));
    const answers = clients.map((client, at) => {
      const answer = ask(client, acquire("a", `owner ${at}`));
      world.pass(20);
      return answer;
    });

    move(world, slotsOf("a"), 0);
    clients[1]?.close();
    world.pass(5_000);
    world.answered(send(world.node(2), release("a", "owner 0")));

    world.pass(20);
    const [first = "", , third = "", fourth] = answers.map(({ told }) => told);
    assert.ok(BigInt(third) > BigInt(first));
    assert.is(fourth, "-");
  });

  test("a bound lock is released with its connection after a slot move, even if the connection closed during the move", () => {
    for (const closesMeanwhile of [false, true]) {
      const world = ClusterWorld.ready();
      const client = new LockClient(world.node(1));
      world.answered(ask(client, acquire("a", "me", { bind: true, ttlMs: 0 })));
      const id = beginMove(world, slotsOf("a"), 0);
      world.until("the lock has left", () => hasPacket(world.leader(2), 2));
      if (closesMeanwhile) client.close();
      ended(world, id);
      assert.is(world.answered(send(world.node(2), get("a"))), "me");

      client.close();
      world.pass(DEFAULT_TIMINGS.sessionGraceMs + 1_000);

      assert.is(world.answered(send(world.node(2), get("a"))), null);
    }
  });

  test("a session that is resumed during a slot move keeps its lock", () => {
    const world = ClusterWorld.ready({ timings: { sessionGraceMs: 3_000 } });
    const [gone, back] = [new LockClient(world.node(1)), new LockClient(world.node(2))];
    const session = gone.id();
    world.answered(ask(gone, acquire("a", "me", { bind: true, ttlMs: 0 })));
    gone.close();
    const leader = world.leader(2);
    beginMove(world, slotsOf("a"), 1);
    world.until("the lock has left", () => hasPacket(leader, 2));
    leader.kill();

    assert.is(world.answered(back.resume(session)), session);
    world.pass(10_000);

    assert.is(world.answered(send(back.node, get("a"))), "me");
  });

  test("the next leader completes a move, and a flush also deletes the keys in transit", () => {
    const world = ClusterWorld.ready();
    world.answered(send(world.node(1), set("a", "v")));
    const leader = world.leader(2);
    const id = beginMove(world, slotsOf("a"), 0);
    world.until("the key has left", () => hasPacket(leader, 2));
    leader.kill();
    const flushed = new Answer();

    anyNode(world).core.everyGroup.send({ kind: "flush", db: null }, flushed);

    assert.equal(world.answered(flushed), [OK, OK, OK]);
    assert.is(ended(world, id)?.state, "done");
    assert.is(world.answered(send(anyNode(world), get("a"))), null);
  });

  test("cancelling a slot move returns the keys in transit, and a finished move cannot be cancelled", () => {
    const world = ClusterWorld.ready();
    world.answered(send(world.node(1), set("a", "v")));
    const leader = world.leader(2);
    const id = beginMove(world, slotsOf("a"), 1);
    world.until("the key has left", () => hasPacket(leader, 2));
    leader.kill();

    changeMap(world, { kind: "cancel", id: 1 });

    assert.is(world.answered(send(anyNode(world), get("a"))), "v");
    assert.equal([ended(world, id)?.state, groupOf(anyNode(world), "a")], ["cancelled", 2]);
    move(world, slotsOf("a"), 1);
    assert.match(textOf(changeMap(world, { kind: "cancel", id: 2 })), "has ended (done)");
  });

  test("a multi-key request moves its keys to the lowest of their groups, but DEL and MGET move none", () => {
    const world = ClusterWorld.ready();
    const node = world.node(1);
    for (const key of ["a", "b", "c"]) world.answered(send(node, set(key, key)));

    assert.equal(world.answered(send(node, many("mget", "a", "b", "c", "a"))), [..."abca"]);
    assert.is(world.answered(send(node, many("delete", "a", "c", "none"))), 2);
    assert.equal(
      [..."abc"].map((key) => groupOf(node, key)),
      [2, 0, 1],
    );
    assert.is(textOf(world.answered(send(node, mset({ a: "1", c: "2" })))), textOf(OK));
    assert.equal(
      [..."abc"].map((key) => groupOf(node, key)),
      [1, 0, 1],
    );
    world.answered(send(node, many("delete", "a", "b", "c")));
    const all = ask(new LockClient(node), acquireAll(["a", "b", "c"], "me"));

    world.answered(all);
    assert.match(all.told, /^a,\d+ b,\d+ c,\d+$/);
    assert.equal(
      [..."abc"].map((key) => groupOf(node, key)),
      [0, 0, 0],
    );
  });

  test("a cancelled request for several locks releases a granted lock that has moved to another group", () => {
    const world = ClusterWorld.ready({ nodes: 1 });
    const node = world.node(1);
    assert.is(groupOf(node, "f"), 0);
    const client = new LockClient(node);
    // Locks that one request has newly acquired move together, but "b" is not one of them.
    world.answered(ask(client, acquire("b", "me", { ttlMs: 600_000 })));
    const all = ask(client, acquireAll(["b", "f"], "me", { waitMs: 60_000, ttlMs: 600_000 }));
    // The withdrawal waits for another operation of the session, so "f" moves after the grant and before it.
    client.session.asked(0);
    all.request?.interrupt(null);
    move(world, slotsOf("f"), 1);
    assert.is(world.answered(send(node, get("f"))), "me");
    client.session.replied(0);

    assert.not.ok(Array.isArray(world.answered(all)), "the client receives no grant");
    world.pass(100);
    assert.is(world.answered(send(node, get("b"))), "me", "the earlier lock stays");
    assert.is(world.answered(send(node, get("f"))), null, "the moved lock is free");
    assert.is(groupOf(node, "f"), 1);
  });

  for (const end of ["times out", "is cancelled", "loses its client"])
    for (const knowsMove of [true, false])
      test(`a wait for several locks that ${end} releases a moved lock whose grant it has missed, ${knowsMove ? "after" : "before"} its node learns of the first move`, () => {
        const world = ClusterWorld.ready();
        const leaders = [world.leader(0), world.leader(1)];
        const node = present(
          world.up.find((each) => !leaders.includes(each)),
          "one node leads neither group",
        );
        const other = world.leader(0);
        const client = new LockClient(node);
        world.answered(ask(client, acquire("b", "me", { ttlMs: 600_000 })));
        world.answered(ask(client, acquire("f", "holder", { ttlMs: 600_000 })));
        const all = ask(client, acquireAll(["b", "f"], "me", { waitMs: 500, ttlMs: 600_000 }));
        world.pass(100);

        world.cut(node.id);
        world.answered(send(other, release("f", "holder")));
        const { text } = slotsOf("f");
        const wish = { subject: "some", slots: text, counted: text, to: { group: 1 } };
        world.answered(other.write(0, changeMapOperation({ kind: "move", ...wish })));
        world.until("the lock has moved", () => groupOf(other, "f") === 1);
        world.pass(500);
        assert.is(world.answered(send(other, get("f"))), "me");
        const { routes, locks } = node.core;
        const refresh = routes.refresh.bind(routes);
        if (!knowsMove) routes.refresh = () => undefined;
        world.heal();
        if (end === "is cancelled") all.request?.interrupt(null);
        if (end === "loses its client") locks.sessions.close(client.session);
        // The grant has also taken over the earlier lock.
        else assert.match(textOf(world.answered(all)), /^UNKNOWN /);
        world.pass(1_000);
        assert.is(routes.hasMoved, knowsMove);

        routes.refresh = refresh;
        refresh();
        world.pass(1_000);
        assert.is(world.answered(send(node, get("b"))), "me", "the earlier lock stays");
        assert.is(world.answered(send(node, get("f"))), null, "the moved lock is free");
      });

  test("a DBSIZE sent from the reply callback of a slot move step counts the keys that have just left the group", () => {
    const world = ClusterWorld.ready({ nodes: 1 });
    const node = world.node(1);
    move(world, slotsOf("c"), 0);
    world.answered(send(node, set("a", "v")));
    const counted = new Answer();
    const leave = { step: "leave", slots: slotsOf("a").text, to: 0, move: 0, groups: 3 } as const;

    node.core.group(2).write(moveOperation(leave), {
      resolve: () => {
        node.core.everyGroup.send({ kind: "dbsize", db: 0, pick: 0 }, counted);
      },
    });

    assert.equal(world.answered(counted), [1, 0, 0]);
  });

  test("a move completes even if a multi-key request immediately moves its slot back", () => {
    const world = ClusterWorld.ready();
    const node = world.node(1);
    const tie = (): void => {
      const operation = mset({ a: "1", b: "2" });
      const { router, routes } = node.core;
      router.send(routes.groupOfOperation(operation), operation, "write", { resolve: tie });
    };
    tie();
    world.pass(200);

    move(world, slotsOf("a"), 2);
  });

  test("a namespace moves to a higher group and stays there, while multi-key requests on every node co-locate pairs of its keys", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    fill(world, 3);
    changeMap(world, { kind: "groups", count: 2, spread: null });
    const replies: Reply[] = [];
    let sent = 0;
    for (const node of world.nodes) {
      const { router, routes } = node.core;
      const next = (): void => {
        sent += 1;
        const operation = mset({ [`account:${sent}`]: "", [`stock:${sent}`]: "" });
        const resolve = (reply: Reply): void => {
          replies.push(reply);
          next();
        };
        router.send(routes.groupOfOperation(operation), operation, "write", { resolve });
      };
      next();
    }

    move(world, KeySlots.ofNamespace(0), 1);
    world.pass(100);

    assert.is(world.node(1).core.routes.ownedBy(1).text, "0:0-16383");
    assert.equal([...new Set(replies.map(textOf))], [textOf(OK)]);
  });

  test("a slot move sends several batches of keys per tick", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    fill(world, 6);
    changeMap(world, { kind: "groups", count: 2, spread: null });
    const id = beginMove(world, KeySlots.ALL, 1);
    const leader = world.leader(0);
    world.until("the first packet has left", () => hasPacket(leader, 0));
    const { tick } = leader.core;

    assert.is(ended(world, id)?.state, "done");

    assert.ok(leader.core.tick - tick <= 3, `${leader.core.tick - tick} ticks`);
  });

  test("a slot move discards the delivered batch of keys and sends the next in one log entry", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    fill(world, 6);
    changeMap(world, { kind: "groups", count: 2, spread: null });
    move(world, KeySlots.ALL, 1);
    const { machine } = world.leader(1).group(1);
    const before = machine.appliedIndex;

    move(world, KeySlots.ALL, 0);

    const { sent } = machine.inspect.ownership.facts;
    assert.ok(sent >= 6);
    assert.is(machine.appliedIndex - before, sent + 1);
  });

  test("a request that must co-locate its keys during a long slot move completes within a short request timeout", () => {
    const world = ClusterWorld.ready({ groups: 1, timings: { requestTimeoutMs: 700 } });
    fill(world, 50);
    changeMap(world, { kind: "groups", count: 2, spread: null });
    const leader = world.leader(0);
    beginMove(world, KeySlots.ALL, 1);
    world.until("the first packet has left", () => hasPacket(leader, 0));
    world.linkMs = 20;
    world.pass(2_500);
    world.until("the move pauses", () => !hasPacket(leader, 0));
    world.until("the next burst starts", () => hasPacket(leader, 0));
    assert.equal([groupOf(leader, "a"), groupOf(leader, "b")], [0, 1]);

    assert.is(textOf(world.answered(send(leader, mset({ a: "1", b: "2" })))), textOf(OK));
  });

  test("claiming a ticket of a nonexistent group returns nil", () => {
    const world = ClusterWorld.ready();
    const client = new LockClient(world.node(1));
    const answer = new Answer();

    client.node.core.locks.requests.claim(client.session, { group: 7, ticket: 1 }, answer);
    client.id();

    assert.is(world.answered(answer), null);
    client.close();
  });

  test("with automatic slot moves disabled, a request for keys of different groups gets CROSSSLOT", () => {
    const world = ClusterWorld.ready({ ties: false });

    assert.match(
      textOf(world.answered(send(world.node(1), mset({ a: "1", c: "2" })))),
      "CROSSSLOT",
    );
  });

  test("a group that is added while a node is down gets the feature level of group 0", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.until("the level", () => world.node(1).group(0).summary.level === FEATURE_LEVEL);
    for (const node of world.up) node.kill();
    // A restarted node does not know the release of a node that it has not met since.
    world.featureLevelOf = (id) => (id === 3 ? LEAST_FEATURE_LEVEL : FEATURE_LEVEL);
    for (const id of [1, 2]) world.node(id).start();
    world.until("a leader", () => world.allLed());

    changeMap(world, { kind: "groups", count: 2, spread: null });

    const levelAt = (node: TestNode) => node.core.replica.find(1)?.machine.level ?? 0;
    world.until("the first entry", () =>
      world.up.every((node) => levelAt(node) >= LEAST_FEATURE_LEVEL),
    );
    assert.equal(world.up.map(levelAt), [FEATURE_LEVEL, FEATURE_LEVEL]);
  });

  test("[M5] slots do not leave for a group with a lower feature level", () => {
    const featureLevels = { 3: LEAST_FEATURE_LEVEL };
    const world = ClusterWorld.ready({ featureLevels });
    const node = world.node(1);
    const levels = () => [0, 1].map((id) => node.group(id).summary.level);
    world.answered(send(node, mset({ b: "v" })));
    world.pass(2_000);
    world.node(3).kill();
    featureLevels[3] = FEATURE_LEVEL;
    world.node(3).start();
    let isIdle = true;
    for (const { core } of world.up) {
      const group = core.group(1);
      const write = group.write.bind(group);
      group.write = (operation, sink) =>
        isIdle && operation === NO_OP ? sink.resolve(null) : write(operation, sink);
    }
    world.until("group 0 has risen", () => levels()[0] === FEATURE_LEVEL);

    const id = beginMove(world, slotsOf("b"), 1);
    world.pass(2_000);

    assert.equal(levels(), [FEATURE_LEVEL, LEAST_FEATURE_LEVEL]);
    assert.is(node.group(0).summary.ownership.version, 0);
    isIdle = false;
    assert.is(ended(world, id)?.state, "done");
    assert.equal(levels(), [FEATURE_LEVEL, FEATURE_LEVEL]);
  });

  test("a group can be created while a node is down, survives a cluster restart, and can be emptied again", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.answered(send(world.node(1), set("a", "v")));
    const away = world.follower(0);
    away.kill();

    changeMap(world, { kind: "groups", count: 2, spread: null });
    move(world, KeySlots.ALL, 1);
    for (const node of world.up) node.kill();
    for (const node of world.nodes) node.start();

    world.pass(3_000);
    assert.equal([world.answered(send(away, get("a"))), groupOf(away, "a")], ["v", 1]);
    changeMap(world, { kind: "groups", count: 1, spread: null });
    world.until("group 1 is empty", () => away.group(0).machine.inspect.ownership.ownsEverything);
    assert.is(world.answered(send(away, get("a"))), "v");
    assert.match(textOf(beginMove(world, slotsOf("a"), 1)), "group 1 is closed");
  });
});
