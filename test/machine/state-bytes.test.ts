/** A group's memory limit: which bytes count, which writes are rejected, and which are always allowed. */
import * as assert from "uvu/assert";
import {
  GROUPS_MAX,
  ITEM_OVERHEAD_BYTES,
  KEY_BYTES_MAX,
  NODE_STATE_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import {
  groupStateBytesMax,
  missingHeapMb,
  nodeStateBytesMax,
} from "../../src/machine/state-bytes.ts";
import { suite } from "../support/suite.ts";
import {
  Disk,
  Rig,
  append,
  copy,
  expire,
  increment,
  localEntry,
  lock,
  many,
  mset,
  one,
  rename,
  set,
} from "./machine-fixture.ts";

/** The size of exactly two keys with one-byte names and nine-byte values. */
const TWO_KEYS = 2 * (1 + 9 + ITEM_OVERHEAD_BYTES);

const FULL = /^OOM command not allowed: the keys and values/;

/** A machine that is full: `a` and `b` with values of nine bytes. */
function fullRig(): Rig {
  const rig = new Rig({ stateBytesMax: TWO_KEYS });
  assert.is(rig.apply(mset({ a: "123456789", b: "abcdefghi" })), OK);
  assert.is(rig.machine.inspect.stateBytes, TWO_KEYS);
  return rig;
}

function refuses(rig: Rig, ...operations: readonly Operation[]): void {
  rig.apply();
  const before = rig.machine.digest();
  for (const operation of operations) {
    const reply = rig.apply(operation) as { text: string };
    assert.match(reply.text, FULL, operation.kind);
  }
  assert.is(rig.machine.digest(), before, "a refused operation changes nothing");
}

suite("machine/state-bytes", (test) => {
  test("the memory limit is derived from the heap and container sizes, up to a maximum", () => {
    const megabyte = 1024 * 1024;
    const room = (heap: number, memory: number): number =>
      Math.round(
        nodeStateBytesMax({ heapBytes: heap * megabyte, memoryBytes: memory * megabyte }) /
          megabyte,
      );

    // Node's default heap limits in containers of 512 MB, 1 GB and 4 GB, and on a machine with 16 GB.
    assert.equal([room(259, 512), room(524, 1024), room(2096, 4096)], [78, 184, 813]);
    assert.is(room(4144, 16_384) * megabyte, NODE_STATE_BYTES_MAX);
    assert.is(room(4144, 512), 128, "a heap that the container has no room for");
    assert.is(room(64, 64), 1, "one key of the largest size");
  });

  test("the required heap size is reported if the stored state may not fit", () => {
    const megabyte = 1024 * 1024;
    const stored = { rows: 400_000, bytes: 100 * megabyte };

    assert.is(missingHeapMb(stored, 256 * megabyte), 559);
    assert.is(missingHeapMb(stored, 559 * megabyte), null);
    // A data directory filled to the limit for this heap size, with pages that are two thirds full.
    const full = nodeStateBytesMax({ heapBytes: 256 * megabyte, memoryBytes: 4096 * megabyte });
    assert.is(missingHeapMb({ rows: 0, bytes: 1.49 * full }, 256 * megabyte), null);
  });

  test("an entry with a lower memory limit rejects only writes that grow beyond it", () => {
    const rig = new Rig();
    const apply = (stateBytesMax: number | undefined, ...operations: Operation[]): Reply => {
      const { nowMs, wallMs, machine } = rig;
      const entry = localEntry({ nowMs, wallMs, operations });
      const named = stateBytesMax === undefined ? entry : { ...entry, stateBytesMax };
      return machine.apply(named, machine.appliedIndex + 1).at(-1) ?? null;
    };
    assert.is(apply(TWO_KEYS, mset({ a: "123456789", b: "abcdefghi" })), OK);

    assert.match((apply(TWO_KEYS, set("c", "")) as { text: string }).text, FULL);
    assert.equal(apply(TWO_KEYS, set("a", "987654321")), OK);
    assert.is(apply(TWO_KEYS / 2, many("delete", "a")), 1, "also when it is above the bound");
    assert.equal(apply(undefined, mset({ c: "123456789", d: "abcdefghi" })), OK, "room again");
  });

  test("a full group lets only a short value grow, and only by a few bytes", () => {
    const rig = fullRig();
    for (let bytes = 16; bytes <= 128; bytes += 16)
      assert.is(rig.apply(set("a", "x".repeat(bytes))), OK);
    refuses(rig, set("a", "x".repeat(129)));
  });

  test("a full group rejects every other command that would use more memory, in any database", () => {
    refuses(
      fullRig(),
      set("c", ""),
      { ...set("c", ""), db: 15 },
      lock("c", "me", 50),
      set("a", "x".repeat(9 + 17)),
      set("a", "x".repeat(9 + 17), { when: "xx", answer: "old" }),
      mset({ c: "" }),
      mset({ a: "1", b: "1234567890" }),
      mset({ c: "" }, true),
      increment("c", 1),
      append("a", "x"),
      append("c", ""),
      copy("a", "c"),
      rename("a", "aa"),
    );
  });

  test("a full group accepts deletes, renewals, TTL changes and writes that use no more memory", () => {
    const rig = fullRig();

    assert.is(rig.apply(set("a", "123456789", { expireMode: "after", expireMs: 50 })), OK);
    assert.is(rig.apply(set("b", "ABCDEFGHI")), OK);
    assert.is(rig.apply(increment("a", 1)), 123_456_790);
    assert.is(rig.apply(append("a", "")), 9);
    assert.is(rig.apply(expire("b", 70)), 1);
    assert.is(rig.apply(one("persist", "b")), 1);
    assert.is(rig.apply(mset({ a: "987654321", b: "x" })), OK);
    assert.is(rig.apply(rename("a", "c")), OK);
    assert.is(rig.apply(rename("c", "b")), OK);
    assert.is(rig.apply(many("delete", "b")), 1);
    assert.is(rig.machine.inspect.stateBytes, 0);
  });

  test("deletes, expiries, shorter values and FLUSHALL free memory", () => {
    const goes: readonly ((rig: Rig) => void)[] = [
      (rig) => rig.apply(many("delete", "b")),
      (rig) => rig.apply(one("getdel", "a")),
      (rig) => {
        rig.apply(expire("a", 5));
        rig.pass(6).apply();
      },
      (rig) => rig.apply(rename("a", "b")),
      (rig) => rig.apply({ kind: "flush", db: null }),
    ];
    for (const go of goes) {
      const rig = fullRig();
      go(rig);
      assert.is(rig.apply(set("c", "123456789")), OK);
    }
    const rig = fullRig();
    rig.apply(set("a", ""));
    assert.is(rig.apply(append("b", "123456789")), 18);
    refuses(rig, append("b", "x"));
  });

  test("MSET counts all its pairs before it writes one", () => {
    const rig = new Rig({ stateBytesMax: TWO_KEYS });

    refuses(rig, mset({ a: "123456789", b: "abcdefghij" }), mset({ a: "", b: "", c: "" }));
    // The bytes freed by a duplicate key must be counted only once.
    rig.apply(set("a", "123456789"), set("b", ""));
    const values = ["", "123456789", "", "1234567890"];
    refuses(rig, { kind: "mset", db: 0, keys: ["a", "a", "a", "b"], values, onlyIfNone: false });

    assert.is(rig.apply(mset({ a: "123456789", b: "abcdefghi" })), OK);
  });

  test("an aborted script restores the memory usage", () => {
    const rig = fullRig();

    const before = rig.machine.inspect.stateBytes;
    const steps = [set("b", "x"), { kind: "flush", db: null } as const, set("d", "long value")];
    rig.evaluate(steps, { end: "aborted" });
    assert.is(rig.machine.inspect.stateBytes, before);
  });

  test("a restored group has the same memory usage, and enforces the same limit", () => {
    const rig = fullRig();
    const disk = new Disk();
    disk.write(rig.machine);

    const restored = disk.restore({ stateBytesMax: TWO_KEYS });

    assert.is(restored.inspect.stateBytes, TWO_KEYS);
    const clock = { nowMs: rig.nowMs, wallMs: rig.wallMs };
    const entry = localEntry({ ...clock, operations: [set("c", "")] });
    const [reply] = restored.apply(entry, disk.appliedIndex + 1);
    assert.match((reply as { text: string }).text, FULL);
  });

  test("a node's memory limit is divided among its groups, and the largest key fits into each", () => {
    assert.is(groupStateBytesMax(1), NODE_STATE_BYTES_MAX);
    assert.is(groupStateBytesMax(8) * 8, NODE_STATE_BYTES_MAX);
    assert.ok(groupStateBytesMax(GROUPS_MAX) >= KEY_BYTES_MAX + VALUE_BYTES_MAX);
    const rig = new Rig({ stateBytesMax: groupStateBytesMax(GROUPS_MAX) });
    assert.is(rig.apply(set("k".repeat(KEY_BYTES_MAX), "v".repeat(VALUE_BYTES_MAX))), OK);
  });
});
