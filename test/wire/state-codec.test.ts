/** State rows and the group-wide state as bytes: round trip, truncations, bit flips, goldens. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import type { StateRow } from "../../src/machine/checkpoint/state.ts";
import { MEMBERS_MAX } from "../../src/base/limits.ts";
import {
  META_VERSION,
  decodeGroupMeta,
  decodeMachineMeta,
  decodeStateRow,
  encodeGroupMeta,
  encodeMachineMeta,
  encodeRows,
  encodeStateRow,
  isNewerMeta,
} from "../../src/wire/state-codec.ts";
import { crc32c } from "../../src/base/encoding/crc32c.ts";
import { golden, released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { bitFlips, truncations } from "./damage.ts";
import {
  goldenGroupMeta,
  goldenLockMeta,
  goldenLockRows,
  goldenMeta,
  goldenRows,
  groupMeta,
  boundedMeta,
  levelledMeta,
  machineMeta,
  stateRow,
} from "./samples.ts";

suite("wire/state-codec", (test) => {
  test("a row round-trips through its encoding", () => {
    fc.assert(
      fc.property(stateRow, (row) => {
        assert.equal(decodeStateRow(encodeStateRow(row)), row);
      }),
      { numRuns: 400 },
    );
  });

  test("rows encoded in a batch match their individual encodings, and share a few buffers", () => {
    const { kind, ...common } = goldenRows[0] as Extract<StateRow, { kind: "string" }>;
    const row = (id: number, length: number): StateRow => ({
      ...common,
      kind,
      row: id,
      value: "v".repeat(length),
    });
    const rows = [
      ...Array.from({ length: 4_000 }, (_, id) => row(id + 1, id % 100 === 0 ? 120 : 60)),
      ...[row(4_001, 1024 * 1024), row(4_002, 5), row(4_003, 300_000), row(4_004, 0)],
    ];

    const removed = [1, 7, 9, 5_000];
    const changed = rows.filter((one) => !removed.includes(one.row));

    const encoded = encodeRows(changed, removed);

    const expected = [
      ...changed.map((one) => ({ row: one.row, bytes: encodeStateRow(one) })),
      ...removed.map((one) => ({ row: one, bytes: null })),
    ].sort((one, other) => one.row - other.row);
    assert.equal([...encoded], expected);
    assert.equal([...encoded], expected, "again, after others were encoded");
    const buffers = new Set([...encoded].flatMap(({ bytes }) => bytes?.buffer ?? []));
    assert.ok(buffers.size <= 4, `${buffers.size} buffers`);
    assert.equal([...encodeRows([], [])], []);
    const firstNew = changed[20]?.row;
    const parted = encodeRows(changed, removed, firstNew);
    assert.equal([...parted], expected);
    assert.ok(
      parted.finish().some(({ first }) => first === firstNew),
      "new rows begin a block",
    );
  });

  test("the group-wide state round-trips through its encoding", () => {
    fc.assert(
      fc.property(machineMeta, (meta) => {
        assert.equal(decodeMachineMeta(encodeMachineMeta(meta)), meta);
      }),
    );
  });

  test("the state of a group with its members round-trips through its encoding", () => {
    fc.assert(
      fc.property(groupMeta, (meta) => {
        assert.equal(decodeGroupMeta(encodeGroupMeta(meta)), meta);
      }),
    );
  });

  test("the stored state of a standalone node decodes as a group without members", () => {
    const bytes = encodeMachineMeta(goldenMeta);

    assert.equal(decodeGroupMeta(bytes), { machine: goldenMeta, members: [] });
    assert.is(decodeMachineMeta(encodeGroupMeta(goldenGroupMeta)), null);
  });

  test("the golden row of a hash decodes correctly, and encodes to the same bytes", () => {
    const { kind, value, client, ...common } = goldenRows[0] as Extract<
      StateRow,
      { kind: "string" }
    >;
    assert.equal([kind, value, client], ["string", "owner-1", ""]);
    const row = { ...common, kind: "content", type: "hash", texts: ["f", "1:a"] } as const;
    const bytes = golden("state-v4/hash", () => encodeStateRow(row));

    assert.equal(decodeStateRow(bytes), row);
    assert.equal(encodeStateRow(row), bytes);
  });

  test("duplicate members and too many members are rejected", () => {
    const member = { id: 7, voter: true, address: "" };
    const many = Array.from({ length: MEMBERS_MAX + 1 }, (_, id) => ({ ...member, id: id + 1 }));

    const decoded = [[member, member], many].map((members) =>
      decodeGroupMeta(encodeGroupMeta({ machine: goldenMeta, members })),
    );

    assert.equal(decoded, [null, null]);
  });

  test("a row cut off or with any single bit flipped is refused", () => {
    const rows = [goldenRows[0], goldenRows[2], goldenRows[4], ...goldenLockRows.slice(0, 9)];
    for (const row of rows) {
      if (row === undefined || encodeStateRow(row).length > 400) continue;
      const bytes = encodeStateRow(row);
      for (const part of truncations(bytes)) assert.is(decodeStateRow(part), null);
      for (const [flipped, bit] of bitFlips(bytes)) {
        assert.is(decodeStateRow(flipped), null, `bit ${bit}`);
      }
    }
  });

  test("a group-wide state cut off or with any single bit flipped is refused", () => {
    const bytes = encodeGroupMeta(goldenLockMeta);

    for (const part of truncations(bytes)) assert.is(decodeGroupMeta(part), null);
    for (const [flipped, bit] of bitFlips(bytes)) {
      assert.is(decodeGroupMeta(flipped), null, `bit ${bit}`);
    }
  });

  test("the row of a held lock needs at most 40 bytes in addition to its strings", () => {
    const row = encodeStateRow({
      kind: "string",
      row: 1_000_000,
      db: 0,
      key: "k".repeat(20),
      value: "v".repeat(36),
      deadlineMs: 90_000_000,
      tokenEpoch: 0,
      tokenCounter: 10_000_000,
      sinceMs: 86_400_000,
      writtenMs: 86_400_000,
      client: "",
    });

    assert.ok(row.length <= 56 + 40, `${row.length} bytes`);
  });

  test("the golden state of version 2 decodes correctly", () => {
    assert.equal(decodeGroupMeta(released("state-v2/meta")), goldenGroupMeta);
  });

  test("the golden state of version 3 decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("state-v3/meta", () => encodeGroupMeta(goldenLockMeta));

    assert.equal(decodeGroupMeta(bytes), goldenLockMeta);
    assert.equal(encodeGroupMeta(goldenLockMeta), bytes);
  });

  test("the golden state of version 4 decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("state-v4/meta", () => encodeGroupMeta(levelledMeta));

    assert.equal(decodeGroupMeta(bytes), levelledMeta);
    assert.equal(encodeGroupMeta(levelledMeta), bytes);
  });

  test("the golden state of version 5 decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("state-v5/meta", () => encodeGroupMeta(boundedMeta));

    assert.equal(decodeGroupMeta(bytes), boundedMeta);
    assert.equal(encodeGroupMeta(boundedMeta), bytes);
  });

  test("a fingerprint is stored in a version that earlier releases can decode", () => {
    const withFields = (fields: object) => ({
      ...boundedMeta,
      machine: { ...boundedMeta.machine, level: 11, ...fields },
    });
    const meta = withFields({ fingerprint: 2 ** 32 - 1 });
    const bytes = golden("state-v5/fingerprint", () => encodeGroupMeta(meta));

    assert.is(bytes[0], 5);
    assert.equal(decodeGroupMeta(bytes), meta);
    assert.equal(encodeGroupMeta(meta), bytes);
    for (const fields of [{ fingerprint: 0 }, { level: 10 }]) {
      const highRows = withFields({ flushedBelow: [2 ** 52], ...fields });
      assert.equal(decodeGroupMeta(encodeGroupMeta(highRows)), highRows);
    }
  });

  test("a state with a future version is rejected", () => {
    const bytes = encodeGroupMeta(boundedMeta);
    const later = bytes.slice(0, -4);
    later[0] = META_VERSION + 1;
    const check = new DataView(new ArrayBuffer(4));
    check.setUint32(0, crc32c(later, 0, later.length), true);

    const newer = Uint8Array.from([...later, ...new Uint8Array(check.buffer)]);
    assert.is(decodeGroupMeta(newer), null);
    assert.equal([newer, bytes, later].map(isNewerMeta), [true, false, false]);
  });

  test("the row of a waiter needs at most 60 bytes in addition to its strings", () => {
    const row = goldenLockRows.find(({ kind }) => kind === "waiter");
    if (row?.kind !== "waiter") return assert.unreachable("there is a waiter");
    const usual = { ...row, boot: 12, request: 345_678, row: 1_000_000, place: 1_000_000 };
    const { length } = encodeStateRow(usual);

    const strings = [...usual.keys, usual.owner, usual.session, usual.address].join("").length;
    assert.ok(length <= strings + 60, `${length - strings} bytes more`);
  });

  test("the golden rows of the lock engine decode correctly, and encode to the same bytes", () => {
    goldenLockRows.forEach((row, index) => {
      const bytes = golden(`state-v3/row-${index + 1}`, () => encodeStateRow(row));
      assert.equal(decodeStateRow(bytes), row);
      assert.equal(encodeStateRow(row), bytes);
    });
  });

  test("the golden rows and group-wide state of version 1 decode correctly, and encode to the same bytes", () => {
    goldenRows.forEach((row, index) => {
      const bytes = golden(`state-v1/row-${index + 1}`, () => encodeStateRow(row));
      assert.equal(decodeStateRow(bytes), row);
      assert.equal(encodeStateRow(row), bytes);
    });
    const bytes = golden("state-v1/meta", () => encodeMachineMeta(goldenMeta));
    assert.equal(decodeMachineMeta(bytes), goldenMeta);
    assert.equal(encodeMachineMeta(goldenMeta), bytes);
  });
});
