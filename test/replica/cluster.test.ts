/** Three replicas: leader election, forwarding, the timing of replies, and exactly-once execution. */
import * as assert from "uvu/assert";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { errorReply, OK } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { preferredLeader } from "../../src/cluster/leaders/leadership-policy.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { encodePeerBody } from "../../src/wire/peer-codec.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import type { Answer } from "./world.ts";
import { get, setNx } from "./world.ts";

function increment(key: string): Operation {
  return { kind: "increment", db: 0, key, by: 1n };
}

function append(key: string, value: string): Operation {
  return { kind: "append", db: 0, key, value };
}

/** Returns the attempt number of each request that a node has forwarded. */
function attemptsOf({ sent }: TestNode): number[] {
  return sent.flatMap(({ messages }) =>
    messages.flatMap((message) =>
      message.kind === "forward" ? message.requests.map(() => message.attempt) : [],
    ),
  );
}

suite("replica/cluster", (test) => {
  test("what is written through one node is read at once through any other", () => {
    const world = ClusterWorld.ready();
    const writer = world.follower(0);

    assert.equal(world.answered(writer.write(0, setNx("a", "me"))), OK);

    for (const node of world.nodes) {
      assert.is(world.answered(node.read(0, get("a"))), "me", `node ${node.id}`);
    }
  });

  test("a forwarded no-op succeeds, and is not mistaken for a cancelled write", () => {
    const world = ClusterWorld.ready();

    assert.is(world.answered(world.follower(0).write(0, NO_OP)), 0);
  });

  test("the leader answers reads under its lease without asking anybody", () => {
    const world = ClusterWorld.ready({ leases: [1, 2, 3] });
    const leader = world.leader(0);
    world.until("a lease", () => leader.core.group(0).tryRead(get("a")) !== undefined);
    leader.sent.length = 0;

    const answer = leader.read(0, get("a"));

    assert.equal(answer.replies, [null], "at once");
    assert.is(leader.sent.length, 0);
  });

  test("a leader whose lease has ended asks a majority before it answers", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    world.answered(leader.write(0, setNx("a", "me")));
    world.clock.monotonic += 700;

    const answer = leader.read(0, get("a"));

    assert.equal(answer.replies, [], "not under a lease that is over");
    assert.is(world.answered(answer, 10), "me");
  });

  test("a read is not served locally if the leader lease expires while it runs", () => {
    const world = ClusterWorld.ready({ leases: [1, 2, 3] });
    const leader = world.leader(0);
    world.answered(leader.write(0, setNx("a", "me")));
    world.until("a lease", () => leader.core.group(0).tryRead(get("a")) !== undefined);
    const { machine } = leader.group(0);
    const read = machine.read.bind(machine);
    machine.read = (operation, context) => {
      const reply = read(operation, context);
      world.clock.monotonic += 700;
      return reply;
    };

    assert.is(leader.core.group(0).tryRead(get("a")), undefined);
  });

  test("a leader whose machine was suspended asks a majority, though its clock has stood still", () => {
    const world = ClusterWorld.ready({ leases: [1, 2, 3] });
    const leader = world.leader(0);
    world.answered(leader.write(0, setNx("a", "me")));
    world.until("a lease", () => leader.core.group(0).tryRead(get("a")) !== undefined);

    world.clock.suspend(60_000);
    const answer = leader.read(0, get("a"));

    assert.equal(answer.replies, [], "what others have done meanwhile is not known");
    assert.is(world.answered(answer, 10), "me");
    world.until("a lease", () => leader.core.group(0).tryRead(get("a")) !== undefined);
  });

  test("a leader that was cut off answers no read from its old state", () => {
    const world = ClusterWorld.ready();
    const old = world.leader(0);
    world.answered(old.write(0, setNx("a", "before")));
    world.cut(old.id);
    // The old leader has not noticed the election, because no time passes for it before the read.
    world.until("another leader", () => world.ledByAnother(0, old));
    const set = { ...setNx("a", "after"), when: "always" } as const;
    world.answered(world.leader(0).write(0, set));

    const answer = old.read(0, get("a"));

    world.pass(100);
    assert.equal(answer.replies, []);
    world.heal();
    assert.is(world.answered(answer), "after");
  });

  test("commands of one node keep their order through forwarding", () => {
    const world = ClusterWorld.ready();
    const writer = world.follower(0);
    const letters = "abcdefghij";

    const answers = [...letters].map((letter) => writer.write(0, append("k", letter)));
    const read = writer.readBehindWrites(0, get("k"));

    assert.is(world.answered(read), letters);
    assert.equal(
      answers.map(({ replies }) => replies[0]),
      [1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
    );
  });

  test("when the leader dies, no forwarded operation is lost or run twice", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const writer = world.follower(0);
    const answers: Answer[] = [];

    for (let round = 0; round < 60; round += 1) {
      answers.push(writer.write(0, increment("n")));
      if (round === 30) leader.kill();
      world.pass(1);
    }
    world.until("every answer", () => answers.every(({ replies }) => replies.length === 1));

    assert.equal(
      answers.map(({ replies }) => replies[0]),
      Array.from({ length: 60 }, (_, index) => index + 1),
    );
  });

  test("a disconnected client's write is not resent to the next leader, but may already have run", () => {
    const world = ClusterWorld.ready();
    const writer = world.follower(0);
    const leader = world.leader(0);
    const done = writer.write(0, increment("done"));
    world.pass(2);
    // The third node receives the entry, and the reply to the writer is lost.
    world.cut(writer.id, leader.id);
    world.until("it is done", () => world.answered(leader.read(0, get("done"))) === "1");
    assert.equal(done.replies, []);
    leader.kill();
    world.heal();
    const waits = writer.write(0, increment("waits"));
    const gone = writer.write(0, increment("gone"));
    for (const answer of [done, gone]) answer.context.isAbandoned = true;

    assert.is(world.answered(waits), 1);

    assert.is(world.answered(writer.read(0, get("gone"))), null);
    assert.match(textOf(world.answered(gone)), /^UNKNOWN .* closed the connection/);
    assert.is(world.answered(writer.read(0, get("done"))), "1");
    assert.is(world.answered(done), 1);
  });

  test("repeated link failures do not lose, duplicate or reorder writes", () => {
    const world = ClusterWorld.ready();
    const writer = world.follower(0);
    const answers: Answer[] = [];

    for (let round = 0; round < 120; round += 1) {
      answers.push(writer.write(0, increment("n")));
      if (round % 20 === 5) world.cut(writer.id);
      if (round % 20 === 12) world.heal();
      world.pass(1);
    }
    world.heal();
    world.until("every answer", () => answers.every(({ replies }) => replies.length === 1));

    assert.equal(
      answers.map(({ replies }) => replies[0]),
      Array.from({ length: 120 }, (_, index) => index + 1),
    );
  });

  test("a deposed leader forwards its pending writes once and in order", () => {
    const world = ClusterWorld.ready();
    const old = world.leader(0);
    world.answered(old.write(0, append("k", ".")));
    world.cut(old.id);
    const answers: Answer[] = [];
    for (const letter of "abcdefgh") {
      answers.push(old.write(0, append("k", letter)));
      world.pass(3);
    }
    world.until("another leader", () => world.ledByAnother(0, old) && !old.group(0).isLeader);
    for (const letter of "ijk") answers.push(old.write(0, append("k", letter)));

    world.heal();
    world.until("every answer", () => answers.every(({ replies }) => replies.length === 1));

    assert.is(world.answered(old.read(0, get("k"))), ".abcdefghijk");
  });

  test("after a failover, a later command never takes effect without the earlier one", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const writer = world.follower(0);
    const first = writer.write(0, append("k", "a"));
    // The leader has proposed the command, but its accepts are lost when the links are cut.
    world.until("it is proposed", () => leader.group(0).paxos.nextIndex > 1);
    world.cut(leader.id);
    world.pass(2);
    world.heal();

    const second = writer.write(0, append("k", "b"));
    world.pass(6);
    leader.kill();
    world.answered(first);
    world.answered(second);

    assert.is(world.answered(writer.read(0, get("k"))), "ab");
  });

  test("without a majority, a proposed write times out with UNKNOWN, and other commands with CLUSTERDOWN", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const [one, two] = world.nodes.filter((node) => node !== leader);
    one?.kill();
    two?.kill();

    const proposed = leader.write(0, setNx("a", "1"));
    world.pass(3_000);
    const late = leader.write(0, setNx("b", "1"));
    const read = leader.read(0, get("a"));

    assert.match(textOf(world.answered(proposed, 2_100)), /^UNKNOWN /);
    assert.match(textOf(world.answered(late, 3_000)), /^CLUSTERDOWN .*nothing was changed/);
    assert.match(textOf(world.answered(read, 3_000)), /^CLUSTERDOWN /);
  });

  test("a forwarded write times out with UNKNOWN, and an unsent one with CLUSTERDOWN", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const writer = world.follower(0);
    for (const node of world.nodes) if (node !== leader && node !== writer) node.kill();

    const sent = writer.write(0, setNx("a", "1"));
    world.pass(2);
    leader.kill();
    const unsent = writer.write(0, setNx("b", "1"));

    assert.match(textOf(world.answered(sent)), /^UNKNOWN /);
    assert.match(textOf(world.answered(unsent)), /^CLUSTERDOWN /);
  });

  test("a node whose release cannot apply the log receives no entries when it asks for them", () => {
    const featureLevels: Record<number, number> = {};
    const world = ClusterWorld.ready({ featureLevels });
    const node = world.node(1);
    world.answered(node.write(0, setNx("b", "owner")));
    world.pass(500);
    const isAnswered = (): boolean => {
      const body = new ByteWriter();
      encodePeerBody(body, [{ kind: "paxos", group: 0, message: { kind: "learn", from: 1 } }]);
      node.sent.length = 0;
      node.core.received(2, body.take());
      world.pass(50);
      return node.sent
        .flatMap(({ messages }) => messages)
        .some((sent) => sent.kind === "paxos" && sent.message.kind === "learned");
    };
    assert.ok(isAnswered());

    featureLevels[2] = node.group(0).machine.level - 1;

    assert.not.ok(isAnswered());
  });

  test("a duplicate rejection does not fail a write whose first copy may still run", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const leader = world.leader(0);
    const writer = world.follower(0);
    for (const node of world.nodes) if (node !== leader) node.disk.stuck = true;
    // The leader has the first copy but cannot commit it. The link breaks, and a second copy is sent.
    const write = writer.write(0, setNx("a", "1"));
    world.pass(2);
    world.cut(leader.id, writer.id);
    world.heal();
    world.until("it is sent again", () => attemptsOf(writer).includes(2));
    const refused = {
      kind: "forwarded",
      group: 0,
      boot: writer.boot,
      sequence: 1,
      attempt: 2,
      outcome: "refused",
      replies: [errorReply("TRYAGAIN too much; nothing was changed")],
      leader: leader.id,
    } as const;
    const body = new ByteWriter();
    encodePeerBody(body, [refused, refused]);

    writer.core.received(leader.id, body.take());

    assert.equal(write.replies, [], "the first copy may still be executed");
    for (const node of world.nodes) node.disk.release();
    assert.equal(world.answered(write), OK);
  });

  test("a restarted node recovers all of its data and serves requests", () => {
    const world = ClusterWorld.ready();
    world.answered(world.leader(0).write(0, setNx("a", "me")));
    for (const node of world.nodes) node.kill();
    world.pass(100);

    for (const node of world.nodes) node.start();

    assert.is(world.answered(world.node(2).read(0, get("a"))), "me");
  });

  test("the leader's log entries make a key expire on every node", () => {
    const world = ClusterWorld.ready();
    world.answered(world.follower(0).write(0, setNx("a", "me", 300)));

    world.pass(1_000);

    for (const node of world.nodes) assert.is(node.group(0).machine.inspect.counts(0).keys, 0);
  });

  test("all replicas have the same state", () => {
    const world = ClusterWorld.ready();
    for (let index = 0; index < 50; index += 1) {
      const node = world.nodes[index % 3];
      node?.write(index % world.groupCount, setNx(`k${index}`, "v", 60_000));
      world.pass(1);
    }
    world.pass(2_000);

    for (let group = 0; group < world.groupCount; group += 1) {
      const digests = world.nodes.map((node) => node.group(group).machine.digest());
      assert.is(new Set(digests).size, 1, `group ${group}`);
    }
  });
});

suite("replica/leadership", (test) => {
  test("leadership moves to each group's preferred node, and stays there", () => {
    const world = ClusterWorld.ready({ groups: 6 });

    const isSo = (): boolean =>
      [0, 1, 2, 3, 4, 5].every(
        (id) =>
          world.allLed() && preferredLeader(world.leader(id).group(id)) === world.leader(id).id,
      );
    world.until("every group is where it belongs", isSo, 30_000);
    world.pass(100);
    const before = world.nodes.map((node) => node.events.length);
    world.pass(30_000);

    assert.ok(isSo());
    assert.equal(
      world.nodes.map((node) => node.events.length),
      before,
    );
  });

  test("leadership does not return immediately to a node that has just transferred it", () => {
    const world = ClusterWorld.ready({ timings: { steadyMs: 2_000 } });
    const preferred = world.node(preferredLeader(world.leader(0).group(0)));
    world.until("group 0 is where it belongs", () => preferred.group(0).leads, 30_000);
    world.pass(5_000);
    const other = world.follower(0);

    assert.ok(preferred.group(0).handOver(other.id));
    preferred.core.wake(0);
    world.until("the other node leads", () => other.leads(0));
    const atMs = world.clock.monotonic;
    world.until("group 0 is back", () => preferred.group(0).leads, 10_000);

    assert.ok(world.clock.monotonic - atMs >= 2_000, `${world.clock.monotonic - atMs} ms`);
  });

  test("a handover moves the lead without a refusal or a long pause", () => {
    const world = ClusterWorld.ready();
    const old = world.leader(0);
    const next = world.follower(0);
    world.pass(500);

    const asked = old.admin("PAXOS.HANDOVER", "0", String(next.id));
    const startMs = world.clock.monotonic;
    const answer = old.write(0, setNx("a", "me"));

    assert.equal(world.answered(answer, 200), OK);
    assert.ok(world.clock.monotonic - startMs < 100);
    assert.equal(world.answered(asked, 200), OK);
    assert.is(world.leader(0), next);
  });

  /** Runs until `passes` returns true. Returns the longest time, in ms, for which group 0 had no leader. */
  function longestWithoutLeader(world: ClusterWorld, passes: () => boolean): number {
    let longestMs = 0;
    let ledMs = world.clock.monotonic;
    world.until("it has passed", () => {
      const nowMs = world.clock.monotonic;
      if (world.up.some((node) => node.group(0).leads)) ledMs = nowMs;
      longestMs = Math.max(longestMs, nowMs - ledMs);
      return passes();
    });
    return longestMs;
  }

  test("a planned leader change in an idle group does not prolong a lease", () => {
    for (const way of ["operator", "stop"]) {
      const world = ClusterWorld.ready({ groups: 1 });
      world.pass(1_000);
      const old = world.leader(0);
      assert.equal(world.answered(old.write(0, setNx("a", "me", 3_000))), OK);
      const startMs = world.clock.monotonic;
      world.pass(2_800);

      if (way === "operator") old.admin("PAXOS.HANDOVER", "0", String(world.follower(0).id));
      else old.core.stop(() => undefined);
      world.until("another node leads", () =>
        world.up.some((node) => node !== old && node.group(0).leads),
      );
      const next = world.leader(0);
      world.until("it has ended", () => world.answered(next.read(0, get("a"))) === null);

      const lastedMs = world.clock.monotonic - startMs;
      assert.ok(lastedMs >= 3_000 && lastedMs < 3_150, `${way}: ${lastedMs} ms`);
    }
  });

  test("a leadership transfer to a just-started node waits until that node is ready to lead", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.pass(1_000);
    const old = world.leader(0);
    const next = world.follower(0);
    next.kill();
    next.start();
    world.pass(10);

    const asked = old.admin("PAXOS.HANDOVER", "0", String(next.id));
    const pauseMs = longestWithoutLeader(world, () => asked.replies.length > 0);

    assert.equal(asked.replies, [OK]);
    assert.is(world.leader(0), next);
    assert.ok(pauseMs < 50, `${pauseMs} ms without a leader`);
  });

  test("a stopping node avoids a just-restarted node as its successor", () => {
    for (const which of [0, 1]) {
      const world = ClusterWorld.ready({ groups: 1 });
      world.pass(1_000);
      const old = world.leader(0);
      const others = world.nodes.filter((node) => node !== old);
      const [restarted, other] = which === 0 ? others : others.reverse();
      assert.ok(restarted !== undefined && other !== undefined);
      restarted.kill();
      restarted.start();
      world.pass(10);

      let isStopped = false;
      old.core.stop(() => {
        isStopped = true;
      });
      const pauseMs = longestWithoutLeader(world, () => isStopped);

      assert.is(world.leader(0), other);
      assert.ok(pauseMs < 50, `${pauseMs} ms without a leader`);
    }
  });

  test("any node accepts PAXOS.HANDOVER, and an impossible transfer is rejected", () => {
    const world = ClusterWorld.ready();
    world.pass(500);
    const follower = world.follower(0);

    assert.equal(
      world.answered(follower.admin("paxos.handover", "0", String(follower.id)), 500),
      OK,
    );
    assert.match(
      textOf(world.answered(follower.admin("paxos.handover", "0", "9"))),
      /^ERR node 9 is not a member of group 0/,
    );
    const dead = world.nodes.find((node) => node !== follower && !node.group(0).isLeader);
    dead?.kill();
    world.pass(1_000);
    const reply = world.answered(follower.admin("paxos.handover", "0", String(dead?.id)));
    assert.match(textOf(reply), /^ERR node \d cannot take over group 0 now/);
  });

  test("a node that stops hands over first, and what is in flight is answered", () => {
    const world = ClusterWorld.ready();
    world.pass(500);
    const leader = world.leader(0);
    const other = world.follower(0);
    const answers: Answer[] = [];
    let stopped: string | null = null;
    let writes = 0;
    let longestMs = 0;

    for (let round = 0; round < 300; round += 1) {
      const answer = other.write(0, increment("n"));
      answers.push(answer);
      if (round === 50) {
        answers.push(leader.write(0, increment("n")));
        leader.core.stop((failure) => {
          stopped = failure?.message ?? "well";
          writes = leader.disk.writes;
        });
      }
      const startMs = world.clock.monotonic;
      world.answered(answer, 1_000);
      longestMs = Math.max(longestMs, world.clock.monotonic - startMs);
    }

    world.until("it has stopped", () => stopped !== null, 1_000);
    assert.is(stopped, "well");
    assert.is(leader.disk.writes, writes, "its storage may be closed");
    assert.is(answers.filter(({ replies }) => typeof replies[0] === "number").length, 301);
    assert.ok(longestMs <= 200, `${longestMs} ms`);
  });

  test("a node shuts down promptly under load, and accepts no leadership meanwhile", () => {
    const world = ClusterWorld.ready();
    world.pass(500);
    const leader = world.leader(0);
    const other = world.follower(0);
    let stoppedMs = 0;
    const beganMs = world.clock.monotonic;
    leader.core.stop(() => {
      stoppedMs = world.clock.monotonic;
    });

    for (let round = 0; round < 4_000 && stoppedMs === 0; round += 1) {
      for (let group = 0; group < world.groupCount; group += 1) other.write(group, increment("n"));
      world.pass(1);
    }

    assert.ok(stoppedMs > 0, "it has not stopped");
    assert.ok(stoppedMs - beganMs < 500, `${stoppedMs - beganMs} ms`);
  });

  test("the last node to stop does not wait for a majority that is gone", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    world.answered(leader.write(0, setNx("a", "me", 3_600_000)));
    for (const node of world.nodes) if (node !== leader) node.kill();
    world.pass(100);
    const answer = leader.write(0, increment("n"));
    let stopped = false;

    leader.core.stop(() => {
      stopped = true;
    });

    world.until("it has stopped", () => stopped, 6_000);
    assert.match(textOf(world.answered(answer)), /^UNKNOWN /);
  });

  test("a node with a failing disk gives up leadership until the disk recovers", () => {
    const world = ClusterWorld.ready({ timings: { steadyMs: 1_000 } });
    const sick = world.node(1);
    world.until("node 1 leads group 0", () => sick.group(0).leads, 30_000);

    sick.disk.failing = "no space";
    const answer = sick.write(0, setNx("a", "me"));

    assert.equal(world.answered(answer, 3_000), OK, "others have taken it");
    world.pass(1_000);
    const other = world.leader(0);
    const events = other.events.length;
    world.pass(10_000);
    assert.is(other.events.length, events, "the others keep what they have");
    for (const group of sick.core.replica.groups) assert.is(group.isLeader, false);
    sick.disk.failing = null;
    world.until("it gets group 0 back", () => sick.group(0).leads, 20_000);
    assert.is(world.answered(sick.read(0, get("a"))), "me");
  });

  test("a leader whose disk hangs is replaced", () => {
    const world = ClusterWorld.ready();
    const sick = world.node(1);
    world.until("node 1 leads group 0", () => sick.group(0).leads, 30_000);
    sick.disk.stuck = true;

    world.answered(sick.write(0, setNx("a", "me")), 5_000);
    world.until("another leads", () => world.ledByAnother(0, sick), 10_000);
    sick.disk.release();

    assert.is(world.answered(sick.read(0, get("a"))), "me");
  });

  test("a follower with a failing disk delays no writes, buffers few entries, and catches up later", () => {
    const world = ClusterWorld.ready();
    const sick = world.follower(0);
    sick.disk.failing = "no space";
    const leader = world.leader(0);

    for (let index = 0; index < 200; index += 1) {
      assert.equal(world.answered(leader.write(0, setNx(`k${index}`, "me")), 100), OK);
    }
    assert.ok(sick.group(0).paxos.nextIndex < 20, "what the disk does not take is not held");
    sick.disk.failing = null;

    world.until("it has caught up", () => sick.group(0).machine.inspect.counts(0).keys === 200);
  });

  test("a follower acknowledges a proposal only once it is on disk", () => {
    const world = ClusterWorld.ready();
    world.pass(1_000);
    const leader = world.leader(0);
    const slow = world.follower(0);
    slow.disk.stuck = true;
    slow.sent.length = 0;

    world.answered(leader.write(0, setNx("a", "me")));
    world.pass(50);

    const said = (): number =>
      slow.sent
        .flatMap(({ messages }) => messages)
        .filter((message) => message.kind === "paxos" && message.message.kind === "accepted")
        .length;
    assert.is(said(), 0);
    slow.disk.release();
    world.pass(2);
    assert.is(said(), 1);
  });
});

suite("replica/cluster: scripts", (test) => {
  test("a follower has applied SCRIPT LOAD and FLUSH when its client is answered", () => {
    const world = ClusterWorld.ready();
    const [node, sha] = [world.follower(0), "a".repeat(40)];

    world.answered(node.write(0, { kind: "script-load", sha, body: "body" }));
    assert.is(node.core.scripts.body(sha), "body");
    world.answered(node.write(0, { kind: "script-flush" }));
    assert.is(node.core.scripts.body(sha), null);
  });

  test("SCRIPT EXISTS on a lagging follower reports the leader's scripts", () => {
    const world = ClusterWorld.ready();
    const [leader, behind, sha] = [world.leader(0), world.follower(0), "a".repeat(40)];
    const known = { kind: "script-exists", shas: [sha, "other"] } as const;

    world.cut(behind.id);
    world.answered(leader.write(0, { kind: "script-load", sha, body: "body" }));
    const answer = behind.read(0, known);
    assert.is(behind.core.scripts.body(sha), null);
    world.heal();
    assert.equal(world.answered(answer), [1, 0]);
  });
});
