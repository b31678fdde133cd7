/** Rebuilding a group from storage. Incomplete data must abort the start before the node serves anything. */
import * as assert from "uvu/assert";
import type { AcceptedRecord, Recovery } from "../../src/base/ports.ts";
import { Prng } from "../../src/base/prng.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Recovered } from "../../src/node/recovery.ts";
import { recoverGroup } from "../../src/node/recovery.ts";
import type { Member } from "../../src/paxos/members.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { encodeGroupMeta, encodeStateRow } from "../../src/wire/state-codec.ts";
import {
  Disk,
  localEntry,
  ProgramEngine,
  programCommands,
  Rig,
  mset,
  set,
} from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";

/** A group whose first checkpoint has three keys, and whose log goes on after it. */
function written(): { disk: Disk; log: AcceptedRecord[] } {
  const rig = new Rig();
  rig.apply(mset({ a: "1", b: "2" }));
  rig.apply(set("c", "3"));
  const disk = new Disk();
  disk.write(rig.machine);
  const value = new Uint8Array(0);
  const log = [3, 4, 5].map((index) => ({ group: 0, index, ballot: 257, value }));
  return { disk, log };
}

const ALONE: readonly Member[] = [{ id: 1, voter: true, address: "" }];

function recover(
  { disk, log }: { disk: Disk; log: readonly AcceptedRecord[] },
  members: readonly Member[] = ALONE,
): number {
  return recovered({ disk, log }, members).machine.inspect.counts(0).keys;
}

function recovered(
  { disk, log }: { disk: Disk; log: readonly AcceptedRecord[] },
  members: readonly Member[] = ALONE,
): Recovered {
  const { meta, appliedIndex } = disk;
  const recovery: Recovery = {
    groups: 1,
    promise: () => 257,
    dropped: () => null,
    checkpoint: () =>
      meta && { appliedIndex, meta: encodeGroupMeta({ machine: meta, members: [] }) },
    rows: (_, visit) => {
      for (const [row, content] of disk.rows) visit(row, encodeStateRow(content));
    },
    log: (_, visit) => {
      log.forEach(visit);
    },
    damage: (place, reason) => new Error(`${place}: ${reason}`),
  };
  return recoverGroup({
    id: 0,
    self: 1,
    recovery,
    machine: {
      groups: 1,
      scripts: new ProgramEngine(),
      commands: programCommands,
    },
    initialMembers: members,
    random: new Prng(1),
  });
}

suite("node/recovery", (test) => {
  test("an intact group is recovered from its checkpoint and log", () => {
    const whole = written();

    assert.is(recover(whole), 3);
    assert.is(recover({ ...whole, log: [] }), 3);
    const [third, ...rest] = whole.log;
    assert.ok(third !== undefined);
    const before = [1, 2].map((index) => ({ ...third, index }));
    assert.is(recover({ ...whole, log: [...before, third, third, ...rest] }), 3);
  });

  test("a node refuses to start if its checkpoint or log has a newer feature level than it supports", () => {
    const { disk, log } = written();
    const level = FEATURE_LEVEL + 1;
    const value = encodeEntry(localEntry({ level, nowMs: 5_000, wallMs: 0, operations: [] }));
    const refusal = new RegExp(
      `^the data directory has feature level ${level}, .* up to ${FEATURE_LEVEL}; start the newest release`,
    );

    for (const { index } of log) {
      const newer = log.map((record) => (record.index === index ? { ...record, value } : record));
      assert.throws(() => recover({ disk, log: newer }), refusal);
    }
    assert.ok(disk.meta !== null);
    disk.meta = { ...disk.meta, level };
    assert.throws(() => recover({ disk, log: [] }), refusal);
  });

  test("recovery detects unapplied entries that change users or tenants", () => {
    const whole = written();
    const valueOf = (...args: string[]): Uint8Array => {
      const operation = { kind: "command", db: 0, args, keys: [], write: true } as const;
      const level = FEATURE_LEVEL;
      return encodeEntry(localEntry({ level, nowMs: 5_000, wallMs: 0, operations: [operation] }));
    };
    const changes = (...args: string[]): boolean => {
      const value = valueOf(...args);
      return recovered({ ...whole, log: whole.log.map((record) => ({ ...record, value })) })
        .changesUsers;
    };

    assert.is(changes("ACL", "SETUSER", "ann", "off"), true);
    assert.is(changes("acl", "deluser", "ann"), true);
    assert.is(changes("TENANT", "DEL", "billing"), true);
    assert.is(changes("HSET", "k", "f", "v"), false);
  });

  test("a missing or misplaced row is reported as damage", () => {
    const { disk, log } = written();
    const [first] = disk.rows.values();
    assert.ok(first !== undefined);

    disk.rows.delete(1);
    assert.throws(() => recover({ disk, log }), "the state of group 0: 3 rows were written, 2 are");
    disk.rows.set(9, first);
    assert.throws(() => recover({ disk, log }), "row 9 of group 0: it does not belong there");
  });

  test("a log gap is reported as damage, right after the checkpoint or later", () => {
    const { disk, log } = written();

    assert.throws(
      () => recover({ disk, log: log.slice(1) }),
      "the log of group 0: log index 3 is missing",
    );
    assert.throws(
      () => recover({ disk, log: log.filter(({ index }) => index !== 4) }),
      "the log of group 0: log index 4 is missing",
    );
  });

  test("a log gap is tolerated if the group has other members", () => {
    const { disk, log } = written();
    const others = [1, 2, 3].map((id) => ({ id, voter: true, address: `host:${id}` }));

    assert.is(recover({ disk, log: log.filter(({ index }) => index !== 4) }, others), 3);
  });

  test("a missing checkpoint is detected because the log does not start at index 1", () => {
    const { log } = written();

    assert.throws(() => recover({ disk: new Disk(), log }), "log index 1 is missing");
  });
});
