/** Deadlocks across groups and nodes are detected, confirmed, and resolved with one victim each. */
// runner: slow
import * as assert from "uvu/assert";
import type { GroupId } from "../../../src/base/ids.ts";
import { DEADLOCK_EARLY_CREDIT_MS } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import type { ReplySink } from "../../../src/group/request.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import type { LockAnswer } from "../../replica/lock-world.ts";
import { acquire, acquireAll, holderOf, LockClient, waitersOf } from "../../replica/lock-world.ts";

/** Returns one client per key, which holds that key. The clients are spread round-robin over the nodes. */
function cycle(world: ClusterWorld, keys: readonly string[]): LockClient[] {
  return keys.map((key, at) => {
    const client = new LockClient(world.nodes[at % world.nodes.length] ?? world.leader(0));
    world.answered(client.ask(acquire(key, `o${key}`)));
    return client;
  });
}

/** Makes each client request the next client's key, 20 ms apart. */
function closeCircle(
  world: ClusterWorld,
  clients: readonly LockClient[],
  keys: readonly string[],
): LockAnswer[] {
  return clients.map((client, at) => {
    const answer = client.ask(acquire(keys[(at + 1) % keys.length] ?? "", `o${keys[at] ?? ""}`));
    world.pass(20);
    return answer;
  });
}

function victims(answers: readonly LockAnswer[]): number {
  return answers.filter(({ told }) => told === "DEADLOCK").length;
}

/** Delays the replies to a node's queries for a group's wait-for edges, while `holds` is true. */
function holdEdges(
  node: TestNode,
  group: GroupId,
  holds: (asked: number) => boolean,
): (() => void)[] {
  const client = node.core.group(group);
  const read = client.read.bind(client);
  const held: (() => void)[] = [];
  client.read = (operation, sink) => {
    if (operation.kind !== "lock-edges" || !holds(held.length)) {
      read(operation, sink);
      return;
    }
    let answer: Reply | undefined;
    held.push(() => {
      if (answer !== undefined) sink.resolve(answer);
    });
    read(operation, {
      resolve: (reply) => {
        answer = reply;
      },
    });
  };
  return held;
}

type Write = (group: GroupId, operation: Operation, sink: ReplySink) => void;

/** Passes all writes of a node to `intercept`. Returns the function that really writes. */
function interceptWrites({ core }: TestNode, intercept: Write): Write {
  const writes = core.groups.map((group) => group.write.bind(group));
  for (const group of core.groups)
    group.write = (operation, sink) => intercept(group.id, operation, sink);
  return (group, operation, sink) => writes[group]?.(operation, sink);
}

/** Makes a node's queries of a group asynchronous. Calling an element of the result delivers one query's result. */
function delayQueries(node: TestNode, id: GroupId): (() => void)[] {
  const group = node.core.group(id);
  const query = group.query.bind(group);
  const delayed: (() => void)[] = [];
  group.query = (name, args, done) => {
    query(name, args, (result) => delayed.push(() => done(result)));
  };
  return delayed;
}

/** Counts a node's deadlock checks while a group has waiters. Each check takes `costMs` of the node's time. */
function countLooks(world: ClusterWorld, group: GroupId, costMs = 0): { count: number } {
  const { machine } = world.leader(group).group(group);
  const visitFronts = machine.inspect.visitFronts.bind(machine.inspect);
  const looks = { count: 0 };
  machine.inspect.visitFronts = (visit) => {
    looks.count += 1;
    world.clock.monotonic += costMs;
    visitFronts(visit);
  };
  return looks;
}

/** Returns a world in which the leader of group 1 runs no periodic deadlock check. */
function apart(): ClusterWorld {
  const world = ClusterWorld.ready(STEADY);
  world.pass(1_000);
  const other = world.follower(0);
  world.answered(world.leader(1).admin("PAXOS.HANDOVER", "1", String(other.id)));
  world.until("another node leads it", () => other.group(1).leads);
  world.pass(100);
  return world;
}

/** A few round trips, and less than a tick. */
const AT_ONCE_MS = 30;

/** Options that prevent leader rebalancing. */
const STEADY = { timings: { steadyMs: 60_000 } };

suite("cluster/deadlocks", (test) => {
  test("owners that wait for one another in three groups: the youngest is refused within a second", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const keys = ["0a", "1b", "2c"];
    const clients = cycle(world, keys);
    const answers = closeCircle(world, clients, keys);
    const began = world.clock.monotonic;

    world.until("a victim", () => victims(answers) > 0, 1_000);

    assert.ok(world.clock.monotonic - began < 1_000);
    const [reply] = answers[2]?.replies ?? [];
    assert.equal(reply, { kind: "error", text: "DEADLOCK o2c -> o0a -> o1b -> o2c" });
    world.pass(5_000);
    assert.is(victims(answers), 1, "exactly one");
    // With the victim out of the way the others are served, one after the other.
    clients[2]?.release("2c", "o2c");
    world.until("the next", () => /^\d+$/.test(answers[1]?.told ?? ""));
    clients[1]?.release("1b", "o1b");
    world.until("the last", () => /^\d+$/.test(answers[0]?.told ?? ""));
  });

  for (const [where, groups, group] of [
    ["the only group", 1, 0],
    ["a group whose leader does not lead group 0", 3, 1],
  ] as const) {
    test(`a cycle within ${where} is broken as soon as it forms`, () => {
      const world = groups === 1 ? ClusterWorld.ready({ groups }) : apart();
      for (let round = 0; round < 12; round += 1) {
        const keys = ["a", "b", "c"].slice(round % 2).map((key) => `${group}${key}${round}`);

        const answers = closeCircle(world, cycle(world, keys), keys);
        world.pass(AT_ONCE_MS - 20);

        const waiting = keys.slice(1).map(() => "-");
        assert.equal(
          answers.map(({ told }) => told),
          [...waiting, "DEADLOCK"],
        );
      }
    });
  }

  test("a cycle through a shared lock or a multi-key request is broken as soon as it forms", () => {
    const world = apart();
    const ask = (operation: LockAcquireOperation) => new LockClient(world.leader(0)).ask(operation);
    cycle(world, ["1a", "1c"]);
    for (const owner of ["x", "y"]) world.answered(ask(acquire("1s", owner, { mode: "shared" })));
    ask(acquire("1a", "y"));
    world.pass(20);
    const behindShared = ask(acquire("1s", "o1a"));
    world.pass(AT_ONCE_MS);
    assert.is(behindShared.told, "DEADLOCK");

    new LockClient(world.leader(0)).askAll(acquireAll(["1c", "1free"], "all"));
    world.pass(20);
    const behindWaiter = ask(acquire("1free", "o1c"));
    world.pass(AT_ONCE_MS);
    assert.is(behindWaiter.told, "DEADLOCK");
  });

  test("a cycle that forms during a deadlock search is broken right after that search", () => {
    const world = apart();
    const clients = cycle(world, ["1a", "1b", "1c", "1d"]);
    clients[0]?.ask(acquire("1b", "o1a"));
    clients[2]?.ask(acquire("1d", "o1c"));
    world.pass(20);
    const first = new LockClient(world.leader(1)).ask(acquire("1a", "o1b"));
    world.until("it looks", () => world.leader(1).group(1).machine.inspect.deadlockLook > 0);

    const second = new LockClient(world.leader(1)).ask(acquire("1c", "o1d"));
    world.pass(AT_ONCE_MS);

    assert.equal([first.told, second.told], ["DEADLOCK", "DEADLOCK"]);
  });

  test("hand-offs among owners that hold nothing else start no deadlock search", () => {
    const world = apart();
    const looks = countLooks(world, 1);
    const client = new LockClient(world.leader(0));
    for (const owner of [0, 1, 2]) client.ask(acquire("1a", `o${owner}`));
    for (let turn = 0; turn < 30; turn += 1) {
      world.answered(client.release("1a", `o${turn % 3}`));
      client.ask(acquire("1a", `o${turn % 3}`));
    }
    world.pass(20);

    assert.equal([waitersOf(world, 1), looks.count], [2, 0]);
  });

  test("early searches stay within their time budget, and the periodic search finds the rest", () => {
    const world = apart();
    const clients = cycle(world, ["1a", "1b"]);
    clients[0]?.ask(acquire("1b", "o1a"));
    world.pass(20);
    const looks = countLooks(world, 1, 4 * DEADLOCK_EARLY_CREDIT_MS);
    const nest = (owner: string): void => {
      new LockClient(world.leader(0)).ask(acquire("1a", owner));
      world.pass(10);
    };
    for (let owner = 0; owner < 20; owner += 1) nest(`x${owner}`);

    const answer = clients[1]?.ask(acquire("1a", "o1b"));
    world.pass(700);

    assert.equal([looks.count, answer?.told], [1, "DEADLOCK"]);
    world.pass(5_000);
    const before = looks.count;
    nest("later");
    assert.is(looks.count, before + 1, "the credit is earned again");
  });

  test("after its choice of a deadlock victim is superseded, a node waits for the periodic search", () => {
    const world = apart();
    const verdicts: ReplySink[] = [];
    const write: Write = interceptWrites(world.leader(1), (group, operation, sink) => {
      if (operation.kind === "lock-victim") verdicts.push(sink);
      else write(group, operation, sink);
    });
    const keys = ["1a", "1b"];
    const answers = closeCircle(world, cycle(world, keys), keys);
    world.until("a verdict", () => verdicts.length === 1);
    const looks = countLooks(world, 1);

    verdicts[0]?.resolve(0);
    new LockClient(world.leader(0)).ask(acquire("1a", "x"));
    world.pass(200);

    assert.is(looks.count, 0);
    world.until("a victim", () => victims(answers) === 1, 500);
  });

  test("two deadlocks need two victims, and a queue behind a deadlock none", () => {
    const world = ClusterWorld.ready();
    const one = ["0a", "1b"];
    const two = ["1c", "2d"];
    const answers = [
      ...closeCircle(world, cycle(world, one), one),
      ...closeCircle(world, cycle(world, two), two),
      new LockClient(world.leader(0)).ask(acquire("0a", "bystander")),
    ];

    world.pass(4_000);

    assert.is(victims(answers), 2);
    assert.is(answers[4]?.told, "-");
  });

  test("a queue of waiters behind one holder is not a deadlock", () => {
    const world = ClusterWorld.ready();
    const [holder] = cycle(world, ["0a"]);
    const answers = ["x", "y", "z"].map((owner) =>
      new LockClient(world.leader(0)).ask(acquire("0a", owner)),
    );

    world.pass(3_000);

    assert.is(victims(answers), 0);
    assert.ok(answers.every(({ told }) => told === "-"));
    assert.ok(holder !== undefined);
  });

  test("a multi-key request that includes a contended lock of its own owner is not a deadlock", () => {
    const world = ClusterWorld.ready();
    const [holder, other] = cycle(world, ["0a", "0b"]);
    const behind = new LockClient(world.leader(0)).ask(acquire("0a", "x"));
    world.pass(50);
    const answer = holder?.askAll(acquireAll(["0a", "0b"], "o0a"));
    world.pass(1_000);
    assert.is(answer?.told, "-");

    other?.release("0b", "o0b");
    world.pass(50);

    assert.is(holderOf(world, "0b"), "o0a");
    assert.is(behind.told, "-");
  });

  test("two multi-key requests that each need the other owner's lock have one victim", () => {
    const world = ClusterWorld.ready();
    const clients = cycle(world, ["0a", "0b"]);
    const answers = clients.map((client, at) => {
      const answer = client.askAll(acquireAll(["0a", "0b"], `o0${"ab"[at] ?? ""}`));
      world.pass(20);
      return answer;
    });

    world.pass(1_000);

    assert.equal(
      answers.map(({ told }) => told),
      ["-", "DEADLOCK"],
    );
  });

  test("a multi-key upgrade gets DEADLOCK if it is queued after a waiter for its shared lock", () => {
    const world = ClusterWorld.ready();
    const [, other] = cycle(world, ["0c", "0b"]);
    const holder = new LockClient(world.leader(0));
    world.answered(holder.ask(acquire("0a", "o0a", { mode: "shared" })));
    const behind = new LockClient(world.leader(0)).ask(acquire("0a", "x"));
    world.pass(50);
    const answer = holder.askAll(acquireAll(["0a", "0b"], "o0a"));
    other?.release("0b", "o0b");

    world.pass(1_000);

    assert.is(answer.told, "DEADLOCK");
    assert.is(behind.told, "-", "it waits on for a lock that will be released");
  });

  test("a queued writer gets DEADLOCK once its owner's shared grant blocks an earlier waiter", () => {
    const world = ClusterWorld.ready();
    const [holder] = cycle(world, ["0a"]);
    const asks = [
      acquire("0a", "both", { mode: "shared" }),
      acquire("0a", "x"),
      acquire("0a", "both"),
    ];
    const [reads, behind, writes] = asks.map((operation) => {
      const answer = new LockClient(world.leader(0)).ask(operation);
      world.pass(20);
      return answer;
    });
    holder?.release("0a", "o0a");

    world.pass(1_000);

    assert.match(reads?.told ?? "", /^\d+$/);
    assert.is(writes?.told, "DEADLOCK");
    assert.is(behind?.told, "-", "it waits on for a lock that will be released");
  });

  test("a cycle that disappears before it is confirmed has no victim", () => {
    let cycles = 0;
    for (let ms = 0; ms < 300; ms += 6) {
      const world = ClusterWorld.ready();
      const keys = ["1a", "2b"];
      const clients = cycle(world, keys);
      world.pass(ms);
      // The first edge disappears just as the second appears, before any check can confirm both.
      const first = clients[0]?.ask(acquire("2b", "o1a"));
      world.pass(15);
      clients[0]?.release("1a", "o1a");
      const second = clients[1]?.ask(acquire("1a", "o2b"));
      world.pass(600);

      cycles += 1;
      assert.is(first?.told, "-", `${ms} ms: it waits for who works on`);
      assert.match(second?.told ?? "", /^\d+$/);
    }
    assert.ok(cycles > 0);
  });

  test("outdated wait-for edges of a node that lags behind cause no DEADLOCK error", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    // The leader of group 0 runs the check. It is only a follower in one of the other groups.
    const looker = world.leader(0);
    const far = looker.group(1).leads ? 2 : 1;
    assert.is(looker.group(far).leads, false);
    const keys = [`${3 - far}a`, `${far}b`] as const;
    const clients = cycle(world, keys);
    const first = clients[0]?.ask(acquire(keys[1], `o${keys[0]}`));
    world.until(
      "it has heard of the wait",
      () => looker.group(far).machine.inspect.waiterCount === 1,
    );
    // Make sure that the checking node also sees the first waiter as the older one.
    world.pass(2_000);
    world.answered(looker.write(far, acquire(`${far}x`, "x", { waitMs: 0 })));
    world.pass(200);
    // From now on, the checking node receives nothing from the group in which the wait ends.
    const { paxos } = looker.group(far);
    const step = paxos.step.bind(paxos);
    paxos.step = (from, message, nowMs) => {
      if (message.kind !== "heartbeat" && message.kind !== "accept") step(from, message, nowMs);
    };
    clients[0]?.close();
    world.pass(30);
    assert.is(looker.group(far).machine.inspect.waiterCount, 1, "it does not know yet");
    const second = clients[1]?.ask(acquire(keys[0], `o${keys[1]}`));

    world.pass(500);

    assert.is(first?.told, "-");
    assert.is(second?.told, "-", "nobody waits for it");
  });

  test("a cycle is broken once when the results of queries arrive late", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    const delayed = world.nodes.flatMap((node) => [delayQueries(node, 1), delayQueries(node, 2)]);
    const keys = ["0a", "1b", "2c"];
    const answers = closeCircle(world, cycle(world, keys), keys);

    for (let round = 0; round < 20; round += 1) {
      world.pass(100);
      for (const deliver of delayed.flatMap((results) => results.splice(0))) deliver();
    }

    assert.equal(
      answers.map(({ told }) => told),
      ["-", "-", "DEADLOCK"],
    );
  });

  test("a group that answers no query does not hide the cycles of other groups", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    for (const node of world.nodes) delayQueries(node, 1);
    const one = ["0a", "1b"];
    const two = ["0d", "2e"];
    const hidden = closeCircle(world, cycle(world, one), one);
    const answers = closeCircle(world, cycle(world, two), two);

    world.until("a victim", () => victims(answers) === 1, 1_500);

    assert.is(victims(hidden), 0);
  });

  test("a lost query reply does not keep any cycle from being broken", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    const held = holdEdges(world.leader(0), 1, (asked) => asked === 0);
    const one = ["0a", "1b", "2c"];
    const two = ["0d", "2e"];
    const answersOne = closeCircle(world, cycle(world, one), one);
    const answersTwo = closeCircle(world, cycle(world, two), two);
    const began = world.clock.monotonic;

    world.until("a victim each", () => victims(answersOne) > 0 && victims(answersTwo) > 0, 2_000);

    assert.ok(world.clock.monotonic - began < 1_300, `${world.clock.monotonic - began} ms`);
    assert.is(held.length, 1);
    world.pass(3_000);
    assert.is(victims(answersOne), 1);
    assert.is(victims(answersTwo), 1);
  });

  test("a cycle is broken although a group in another cycle does not reply", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    const held = holdEdges(world.leader(0), 1, () => true);
    const silent = ["0a", "1b"];
    const other = ["0d", "2e"];
    const answersSilent = closeCircle(world, cycle(world, silent), silent);
    const answersOther = closeCircle(world, cycle(world, other), other);
    const began = world.clock.monotonic;

    world.until("a victim", () => victims(answersOther) > 0, 2_000);

    assert.ok(world.clock.monotonic - began < 1_000, `${world.clock.monotonic - began} ms`);
    world.pass(10_000);
    assert.is(victims(answersSilent), 0);
    assert.ok(held.length < 8, `asked ${held.length} times in vain`);
  });

  test("a late reply to an abandoned search causes no victim", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    const held = holdEdges(world.leader(0), 1, (asked) => asked < 2);
    const keys = ["0a", "1b", "2c"];
    const clients = cycle(world, keys);
    const answers = closeCircle(world, clients, keys);
    world.until("a look is given up, and the next one asks", () => held.length === 2, 2_000);
    // The oldest waiter leaves, which breaks the cycle.
    clients[0]?.close();
    world.pass(100);

    held[0]?.();
    world.pass(3_000);

    assert.is(victims(answers), 0);
    assert.is(answers[2]?.told, "-", "it waits for who works on");
  });

  test("no deadlock search starts while a verdict is pending on which waiter to reject", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    const verdicts: (() => void)[] = [];
    const write: Write = interceptWrites(world.leader(0), (group, operation, sink) => {
      if (operation.kind !== "lock-victim") write(group, operation, sink);
      else verdicts.push(() => write(group, operation, sink));
    });
    const keys = ["0a", "1b", "2c"];
    const answers = closeCircle(world, cycle(world, keys), keys);

    world.pass(8_000);

    assert.is(verdicts.length, 1);
    verdicts[0]?.();
    world.pass(3_000);
    assert.is(verdicts.length, 1);
    assert.is(victims(answers), 1);
  });

  test("a former leader's late verdict is ignored once the new leader has searched for deadlocks", () => {
    const world = ClusterWorld.ready(STEADY);
    world.pass(1_000);
    const before = world.leader(0);
    const keys = ["1a", "2b"];
    const clients = cycle(world, keys);
    const late: (() => void)[] = [];
    const write: Write = interceptWrites(before, (group, operation, sink) => {
      if (operation.kind !== "lock-victim") {
        write(group, operation, sink);
        return;
      }
      // The previous leader saw the other waiter as the youngest, because the groups replied at different times.
      const [victim = "", other = ""] = operation.cycle;
      const elsewhere = 3 - group;
      const { machine } = before.group(elsewhere);
      const read = { kind: "lock-edges", count: 10, waiters: [] } as const;
      const [edge] = machine.read(read, { nowMs: machine.nowMs, wallMs: 0 }) as unknown[][];
      const verdict = { ...operation, waiter: Number(edge?.[2]), cycle: [other, victim, other] };
      late.push(() => {
        write(elsewhere, verdict, sink);
      });
    });
    const answers = closeCircle(world, clients, keys);
    world.until("a verdict is on its way", () => late.length > 0, 1_000);
    const next = world.follower(0);
    before.admin("PAXOS.HANDOVER", "0", String(next.id));
    world.until("the next one leads", () => next.group(0).leads);
    world.until("a victim", () => victims(answers) > 0, 1_000);

    for (const arrive of late) arrive();
    world.pass(3_000);

    assert.is(victims(answers), 1);
  });

  test("if the leader of group 0 dies during a search, the deadlock still has exactly one victim", () => {
    for (const ms of [0, 100, 200, 230, 250, 255, 260, 270, 300]) {
      const world = ClusterWorld.ready();
      const keys = ["0a", "1b", "2c"];
      const leader = world.leader(0);
      const nodes = world.nodes.filter((node) => node !== leader);
      const clients = keys.map((key, at) => {
        const client = new LockClient(nodes[at % 2] ?? leader);
        world.answered(client.ask(acquire(key, `o${key}`)));
        return client;
      });
      const answers = closeCircle(world, clients, keys);
      world.pass(ms);

      leader.kill();
      world.until("every group is led", () => world.allLed());
      world.until("a victim", () => victims(answers) > 0, 8_000);
      world.pass(5_000);
      world.until("no group is being handed back", () => world.allLed());

      assert.is(victims(answers), 1, `killed after ${ms} ms`);
      assert.equal(
        keys.map((key) => holderOf(world, key)),
        ["o0a", "o1b", "o2c"],
      );
    }
  });
});
