/**
 * Compares the state file with a map, and interrupts its writes and merges. A reader must find all durable
 * transactions, and either all or none of the next one.
 */
// runner: slow
import fs, { copyFileSync, readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { StateDamage } from "../../src/storage/state-rows.ts";
import type { Transaction } from "../../src/storage/state-transaction.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const SEED = 7;
const TABLES = 3;

/** The number of 1 KB rows that fill a block. */
const ROWS_OF_BLOCK = 16;

/** A file's rows in order, keyed by `table row`. */
type Contents = ReadonlyMap<string, string>;

function contentsOf(state: StateFile): Contents {
  const found = new Map<string, string>();
  for (let table = 0; table < TABLES; table++) {
    state.visit(table, (row, bytes) => {
      found.set(`${table} ${row}`, Buffer.from(bytes).toString("latin1"));
    });
  }
  return found;
}

/** Returns the contents of the file, or null if opening it fails. */
function read(path: string, through: number | null = null): Contents | null {
  try {
    const state = StateFile.open(path, through);
    try {
      return contentsOf(state);
    } finally {
      state.close();
    }
  } catch (thrown) {
    if (thrown instanceof StateDamage) return null;
    throw thrown;
  }
}

/** A reference model that generates random transactions and tracks the expected contents. */
class Twin {
  readonly #prng: Prng;
  readonly #rows = new Map<
    string,
    { readonly table: number; readonly row: number; value: string }
  >();
  #next = 1;

  constructor(seed: string) {
    this.#prng = new Prng(seed);
  }

  /** Changes the model, and returns a function that makes the same changes to a file. */
  change(count: number, bytesMax = 60): (transaction: Transaction) => void {
    const changes = new Map<string, { table: number; row: number; value: string }>();
    const prng = this.#prng;
    const cleared = prng.below(20) === 0 ? prng.below(TABLES) : null;
    if (cleared !== null) {
      for (const [key, { table }] of this.#rows) if (table === cleared) this.#rows.delete(key);
    }
    for (let number = 0; number < count; number++) {
      const table = prng.below(TABLES);
      const row = prng.below(3) === 0 ? this.#next++ : prng.below(this.#next);
      const letter = String.fromCharCode(97 + prng.below(26));
      const value = prng.below(4) === 0 ? "" : letter.repeat(1 + prng.below(bytesMax));
      changes.set(`${table} ${row}`, { table, row, value });
    }
    const sorted = [...changes].sort(([, a], [, b]) => a.table - b.table || a.row - b.row);
    for (const [key, change] of sorted) {
      if (change.value === "") this.#rows.delete(key);
      else this.#rows.set(key, change);
    }
    return (transaction) => {
      if (cleared !== null) transaction.clear(cleared);
      for (const [, { table, row, value }] of sorted) {
        transaction.row(table, { row, bytes: Buffer.from(value), start: 0, end: value.length });
      }
    };
  }

  get contents(): Contents {
    const sorted = [...this.#rows].sort(([, a], [, b]) => a.table - b.table || a.row - b.row);
    return new Map(sorted.map(([key, { value }]) => [key, value]));
  }
}

function withFile(body: (path: string) => void): Promise<void> {
  return withTemporaryDirectory((directory) => {
    body(join(directory, "state.plx"));
  });
}

/** Runs `body` while each write beyond the first `count` finds the disk full. */
function onFullDisk(count: number, body: () => void): void {
  const { writeSync } = fs;
  let left = count;
  Object.assign(fs, {
    writeSync: (file: number, bytes: Uint8Array, at: number, length: number, position: number) => {
      if (left-- > 0) return writeSync(file, bytes, at, length, position);
      // A disk that fills up first accepts a partial write.
      if (left === -1 && length > 1) return writeSync(file, bytes, at, length >> 1, position);
      throw Object.assign(new Error("ENOSPC: no space left on device"), { code: "ENOSPC" });
    },
  });
  syncBuiltinESMExports();
  try {
    body();
  } finally {
    Object.assign(fs, { writeSync });
    syncBuiltinESMExports();
  }
}

suite(
  "storage/state-file",
  (test) => {
    test("rows keep their latest values across merges and reopening", () =>
      withFile((path) => {
        const prng = new Prng("state-file");
        const twin = new Twin("state-file");
        let state = StateFile.create(path, SEED, twin.change(10));
        for (let round = 0; round < 150; round++) {
          state.append(twin.change(1 + prng.below(200), round % 50 === 0 ? 40_000 : 60));
          if (prng.below(20) === 0) {
            const view = StateFile.open(path, state.sequence);
            const before = twin.contents;
            const merge = state.merge();
            do state.append(twin.change(20));
            while (merge.next().done !== true);
            const { sequence } = state;
            state.close();
            assert.equal(contentsOf(view), before, "a reader goes on with the file that it has");
            view.close();
            state = StateFile.open(path, prng.below(2) === 0 ? sequence : null);
            assert.is(state.sequence, sequence);
          }
          if (round % 10 === 0) assert.equal(contentsOf(state), twin.contents, `round ${round}`);
        }
        state.close();
        assert.equal(readdirSync(join(path, "..")), ["state.plx"]);
      }));

    test("a merge that copies whole blocks keeps no replaced or removed row", () =>
      withFile((path) => {
        const prng = new Prng("blocks");
        const live = new Map<number, string>();
        let state = StateFile.create(path, SEED, () => undefined);
        for (let round = 0, next = 1; round < 60; round++) {
          // Change some old rows at block boundaries, then add new rows. Occasionally delete a row that never existed.
          const old = Array.from(
            { length: prng.below(4) },
            () => 1 + ROWS_OF_BLOCK * prng.below(Math.ceil(next / ROWS_OF_BLOCK)) - prng.below(2),
          );
          const added = Array.from({ length: ROWS_OF_BLOCK * prng.below(4) }, () => next++);
          const changes = [...new Set([...old, ...added])].sort((a, b) => a - b);
          state.append((transaction) => {
            for (const row of changes) {
              const isRemoved = prng.below(added.includes(row) ? 40 : 2) === 0;
              const value = isRemoved ? "" : `${row} ${round}`.padEnd(1_024);
              if (isRemoved) live.delete(row);
              else live.set(row, value);
              transaction.row(1, { row, bytes: Buffer.from(value), start: 0, end: value.length });
            }
          });
          if (round % 6 !== 5) continue;
          for (const merge = state.merge(); merge.next().done !== true;);
          state.close();
          state = StateFile.open(path);

          const rows = [...live].sort(([a], [b]) => a - b);
          assert.equal(
            [...contentsOf(state)],
            rows.map(([row, value]) => [`1 ${row}`, value]),
          );
          assert.is(state.written.rows, live.size);
        }
        state.close();
      }));

    const put = (rows: readonly number[], length: number) => (transaction: Transaction) => {
      const bytes = new Uint8Array(length);
      for (const row of rows) transaction.row(1, { row, bytes, start: 0, end: length });
    };
    const from = (first: number, length: number): number[] =>
      Array.from({ length }, (_, index) => first + index);

    for (const [seed, isDue] of [
      [1, false],
      [0xffff_0000, true],
    ] as const) {
      test(`with seed ${seed}, compaction is ${isDue ? "due" : "not due"} shortly before the file has doubled`, () =>
        withFile((path) => {
          const state = StateFile.create(path, seed, put(from(1, 10_000), 500));
          state.append(put(from(1, 9_000), 500));
          assert.is(state.isMergeDue, isDue);
          state.close();
        }));
    }

    test("after a bulk load, deleting its few large rows starts a compaction", () =>
      withFile((path) => {
        const state = StateFile.create(path, SEED, put([1], 100));
        state.append(put([1], 100));
        state.append(put(from(10, 1_000), 100));
        state.append(put(from(2_000, 60), 100_000));
        assert.not.ok(state.isMergeDue);
        state.append(put(from(2_000, 60), 0));
        assert.ok(state.isMergeDue);
        state.close();
      }));

    for (const [ending, end] of [
      ["replaced", put(from(10, 80_000), 100)],
      ["deleted", put(from(10_010, 70_000), 0)],
      ["cleared", (transaction: Transaction) => transaction.clear(1)],
    ] as const) {
      test(`after a bulk load, a few deletions cause no compaction, but it starts once the rows are ${ending}`, () =>
        withFile((path) => {
          const state = StateFile.create(path, SEED, put([1], 100));
          state.append(put([1], 100));
          state.append(put(from(10, 80_000), 100));
          assert.not.ok(state.isMergeDue);
          state.append(put(from(10, 10_000), 0));
          assert.not.ok(state.isMergeDue);
          state.append(end);
          assert.ok(state.isMergeDue);
          state.close();
        }));
    }

    test("the state file is not compacted if it has only grown, but is compacted once a few large rows are deleted", () =>
      withFile((path) => {
        const state = StateFile.create(path, SEED, put([1], 100));
        for (let round = 1; round <= 20; round++) {
          // One old row changes with each checkpoint, like the row of a node's stored replies.
          state.append(put([1], 100));
          state.append(put(from(round * 4_000, 4_000), 100));
          assert.not.ok(state.isMergeDue, `round ${round}`);
        }

        const { statfsSync } = fs;
        Object.assign(fs, { statfsSync: () => ({ bavail: 6_000_000, bsize: 1 }) });
        syncBuiltinESMExports();
        try {
          assert.throws(
            () => state.merge().next(),
            /ENOSPC/,
            "a merge without room does not begin",
          );
        } finally {
          Object.assign(fs, { statfsSync });
          syncBuiltinESMExports();
        }

        const large = from(100_000, 12);
        state.append(put(large, 1_000_000));
        state.append(put(large, 0));

        assert.ok(state.isMergeDue);
        state.close();
      }));

    test("a write interrupted at any point is atomic, and does not affect the next one", () =>
      withFile((path) => {
        const twin = new Twin("crash");
        const prng = new Prng("crash/sectors");
        const state = StateFile.create(path, SEED, twin.change(10));
        state.append(twin.change(300));
        const before = twin.contents;
        const old = readFileSync(path);
        state.append(twin.change(400));
        state.close();
        const after = twin.contents;
        const whole = readFileSync(path);
        const victim = `${path}-victim`;
        const from = Math.floor(old.findLastIndex((byte) => byte !== 0) / 512);
        const to = Math.ceil(whole.findLastIndex((byte) => byte !== 0) / 512);
        const found = { before: 0, after: 0 };
        for (let round = 0; round < 80; round++) {
          // Sectors come to the disk in any order.
          const bytes = Buffer.from(whole);
          const share = prng.below(5);
          for (let sector = from; sector < to; sector++) {
            if (prng.below(4) >= share)
              old.copy(bytes, sector * 512, sector * 512, (sector + 1) * 512);
          }
          writeFileSync(victim, bytes);

          const contents = read(victim);

          const outcome = contents?.size === after.size ? "after" : "before";
          assert.equal(contents, outcome === "after" ? after : before, `round ${round}`);
          found[outcome] += 1;
          const next = StateFile.open(victim);
          const more = { table: 2, row: 1e9, bytes: Buffer.from("more"), start: 0, end: 4 };
          next.append((transaction) => {
            transaction.row(2, more);
          });
          next.close();
          assert.is(read(victim)?.size, (outcome === "after" ? after : before).size + 1);
        }
        assert.ok(found.before > 15 && found.after > 5, JSON.stringify(found));
      }));

    test("a merge interrupted at any step preserves the file and concurrent transactions", () =>
      withFile((path) => {
        const twin = new Twin("merge");
        const state = StateFile.create(path, SEED, twin.change(10));
        for (let round = 0; round < 40; round++) state.append(twin.change(400, 2_000));
        const merge = state.merge();
        let steps = 0;
        for (let done = false; !done; steps++) {
          done = merge.next().done === true;
          // Copy the file as a crash would leave it: the merged file is either incomplete or already renamed.
          copyFileSync(path, `${path}-crashed`);
          assert.equal(read(`${path}-crashed`), twin.contents, `step ${steps}`);
          if (!done) state.append(twin.change(5));
        }
        state.close();
        assert.ok(steps > 5, `${steps} steps`);

        const again = StateFile.open(path);
        const given = again.merge();
        given.next();
        given.return();
        again.close();
        assert.equal(read(path), twin.contents);
        assert.equal(
          readdirSync(join(path, "..")).filter((name) => name.endsWith(".new")),
          [],
        );
      }));

    test("a reader can use one buffer for all blocks of a sorted run in the state file", () =>
      withFile((path) => {
        const state = StateFile.create(path, SEED, (transaction) => {
          for (let row = 1; row <= 10 * ROWS_OF_BLOCK; row++) {
            const bytes = new Uint8Array(1_024).fill(row);
            transaction.row(1, { row, bytes, start: 0, end: bytes.length });
          }
        });
        const rows = state.rows(1, { reusesBuffers: true });
        const buffers = new Set<ArrayBufferLike>();
        for (let row = rows.next(); row !== null; row = rows.next()) {
          assert.is(row.bytes[row.start], row.row);
          buffers.add(row.bytes.buffer);
        }
        state.close();
        assert.is(buffers.size, 1);
      }));

    test("a merge ends even if large transactions are appended between any two steps", () =>
      withFile((path) => {
        const bytes = new Uint8Array(1_024).fill(1);
        const rewrite = (rows: number) => (transaction: Transaction) => {
          for (let row = 1; row <= rows; row++) {
            transaction.row(1, { row, bytes, start: 0, end: bytes.length });
          }
        };
        const state = StateFile.create(path, SEED, rewrite(6_000));
        let steps = 0;
        for (const merge = state.merge(); merge.next().done !== true; steps++) {
          assert.ok(steps < 15, "the merge does not catch up");
          state.append(rewrite(1_100));
        }
        state.close();
        assert.ok(steps > 2, `${steps} steps`);
        assert.is(read(path)?.size, 6_000);
      }));

    test("a disk that is full at any write of a transaction or a merge changes nothing", () =>
      withFile((path) => {
        const twin = new Twin("full");
        const state = StateFile.create(path, SEED, twin.change(10));
        for (let round = 0; round < 10; round++) state.append(twin.change(300, 2_000));
        let refused = 0;
        for (let count = 0; count < 8; count++) {
          const before = twin.contents;
          const { sequence } = state;
          const change = twin.change(1_000, 4_000);
          onFullDisk(count, () => {
            try {
              state.append(change);
            } catch (thrown) {
              assert.match((thrown as Error).message, /ENOSPC/);
              refused += 1;
              assert.equal(contentsOf(state), before);
              assert.equal(read(path, sequence), before, "also for those who open it");
            }
          });
          if (state.sequence === sequence) state.append(change);
          assert.equal(contentsOf(state), twin.contents);
          assert.throws(() => {
            onFullDisk(count, () => {
              for (const _ of state.merge());
            });
          }, /ENOSPC/);
          assert.equal(read(path), twin.contents);
        }
        assert.ok(refused > 2, `${refused} were refused`);
        state.close();
      }));

    test("damage anywhere in the state file is detected, or yields a complete earlier state", () =>
      withFile((path) => {
        const twin = new Twin("damage");
        const prng = new Prng("damage/places");
        const state = StateFile.create(path, SEED, twin.change(10));
        const states: Contents[] = [twin.contents];
        for (let round = 0; round < 30; round++) {
          state.append(twin.change(60));
          states.push(twin.contents);
        }
        state.close();
        const whole = readFileSync(path);
        const end = whole.findLastIndex((byte) => byte !== 0) + 1;
        const victim = `${path}-victim`;
        let refused = 0;
        for (let round = 0; round < 400; round++) {
          const bytes = Buffer.from(whole);
          const at = prng.below(end);
          const sector = at - (at % 512);
          const other = 512 * prng.below(end >> 9);
          const kind = round % 4;
          if (kind === 0) bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.below(8));
          else if (kind === 1) bytes.fill(0, sector, sector + 512);
          else if (kind === 2) whole.copy(bytes, sector, other, other + 512);
          writeFileSync(victim, bytes);
          if (kind === 3) truncateSync(victim, at);

          const contents = read(victim);

          if (contents === null) refused += 1;
          else if (kind === 0) assert.equal(contents, states.at(-1), `bit at ${at}`);
          else {
            const known = states.filter(({ size }) => size === contents.size);
            const same = known.some((known) => [...known].every(([k, v]) => contents.get(k) === v));
            assert.ok(same, `round ${round}, byte ${at}`);
          }
        }
        assert.ok(refused > 200, `${refused} were refused`);
      }));

    test("a growing state leaves disk space for its next merge, even without idle time", () =>
      withFile((path) => {
        const [rows, bytes] = [12, new Uint8Array(900_000)];
        const diskBytes = 4 * rows * bytes.length;
        const { statfsSync } = fs;
        const free = (): number => diskBytes - fs.statSync(path).size;
        Object.assign(fs, { statfsSync: () => ({ bavail: free(), bsize: 1 }) });
        syncBuiltinESMExports();
        const write = (row: number) => (transaction: Transaction) => {
          transaction.row(1, { row, bytes, start: 0, end: bytes.length });
        };
        let state = StateFile.create(path, SEED, write(rows));
        try {
          for (let turn = 0; turn < 5 * rows; turn++) {
            if (state.isMergeUrgent(bytes.length)) {
              for (const merge = state.merge(); merge.next().done !== true;);
              state.close();
              state = StateFile.open(path);
            }
            state.append(write(rows - (turn % rows)));

            assert.ok(free() > rows * bytes.length, `turn ${turn}: ${free()} bytes are free`);
          }
        } finally {
          state.close();
          Object.assign(fs, { statfsSync });
          syncBuiltinESMExports();
        }
      }));
  },
  { timeoutMs: 60_000 },
);
