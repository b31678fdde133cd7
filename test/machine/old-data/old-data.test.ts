/** What older feature levels have left in a state keeps its effect after the upgrade. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { TAKEN } from "../../../src/machine/moves/move-steps.ts";
import { UNDO } from "../../../src/machine/locks/cancel.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { Cluster } from "../../commands/tenant-fixture.ts";
import { suite } from "../../support/suite.ts";
import { upgraded } from "../frozen-rig.ts";
import { commandOf, CommandRig } from "../locks/command-rig.ts";
import { NamedWait } from "../receipts/named-wait.ts";

const QUORUM_OF_TWO = { level: 16, redlockQuorum: 2 };

/** Port 0 is the main port. */
function at(rig: CommandRig, ports: readonly number[], line: string): Reply[] {
  return ports.map((port) => rig.apply(commandOf(line, port === 0 ? 0 : redlockDatabase(port))));
}

suite("machine/old-data", (test) => {
  test("a tenant's debt no longer throttles it, but stays in the state that replicas compare", () => {
    const node = upgraded(new Cluster(), { level: 13 }, (old) => {
      old.run(["EVAL", "while true do end", "0"], old.tenant("loud", "RATE 1"));
    });

    assert.is(
      node.run(["EVAL", "for i = 1, 25000 do end return 1", "0"], node.login("loud-user")),
      1,
    );
    assert.is(node.machine.checkpoints.take().meta.tenantDebts?.length, 1);
  });

  for (const how of ["upgrade", "move"]) {
    test(`a vote below the former quorum becomes a lock at the ${how}`, () => {
      const rig = new CommandRig(1);
      const source = upgraded(new CommandRig(0), QUORUM_OF_TWO, (old) => {
        at(old, [1], "set k alice nx px 1000");
        at(old, [1, 2, 3], "set full bob px 1000");
        if (how === "move") old.leave(rig);
      });
      if (how === "move") assert.is(rig.enter(source), TAKEN);
      const owner = how === "move" ? rig : source;

      assert.equal(owner.holders("k", "owner"), ["alice"]);
      assert.equal(at(owner, [2, 0], "set k carol nx px 1000"), [null, null]);
      assert.equal(owner.holders("full", "owner"), ["bob"]);
      at(owner, [1, 2, 3], "del full");
      assert.equal(owner.holders("full", "owner"), []);
    });
  }

  test("two holders from before the upgrade both exclude a third", () => {
    const rig = upgraded(new CommandRig(0), QUORUM_OF_TWO, (old) => {
      at(old, [1], "set k alice nx px 1000");
      at(old, [0], "set k bob nx px 1000");
    });

    assert.equal(at(rig, [1, 0], "pexpire k 1000"), [1, 1]);
    assert.equal(at(rig, [0], "delex k ifeq bob"), [1]);
    assert.equal(at(rig, [0, 2], "set k carol nx px 1000"), [null, null]);
  });

  test("the end of a stream leaves a pop without an undo record to its node, which can put the element back", () => {
    const wait = NamedWait.pop("a", ["jobs"]);
    const rig = upgraded(new CommandRig(0), { level: 16 }, (old) => void wait.send(old, 1));
    rig.run("rpush jobs x y");
    wait.end(rig, 1);

    assert.is(wait.undo(rig, 1), UNDO.nothingLeft);
    assert.equal(rig.run("lpop jobs 9"), ["x", "y"]);
  });
});
