/** The tables of `paxlock history`. Stored text has no control characters, so it is safe to print. */
import { formatDuration } from "../../base/format-duration.ts";
import type { HistoryAnswer, StoredEvent } from "../../base/history-query.ts";
import { briefOwner } from "../../base/history-query.ts";
import type { HistoryClient } from "../../base/history-sink.ts";
import { HISTORY_END_KINDS } from "../../base/history-sink.ts";
import type { WallMillis } from "../../base/ids.ts";
import type { TimeZone } from "../../history/times.ts";
import { table } from "../output/columns.ts";
import { shown } from "./locks-text.ts";

export function eventsText(answer: HistoryAnswer, zone: TimeZone, hasKey: boolean): string[] {
  const { events, fromMs, toMs } = answer;
  const period = periodText(fromMs, toMs, zone);
  const title = `${events.length === 0 ? "No events" : "Events"}${period && ` ${period}`}`;
  const hasDatabases = events.some(({ db }) => db !== 0);
  const head = [
    "time",
    "event",
    "tenant",
    "db",
    "key",
    "owner",
    "mode",
    "token",
    "client",
    "detail",
  ];
  const rows = events.map((event) => [
    timeText(event.timeMs, zone),
    event.kind,
    event.tenant,
    hasDatabases ? String(event.db) : "",
    hasKey || event.kind === "admin" ? "" : shown(event.key),
    event.owner && shown(briefOwner(event.owner)),
    event.mode,
    event.token ?? "",
    clientText(event.client),
    detailText(event),
  ]);
  return [`${title} (time zone: ${zone.name})`, ...compactTable(head, rows)];
}

export function stateText({ holds, waiters, toMs }: HistoryAnswer, zone: TimeZone): string[] {
  const at = (timeMs: WallMillis | null): string =>
    timeMs === null ? "?" : timeText(timeMs, zone);
  const head = ["owner", "state", "mode", "token", "since", "until", "client"];
  const rows = [
    ...holds.map(({ owner, mode, token, acquiredMs, endedMs, status, client }) => [
      ...[shown(briefOwner(owner)), "held", mode, token, at(acquiredMs)],
      endedMs !== null ? `${at(endedMs)} (${status})` : status === "unknown" ? "?" : "still held",
      clientText(client),
    ]),
    ...waiters.map(({ owner, mode, timeMs, client }) => [
      ...[shown(briefOwner(owner)), "waited", mode, "", at(timeMs), "", clientText(client)],
    ]),
  ];
  const title = rows.length === 0 ? "No holder or waiter is recorded" : "Holders and waiters";
  return [`${title} at ${at(toMs)} (time zone: ${zone.name})`, ...compactTable(head, rows)];
}

/** Returns one sentence for each reason why the answer may be incomplete. */
export function notesOf({ warnings, cursor }: HistoryAnswer, zone: TimeZone): string[] {
  const notes = warnings.map(({ message, fromMs, toMs }) => {
    const period = periodText(fromMs, toMs, zone);
    return period === "" ? `${message}.` : `${message} (${period}).`;
  });
  if (cursor !== null) notes.push("There may be older events: raise --limit, or use --to.");
  return notes;
}

/** Leaves out the columns that are empty in every row. */
function compactTable(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  if (rows.length === 0) return [];
  const isUsed = head.map((_, column) => rows.some((row) => row[column] !== ""));
  const used = (row: readonly string[]): string[] => row.filter((_, column) => isUsed[column]);
  return table(used(head), rows.map(used));
}

function timeText(timeMs: WallMillis, zone: TimeZone): string {
  return zone.iso(timeMs).replace("T", " ");
}

function periodText(fromMs: WallMillis | null, toMs: WallMillis | null, zone: TimeZone): string {
  const from = fromMs === null ? [] : [`from ${timeText(fromMs, zone)}`];
  return [...from, ...(toMs === null ? [] : [`until ${timeText(toMs, zone)}`])].join(" ");
}

function clientText(client: HistoryClient | null): string {
  if (client === null) return "";
  const { name, user, address } = client;
  const who = user === "" || user === "default" ? address : `${shown(user)}@${address}`;
  return name === "" ? who : `${shown(name)} (${who})`;
}

function detailText({ kind, leaseMs, waitedMs, actor, detail }: StoredEvent): string {
  const isEnd = HISTORY_END_KINDS.some((end) => end === kind);
  return [
    leaseMs === null || leaseMs === 0
      ? ""
      : isEnd
        ? `${formatDuration(leaseMs)} left`
        : `lease ${formatDuration(leaseMs)}`,
    waitedMs === null ? "" : `waited ${formatDuration(waitedMs)}`,
    actor === null ? "" : `by ${clientText(actor)}`,
    detail,
  ]
    .filter((part) => part !== "")
    .join(", ");
}
