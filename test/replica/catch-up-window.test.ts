/** The applied entries that a replica keeps after a checkpoint. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { CATCH_UP_BYTES_MAX } from "../../src/base/limits.ts";
import { set } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";

suite("replica/catch-up-window", (test) => {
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
});
