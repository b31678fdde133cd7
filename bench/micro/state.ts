/**
 * Measures the cost of checkpoints to the state thread, per changed row, with a million held locks: the CPU time,
 * including fsyncs and merges, and the bytes written. Then measures the time and memory to load them at startup.
 *
 * `node --expose-gc --import tsx bench/micro/state.ts`. Without `--expose-gc`, each case runs only briefly.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ByteWriter } from "../../src/base/bytes.ts";
import { CHECKPOINT_ROWS } from "../../src/base/limits.ts";
import type { RowWrite } from "../../src/base/ports.ts";
import { Prng } from "../../src/base/prng.ts";
import { rowsTable } from "../../src/storage/format.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { listRows, runWriteList } from "../../src/storage/write-list.ts";
import { encodeStateRow } from "../../src/wire/state-codec.ts";
import { table } from "../report.ts";

const judged = globalThis.gc !== undefined;
const HELD = judged ? 1_000_000 : 20_000;
/** Enough changed rows for one merge and the writes that lead up to the next. */
const CHANGED = 2 * HELD;
const PLACE = { group: 0, side: 0 } as const;

function lock(row: number): RowWrite {
  const times = { deadlineMs: 30_000 + row, sinceMs: row, writtenMs: row };
  const names = { key: `lock:${row}`, value: `owner-${row}`.padEnd(36, "x") };
  const token = { tokenEpoch: 0, tokenCounter: row };
  return {
    row,
    bytes: encodeStateRow({ kind: "string", row, db: 0, client: "", ...names, ...times, ...token }),
  };
}

function bytesWritten(): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
}

// Avoid `/tmp`, which may be an in-memory file system.
const directory = mkdtempSync(join(process.cwd(), ".state-"));
const path = join(directory, "state.plx");
try {
  let state = StateFile.create(path, 1, () => undefined);
  let merge: Iterator<void, void, void> | null = null;
  const writer = new ByteWriter();

  /** Writes rows as the state thread does, one checkpoint at a time. Returns the cost per row. */
  const write = (count: number, row: () => number): string[] => {
    const before = bytesWritten();
    let micros = 0;
    for (let written = 0; written < count; written += CHECKPOINT_ROWS) {
      writer.reset();
      writer.ordered(state.sequence + 1);
      const rows = Array.from({ length: CHECKPOINT_ROWS }, () => lock(row()));
      listRows(writer, PLACE, rows);
      const started = process.cpuUsage();
      runWriteList(state, writer.written());
      if (merge !== null || state.isMergeDue) merge ??= state.merge();
      if (merge?.next().done === true) {
        merge = null;
        state.close();
        state = StateFile.open(path);
      }
      const { user, system } = process.cpuUsage(started);
      micros += user + system;
    }
    const bytes = (bytesWritten() - before) / count;
    return [`${(micros / count).toFixed(1)} µs`, `${bytes.toFixed(0)} bytes`];
  };

  let next = 1;
  const prng = new Prng("state");
  const taken = write(HELD, () => next++);
  const changed = write(CHANGED, () => 1 + prng.below(HELD));
  state.close();
  const started = process.cpuUsage();
  state = StateFile.open(path);
  let rows = 0;
  state.visit(rowsTable(PLACE), () => (rows += 1));
  const { user, system } = process.cpuUsage(started);
  const rowMicros = (user + system) / rows;
  state.close();
  const lines = [
    ["taken, one after the other", ...taken],
    ["changed at random", ...changed],
    ["read at a start", `${rowMicros.toFixed(1)} µs`, ""],
  ];
  console.log(table([`of ${HELD} locks`, "CPU time", "written"], lines));
} finally {
  rmSync(directory, { recursive: true });
}
