/** The backup file: its golden bytes, and what each kind of bad input reports. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import { CopyError } from "../../src/backup/copy.ts";
import { BackupEncoder } from "../../src/backup/file-format.ts";
import { BackupReader } from "../../src/backup/file-reader.ts";
import { present } from "../../src/base/assert.ts";
import { crc32c } from "../../src/base/encoding/crc32c.ts";
import type { StoredRow } from "../../src/base/ports.ts";
import { mergedRows } from "../../src/base/stored-rows.ts";
import { readCopy } from "../../src/cli/backup/read-copy.ts";
import { copySummary } from "../../src/cli/backup/summary.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import type { StateRow } from "../../src/machine/checkpoint/state.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { encodeBlock } from "../../src/wire/row-blocks.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeStateRow, encodeGroupMeta, encodeStateRow } from "../../src/wire/state-codec.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { command } from "../cluster/split/split-world.ts";
import { newMachine, setNx } from "../replica/world.ts";
import { golden } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { decodeBackup, keysOf } from "./live-backup.ts";

const HEADER = {
  ...{ clusterId: "golden", foundingGroups: 2, level: 8 },
  ...{ createdBy: "0.5.0", address: "10.0.0.1:6379" },
};

const WALL_MS = Date.UTC(2027, 0, 2, 3, 4, 5);

function stateAfter(id: number, entry: Entry): { meta: Uint8Array; rows: readonly StateRow[] } {
  const members = [{ id: 1, voter: true, address: "10.0.0.1:16379" }];
  if (entry.level >= REPLAY_FLOOR) {
    const machine = newMachine(id, 2);
    machine.apply(entry, 7);
    const { meta, changed } = machine.checkpoints.take();
    return { meta: encodeGroupMeta({ machine: meta, members }), rows: changed };
  }
  // The golden file has the memory limit of a single group.
  const frozen = frozenMachines(1)(id);
  frozen.apply(encodeEntry(entry), 7, () => false);
  const { meta, rows } = frozen.takeChanges(members);
  const stored = [...mergedRows<StoredRow>([], rows)];
  return { meta, rows: stored.map(({ bytes }) => present(decodeStateRow(bytes), "a row")) };
}

/** The frames of a backup of two groups, with a lock in each, a tenant and a script. */
function frames(
  groups: readonly number[] = [0, 1],
  header = HEADER,
  change = (row: StateRow): StateRow => row,
): Uint8Array[] {
  const encoder = new BackupEncoder();
  const all = [encoder.begin(header)];
  for (const id of groups) {
    const operations = [
      setNx(id === 0 ? "b" : "a", "owner", 30_000 * (id + 1)),
      { kind: "script-load", sha: "0".repeat(40), body: "return 1", tenant: 0 } as const,
      ...(id === 0 ? [command(["tenant", "set", "orders", "note", "lease", "9000"])] : []),
    ];
    const entry = {
      level: Math.min(header.level, FEATURE_LEVEL),
      nowMs: 500,
      wallMs: 0,
      operations,
      proposal: null,
      origins: [],
    };
    const { meta, rows: written } = stateAfter(id, entry);
    const rows = written.map((row) => ({ row: row.row, bytes: encodeStateRow(change(row)) }));
    all.push(encoder.group({ id, appliedIndex: 7, wallMs: WALL_MS + id, meta }));
    all.push(encoder.rows(id, encodeBlock(rows)));
  }
  return [...all, encoder.end()];
}

function errorOf(bytes: Uint8Array): string {
  try {
    decodeBackup(bytes);
    return "accepted";
  } catch (thrown) {
    if (thrown instanceof CopyError) return thrown.message;
    throw thrown;
  }
}

suite("backup/file", (test) => {
  const file = Buffer.from(golden("backup-v1/two-groups", () => Buffer.concat(frames())));

  test("a file with valid checksums and an invalid tenant or document is rejected with a reason", () => {
    const changed = (change: (row: StateRow) => StateRow, level = FEATURE_LEVEL): string =>
      errorOf(Buffer.concat(frames([0, 1], { ...HEADER, level }, change)));
    const withoutDatabase = (row: StateRow): StateRow =>
      "texts" in row
        ? { ...row, texts: row.texts.map((text) => text.replace("database", "x")) }
        : row;
    const asMap =
      (text: string) =>
      (row: StateRow): StateRow =>
        row.kind === "script"
          ? { kind: "document", row: row.row, name: "cluster-map", version: 1, text }
          : row;

    assert.is(
      changed(withoutDatabase),
      "the data of group 0 is damaged: a tenant has no valid database",
    );
    for (const text of ["{", "null"])
      assert.match(changed(asMap(text)), /^the data has valid checksums, but is malformed \(.+\)$/);
    assert.match(changed(asMap("{"), HEADER.level), /^the data of group 0 is damaged: /);
  });

  test("format 1 has its golden bytes, and they can be read in pieces of any size", () => {
    assert.equal(Buffer.concat(frames()).toString("hex"), file.toString("hex"));
    const reader = new BackupReader(frozenMachines, HASHES);
    for (const byte of file) reader.push(Uint8Array.of(byte));

    const copy = reader.finish();

    assert.equal(keysOf(copy), ["a", "b"]);
    assert.is(copy.tenants.get("orders")?.get("lease"), "9000");
    assert.equal([copy.address, copy.members[0]?.address], ["10.0.0.1:6379", "10.0.0.1:16379"]);
    assert.equal(copySummary(copy).replace(/: +/g, ": ").trimEnd().split("\n"), [
      ...["Cluster: golden", "Time: 2027-01-02T03:04:05.000Z", "Feature level: 8", "Groups: 2"],
      ...["Keys: 2", "Locks: 2", "Longest lease: 1m", "Users: 0", "Tenants: 1", "Scripts: 1"],
    ]);
  });

  test("every truncation is reported as incomplete", () => {
    assert.is(errorOf(file.subarray(0, 0)), "the backup is empty");
    for (let size = 1; size < file.length; size += 1) {
      const expected = `the backup is incomplete: it is cut off after ${size} bytes`;
      assert.is(errorOf(file.subarray(0, size)), expected);
    }
  });

  test("every changed byte is detected", () => {
    for (let position = 0; position < file.length; position += 1) {
      const damaged = Buffer.from(file);
      damaged[position] = (file[position] ?? 0) ^ (1 << (position % 8));
      assert.match(errorOf(damaged), position < 8 ? "not a Paxlock backup" : "is damaged at byte");
    }
  });

  test("a missing frame, a missing group and appended data are detected", () => {
    assert.match(errorOf(Buffer.concat(frames().filter((_, at) => at !== 2))), "is damaged at");
    assert.match(errorOf(Buffer.concat(frames([0]))), "lacks some groups or hash slots");
    assert.match(errorOf(Buffer.concat([file, file])), "other data follows its end");
  });

  test("a newer format or feature level names the newer release as the cause", () => {
    const newer = Buffer.from(file);
    newer.writeUInt32LE(3, 8);
    newer.writeUInt32LE(crc32c(newer, 0, 12), 12);
    const level = FEATURE_LEVEL + 1;

    assert.match(errorOf(newer), "from a newer release: it has format 3");
    assert.match(
      errorOf(Buffer.concat(frames([0, 1], { ...HEADER, level }))),
      `from a newer release: it has feature level ${level}`,
    );
  });

  test("gzip is unpacked, and each error names the path", async () => {
    await withTemporaryDirectory(async (directory) => {
      const path = join(directory, "backup");
      const messageOf = (paths: readonly string[]): Promise<string> =>
        readCopy(paths).then(
          (copy) => copy.clusterId,
          (error: Error) => `${error.name}: ${error.message.replaceAll(directory, ".")}`,
        );
      assert.is(await messageOf([path]), "CopyError: ./backup: no such file or directory");
      const packed = gzipSync(file);
      for (const [bytes, expected] of [
        [packed, /^golden$/],
        [packed.subarray(0, -3), /^CopyError: \.\/backup: the backup is incomplete: its gzip/],
        [Buffer.concat([packed.subarray(0, -8), Buffer.alloc(8)]), /damaged: its gzip stream/],
        [gzipSync("some text"), /^CopyError: \.\/backup: this is not a Paxlock backup/],
        ["REDIS0011", /^CopyError: \.\/backup: this is not a Paxlock backup/],
        ["", /^CopyError: \.\/backup: the backup is empty$/],
      ] as const) {
        writeFileSync(path, bytes);
        assert.match(await messageOf([path]), expected);
      }
      assert.match(await messageOf([directory]), "CopyError: . is not a Paxlock data directory");
      assert.match(await messageOf([directory, path]), "only data directories can be combined");
    });
  });
});
