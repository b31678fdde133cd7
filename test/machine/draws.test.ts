/** Random elements: all replicas pick the same ones for a log entry, while each read picks new ones. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import type { Machine } from "../../src/machine/machine.ts";
import type { CommandOperation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import { Disk, evaluation, localEntry, newMachine, Rig } from "./machine-fixture.ts";

const MEMBERS = Array.from({ length: 40 }, (_, index) => `m${index}`);

function command(line: string): CommandOperation {
  const args = line.split(" ");
  const [name = "", key = ""] = args;
  return { kind: "command", db: 0, args, keys: [key], write: !name.includes("rand") };
}

const FILL = command(`sadd s ${MEMBERS.join(" ")}`);

/** Writes that pick random elements, and a script that reads random elements. */
const DRAWS = [
  command("spop s"),
  command("spop s 2"),
  evaluation({ steps: [command("srandmember s 3"), command("spop s")], end: "done" }),
  evaluation({ steps: [command("spop s 4")], end: "aborted" }),
  command("spop s"),
];

suite("machine/draws", (test) => {
  test("replicas make the same random choices, regardless of reads and restores", () => {
    const first = newMachine();
    const asked = newMachine();
    const disk = new Disk();
    const apply = (machine: Machine, index: number, reads = 0): Reply[] => {
      const clocks = { nowMs: 1_000, wallMs: 1_700_000_000_000 };
      const entry = localEntry({ ...clocks, operations: index === 1 ? [FILL] : DRAWS });
      const read = { operation: command("srandmember s 2"), reply: null };
      const placed = Array.from({ length: reads }, (_, after) => ({ ...read, after }));
      return machine.apply(entry, index, placed);
    };
    for (const index of [1, 2]) assert.equal(apply(asked, index, index), apply(first, index));
    disk.write(first);
    const restored = disk.restore();

    const replies = apply(first, 3);

    assert.equal(apply(asked, 3, 4), replies);
    assert.equal(apply(restored, 3), replies);
    assert.is(asked.digest(), first.digest());
    assert.is(restored.digest(), first.digest());
  });

  test("each operation makes new random choices, even within one entry or millisecond", () => {
    const rig = new Rig();
    rig.apply(FILL);
    const look = evaluation({ steps: [command("srandmember s 5")], end: "done" });

    const seen = [0, 1, 2].flatMap(() => {
      const entry = localEntry({ nowMs: rig.nowMs, wallMs: rig.wallMs, operations: [look, look] });
      return rig.machine.apply(entry, rig.machine.appliedIndex + 1);
    });

    assert.is(new Set(seen.map((reply) => JSON.stringify(reply))).size, seen.length);
  });

  test("repeated SRANDMEMBER reads return every member without changing the state", () => {
    const rig = new Rig();
    rig.apply(FILL);
    const before = rig.machine.digest();

    const seen = new Set(Array.from({ length: 600 }, () => rig.read(command("srandmember s"))));

    assert.is(seen.size, MEMBERS.length);
    assert.is(rig.machine.digest(), before);
  });
});
