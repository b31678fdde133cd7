/**
 * Reads times as people type them, and formats times in a time zone.
 *
 * The grammar is strict: an answer for a wrongly guessed time is worse than an error. A *local time* is the reading of
 * a zone's clocks, represented as the Unix time at which clocks in UTC show the same.
 */
import { HISTORY_TIME_MAX } from "../base/history-query.ts";
import type { WallMillis } from "../base/ids.ts";
import {
  ambiguityOf,
  hasCalendarUnit,
  minutesOrMonths,
  parseDuration,
} from "../config/quantities.ts";

/** An invalid time, zone or other part of a query. The message is for the user. */
export class QueryError extends Error {}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** The short names that mean one zone worldwide. ICU accepts others too, and reads BST as Bangladesh. */
const UNIQUE_ABBREVIATION = /^(utc|uct|gmt|[cemw]et|[ce]at|[hj]st)$/i;

const ZONE_ADVICE = "use a name such as Europe/Berlin or UTC, or an offset such as +01:00";

const WEEKDAYS = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

const MONTHS =
  "january february march april may june july august september october november december".split(
    " ",
  );

/** The groups are the weekday, the month and day in either order, a year, the time, and the year as `date` prints it. */
const MONTH_DAY =
  /^(?:((?:sun|mon|tue|wed|thu|fri|sat)[a-z]*),? )?(?:([a-z]+) (\d\d?)|(\d\d?) ([a-z]+)),?(?: (\d{4}),?)?(?: (?:at )?(.+?))?(?: (\d{4}))?$/;
/** A zone abbreviation such as CST or IST, after the time and before any year. */
const ABBREVIATION = /(?<=\d |[ap]m )[a-z]{2,4}t(?=(?: \d{4})?$)/;
const DAY = /^(?:(\d{4}-\d\d-\d\d)t?|(?:last )?([a-z]+))? ?(?:at )?(.*)$/;
const CLOCK =
  /^(\d\d?)(?::([0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)?|(?= ?[ap]m)) ?([ap]m)? ?(?:(z|utc|gmt)|([+-])([01]\d):?([0-5]\d)?)?$/;

export class TimeZone {
  readonly name: string;
  /** A string is a fixed offset, which `Intl` supports only from Node 22 on. */
  readonly #format: Intl.DateTimeFormat | string;

  /** Takes a name such as `Europe/Berlin`, an offset such as `+01:00`, or undefined for the zone of this machine. */
  constructor(name: string | undefined) {
    const [, hours, minutes = "00"] = /^([+-][01]\d)(?::?([0-5]\d))?$/.exec(name ?? "") ?? [];
    if (hours !== undefined) {
      this.name = `${hours}:${minutes}`;
      this.#format = this.name;
      return;
    }
    const cause = zoneAmbiguity(name ?? "");
    const problem = `${JSON.stringify(name)} is not a time zone${cause}; ${ZONE_ADVICE}`;
    if (cause !== "") throw new QueryError(problem);
    try {
      this.#format = new Intl.DateTimeFormat("en-US", {
        timeZone: name,
        timeZoneName: "longOffset",
      });
    } catch {
      throw new QueryError(problem);
    }
    // The name is undefined if the TZ variable is not a zone's name.
    this.name = this.#format.resolvedOptions().timeZone || "local time";
  }

  /** Returns the offset from UTC at a time, such as `+01:00`. */
  offsetText(timeMs: WallMillis): string {
    if (typeof this.#format === "string") return this.#format;
    return /[+-]\d\d:\d\d/.exec(this.#format.format(timeMs))?.[0] ?? "+00:00";
  }

  offsetMs(timeMs: WallMillis): number {
    const text = this.offsetText(timeMs);
    return offsetOf(text.charAt(0), text.slice(1, 3), text.slice(4));
  }

  /** Formats a time in ISO 8601, such as `2026-03-03T03:12:00.000+01:00`. */
  iso(timeMs: WallMillis): string {
    const local = new Date(timeMs + this.offsetMs(timeMs));
    return local.toISOString().slice(0, -1) + this.offsetText(timeMs);
  }

  /** Returns the times at which clocks show a local time: none or two around a daylight saving change, otherwise one. */
  timesOf(localMs: number): WallMillis[] {
    const offsets = new Set([this.offsetMs(localMs - DAY_MS), this.offsetMs(localMs + DAY_MS)]);
    return [...offsets]
      .filter((offsetMs) => this.offsetMs(localMs - offsetMs) === offsetMs)
      .map((offsetMs) => localMs - offsetMs);
  }
}

function zoneAmbiguity(name: string): string {
  if (/^[a-z]{2,3}t$/i.test(name) && !UNIQUE_ABBREVIATION.test(name)) {
    return ", because zone abbreviations are ambiguous";
  }
  return /^(utc|gmt)[+-]0?[1-9]/i.test(name)
    ? ", because POSIX and ISO 8601 give its sign opposite meanings"
    : "";
}

function offsetOf(sign: string, hours: string, minutes: string): number {
  return (sign === "-" ? -1 : 1) * (Number(hours) * HOUR_MS + Number(minutes) * MINUTE_MS);
}

export interface TimeContext {
  readonly zone: TimeZone;
  readonly nowMs: WallMillis;
  /** A time without a day or a year is its first occurrence after this. By default, it is its latest occurrence until now. */
  readonly afterMs?: WallMillis | undefined;
  /** True for the start of a period, where a plain duration can only count back from now. */
  readonly isStart?: boolean;
}

/** Throws a {@link QueryError} if the text is not a time, or is ambiguous. */
export function parseTime(typed: string, context: TimeContext): WallMillis {
  const text = typed.trim().toLowerCase().replace(/\s+/g, " ");
  const timeMs = parseUnixTime(text) ?? parseAgo(typed, context) ?? parseCalendar(text, context);
  if (timeMs !== null && timeMs >= 0 && timeMs <= HISTORY_TIME_MAX) return timeMs;
  if (
    ABBREVIATION.test(text) &&
    timeMs === null &&
    parseCalendar(text.replace(ABBREVIATION, "utc"), context) !== null
  ) {
    throw new QueryError(
      `${JSON.stringify(typed)} is not a time, because zone abbreviations are ambiguous; write UTC or an offset such as +01:00 instead`,
    );
  }
  if (/^\d\d?([/.-])\d\d?(\1|$| )/.test(text)) {
    throw ambiguous(typed, "the order of day and month is ambiguous; write a date as 2026-03-04");
  }
  throw new QueryError(
    `${JSON.stringify(typed)} is not a time; examples are "2026-03-03 03:12", "2026-03-03T03:12:00+01:00", "03:12", "last tuesday 03:12" and "2h ago"`,
  );
}

function ambiguous(typed: string, cause: string): QueryError {
  return new QueryError(`${JSON.stringify(typed)} is not a time, because ${cause}`);
}

function parseUnixTime(text: string): WallMillis | null {
  const digits = text.replace(/^@/, "");
  if (/^(\d{10}|@\d{1,10})(\.\d+)?$/.test(text)) return Math.round(Number(digits) * 1_000);
  return /^\d{13}$/.test(digits) ? Number(digits) : null;
}

/** Reads `1h ago`, `now-1h` and `-1h`. It needs the text as typed, because `6m` is minutes but `6M` is often months. */
function parseAgo(typed: string, { nowMs, isStart = false }: TimeContext): WallMillis | null {
  const text = typed.trim().replace(/\s+/g, " ").replace(/^an? /i, "1 ");
  if (/^now$/i.test(text)) return nowMs;
  const duration = text.replace(/^(now ?)?- ?| ago$/i, "");
  const agoMs = /\d$/.test(duration) ? null : parseDuration(duration, "milliseconds");
  if (agoMs === null) {
    const cause = duration === text ? "" : ambiguityOf(duration);
    if (cause === "") return null;
    throw new QueryError(`${JSON.stringify(typed)} is not a time${cause}`);
  }
  if (minutesOrMonths(duration)?.suffix === "M") {
    throw ambiguous(typed, "M could mean months or minutes; write days or min");
  }
  if (hasCalendarUnit(duration)) {
    throw ambiguous(typed, "months and years vary in length; write days or a date");
  }
  if (duration === text && !isStart) {
    throw ambiguous(typed, `it could count forwards or backwards; write "${text} ago"`);
  }
  return Math.round(nowMs - agoMs);
}

function parseCalendar(text: string, { zone, nowMs, afterMs }: TimeContext): WallMillis | null {
  const named = parseMonthDay(text);
  const [, date, word, rest = ""] = DAY.exec(named?.time ?? text) ?? [];
  if (named !== null && (date ?? word) !== undefined) return null;
  const hasDay = named !== null || date !== undefined || word !== undefined;
  const clock = parseClock(hasDay && rest === "" ? "0:00" : rest);
  if (clock === null) return null;
  const localOf = (timeMs: WallMillis): number =>
    timeMs + (clock.offsetMs ?? zone.offsetMs(timeMs));
  let dayMs: number | null;
  if (named !== null)
    dayMs = dayOf(named, startOfDay(localOf(afterMs ?? nowMs)), afterMs !== undefined);
  else if (date !== undefined) dayMs = parseDate(date);
  else if (word !== undefined) dayMs = parseDayName(word, startOfDay(localOf(nowMs)));
  else if (afterMs === undefined) dayMs = startOfDay(localOf(nowMs) - clock.ms);
  else dayMs = startOfDay(localOf(afterMs) - clock.ms - 1) + DAY_MS;
  if (dayMs === null) return null;
  if (clock.offsetMs !== null) return dayMs + clock.ms - clock.offsetMs;

  const [timeMs, other] = zone.timesOf(dayMs + clock.ms);
  if (timeMs !== undefined && other === undefined) return timeMs;
  throw new QueryError(
    timeMs === undefined || other === undefined
      ? `"${text}" does not exist in ${zone.name}, because the clocks were set forward`
      : `"${text}" occurs twice in ${zone.name}; write ${zone.iso(timeMs)} or ${zone.iso(other)}`,
  );
}

function parseClock(
  text: string,
): { readonly ms: number; readonly offsetMs: number | null } | null {
  const found = CLOCK.exec(text);
  if (found === null) return null;
  const [
    ,
    hour,
    minute = "0",
    second = "0",
    fraction = "",
    half,
    utc,
    sign,
    hours = "",
    minutes = "",
  ] = found;
  if (Number(hour) > (half === undefined ? 23 : 12)) return null;
  const hour24 = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === "pm" ? 12 : 0);
  const seconds = (hour24 * 60 + Number(minute)) * 60 + Number(second);
  return {
    ms: seconds * 1_000 + Number(fraction.padEnd(3, "0").slice(0, 3)),
    offsetMs: sign === undefined ? (utc === undefined ? null : 0) : offsetOf(sign, hours, minutes),
  };
}

interface MonthDay {
  /** Such as `12-26`. */
  readonly date: string;
  readonly year: string | undefined;
  readonly weekday: string | undefined;
  readonly time: string;
}

/** Splits a text that names a month, such as `26 dec 2026 03:12` or `sat dec 26 03:12:00 utc 2026`. */
function parseMonthDay(text: string): MonthDay | null {
  const [, weekday, name1, day1, day2, name2, year1, time = "", year2] = MONTH_DAY.exec(text) ?? [];
  const month = indexOfName(MONTHS, name1 ?? name2 ?? "") + 1;
  if (month === 0 || (year1 !== undefined && year2 !== undefined)) return null;
  const date = [month, day1 ?? day2].map((part) => String(part).padStart(2, "0")).join("-");
  return { date, year: year1 ?? year2, weekday, time };
}

/** Without a year, returns the latest such day up to `baseMs`, or with `isAfter` the first one from then on. */
function dayOf({ date, year, weekday }: MonthDay, baseMs: number, isAfter: boolean): number | null {
  const step = isAfter ? 1 : -1;
  const baseYear = new Date(baseMs).getUTCFullYear();
  let dayMs = parseDate(`${year ?? baseYear}-${date}`);
  if (year === undefined && (dayMs === null || step * (dayMs - baseMs) < 0)) {
    dayMs = parseDate(`${baseYear + step}-${date}`);
  }
  if (dayMs === null || weekday === undefined) return dayMs;
  return indexOfName(WEEKDAYS, weekday) === new Date(dayMs).getUTCDay() ? dayMs : null;
}

/** A name may be shortened to three letters. */
function indexOfName(names: readonly string[], word: string): number {
  return names.findIndex((name) => word.length >= 3 && name.startsWith(word));
}

/** Parses an ISO date, or returns null. `Date.parse` alone would accept the 30th of February. */
function parseDate(date: string): number | null {
  const dayMs = Date.parse(date);
  return !Number.isNaN(dayMs) && new Date(dayMs).toISOString().startsWith(date) ? dayMs : null;
}

/** Parses `today`, `yesterday` or a weekday, which means the latest such day before today. */
function parseDayName(word: string, todayMs: number): number | null {
  if (word === "today") return todayMs;
  if (word === "yesterday") return todayMs - DAY_MS;
  const weekday = indexOfName(WEEKDAYS, word);
  if (weekday < 0) return null;
  return todayMs - (((new Date(todayMs).getUTCDay() - weekday + 6) % 7) + 1) * DAY_MS;
}

function startOfDay(localMs: number): number {
  return Math.floor(localMs / DAY_MS) * DAY_MS;
}
