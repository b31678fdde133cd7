/** An exclusive lock that was bound to two sessions keeps its row when its owner takes it again without BIND. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { Disk } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";

function groupWithUnboundLock(): Group {
  const group = new Group(0);
  for (const session of ["one", "two"]) group.acquire("k", "a", { bind: true, session });
  group.acquire("k", "a", { session: "three" });
  return group;
}

suite("machine/locks/unbound-lock", (test) => {
  test("a lock that was bound and then unbound is restored unchanged from a checkpoint", () => {
    const { machine, options } = groupWithUnboundLock();
    const disk = new Disk();
    disk.write(machine);

    const restored = disk.restore(options);

    assert.equal(
      [restored.digest(), restored.inspect.stateBytes],
      [machine.digest(), machine.inspect.stateBytes],
    );
  });

  test("a lock that was bound and then unbound can move, and its release leaves no state", () => {
    const [from, to] = [groupWithUnboundLock(), new Group(1)];

    from.move(to);

    assert.is(to.who("k"), "a < ");
    assert.is(to.release("k", "a"), 1);
    assert.equal([from.machine.inspect.stateBytes, to.machine.inspect.stateBytes], [0, 0]);
  });
});
