/** The history of one lock: the choice of period, the timeline and the list of events. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import {
  HISTORY_COUNT,
  type HistoryAnswer,
  type HistoryWarning,
} from "../../../base/history-query.ts";
import { get, queryString, type Query } from "../api.ts";
import { clock, count, day, instant, ZONE } from "../model/format.ts";
import type { LockName } from "../model/responses.ts";
import { timelineOf, type Period, type Timeline } from "../model/timeline.ts";
import { Card } from "../parts/card.tsx";
import { CsvDownload } from "../parts/download.tsx";
import { EventTable } from "../parts/events.tsx";
import { Segments } from "../parts/segments.tsx";
import { TimelineChart } from "../parts/timeline.tsx";
import { SLOW_MS, usePoll } from "../poll.ts";
import { changeParams, lockHref, type Route } from "../route.ts";

const RANGES = [
  ["1m", 60],
  ["15m", 900],
  ["1h", 3_600],
  ["24h", 86_400],
  ["7d", 604_800],
] as const;

const EVENTS_PER_STEP = 20;
/** The newest events are always on their way to the database. Only a longer delay is worth a warning. */
const EXPORT_DELAY_MS = 5_000;
/** The server's clock decides what "now" is, because the browser's may be wrong. */
const NOW = "now";
const UNRECORDED = ["gap", "history-off", "keys-excluded"];
const EXACT = /^\d{13}$/;

interface History {
  readonly answer: HistoryAnswer;
  readonly timeline: Timeline;
}

export function LockHistory({
  name,
  params,
}: {
  readonly name: LockName;
  readonly params: Route["params"];
}): VNode {
  const range =
    params["from"] === undefined
      ? (RANGES.find(([one]) => one === params["range"]) ?? RANGES[1])
      : null;
  const { from = `${range?.[1] ?? 0}s ago`, to = NOW } = params;
  const history = usePoll(
    JSON.stringify([name, from, to]),
    async (signal) => loadHistory(name, { from, to, zone: ZONE }, signal),
    ({ answer }) =>
      to === NOW || answer.warnings.some(({ code }) => code === "not-exported") ? SLOW_MS : null,
  );
  const [shown, setShown] = useState(EVENTS_PER_STEP);
  const timeline = history.data?.timeline;
  const { fromMs, toMs } = history.data?.answer ?? {};
  useEffect(() => {
    // A typed time such as 03:12 would mean another time tomorrow, or in a colleague's time zone.
    const isExact = EXACT.test(from) && (to === NOW || EXACT.test(to));
    if (range !== null || isExact || !EXACT.test(String(fromMs))) return;
    changeParams({ from: String(fromMs), to: to === NOW ? "" : String(toMs) }, "replace");
  }, [fromMs]);
  const controls = (
    <PeriodChoice
      range={range?.[0] ?? ""}
      from={range === null ? from : ""}
      to={to === NOW ? "" : to}
      period={timeline}
    />
  );
  const period = timeline && (
    <span class="muted">
      {periodText(timeline)} · <a href={lockHref(name, absolute(timeline))}>Link to this period</a>
    </span>
  );
  return (
    <>
      <Card
        title="Timeline"
        source={history}
        aside={period}
        controls={controls}
        loading={<p class="empty tall">Loading…</p>}
      >
        {({ answer, timeline }) => (
          <>
            {answer.cursor !== null && (
              <p class="note warning">
                This period has more than {count(HISTORY_COUNT.max)} events, and only the newest are
                shown. Zoom in to see earlier ones, or download the CSV, which has all recorded
                events and lists any gaps.
              </p>
            )}
            {answer.warnings
              .filter((warning) => needsNote(warning, timeline))
              .map((warning, index) => (
                <p key={index} class="note warning">
                  {warningText(warning)}
                </p>
              ))}
            <TimelineChart timeline={timeline} zoom={showPeriod} />
          </>
        )}
      </Card>
      {timeline !== undefined && (
        <Card
          title="Events"
          source={history}
          aside={<CsvDownload path={csvUrl(name, timeline)} name="history.csv" />}
        >
          {({ answer: { events } }) => (
            <>
              <EventTable
                events={events.slice(-shown)}
                hasKeys={false}
                empty="No events in this period."
              />
              {events.length > shown && (
                <div class="pager">
                  <span class="muted">
                    The newest {shown} of {count(events.length)}
                  </span>
                  <button
                    onClick={() => {
                      setShown(5 * shown);
                    }}
                  >
                    Show more
                  </button>
                </div>
              )}
            </>
          )}
        </Card>
      )}
    </>
  );
}

/** Returns the URL of a lock's history. The key is added separately, because `queryString` would drop an empty key. */
function historyPath({ tenant, db, key }: LockName): string {
  return `v1/history?key=${encodeURIComponent(key)}&${queryString({ tenant, db, escaped: true })}`;
}

function csvUrl(name: LockName, { fromMs, toMs }: Period): string {
  return `${historyPath(name)}&${queryString({ from: iso(fromMs), to: iso(toMs), zone: ZONE, count: HISTORY_COUNT.max, format: "csv" })}`;
}

async function loadHistory(
  name: LockName,
  times: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<History> {
  const answer = await get<HistoryAnswer>(
    historyPath(name),
    { ...times, holds: true, count: HISTORY_COUNT.max },
    signal,
  );
  const fromMs = answer.fromMs ?? 0;
  // A hold that is still open must not be drawn into the future.
  const storedMs = answer.warnings.find(({ code }) => code === "not-exported")?.fromMs ?? Infinity;
  const period = {
    fromMs,
    toMs: Math.min(answer.toMs ?? 0, Math.max(fromMs, storedMs, Date.now())),
  };
  const end = await get<HistoryAnswer>(historyPath(name), { at: iso(period.toMs) }, signal);
  // The state at the end also depends on events from before the period.
  const isEarlier = ({ code, toMs }: HistoryWarning): boolean =>
    code === "waiters-truncated" ||
    (end.waiters.length > 0 &&
      UNRECORDED.includes(code) &&
      toMs !== null &&
      toMs < fromMs &&
      !answer.warnings.some((one) => one.code === code && one.toMs === toMs));
  const warnings = [...answer.warnings, ...end.warnings.filter(isEarlier)];
  return { answer: { ...answer, warnings }, timeline: timelineOf(answer, end.waiters, period) };
}

function iso(ms: number): string {
  return new Date(ms).toISOString();
}

/** Returns URL parameters that show the same period to everybody who opens the URL, at any time. */
function absolute({ fromMs, toMs }: Period): Query {
  return { range: "", from: Math.round(fromMs), to: Math.round(toMs) };
}

function showPeriod(period: Period): void {
  changeParams(absolute(period));
}

interface ChoiceProps {
  readonly range: string;
  readonly from: string;
  readonly to: string;
  readonly period: Period | undefined;
}

function PeriodChoice({ range, from, to, period }: ChoiceProps): VNode {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    const [start, end] = ["from", "to"].map((field) => String(fields.get(field)).trim());
    changeParams({
      range: "",
      from: start,
      to: end,
    });
  };
  /** The arguments are the shifts of both ends, in lengths of the period. */
  const move = (text: string, start: number, end: number): VNode => (
    <button
      type="button"
      onClick={() => {
        if (period === undefined) return;
        const lengthMs = Math.max(10, period.toMs - period.fromMs);
        const toMs = Math.min(period.toMs + end * lengthMs, Math.max(period.toMs, Date.now()));
        showPeriod({ fromMs: toMs - (1 + end - start) * lengthMs, toMs });
      }}
    >
      {text}
    </button>
  );
  const typed = (text: string): string =>
    EXACT.test(text) ? `${day(Number(text))} ${clock(Number(text))}` : text;
  return (
    <form class="controls period" onSubmit={submit}>
      <Segments
        label="Recent period"
        choices={RANGES.map(([one]) => one)}
        selected={range}
        select={(one) => changeParams({ range: one, from: "", to: "" })}
      />
      <div class="segments" role="group" aria-label="Move the period">
        {move("Earlier", -0.5, -0.5)}
        {move("Zoom out", -0.5, 0.5)}
        {move("Later", 0.5, 0.5)}
      </div>
      <div class="custom">
        <input
          key={`from ${from}`}
          name="from"
          aria-label="From"
          placeholder="From: 03:10"
          required
          defaultValue={typed(from)}
        />
        <input
          key={`to ${to}`}
          name="to"
          aria-label="To"
          placeholder="To: now"
          defaultValue={typed(to)}
        />
        <button>Show</button>
      </div>
    </form>
  );
}

function periodText({ fromMs, toMs }: Period): string {
  return `${day(fromMs)} ${clock(fromMs)} to ${day(toMs) === day(fromMs) ? "" : `${day(toMs)} `}${clock(toMs)}`;
}

/**
 * True if a warning should be shown as a note. The start of the history needs no note, because the timeline shades the
 * time before it.
 */
function needsNote({ code, fromMs }: HistoryWarning, { toMs }: Period): boolean {
  return code === "not-exported" ? toMs - (fromMs ?? 0) > EXPORT_DELAY_MS : code !== "before-start";
}

function warningText({ message, fromMs, toMs }: HistoryWarning): string {
  const times = [fromMs, toMs].flatMap((ms) => (ms === null ? [] : [instant(ms)]));
  return times.length === 0 ? `${message}.` : `${message}: ${times.join(" to ")}.`;
}
