/** Lists with more elements than one command is allowed to scan. */
import * as assert from "uvu/assert";
import {
  CHECKPOINT_ROWS,
  LIST_ELEMENTS_MAX,
  LIST_SCANNED_MAX,
  VALUE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import {
  LIST_SCAN_TOO_LONG,
  LIST_TOO_LONG,
  SECOND_LONG_LIST,
} from "../../../src/machine/error-replies.ts";
import { Disk } from "../../machine/machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { CommandRig } from "../command-rig.ts";
import { textOf } from "../fakes.ts";

const PUSHED_AT_ONCE = 10_000;

/** Returns a rig whose list `l` contains `size` copies of the element. */
function withList(size: number, element = "xxx", rig = new CommandRig()): CommandRig {
  for (let left = size; left > 0; left -= PUSHED_AT_ONCE) {
    rig.run("rpush", "l", ...Array<string>(Math.min(left, PUSHED_AT_ONCE)).fill(element));
  }
  assert.is(rig.run("llen", "l"), size);
  return rig;
}

suite(
  "commands/long-lists",
  (test) => {
    test("a list's element count and total size are limited", () => {
      const rig = withList(LIST_ELEMENTS_MAX - 1);
      assert.is(rig.run("lpush", "l", "a", "b"), LIST_TOO_LONG);
      assert.is(rig.run("lpush", "l", "a"), LIST_ELEMENTS_MAX);
      const wide = withList(2, "x".repeat(VALUE_BYTES_MAX / 2));
      assert.match(String(textOf(wide.run("lpush", "l", "a"))), /^LIMIT a list of 1048577 bytes/);
    });

    test("a database has at most one long list, also after renames, rollbacks and restores", () => {
      const rig = withList(LIST_SCANNED_MAX + 1);
      rig.run("rename", "l", "first");
      withList(LIST_SCANNED_MAX, "xxx", rig);
      assert.is(rig.run("lpush", "l", "a"), SECOND_LONG_LIST);
      rig.runInVain(["lpop", "first"], ["del", "first"], ["lpush", "l", "a"]);
      assert.is(rig.run("lpush", "l", "a"), SECOND_LONG_LIST);
      const disk = new Disk();
      disk.write(rig.machine);
      const restored = Object.assign(new CommandRig(), { machine: disk.restore() });
      assert.is(restored.run("lpush", "l", "a"), SECOND_LONG_LIST);
      rig.run("lpop", "first");
      assert.is(rig.run("lpush", "l", "a"), LIST_SCANNED_MAX + 1);
    });

    test("a script goes on writing after it has deleted a long list", () => {
      assert.equal(withList(LIST_ELEMENTS_MAX).runAll(["del", "l"], ["incr", "done"]), [1, 1]);
    });

    test("commands that scan a whole list are rejected while the list is long", () => {
      const rig = withList(LIST_SCANNED_MAX + 1);
      const scans = ["lrange l 0 -1", "lpos l a", "lrem l 0 a", "linsert l after a b", "copy l m"];
      const refused = () =>
        scans.filter((line) => rig.run(...line.split(" ")) === LIST_SCAN_TOO_LONG);
      assert.equal(refused(), scans);
      assert.equal(rig.run("lrange", "l", "-2", "999999"), ["xxx", "xxx"]);
      assert.is(rig.run("rpop", "l"), "xxx");
      assert.equal(refused(), []);
    });

    test("changing a long list triggers no checkpoint, and the next checkpoint includes the change", () => {
      const rig = withList(LIST_ELEMENTS_MAX - 1);
      const disk = new Disk();
      disk.write(rig.machine);
      rig.run("lpush", "l", "a");
      assert.ok(rig.machine.checkpoints.dirtyRows() < CHECKPOINT_ROWS / 2);
      disk.write(rig.machine);
      assert.is(disk.restore().digest(), rig.machine.digest());
    });

    test("a script that exceeds a limit leaves a list as it was before RENAME, LTRIM and LREM", () => {
      const rig = withList(LIST_SCANNED_MAX);
      rig.run("lpush", "l", "a", "b", "a", "c", "a");
      const seen = () => [
        rig.run("lrange", "l", "0", "9"),
        rig.run("llen", "l"),
        rig.machine.inspect.stateBytes,
      ];
      const before = seen();
      rig.runInVain(["rename", "l", "m"], ["ltrim", "m", "0", "6"], ["lrem", "m", "-2", "a"]);
      assert.equal(seen(), before);
    });
  },
  { timeoutMs: 120_000 },
);
