/** The write with which a node extends a lease while its holder's command waits. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { EXTENSION_MS } from "../../../src/machine/locks/lease-extension.ts";
import { suite } from "../../support/suite.ts";
import { Rig } from "../machine-fixture.ts";
import { commandOf } from "./command-rig.ts";

function stage(lines: string) {
  const rig = new Rig();
  const run = (text: string) => rig.apply(...text.split("; ").map((line) => commandOf(line)));
  run(lines);
  const pass = (ms: number): void => {
    rig.nowMs += ms;
    rig.apply();
  };
  const extension = (owner = "me", mostMs = Infinity) => {
    const { inspect, nowMs } = rig.machine;
    const dueMs = inspect.extensionDueMs(0, "k", [owner]) ?? Infinity;
    return dueMs < nowMs ? inspect.leaseExtension(0, "k", nowMs, mostMs) : null;
  };
  return { rig, run, pass, extension };
}

suite("machine/locks/lease-extension", (test) => {
  for (const lines of ["set k me nx px 10000", "hincrby k me 1; pexpire k 10000"]) {
    test(`only the owner's lease is extended, and only near its end: ${lines}`, () => {
      const { rig, run, pass, extension } = stage(lines);
      pass(10_000 - EXTENSION_MS.most);
      assert.is(extension(), null);
      pass(EXTENSION_MS.most - 500);
      assert.is(extension("other"), null);
      rig.apply(present(extension(), "the lease ends soon"));
      assert.is(run("pttl k"), EXTENSION_MS.most);
    });
  }

  test("an extension lasts no longer than the renewal would, and never shortens a lease", () => {
    const { rig, run, pass, extension } = stage("set k me nx px 10000");
    pass(9_500);
    assert.is(extension("me", 500), null);
    rig.apply(present(extension("me", 800), "the lease ends soon"));
    assert.is(run("pttl k"), 800);
  });

  test("a script that sets the remaining TTL again gets no extension", () => {
    const { rig, pass } = stage("set k me nx px 10000");
    pass(9_500);

    assert.is(rig.machine.inspect.leaseExtension(0, "k", rig.machine.nowMs + 0.5, 500), null);
  });

  test("a key without a lease and a counter are never extended", () => {
    for (const lines of ["set k 1 nx", "incr k; pexpire k 1000"]) {
      const { pass, extension } = stage(lines);
      pass(900);
      assert.is(extension("1"), null, lines);
    }
  });

  test("an owner whose name contains the holder's is not the holder", () => {
    const { pass, extension } = stage("set k worker-on-some-host:1 nx px 1000");
    pass(900);
    assert.is(extension("worker-on-some-host:12"), null);
  });

  test("repeated extensions add less than three leases, and less than four of the longest", () => {
    for (const leaseMs of [1, 100, 2_000, 6_000, 60_000]) {
      const { rig, run, pass, extension } = stage(`set k me nx px ${leaseMs}`);
      let addedMs = -leaseMs;
      for (;;) {
        const leftMs = Number(run("pttl k"));
        pass(leftMs);
        addedMs += leftMs;
        const operation = extension();
        if (operation === null) break;
        rig.apply(operation);
      }
      assert.ok(
        addedMs < Math.min(3 * leaseMs, 4 * EXTENSION_MS.most),
        `${addedMs} of ${leaseMs} ms`,
      );
    }
  });

  for (const lines of [
    "del k",
    "del k; set k me nx px 100",
    "set k other px 100",
    "pexpire k 100",
  ]) {
    test(`a late extension has no effect after: ${lines}`, () => {
      const { rig, run, pass, extension } = stage("set k me nx px 10000");
      pass(9_500);
      const late = present(extension(), "the lease ends soon");
      const before = run(`${lines}; pttl k`);
      rig.apply(late);
      assert.is(run("pttl k"), before);
    });
  }

  test("a second copy has no effect, and an expired lock stays expired", () => {
    const { rig, run, pass, extension } = stage("set k me nx px 10000");
    pass(9_500);
    const operation = present(extension(), "the lease ends soon");
    rig.apply(operation);
    pass(1_000);
    rig.apply(operation);
    assert.is(run("pttl k"), EXTENSION_MS.most - 1_000);
    pass(EXTENSION_MS.most - 1_100);
    const late = present(extension(), "the extension ends soon");
    pass(101);
    rig.apply(late);
    assert.is(run("exists k"), 0);
  });
});
