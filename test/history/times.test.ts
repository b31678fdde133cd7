/** Times as people type them. */
import * as assert from "uvu/assert";
import { parseTime, TimeZone } from "../../src/history/times.ts";
import { historyCommand } from "../../src/history/typed-query.ts";
import { suite } from "../support/suite.ts";

/** A Thursday. */
const context = {
  zone: new TimeZone("Europe/Berlin"),
  nowMs: Date.parse("2026-03-05T10:00+01:00"),
};

suite("history/times", (test) => {
  test("each documented form gives the expected time", () => {
    for (const [typed, expected] of Object.entries({
      "2026-03-03T03:12:00Z": "2026-03-03T03:12Z",
      "2026-03-03 03:12:05.25-05:30": "2026-03-03T03:12:05.250-05:30",
      "2026-03-03 03:12:00.123456+00": "2026-03-03T03:12:00.123Z",
      "2026-03-03 03:12": "2026-03-03T03:12+01:00",
      "2026-07-03T03:12": "2026-07-03T03:12+02:00",
      "2026-03-03": "2026-03-03T00:00+01:00",
      " 3:12 ": "2026-03-05T03:12+01:00",
      "10:00": "2026-03-05T10:00+01:00",
      "10:01": "2026-03-04T10:01+01:00",
      "09:30 UTC": "2026-03-04T09:30Z",
      "12:05am": "2026-03-05T00:05+01:00",
      "3am": "2026-03-05T03:00+01:00",
      "yesterday 11 PM": "2026-03-04T23:00+01:00",
      yesterday: "2026-03-04T00:00+01:00",
      "Last Tuesday 03:12": "2026-03-03T03:12+01:00",
      "thu at 3:12 pm": "2026-02-26T15:12+01:00",
      "Mar 5 03:12": "2026-03-05T03:12+01:00",
      "Dec 26 03:12": "2025-12-26T03:12+01:00",
      "3 March": "2026-03-03T00:00+01:00",
      "July 3, 2025 at 3pm": "2025-07-03T15:00+02:00",
      "26 Dec 2026 03:12": "2026-12-26T03:12+01:00",
      "Tue Mar  3 03:12:05 UTC 2026": "2026-03-03T03:12:05Z",
      "Tue Mar  3 03:12:05 PM -03 2026": "2026-03-03T15:12:05-03:00",
      "Tue 03 Mar 2026 03:12:05 AM UTC": "2026-03-03T03:12:05Z",
      "Tue  3 Mar 03:12:05 GMT 2026": "2026-03-03T03:12:05Z",
      "Tue, 03 Mar 2026 03:12:05 +0530": "2026-03-03T03:12:05+05:30",
      "tue 3 pm": "2026-03-03T15:00+01:00",
      "an hour ago": "2026-03-05T09:00+01:00",
      now: "2026-03-05T10:00+01:00",
      "2h ago": "2026-03-05T08:00+01:00",
      "1 day 30min ago": "2026-03-04T09:30+01:00",
      "now-1h": "2026-03-05T09:00+01:00",
      "-1h30m": "2026-03-05T08:30+01:00",
      "6m ago": "2026-03-05T09:54+01:00",
      "1H30M AGO": "2026-03-05T08:30+01:00",
      "@1772507520": "2026-03-03T03:12Z",
      "1772507520": "2026-03-03T03:12Z",
      "1772507520001": "2026-03-03T03:12:00.001Z",
    })) {
      assert.is(parseTime(typed, context), Date.parse(expected), typed);
    }
  });

  test("text that would need a guess is rejected", () => {
    const texts = [
      "",
      "03/04",
      "2026-02-30",
      "24:00",
      "13:00pm",
      "13pm",
      "yesterday 3",
      "Feb 30 03:12",
      "Mon Mar 3 03:12 2026",
      "3 Mar 2026 03:12 2025",
      "3 Mar 26 03:12",
      "Mar 3 yesterday",
      "half an hour ago",
      "2h",
      "ago",
      "2 months ago",
      "12",
    ];
    for (const typed of [...texts, "next tuesday", "1969-01-01", "9999w ago", "03:12 EST"]) {
      assert.throws(() => parseTime(typed, context), /is not a time/, typed);
    }
    assert.throws(() => new TimeZone("Mars/Olympus"), /is not a time zone/);
  });

  test("a zone abbreviation is rejected as ambiguous", () => {
    for (const typed of ["03:12 IST", "3pm PDT", "Tue Mar  3 03:12:05 CST 2026"]) {
      assert.throws(() => parseTime(typed, context), /abbreviations are ambiguous/, typed);
    }
  });

  test("an ambiguous unit, date or zone is rejected with its cause", () => {
    for (const [typed, cause] of Object.entries({
      "6M ago": /months or minutes/,
      "now-1M": /months or minutes/,
      "1y ago": /vary in length/,
      "1h30 ago": /has no unit/,
      "03/04/2026 03:12": /day and month/,
    })) {
      assert.throws(() => parseTime(typed, context), cause, typed);
    }
    for (const name of ["BST", "IST", "est"]) assert.throws(() => new TimeZone(name), /ambiguous/);
    assert.throws(() => new TimeZone("UTC+1"), /opposite meanings/);
    assert.equal(
      ["CET", "GMT", "-0330"].map((name) => new TimeZone(name).offsetText(0)),
      ["+01:00", "+00:00", "-03:30"],
    );
  });

  test("a plain duration counts back from now, but only as the start of a period", () => {
    assert.is(historyCommand({ from: "1h" }, context)[2], String(context.nowMs - 3_600_000));
    assert.throws(() => historyCommand({ from: "3:00", to: "1h" }, context), /or backwards/);
  });

  test("the end of a period without a year follows its start", () => {
    const [, , from, , to] = historyCommand({ from: "31 Dec 2024", to: "Jan 2" }, context);
    assert.is(Number(to) - Number(from), 48 * 3_600_000);
  });

  test("a time that daylight saving skips or repeats is rejected", () => {
    assert.throws(() => parseTime("2026-03-29 02:30", context), /does not exist in Europe/);
    assert.throws(() => parseTime("2026-10-25 02:30", context), /twice.*\+02:00 or .*\+01:00/);
  });

  test("the end of a period without a day follows its start", () => {
    const [, , from, , to] = historyCommand({ from: "tuesday 23:00", to: "01:00" }, context);
    assert.is(Number(to) - Number(from), 2 * 3_600_000);
  });

  test("a formatted time has the zone's offset at that time", () => {
    const zone = new TimeZone("America/St_Johns");
    assert.is(zone.iso(Date.parse("2026-01-01T00:00Z")), "2025-12-31T20:30:00.000-03:30");
    assert.is(new TimeZone("UTC").iso(0), "1970-01-01T00:00:00.000+00:00");
  });
});
