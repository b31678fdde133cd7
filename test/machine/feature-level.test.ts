/** How the feature level of a state machine is raised and persisted. */
import * as assert from "uvu/assert";
import { FEATURE_LEVEL, FEATURES, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { suite } from "../support/suite.ts";
import { Disk, localEntry, newMachine, Rig, set } from "./machine-fixture.ts";

const CLOCKS = { nowMs: 1, wallMs: 1 } as const;

suite("machine/feature-level", (test) => {
  test("every feature level since the least one has a feature", () => {
    const levels = new Set<number>(Object.values(FEATURES));

    for (let level = LEAST_FEATURE_LEVEL + 1; level <= FEATURE_LEVEL; level += 1)
      assert.ok(levels.has(level));
  });

  test("the state keeps the highest feature level that an entry has named", () => {
    const machine = newMachine({ featureLevel: 27 });

    const levels = [17, 1, 0, 27, 23].map((level, index) => {
      machine.apply(localEntry({ level, ...CLOCKS, operations: [] }), index + 1);
      return machine.level;
    });

    assert.equal(levels, [17, 17, 17, 27, 27]);
  });

  test("an entry of a feature level that the node does not know ends the process", () => {
    const machine = newMachine({ featureLevel: 27 });

    assert.throws(
      () => machine.apply(localEntry({ level: 28, ...CLOCKS, operations: [] }), 1),
      /an entry has feature level 28, .* up to 27; start the newest release/,
    );
  });

  test("an entry that is skipped for a missing predecessor does not raise the feature level", () => {
    const machine = newMachine();
    const proposal = { node: 1, boot: 1, number: 9, after: 8 };

    machine.apply({ ...localEntry({ level: 17, ...CLOCKS, operations: [] }), proposal }, 1);

    assert.is(machine.level, 0);
  });

  test("scripts are parsed according to the state's feature level", () => {
    const seen: number[] = [];
    const rig = new Rig({
      ...{ level: 25, featureLevel: 25 },
      scripts: {
        compile: () => null,
        run: (_run, host) => ({ kind: "done", reply: host.call(["x"]) }),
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

    assert.equal(seen, [25]);
  });

  test("the feature level is in the digest, and a checkpoint keeps it", () => {
    const digests = [17, 18, 27].map((level) => {
      const rig = new Rig({ level, featureLevel: 27 });
      rig.apply(set("k", "v"));
      const disk = new Disk();
      disk.write(rig.machine);

      const restored = disk.restore({ featureLevel: 27 });

      assert.is(restored.level, level);
      assert.is(restored.digest(), rig.machine.digest());
      return rig.machine.digest();
    });

    assert.is(new Set(digests).size, digests.length);
  });
});
