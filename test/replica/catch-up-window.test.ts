/** The applied entries that a replica keeps after a checkpoint. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { CATCH_UP_BYTES_MAX } from "../../src/base/limits.ts";
import { CatchUpWindow } from "../../src/replica/catch-up-window.ts";
import { set } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";

suite("replica/catch-up-window", (test) => {
  test("the catch-up window keeps the newest entries that fit its count and size limits", () => {
    const window = new CatchUpWindow(10);
    for (let index = 11; index <= 20; index += 1) window.applied(100);

    assert.is(window.advance({ operations: 20, bytes: 10_000 }), 10, "all of them fit");
    assert.is(window.advance({ operations: 4, bytes: 10_000 }), 16);
    assert.is(window.advance({ operations: 4, bytes: 250 }), 18);
    assert.is(window.advance({ operations: 20, bytes: 10_000 }), 18, "the cut never moves back");
    assert.is(window.advance({ operations: 0, bytes: 0 }), 20);
  });

  test("the catch-up window restarts at the log index of an installed snapshot", () => {
    const window = new CatchUpWindow(0);
    window.applied(100);

    window.restart(50);
    window.applied(100);

    assert.is(window.advance({ operations: 10, bytes: 1_000 }), 50);
    assert.is(window.advance({ operations: 0, bytes: 0 }), 51);
  });

  test("a follower catches up without a snapshot from entries that are no longer on disk", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [leader, behind] = [world.leader(0), world.follower(0)];
    const { machine } = behind.group(0);
    const value = "x".repeat(CATCH_UP_BYTES_MAX / 64);
    world.cut(behind.id);
    for (let count = 0; count < 24; count += 1) world.answered(leader.write(0, set("a", value)));
    const oldestStored = present(leader.disk.groups[0]?.log[0], "the log is not empty").index;
    assert.ok(oldestStored > machine.appliedIndex + 2);

    world.heal();

    // A snapshot would replace the machine.
    const { appliedIndex } = leader.group(0).machine;
    world.until("the follower has caught up", () => machine.appliedIndex >= appliedIndex);
  });

  test("entries that all members have applied leave memory, except those that a restart needs", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [leader, restarted] = [world.leader(0), world.follower(0)];
    const value = "x".repeat(CATCH_UP_BYTES_MAX / 64);
    const write = (count: number): void => {
      for (let done = 0; done < count; done += 1) world.answered(leader.write(0, set("a", value)));
    };
    // The follower reports its progress just before its next checkpoint is due.
    write(23);
    world.pass(2_000);
    restarted.kill();
    write(17);
    for (const node of world.up) assert.ok(node.group(0).paxos.cutIndex >= 10);

    restarted.start();

    const { machine } = restarted.group(0);
    const { appliedIndex, cutIndex } = leader.group(0).paxos;
    assert.ok(cutIndex <= machine.appliedIndex);
    world.until("the follower has caught up", () => machine.appliedIndex >= appliedIndex);
  });

  test("a member whose checkpoint hangs can restart without a snapshot", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [leader, slow] = [world.leader(0), world.follower(0)];
    slow.disk.checkpoint = () => undefined;
    const value = "x".repeat(CATCH_UP_BYTES_MAX / 64);

    for (let count = 0; count < 26; count += 1) {
      world.answered(leader.write(0, set("a", value)));
      world.pass(200);
    }

    assert.ok(leader.group(0).paxos.cutIndex <= slow.group(0).checkpoints.durableIndex);
  });
});
