/** Verification reads the disk instead of the page cache, wherever the file system allows it. */
import fs, { readFileSync, statfsSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { DIRECT_FLAGS, DirectFile } from "../../src/storage/direct-reads.ts";
import { segmentName, writeFrame, writeSegmentHead } from "../../src/storage/log-segment.ts";
import { LogVerifier } from "../../src/storage/log-verifier.ts";
import { type Finding, StateFile } from "../../src/storage/state-file.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { accepted } from "./support.ts";

const EXT4_AND_XFS = [0xef53, 0x58465342];
const BYTES = 300_000;

function diskBytes(): number {
  return Number(/^read_bytes: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
}

/** Verifies a new state file, and appends a transaction after each part. */
function verifyState(directory: string): Finding | null {
  const state = StateFile.create(join(directory, "state"), 7, (first) =>
    first.value(0, new Uint8Array(BYTES)),
  );
  try {
    const parts = state.verifyDisk();
    for (let row = 1; ; row += 1) {
      state.append((next) => next.row(row % 3, { row, bytes: Uint8Array.of(1), start: 0, end: 1 }));
      const part = parts.next();
      if (part.done === true) return part.value;
    }
  } finally {
    state.close();
  }
}

function verifyLog(directory: string): Promise<string | null> {
  const place = { seed: 7, segment: 1 };
  const writer = new ByteWriter();
  writeSegmentHead(writer, 1);
  for (const [at, bytes] of [10, BYTES, 10].entries()) {
    const content = { sequence: at + 1, records: [accepted(0, at + 1, bytes)], promises: [] };
    writeFrame(writer, { ...place, position: writer.length }, content);
  }
  writeFileSync(join(directory, segmentName(1)), writer.written());
  return new LogVerifier(directory, () => Promise.resolve()).verify({
    ...place,
    frames: 3,
    writtenThrough: () => 0,
  });
}

/** Returns `open` as it behaves on a file system without direct I/O. */
function withoutDirect<File>(open: (path: string, flags: string | number) => File): typeof open {
  return (path, flags) => {
    if (flags === DIRECT_FLAGS)
      throw Object.assign(new Error("invalid argument"), { code: "EINVAL" });
    return open(path, flags);
  };
}

suite("storage/direct-reads", (test, linuxTest) => {
  linuxTest("intact files pass, and on ext4 and XFS their bytes come from the disk", async () => {
    await withTemporaryDirectory(async (directory) => {
      for (const verify of [verifyState, verifyLog]) {
        const before = diskBytes();
        assert.is(await verify(directory), null);
        if (EXT4_AND_XFS.includes(statfsSync(directory).type))
          assert.ok(diskBytes() - before >= BYTES, verify.name);
      }
    });
  });

  test("files are verified on a file system without direct I/O", async () => {
    await withTemporaryDirectory(async (directory) => {
      const {
        openSync,
        promises: { open },
      } = fs;
      Reflect.set(fs, "openSync", withoutDirect(openSync));
      Reflect.set(fs.promises, "open", withoutDirect(open));
      syncBuiltinESMExports();
      try {
        assert.throws(() => new DirectFile(directory), /invalid argument/);
        assert.equal([verifyState(directory), await verifyLog(directory)], [null, null]);
      } finally {
        Reflect.set(fs, "openSync", openSync);
        Reflect.set(fs.promises, "open", open);
        syncBuiltinESMExports();
      }
    });
  });
});
