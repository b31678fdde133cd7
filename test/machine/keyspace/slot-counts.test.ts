/** The key counts by hash slot follow every change of a database, including changes that are rolled back. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import { isInRange } from "../../../src/base/slots/hash-slot.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { SlotCounts } from "../../../src/machine/keyspace/slot-counts.ts";
import { CommandRig } from "../../commands/command-rig.ts";
import { suite } from "../../support/suite.ts";

const KEYS = ["a", "b", "c", "d", "e", "f"];
const RANGE = { first: 3_000, last: 12_000 };

const key = fc.constantFrom(...KEYS);
const command = fc.oneof(
  key.map((name) => ["SET", name, "v"]),
  key.map((name) => ["SET", name, "v", "PX", "60000"]),
  key.map((name) => ["PEXPIRE", name, "90000"]),
  key.map((name) => ["PERSIST", name]),
  key.map((name) => ["DEL", name]),
  fc.tuple(key, key).map((names) => ["RENAME", ...names]),
);

suite("machine/slot-counts", (test) => {
  test("the counts and a random key of a slot range agree with the keys that exist", () => {
    const step = fc.record({ command, isRolledBack: fc.boolean(), position: fc.nat() });
    const steps = fc.array(step, { maxLength: 30, size: "max" });
    const property = fc.property(steps, fc.nat(5), (all, firstChecked) => {
      const rig = new CommandRig({ commands: machineCommands });
      for (const [index, { command: args, isRolledBack, position }] of all.entries()) {
        if (isRolledBack) rig.runInVain(args);
        else rig.run(...args);
        // The counts are built on first use, from the keys that exist by then.
        if (index < firstChecked) continue;
        const inRange = KEYS.filter((name) => isInRange(name, RANGE));
        const existing = inRange.filter((name) => rig.run("EXISTS", name) === 1);
        const withDeadline = existing.filter((name) => rig.run("PTTL", name) !== -1).length;
        const keys = rig.machine.inspect.keysBySlot(0);
        assert.equal(keys.countsIn(RANGE), { keys: existing.length, withDeadline });
        const found = keys.keyIn(RANGE, position);
        assert.ok(found === null ? existing.length === 0 : existing.includes(found));
      }
    });
    fc.assert(property);
  });

  test("the counts of a small database take little memory", () => {
    const usedBytes = (): number => {
      const { arrayBuffers, heapUsed } = process.memoryUsage();
      return arrayBuffers + heapUsed;
    };
    const before = usedBytes();
    // As with 200 tenants in 16 groups.
    const all = Array.from({ length: 3_200 }, () => new SlotCounts());
    for (const counts of all) counts.add("a", 1, 1);
    assert.ok(usedBytes() - before < all.length * 10_000);
  });
});
