/** How the feature level of a state machine is raised and persisted. */
import * as assert from "uvu/assert";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import { suite } from "../support/suite.ts";
import { Disk, localEntry, newMachine, Rig, set } from "./machine-fixture.ts";

const CLOCKS = { nowMs: 1, wallMs: 1 } as const;

suite("machine/feature-level", (test) => {
  test("feature levels are consecutive, starting at 1", () => {
    const levels = new Set<number>(Object.values(FEATURES));

    assert.is(levels.size, FEATURE_LEVEL);
    for (let level = 1; level <= FEATURE_LEVEL; level += 1) assert.ok(levels.has(level));
  });

  test("the state keeps the highest feature level that an entry has named", () => {
    const machine = newMachine({ featureLevel: 7 });

    const levels = [0, 1, 0, 7, 3].map((level, index) => {
      machine.apply(localEntry({ level, ...CLOCKS, operations: [] }), index + 1);
      return machine.level;
    });

    assert.equal(levels, [0, 1, 1, 7, 7]);
  });

  test("an entry of a feature level that the node does not know ends the process", () => {
    const machine = newMachine({ featureLevel: 7 });

    assert.throws(
      () => machine.apply(localEntry({ level: 8, ...CLOCKS, operations: [] }), 1),
      /an entry has feature level 8, .* up to 7; start the newest release/,
    );
  });

  test("an entry that is skipped for a missing predecessor does not raise the feature level", () => {
    const machine = newMachine();
    const proposal = { node: 1, boot: 1, number: 9, after: 8 };

    machine.apply({ ...localEntry({ level: 7, ...CLOCKS, operations: [] }), proposal }, 1);

    assert.is(machine.level, 0);
  });

  test("scripts are compiled, parsed and run according to the state's feature level", () => {
    const seen: number[] = [];
    const rig = new Rig({
      ...{ level: 5, featureLevel: 5 },
      scripts: {
        compile: (_sha, _body, level) => {
          seen.push(level);
          return null;
        },
        run: ({ level }, host) => {
          seen.push(level);
          return { kind: "done", reply: host.call(["x"]) };
        },
      },
      commands: {
        execute: () => null,
        parse: (_args, _db, level) => {
          seen.push(level);
          return { kind: "reply", reply: 1 };
        },
      },
    });

    rig.evaluate([]);

    assert.equal(seen, [5, 5, 5]);
  });

  test("the feature level is in the digest, and a checkpoint keeps it", () => {
    const digests = [0, 1, 7].map((level) => {
      const rig = new Rig({ level, featureLevel: 7 });
      rig.apply(set("k", "v"));
      const disk = new Disk();
      disk.write(rig.machine);

      const restored = disk.restore({ featureLevel: 7 });

      assert.is(restored.level, level);
      assert.is(restored.digest(), rig.machine.digest());
      return rig.machine.digest();
    });

    assert.is(new Set(digests).size, digests.length);
  });
});
