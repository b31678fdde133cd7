/** The rows with which a CSV file shows that it is incomplete. */
import * as assert from "uvu/assert";
import { HISTORY_WARNINGS, type HistoryAnswer } from "../../src/base/history-query.ts";
import { eventsCsv, stateCsv } from "../../src/history/csv.ts";
import { TimeZone } from "../../src/history/times.ts";
import { suite } from "../support/suite.ts";

const ZONE = new TimeZone("UTC");
const [FROM, TO] = [ZONE.iso(1_000), ZONE.iso(2_000)];
const ANSWER: HistoryAnswer = {
  ...{ cluster: "c", fromMs: null, toMs: null, events: [], holds: [], waiters: [], cursor: null },
  warnings: [
    { code: "gap", message: HISTORY_WARNINGS.gap, fromMs: 1_000, toMs: 2_000 },
    { code: "history-off", message: "Off", fromMs: null, toMs: null },
  ],
};

/** Returns the cells that are not empty, by column. */
function rowsOf(csv: string): Record<string, string>[] {
  const [head = [], ...rows] = csv
    .trimEnd()
    .split("\r\n")
    .map((line) => line.split(","));
  for (const row of rows) assert.is(row.length, head.length);
  return rows.map((row) =>
    Object.fromEntries(head.flatMap((name, index) => (row[index] ? [[name, row[index]]] : []))),
  );
}

suite("history/csv", (test) => {
  test("a file of events has a row for each warning", () => {
    const detail = `gap: ${HISTORY_WARNINGS.gap} (from ${FROM} until ${TO})`;
    assert.equal(rowsOf(eventsCsv(ANSWER, ZONE)), [
      { time: FROM, event: "warning", detail },
      { event: "warning", detail: "history-off: Off" },
    ]);
  });

  test("a file of holders and waiters has a row for each warning", () => {
    assert.equal(rowsOf(stateCsv(ANSWER, ZONE)), [
      { role: "warning", since: FROM, until: TO, status: `gap: ${HISTORY_WARNINGS.gap}` },
      { role: "warning", status: "history-off: Off" },
    ]);
  });
});
