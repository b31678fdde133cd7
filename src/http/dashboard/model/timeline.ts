/** Turns the history of one lock into the lanes, bars and marks of its timeline. */
import { briefOwner, isDigest } from "../../../base/history-query.ts";
import { groupBy } from "../../../base/collections/group-by.ts";
import {
  excludes,
  type HistoryAnswer,
  type StoredEvent,
  type StoredHold,
  type StoredLock,
} from "../../../base/history-query.ts";
import { brief, clock, day, duration, instant, pastClientText } from "./format.ts";

export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

type Mark = "expired" | "broken" | "revoked" | "denied";

/** A bar, a mark, or a bar with a mark at its end. */
export interface Item extends Period {
  /** Stays the same when the timeline is refreshed. */
  readonly id: string;
  readonly bar: "hold" | "wait" | "uncertain" | null;
  readonly mark: Mark | null;
  readonly token: string | null;
  readonly text: string;
  readonly of: StoredLock;
}

export interface Lane {
  readonly title: string;
  readonly subtitle: string;
  readonly items: readonly Item[];
}

/** A period in which an empty timeline does not mean a free lock. */
interface Blank extends Period {
  readonly label: string;
}

export interface Timeline extends Period {
  readonly lanes: readonly Lane[];
  /** The items of all lanes, in order of their start. */
  readonly items: readonly Item[];
  readonly blanks: readonly Blank[];
}

const LANES_MAX = 12;

const MARKS: Readonly<Record<string, Mark>> = {
  expired: "expired",
  lost: "expired",
  broken: "broken",
  rejected: "denied",
  "timed-out": "denied",
  cancelled: "denied",
  deadlock: "denied",
};

const BLANKS: Readonly<Record<string, string>> = {
  gap: "Events lost",
  "before-start": "No history",
  "history-off": "History off",
  "keys-excluded": "Not recorded",
};

/** `waiters` are the requests that were queued at the end of the period, which may have no event inside it. */
export function timelineOf(
  answer: HistoryAnswer,
  waiters: readonly StoredEvent[],
  period: Period,
): Timeline {
  const { holds, events } = answer;
  const blanks = answer.warnings.flatMap(({ code, fromMs, toMs }): Blank[] => {
    const label = BLANKS[code];
    return label === undefined
      ? []
      : [{ label, fromMs: fromMs ?? period.fromMs, toMs: toMs ?? period.toMs }];
  });
  const items = [
    ...holds.map((hold, index) => holdItem(hold, holds.slice(index + 1), events, period)),
    ...requestItems(events, waiters, blanks, period),
  ].sort((one, other) => one.fromMs - other.fromMs);
  if (answer.cursor !== null) {
    blanks.push({
      label: "Not fully loaded",
      fromMs: period.fromMs,
      toMs: events[0]?.timeMs ?? period.toMs,
    });
  }
  const overlaps = ({ fromMs, toMs }: Period): boolean =>
    toMs > period.fromMs && fromMs <= period.toMs;
  return { ...period, items, lanes: lanesOf(items), blanks: blanks.filter(overlaps) };
}

function holdItem(
  hold: StoredHold,
  later: readonly StoredHold[],
  events: readonly StoredEvent[],
  period: Period,
): Item {
  const { token, acquiredMs, endedMs, status } = hold;
  // Without a recorded end, a hold has ended by the next conflicting grant at the latest.
  const latestMs =
    endedMs === null ? (later.find((one) => excludes(hold, one))?.acquiredMs ?? null) : null;
  const isOpen = endedMs === null && status !== "unknown" && latestMs === null;
  const isCertain = acquiredMs !== null && (endedMs !== null || isOpen);
  const end =
    status === "broken"
      ? events.find((one) => one.kind === status && one.token === token)
      : undefined;
  const start = acquiredMs === null ? "an unknown time" : instant(acquiredMs);
  const length =
    acquiredMs === null || endedMs === null
      ? ""
      : ` for ${duration(Math.max(0, endedMs - acquiredMs))}`;
  const open = isOpen ? "still held" : "its end was not recorded";
  const outcome =
    endedMs === null
      ? open
      : `${status} at ${instant(endedMs)}${end === undefined ? "" : cause(end)}`;
  return {
    id: `hold ${hold.db} ${token} ${hold.owner}`,
    bar: isCertain ? "hold" : "uncertain",
    mark: endedMs !== null && endedMs <= period.toMs ? (MARKS[status] ?? null) : null,
    fromMs: acquiredMs ?? period.fromMs,
    toMs: endedMs ?? latestMs ?? period.toMs,
    token,
    text: `${subject(hold)} held token ${token} from ${start}${length}; ${outcome}`,
    of: hold,
  };
}

function requestItems(
  events: readonly StoredEvent[],
  waiters: readonly StoredEvent[],
  blanks: readonly Blank[],
  period: Period,
): Item[] {
  const items: Item[] = [];
  const queued = new Map(waiters.map((event) => [event.request, event]));
  for (const event of events) {
    const { kind, request, timeMs, waitedMs } = event;
    const point = {
      id: `event ${event.stream} ${event.sequence}`,
      fromMs: timeMs,
      toMs: timeMs,
      token: null,
      of: event,
    };
    const text = `${subject(event)}: ${kind} at ${instant(timeMs)}${cause(event)}`;
    if (kind === "queued") {
      queued.set(request, event);
    } else if (waitedMs !== null && request !== "") {
      const fromMs = queued.get(request)?.timeMs ?? timeMs - waitedMs;
      queued.delete(request);
      const waited = `${text}, after waiting ${duration(waitedMs)}`;
      items.push({
        ...point,
        id: `wait ${request}`,
        fromMs,
        bar: "wait",
        mark: MARKS[kind] ?? null,
        text: waited,
      });
    } else if (kind === "revoked" || MARKS[kind] === "denied") {
      items.push({ ...point, bar: null, mark: kind === "revoked" ? kind : "denied", text });
    }
  }
  for (const [request, event] of queued) {
    const { timeMs } = event;
    // The request may have ended during a gap in the history. The time before the history began does not count.
    const doubts = blanks.filter(
      ({ label, fromMs, toMs }) =>
        label !== BLANKS["before-start"] && toMs > timeMs && fromMs <= period.toMs,
    );
    const outcome =
      doubts.length === 0
        ? "and waiting at the end of this period"
        : "but its outcome may not have been recorded";
    const text = `${subject(event)}: queued at ${instant(timeMs)}, ${outcome}`;
    const endMs = Math.min(period.toMs, ...doubts.map(({ fromMs }) => fromMs));
    const span = { fromMs: timeMs, toMs: Math.max(timeMs, endMs) };
    items.push({
      ...span,
      id: `wait ${request}`,
      bar: "wait",
      mark: null,
      token: null,
      text,
      of: event,
    });
  }
  return items;
}

function subject({ owner, client }: StoredLock): string {
  const name = brief(briefOwner(owner));
  if (client === null) return name;
  return isDigest(owner)
    ? `${pastClientText(client)} (digest ${name})`
    : `${name} (${pastClientText(client)})`;
}

function cause({ actor, detail }: StoredEvent): string {
  return `${actor === null ? "" : ` by ${pastClientText(actor)}`}${detail === "" ? "" : `: ${brief(detail)}`}`;
}

/** One lane per owner. Lock libraries use a new owner for each attempt, so many owners are grouped by client instead. */
function lanesOf(items: readonly Item[]): Lane[] {
  const byOwner = groupBy(items, ({ of }) => of.owner);
  const isByOwner = byOwner.size <= LANES_MAX;
  const groups = isByOwner ? byOwner : groupBy(items, ({ of }) => clientOf(of) || of.owner);
  const lanes = [...groups].map(([title, own]): Lane => {
    const owners = new Set(own.map(({ of }) => of.owner)).size;
    const client = own[0] === undefined ? "" : clientOf(own[0].of);
    if (isDigest(title) && client !== "")
      return { title: client, subtitle: `digest ${briefOwner(title)}`, items: own };
    const subtitle = isByOwner ? client : `${owners} ${owners === 1 ? "owner" : "owners"}`;
    return { title: briefOwner(title), subtitle, items: own };
  });
  // Lanes are sorted by name, so that they keep their places while the timeline moves.
  lanes.sort(
    (one, other) => compare(one.title, other.title) || compare(one.subtitle, other.subtitle),
  );
  if (lanes.length <= LANES_MAX) return lanes;
  const busiest = new Set(
    lanes.toSorted((one, other) => other.items.length - one.items.length).slice(0, LANES_MAX - 1),
  );
  const rest = lanes.filter((lane) => !busiest.has(lane));
  return [
    ...lanes.filter((lane) => busiest.has(lane)),
    { title: `${rest.length} others`, subtitle: "", items: rest.flatMap((lane) => lane.items) },
  ];
}

function clientOf({ client }: StoredLock): string {
  return client === null ? "" : client.name || client.address;
}

function compare(one: string, other: string): number {
  return one.localeCompare(other, "en", { numeric: true });
}

const MINUTE_MS = 60_000;
const DAY_MS = 1_440 * MINUTE_MS;
const TICK_STEPS_MS = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 15_000, 30_000],
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => minutes * MINUTE_MS),
  ...[1, 2, 7, 30].map((days) => days * DAY_MS),
];

/** Returns at most `most` round local times for the axis. */
export function ticksOf(
  { fromMs, toMs }: Period,
  most: number,
): { readonly ms: number; readonly label: string }[] {
  const least = (toMs - fromMs + 1) / most;
  const step = TICK_STEPS_MS.find((ms) => ms >= least) ?? Math.ceil(least / DAY_MS) * DAY_MS;
  const offset = new Date(fromMs).getTimezoneOffset() * MINUTE_MS;
  const label = (ms: number): string => {
    if (step < 1_000) return instant(ms).slice(-9);
    if (step < MINUTE_MS) return clock(ms);
    // Noon is in the right day even after a change of daylight saving time.
    if (step >= DAY_MS) return day(ms + DAY_MS / 2).slice(5);
    return clock(ms) === "00:00:00" ? day(ms).slice(5) : clock(ms).slice(0, 5);
  };
  const ticks = [];
  for (let ms = Math.ceil((fromMs - offset) / step) * step + offset; ms <= toMs; ms += step) {
    ticks.push({ ms, label: label(ms) });
  }
  return ticks;
}
