/** The sum over a cluster, in virtual time. */
import * as assert from "uvu/assert";
import { OK } from "../../src/base/reply.ts";
import type { LockReport } from "../../src/statistics/contended-lock.ts";
import type { ClusterStatistics } from "../../src/statistics/report.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { Answer, setNx } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

let keys = 0;

function lock(node: TestNode, group: number): Answer {
  keys += 1;
  return node.write(group, setNx(`job:${keys}`, "owner", 3_600_000));
}

function ask(world: ClusterWorld, node: TestNode, shape: (all: ClusterStatistics) => string) {
  const answer = new Answer();
  const done = answer.resolve.bind(answer);
  node.core.lockStatistics.query({ databases: new Set([0]), shape, done });
  return textOf(world.answered(answer));
}

/** Returns the grants and the missing nodes. */
function summary({ rows, missingNodes }: ClusterStatistics): string {
  return `${rows.map(({ recent }) => recent.grants).join()} without [${missingNodes.join()}]`;
}

suite("statistics/cluster", (test) => {
  test("each grant counts once over replicas, groups, resends and leader changes", () => {
    const world = ClusterWorld.ready({ groups: 2 });
    const answers: Answer[] = [];
    for (let delayMs = 0; delayMs < 6; delayMs += 1) {
      const [leader, follower] = [world.leader(0), world.follower(0)];
      for (const node of world.up) answers.push(lock(node, 0), lock(node, 1));
      world.pass(delayMs);
      if (delayMs % 2 === 0) world.cut(leader.id, follower.id);
      else leader.group(0).handOver(follower.id);
      world.pass(100);
      world.heal();
      world.pass(2_000);
    }

    for (const answer of answers) assert.is(textOf(world.answered(answer)), textOf(OK));
    for (const node of world.up) assert.match(ask(world, node, summary), "36 without []");
  });

  test("a node that is down or frozen is named, and a restart does not count its log again", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [leader, follower] = [world.leader(0), world.follower(0)];
    world.answered(lock(leader, 0));
    follower.freeze();
    assert.match(ask(world, leader, summary), `1 without [${follower.id}]`);
    follower.thaw();
    follower.kill();
    assert.match(ask(world, leader, summary), `1 without [${follower.id}]`);
    follower.start();
    world.pass(2_000);

    assert.match(ask(world, follower, summary), "1 without []");
  });

  test("the leader judges a hold by the counts and the connections of other nodes", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [former, leader] = [world.leader(0), world.follower(0)];
    for (let id = 0; id < 30; id += 1) {
      world.answered(former.write(0, setNx(`job:${id}`, "owner")));
      world.answered(former.write(0, { kind: "delete", db: 0, keys: [`job:${id}`] }));
    }
    world.answered(former.write(0, setNx("job:1", "holder", 3_600_000)));
    former.group(0).handOver(leader.id);
    const report = (): LockReport | null => {
      const answer = new Answer();
      const done = (found: LockReport | null): void => answer.resolve(JSON.stringify(found));
      former.core.lockStatistics.queryLock({ db: 0, key: "job:1" }, done);
      return JSON.parse(world.answered(answer) as string) as LockReport | null;
    };
    for (let second = 0; second < 50; second += 1) {
      world.pass(1_000);
      world.answered(former.write(0, setNx("job:1", "poller")));
    }
    assert.is(world.leader(0), leader);
    const warnings = leader.core.lockCollector?.contended.all().map(({ warning }) => warning);
    assert.equal([warnings, report()?.holder?.closedAgoMs], [["stuck"], null]);

    former.core.lockStatistics.watch.connectionOf = () => 20_000;
    assert.is(report()?.holder?.closedAgoMs, 20_000);
    // An agent has switched the connection.
    leader.core.lockStatistics.watch.connectionOf = () => "open";
    assert.is(report()?.holder?.closedAgoMs, null);
  });

  test("a node reports nothing of a database whose new tenant it does not know yet", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    world.answered(lock(leader, 0));

    assert.match(textOf(leader.core.lockStatistics.report("0:")), "job:*");
    assert.is(leader.core.lockStatistics.report("0:1.7"), "[]");
  });

  test("a bug in one query fails only that query", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const failure = ask(world, world.node(1), () => {
      throw new Error("planted");
    });

    assert.match(failure, "internal error in the lock statistics");
    assert.match(ask(world, world.node(1), summary), "without []");
  });
});
