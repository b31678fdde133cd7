/** The limits of a collector. */
// runner: slow
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as assert from "uvu/assert";
import { NAME_PATTERNS_MAX } from "../../src/base/limits.ts";
import type { SampleKind } from "../../src/machine/locks/lock-samples.ts";
import { LockCollector } from "../../src/statistics/collector.ts";
import { suite } from "../support/suite.ts";
import { newCollector, rowsOf, word } from "./statistics-rig.ts";

/** The manual states this limit per node. */
const STATED_BYTES = 50 * 1024 * 1024;

function count(collector: LockCollector, kind: SampleKind, key: string, elapsedMs = 0): void {
  Object.assign(collector.samples.add(kind, 0, key), { owner: "me", elapsedMs, spanMs: 0 });
  collector.collect();
}

function usedBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

suite("statistics/table", (test) => {
  test("a million distinct names fit in the stated memory, and every grant is in some row", () => {
    const before = usedBytes();
    const collector = newCollector();
    for (let number = 0; number < 1_000_000; number += 1) {
      // Every row has the largest histograms in every minute of the hour.
      if (number % 15_000 === 0) {
        collector.advanceTo(4 * number);
        for (let row = 0; row < NAME_PATTERNS_MAX; row += 1)
          for (const kind of ["released", "waited", "refused", "renewed"] as const)
            count(collector, kind, `${"long".repeat(23)}${word(row)}`, 2 ** 30);
      }
      count(collector, "acquired", `user${word(number)}`);
      count(collector, "expired", `user${word(number)}`);
    }

    const bytes = usedBytes() - before;
    const rows = rowsOf(collector);
    assert.ok(bytes < STATED_BYTES, `${bytes} bytes`);
    assert.is(collector.rowsOf(0).length, NAME_PATTERNS_MAX + 1);
    assert.is(
      rows.reduce((sum, { hour }) => sum + hour.grants, 0),
      1_000_000,
    );
  });

  test("a busy pattern and an overrun pattern get rows in a table that is full of rare names", () => {
    const collector = newCollector();
    for (let number = 0; number < 20_000; number += 1) {
      count(collector, "acquired", `user${word(number)}`);
      if (number > 10_000 && number % 20 === 0) count(collector, "acquired", `order:${number}`);
    }
    for (const kind of ["acquired", "expired", "missed"] as const) count(collector, kind, "job:1");

    const rows = rowsOf(collector);
    const hourOf = (name: string) => rows.find(({ pattern }) => pattern === name)?.hour;
    assert.ok((hourOf("order:*")?.grants ?? 0) > 490);
    assert.is(hourOf("job:*")?.late, 1);
    assert.is(
      rows.reduce((sum, { recent }) => sum + recent.grants, 0),
      20_000 + 499 + 1,
    );
  });

  test("databases share one budget equally, whichever comes first", () => {
    const collector = newCollector();
    for (const db of [1, 2, 3, 4]) {
      for (let number = 0; number < 2 * NAME_PATTERNS_MAX; number += 1)
        collector.samples.add("acquired", db, word(number));
      collector.collect();
    }

    const rows = [1, 2, 3, 4].map((db) => collector.rowsOf(db).length - 1);
    assert.ok(Math.min(...rows) >= NAME_PATTERNS_MAX / 4 - 1, rows.join());
    assert.is(
      rows.reduce((sum, one) => sum + one),
      NAME_PATTERNS_MAX,
    );
  });

  test("a bug discards the counts, is reported, and does not reach the caller", () => {
    const errors: unknown[] = [];
    const collector = new LockCollector(0, (thrown) => errors.push(thrown));
    count(collector, "acquired", "job:1");
    count(collector, "acquired", undefined as unknown as string);
    count(collector, "acquired", "job:2");

    assert.is(errors.length, 1);
    assert.is(rowsOf(collector)[0]?.recent.grants, 1);
  });
});
