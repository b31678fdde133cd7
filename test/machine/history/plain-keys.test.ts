/** The history leaves out keys that are written without a condition, and keeps every lock. */
import * as assert from "uvu/assert";
import { recordsOf } from "../../../src/backup/loaded-records.ts";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import { packetRecords } from "../../../src/cluster/abandon/packet-records.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { isItemRow } from "../../../src/machine/keyspace/item.ts";
import { decodePacket, encodePacketRows } from "../../../src/machine/moves/packet.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { decodeStateRow, encodeStateRow } from "../../../src/wire/state-codec.ts";
import { plan } from "../../commands/fakes.ts";
import { suite } from "../../support/suite.ts";
import { asking, LockRig, WAIT } from "../locks/lock-rig.ts";
import { Disk, evaluation, localEntry, programCommands } from "../machine-fixture.ts";

const HISTORY_ON: Operation = {
  ...{ kind: "history-configure", version: 1, id: "id", cluster: "c", sinks: ["a"], keys: [] },
  ...{ renewals: true, keepMs: 0, bytesMax: 1e8 },
};

function command(line: string): Operation {
  const planned = plan(line);
  if (planned.kind !== "operation" && planned.kind !== "every-group") throw new Error(line);
  return planned.operation;
}

const script = (...lines: string[]): Operation =>
  evaluation({ steps: lines.map(command), end: "done" });

function transaction(watchedKeys: string[], ...lines: string[]): (rig: LockRig) => Operation {
  return (rig) => {
    const watched = watchedKeys.map((key) => {
      return {
        db: 0,
        key,
        version: String(
          rig.read({ kind: "command", db: 0, args: ["watch", key], keys: [key], write: false }),
        ),
      };
    });
    return { kind: "transaction", watched, operations: lines.map(command) } as Operation;
  };
}

type Action = string | Operation | ((rig: LockRig) => Operation);

function run(rig: LockRig, actions: readonly Action[]): void {
  for (const action of actions) {
    if (typeof action === "string") rig.apply(command(action));
    else rig.apply(typeof action === "function" ? action(rig) : action);
  }
}

function eventsOf({ machine }: Pick<LockRig, "machine">): string[] {
  const { events = [] } = machine.inspect.outbox.read(0, 1_000) ?? {};
  return events.flatMap(({ kind, key, owner }) =>
    kind === "admin" ? [] : `${kind} ${key} ${owner}`,
  );
}

function newRig(level: number = FEATURES.plainSetsUnrecorded): LockRig {
  return new LockRig({ commands: programCommands, level });
}

/** Returns the events of the actions, and of the expiry of all keys. */
function recorded(actions: readonly Action[], rig = newRig()): string[] {
  run(rig, [HISTORY_ON, ...actions]);
  rig.pass(100_000).apply();
  return eventsOf(rig);
}

const CREATIONS: readonly Action[] = [
  ...["SET k a", "SET k a EX 9", "SET k a GET", "SETEX k 9 a", "PSETEX k 9000 a"],
  ...["MSET k a", "GETSET k a", "APPEND k a", "SETRANGE k 0 a"],
  script("SET k a EX 9"),
  script("GET other", "DEL k", "MSET k a"),
  transaction([], "GET k", "SET k a"),
  transaction(["other"], "SET k a"),
];

const SEQUELS: readonly (readonly Action[])[] = [
  ...["DEL k", "GETDEL k", "EXPIRE k 5", "GETEX k EX 5", "PERSIST k", "FLUSHALL"].map((one) => [
    one,
  ]),
  ...["SET k a EX 5", "SET k b EX 5", "SET k b XX EX 5", "MSET k b", "APPEND k b"].map((one) => [
    one,
  ]),
  ["RENAME k other", "DEL other"],
  ["COPY k other", "DEL other"],
  ["SET k 1", "INCR k", "SET k b EX 5"],
  [script("GET k", "SET k b EX 5")],
  [transaction(["k"], "SET k b EX 5")],
];

suite("machine/plain-keys", (test) => {
  test("a key that is written without a condition leaves no event, whatever happens to it later", () => {
    for (const [first, creation] of CREATIONS.entries()) {
      for (const [second, sequel] of SEQUELS.entries())
        assert.equal(recorded([creation, ...sequel]), [], `creation ${first}, sequel ${second}`);
    }
  });

  test("a SET after a check of its key takes a lock, which is recorded", () => {
    for (const acquisition of [
      ...["GET k", "EXISTS k", "PTTL k", "MGET j k"].map((check) =>
        script(check, "SET k a PX 500"),
      ),
      transaction(["k"], "SET k a PX 500"),
      "SET k a NX PX 500",
    ])
      assert.equal(recorded([acquisition]), ["granted k a", "expired k a"]);
    assert.equal(recorded(["MSETNX k a"]), ["granted k a"]);
    assert.equal(recorded(["SET new a", "RENAMENX new k"]), ["granted k a"]);
  });

  test("a check counts for its own key, however many keys a script reads", () => {
    for (let count = 0; count < 20; count += 1) {
      const reads = Array.from({ length: count }, (_, at) => `GET other${at}`);
      for (const lines of [
        ["GET k", ...reads],
        [...reads, "SET j a", "GET k"],
      ])
        assert.equal(recorded([script(...lines, "SET k a")]), ["granted k a"], lines.join());
      assert.equal(recorded([script(...reads, "SET k a")]), []);
    }
  });

  test("a check counts only within its script or transaction", () => {
    assert.equal(recorded([script("GET k"), script("SET k a")]), []);
    assert.equal(recorded([transaction(["k"], "SET j a"), "SET k a"]), []);
  });

  test("a write that overwrites a lock is recorded, and so is the new hold", () => {
    for (const overwrite of [
      ["SET k b"],
      ["MSET k b"],
      ["GETSET k b"],
      ["SET j b", "RENAME j k"],
    ]) {
      assert.equal(recorded(["SET k a NX", ...overwrite, "DEL k"]), [
        ...["granted k a", "broken k a", "granted k b", "released k b"],
      ]);
    }
  });

  test("a plain key is recorded once it is broken, awaited or given options", () => {
    assert.equal(recorded(["SET k a", "LOCK.BREAK k"]), ["broken k a"]);
    assert.equal(recorded(["LOCK.SETOPTIONS k MAXWAITERS 5", "SET k a"]), ["granted k a"]);
    assert.equal(recorded(["SET k a", asking("k", "b", WAIT), "DEL k"]).slice(0, 3), [
      ...["queued k b", "released k a", "granted k b"],
    ]);
  });

  test("a key from before history was switched on is left out too", () => {
    const rig = newRig();
    run(rig, ["SET k a EX 9"]);

    assert.equal(recorded([], rig), []);
  });

  test("a rollback makes a key plain again", () => {
    const steps = ["INCR k"].map(command);

    assert.equal(recorded(["SET k 1 EX 9", evaluation({ steps, end: "aborted" })]), []);
  });

  test("a key stays plain in a checkpoint, a packet and a restore", () => {
    const [rig, disk] = [newRig(), new Disk()];
    run(rig, [HISTORY_ON, "SET plain a EX 9", "SET lock a NX EX 9"]);
    const rows = disk.write(rig.machine).changed.filter(isItemRow);
    assert.equal(
      rows.map((row) => decodeStateRow(encodeStateRow(row))),
      rows,
    );
    assert.equal(decodePacket(`[{},[${encodePacketRows(rows)}]]`).rows, rows);
    const records = [...recordsOf({ nowMs: rig.nowMs, rows: () => rows }, 0)];
    assert.equal(
      records.map(({ type }) => type),
      ["plain", "lock"],
    );

    const machine = disk.restore();
    const later = { nowMs: rig.nowMs + 100_000, wallMs: 0, operations: [] };
    machine.apply(localEntry(later), machine.appliedIndex + 1);
    assert.equal(eventsOf({ machine }), ["granted lock a", "expired lock a"]);

    const floor = { tokenCounter: 100, nextRow: 100, lockVersion: 100 };
    const steps = [
      { name: "begin", floor },
      { name: "finish", holdMs: 0, records },
    ] as const;
    assert.equal(recorded(steps.map((step) => ({ kind: "recovery-step", id: "old", step }))), [
      ...["granted lock a", "expired lock a"],
    ]);
  });

  test("an abandon loads a plain key as a lock into a group below the feature level", () => {
    const rig = newRig();
    run(rig, ["SET plain a"]);
    const rows = encodePacketRows(new Disk().write(rig.machine).changed.filter(isItemRow));
    const packet = `[{"nowMs":0,"tenants":[]},[${rows}]]`;
    const typesAt = (level: number): string[] =>
      packetRecords(packet, KeySlots.ALL, {
        catalog: { tenant: () => null },
        holdMs: 0,
        level,
      }).map(({ type }) => type);

    assert.equal([rig.level, rig.level - 1].map(typesAt), [["plain"], ["lock"]]);
  });

  test("below the feature level, every SET is recorded", () => {
    assert.equal(recorded(["SET k a EX 9"], newRig(FEATURES.plainSetsUnrecorded - 1)), [
      ...["granted k a", "expired k a"],
    ]);
  });
});
