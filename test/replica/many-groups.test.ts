/** Tests the batching and checkpoint rules of a node that hosts many groups. */
// runner: slow
import * as assert from "uvu/assert";
import {
  CHECKPOINT_LOG_BYTES,
  CHECKPOINT_NODE_LOG_BYTES,
  VALUE_BYTES_MAX,
} from "../../src/base/limits.ts";
import {
  COMMIT_LAG_ENTRIES_MAX,
  COMMIT_LAG_ENTRY_BYTES_MAX,
  COMMIT_LAG_GROUPS_MIN,
} from "../../src/replica/batching/thresholds.ts";
import { OK } from "../../src/base/reply.ts";
import type { EventKind } from "../../src/machine/events.ts";
import type { EvalOperation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { setNx } from "./world.ts";

const GROUP = 1;

/** Heartbeats are so rare that none falls into a test by chance. */
function quietWorld(groups = COMMIT_LAG_GROUPS_MIN): ClusterWorld {
  const world = new ClusterWorld({ groups, timings: { tickMs: 1_000 } });
  world.pass(30_100);
  assert.ok(world.allLed());
  return world;
}

/** Takes locks one after the other. Returns the most committed entries that a follower had not applied. */
function takeLocks(world: ClusterWorld, count: number, owner = "owner"): number {
  let longest = 0;
  for (let index = 0; index < count; index += 1) {
    const key = `k${world.leader(GROUP).group(GROUP).machine.inspect.counts(0).keys}`;
    assert.is(world.answered(world.leader(GROUP).write(GROUP, setNx(key, owner))), OK);
    longest = Math.max(longest, followerLag(world));
  }
  return longest;
}

function followerLag(world: ClusterWorld): number {
  const applied = world.up.map((node) => node.group(GROUP).machine.appliedIndex);
  return Math.max(...applied) - Math.min(...applied);
}

suite("replica/many-groups", (test) => {
  test("a follower applies small entries in limited batches, and the rest with the next heartbeat", () => {
    const world = quietWorld();
    assert.is(takeLocks(world, 2.5 * COMMIT_LAG_ENTRIES_MAX), COMMIT_LAG_ENTRIES_MAX);
    world.until("the followers have applied everything", () => followerLag(world) === 0, 2_000);
  });

  test("with fewer groups or large entries, each proposal applies the previous entry", () => {
    assert.is(takeLocks(quietWorld(COMMIT_LAG_GROUPS_MIN - 1), 5), 1);
    assert.is(takeLocks(quietWorld(), 5, "o".repeat(COMMIT_LAG_ENTRY_BYTES_MAX)), 1);
  });

  test("a follower with a subscriber does not lag", () => {
    const world = quietWorld();
    const kinds: EventKind[] = ["released", "lock-changed", "key-changed", "notify-expired"];
    for (const kind of kinds) {
      const stops = world.nodes.map(({ core }) =>
        core.events.subscribe({ kinds: [kind] }, () => undefined),
      );
      assert.is(takeLocks(world, 5), 1, kind);
      for (const stop of stops) stop();
    }
  });

  test("followers publish a script's message at once, even if another proposal follows it", () => {
    const world = quietWorld();
    const leader = world.leader(GROUP);
    const args = ["PUBLISH", "c", "m"];
    const script = { sha: "s".repeat(40), body: "body", keys: [], args, readOnly: false };
    const publish: EvalOperation = { kind: "eval", db: 0, ...script };
    leader.core
      .group(GROUP)
      .write(publish, { resolve: () => leader.write(GROUP, setNx("k", "v")) });
    world.pass(10);
    for (const node of world.nodes) assert.equal(node.published, [["c", "m"]]);
  });

  test("a new leader has the locks that it had not applied as a follower", () => {
    const world = ClusterWorld.ready({ groups: COMMIT_LAG_GROUPS_MIN });
    world.pass(2_000);
    assert.ok(takeLocks(world, 8) > 1);
    const follower = world.follower(GROUP);
    world.leader(GROUP).kill();
    for (let index = 0; index < 8; index += 1) {
      assert.is(world.answered(follower.write(GROUP, setNx(`k${index}`, "other"))), null);
    }
  });

  test("a busy node checkpoints its longest logs when all logs together are too long", () => {
    const groups = 16;
    const world = ClusterWorld.ready({ nodes: 1, groups });
    const node = world.node(1);
    const value = "v".repeat(VALUE_BYTES_MAX - 1024);
    const write = (group: number, count: number): void => {
      for (let left = count; left > 0; left -= 1)
        world.answered(node.write(group, setNx("k", value)));
    };
    const logBytes = (): number[] => node.core.replica.groups.map((g) => g.checkpoints.logBytes);
    write(0, 1);
    for (let group = 1; group < 13; group += 1) write(group, 3);
    assert.ok(Math.max(...logBytes()) < CHECKPOINT_LOG_BYTES);
    // A request in flight keeps the node from being idle.
    node.write(15, setNx("busy", "v"));
    node.core.replica.housekeep();
    world.pass(20);
    const left = logBytes();
    assert.ok(left.reduce((sum, bytes) => sum + bytes) <= CHECKPOINT_NODE_LOG_BYTES);
    assert.is(left.slice(0, 13).filter((bytes) => bytes === 0).length, 2);
    assert.ok((left[0] ?? 0) > 0, "the shortest log is kept");
  });
});
