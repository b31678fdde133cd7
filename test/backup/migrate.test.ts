/** Copies of states below the replay floor. */
import * as assert from "uvu/assert";
import { replay, type Replayed } from "../../src/backup/replay.ts";
import { present } from "../../src/base/assert.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { plan } from "../commands/fakes.ts";
import { get, newMachine, setNx } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

function entry(level: number, nowMs: number, ...operations: readonly Operation[]): Uint8Array {
  return encodeEntry({ level, nowMs, wallMs: 1, operations, proposal: null, origins: [] });
}

function operationOf(line: string): Operation {
  const planned = plan(line);
  if (planned.kind !== "operation") throw new Error(`${line} is not one operation`);
  return planned.operation;
}

function replayed(...log: readonly Uint8Array[]): Replayed & { readonly frozenMachines: number } {
  let count = 0;
  const result = replay({
    ...{ id: 0, newMachine, stored: null, last: log.length },
    valueAt: (index) => present(log[index - 1], "within the log"),
    newFrozen: (id) => {
      count += 1;
      return frozenMachines(1)(id);
    },
  });
  return { ...result, frozenMachines: count };
}

function read({ machine }: Replayed, operation: Operation): unknown {
  return machine.read(operation, { nowMs: 0, wallMs: 0 });
}

function tokensOf(result: Replayed, ...keys: readonly string[]): unknown[] {
  return keys.map((key) => read(result, { kind: "lock-token", db: 0, key }));
}

suite("backup/migrate", (test) => {
  const hashLock = ["HSET h owner 1", "PEXPIRE h 60000"].map(operationOf);

  test("an old log keeps its tokens and its last index, and its hashes become locks", () => {
    const result = replayed(entry(2, 1, ...hashLock), entry(2, 2, setNx("a", "owner")));

    assert.equal([result.machine.level, result.machine.appliedIndex], [REPLAY_FLOOR, 2]);
    assert.is(result.stored?.oldLevel, 2);
    // Today's rules would have given the hash the lower token.
    assert.equal(tokensOf(result, "a", "h"), ["3", "4"]);
  });

  test("the live machine continues after the entry that raises the state", () => {
    const levels = [1, REPLAY_FLOOR, 1, REPLAY_FLOOR + 1];
    const result = replayed(
      ...levels.map((level, at) => entry(level, at, setNx(`k${at}`, "owner"))),
    );

    assert.equal(tokensOf(result, "k0", "k1", "k2", "k3"), ["1", "2", "3", "4"]);
    assert.equal([result.stored?.appliedIndex, result.stored?.oldLevel], [2, undefined]);
  });

  test("[U5] a log that begins at the floor needs no frozen machine", () => {
    assert.is(replayed(new Uint8Array(0), entry(REPLAY_FLOOR, 1), entry(1, 2)).frozenMachines, 0);
  });

  test("[R4] an old entry that cannot be applied, or that turns time back, ends the copy", () => {
    const later = entry(9, 200, setNx("later", "owner", 90_000));
    const cutOff = entry(9, 150, setNx("b", "owner")).slice(0, -3);
    for (const [value, failure] of [
      [cutOff, /^cannot apply log index 2 of group 0, in the frozen machine: it cannot be read/],
      [entry(9, 50, setNx("b", "owner")), /^null$/],
    ] as const) {
      const result = replayed(entry(9, 100, setNx("a", "owner")), value, later);

      assert.equal(
        ["a", "b", "later"].map((key) => read(result, get(key))),
        ["owner", null, null],
      );
      const omission = present(result.omission, "the rest is reported");
      assert.equal([omission.first, omission.last, omission.leaseMs], [2, 3, 90_000]);
      assert.match(String(omission.failure), failure);
    }
  });
});
