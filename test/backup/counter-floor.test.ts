/** Checks the token floor of a recovery at fixed dates. */
import * as assert from "uvu/assert";
import { floorFor, headroomYears, leadMs } from "../../src/backup/counter-floor.ts";
import type { CounterFloor } from "../../src/machine/restore/fields.ts";
import { suite } from "../support/suite.ts";

const NOW_MS = Date.UTC(2027, 0, 1);
const DAY_MS = 86_400_000;
const TOP_EPOCH = 31n << 48n;

interface Recovery {
  readonly known?: number;
  readonly nowMs?: number;
  readonly copiedMs?: number;
  readonly above?: bigint;
}

function attempt({
  known = 205,
  nowMs = NOW_MS,
  copiedMs = NOW_MS - DAY_MS,
  above,
}: Recovery): CounterFloor | string {
  const counters = { tokenCounter: known, nextRow: 1, lockVersion: 1 };
  return floorFor([counters], { nowMs, copiedMs }, above ?? null);
}

function floor(recovery: Recovery): CounterFloor {
  const result = attempt(recovery);
  if (typeof result === "string") throw new Error(result);
  return result;
}

function counter(recovery: Recovery): number {
  return floor(recovery).tokenCounter;
}

suite("backup/counter-floor", (test) => {
  test("[R2] the token floor depends on the date, and not on the age or the tokens of the copy", () => {
    const restoredBefore = counter({ nowMs: NOW_MS - DAY_MS }) + 5_000;
    const copies: Recovery[] = [
      ...[{ copiedMs: NOW_MS }, { copiedMs: NOW_MS - 900 * DAY_MS }, { copiedMs: 0 }],
      ...[{ known: restoredBefore }, { known: 2 ** 47 }, { above: TOP_EPOCH + 2n ** 47n }],
    ];

    for (const copy of copies) assert.is(counter(copy), counter({}));
    assert.is(counter({ nowMs: NOW_MS + 1_000 }), counter({}) + 200_000);
  });

  test("[R2] the token floor is above every floor that release 0.5 computed, and a year of writes after it", () => {
    assert.ok(counter({}) > 2 ** 47 + 365 * 86_400 * 100_000);
  });

  test("[R2] the token floor stays ahead of the clock if the old tokens were ahead of it", () => {
    const known = counter({ nowMs: NOW_MS + 9 * DAY_MS });

    assert.is(leadMs(floor({ known }), NOW_MS), 10 * DAY_MS);
    assert.is(leadMs(floor({ above: TOP_EPOCH + BigInt(known) }), NOW_MS), 9 * DAY_MS);
    assert.is(leadMs(floor({}), NOW_MS), 0);
  });

  test("[R2] --tokens-above is required if no safe token floor can be computed from the clock", () => {
    const late = { nowMs: Date.UTC(2046, 0, 1) };
    const behind = { copiedMs: NOW_MS + 1_500 };

    assert.match(String(attempt(behind)), /clock is 2 s behind.*--tokens-above/);
    assert.is(counter({ ...behind, above: 300n }), counter({}));
    assert.match(
      String(attempt({ known: counter({}) + 1, copiedMs: 0 })),
      /unknown.*--tokens-above/,
    );
    assert.match(String(attempt(late)), /too late.*--tokens-above/);
    assert.is(counter({ ...late, above: TOP_EPOCH + 300n }), 300);
    assert.match(String(attempt({ above: 2n ** 53n })), /below 2\^53/);
  });

  test("headroomYears returns the years until the token floor exceeds the range of tokens", () => {
    assert.is(headroomYears(floor({})), 18);
    assert.is(headroomYears(floor({ nowMs: Date.UTC(2045, 0, 1) })), 0);
  });
});
