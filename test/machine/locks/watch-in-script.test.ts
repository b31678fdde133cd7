/** The version that LOCK.WATCH returns in a script never covers a write that the script has not seen. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import type { Machine, PlacedRead } from "../../../src/machine/machine.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { evaluation, localEntry, lock, newMachine } from "../machine-fixture.ts";

const TIME = { nowMs: 1_000, wallMs: 1_000 };
const GRANT = lock("k", "owner", 5_000);

function watch(version: number, readOnly = false): Operation {
  return { ...evaluation({ steps: [], end: "done" }), args: [String(version)], readOnly };
}

/** Returns a machine at version 1, whose scripts call LOCK.WATCH. */
function start(): Machine {
  const machine = newMachine({
    commands: machineCommands,
    scripts: {
      compile: () => null,
      run: ({ args }, host) => ({ kind: "done", reply: host.call(["LOCK.WATCH", "k", ...args]) }),
    },
  });
  machine.apply(localEntry({ ...TIME, operations: [] }), 1);
  return machine;
}

function apply(operations: Operation[]): readonly Reply[] {
  return start().apply(localEntry({ ...TIME, operations }), 2);
}

suite("machine/locks/watch-in-script", (test) => {
  test("a script gets the version before its entry", () => {
    assert.equal(apply([watch(0), GRANT])[0], [1, null]);
  });

  test("a script sees an earlier change of its own entry", () => {
    assert.match(JSON.stringify(apply([GRANT, watch(1)])[1]), "owner");
  });

  test("a read-only script gets the previous version only inside an entry", () => {
    const machine = start();
    const read: PlacedRead = { operation: watch(0, true), after: 0, reply: null };
    machine.apply(localEntry({ ...TIME, operations: [GRANT] }), 2, [read]);
    assert.equal(read.reply, [1, null]);
    assert.is((machine.read(watch(1, true), TIME) as Reply[])[0], 2);
    assert.is(machine.read(watch(2, true), TIME), null);
  });
});
