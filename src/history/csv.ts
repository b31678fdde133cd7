/**
 * Formats history as CSV (RFC 4180) that a spreadsheet can open safely. A file is read without the response or terminal
 * that it came from, so it ends with a row for each warning.
 */
import type { HistoryAnswer, HistoryWarning, StoredLock } from "../base/history-query.ts";
import type { HistoryClient } from "../base/history-sink.ts";
import type { TimeZone } from "./times.ts";

type Cell = string | number | null;

/** A warning of the server, or of the program that writes the file. */
type Warning = Omit<HistoryWarning, "code"> & { readonly code: string };
type Answer = Omit<HistoryAnswer, "warnings"> & { readonly warnings: readonly Warning[] };

const LOCK = ["tenant", "db", "key", "owner", "mode", "client_address", "client_name", "user"];
const ACTOR = ["actor_address", "actor_name", "actor_user"];

export function eventsCsv({ events, warnings }: Answer, zone: TimeZone): string {
  const head = ["time", "event", ...LOCK, "token", "lease_ms", "waited_ms", "detail", ...ACTOR];
  return csv([
    head,
    ...events.map((event) => [
      ...[zone.iso(event.timeMs), event.kind, ...lockCells(event), event.token],
      ...[event.leaseMs, event.waitedMs, event.detail, ...clientCells(event.actor)],
    ]),
    ...warnings.map((warning) => {
      const time = isoOf(warning.fromMs ?? warning.toMs, zone);
      return rowOf(head, { time, event: "warning", detail: warningText(warning, zone) });
    }),
  ]);
}

/** One row for each holder and waiter. */
export function stateCsv({ holds, waiters, warnings }: Answer, zone: TimeZone): string {
  const iso = (timeMs: number | null): Cell => isoOf(timeMs, zone);
  const head = ["role", ...LOCK, "token", "since", "until", "status"];
  return csv([
    head,
    ...holds.map((hold) => [
      ...["holder", ...lockCells(hold), hold.token],
      ...[iso(hold.acquiredMs), iso(hold.endedMs), hold.status],
    ]),
    ...waiters.map((event) => ["waiter", ...lockCells(event), null, iso(event.timeMs), null, null]),
    ...warnings.map(({ code, message, fromMs, toMs }) =>
      rowOf(head, {
        role: "warning",
        since: iso(fromMs),
        until: iso(toMs),
        status: `${code}: ${message}`,
      }),
    ),
  ]);
}

function warningText({ code, message, fromMs, toMs }: Warning, zone: TimeZone): string {
  const from = fromMs === null ? [] : [`from ${zone.iso(fromMs)}`];
  const period = [...from, ...(toMs === null ? [] : [`until ${zone.iso(toMs)}`])].join(" ");
  return `${code}: ${message}${period === "" ? "" : ` (${period})`}`;
}

function isoOf(timeMs: number | null, zone: TimeZone): Cell {
  return timeMs === null ? null : zone.iso(timeMs);
}

/** Returns a row that is empty except in the named columns. */
function rowOf(head: readonly string[], cells: Readonly<Record<string, Cell>>): Cell[] {
  return head.map((name) => cells[name] ?? null);
}

function lockCells({ tenant, db, key, owner, mode, client }: StoredLock): Cell[] {
  return [tenant, db, key, owner, mode, ...clientCells(client)];
}

function clientCells(client: HistoryClient | null): Cell[] {
  return client === null ? [null, null, null] : [client.address, client.name, client.user];
}

function csv(rows: readonly (readonly Cell[])[]): string {
  return rows.map((row) => `${row.map(cell).join(",")}\r\n`).join("");
}

/**
 * A spreadsheet would run text that starts like a formula, so such text gets a leading apostrophe. So does text that
 * starts with an apostrophe, to keep different texts different. Where the list separator is a semicolon, a spreadsheet
 * starts a new cell after each one, even inside quotes, so a semicolon before a formula is escaped.
 */
function cell(value: Cell): string {
  if (typeof value !== "string") return String(value ?? "");
  const text = value
    .replace(/;(?=[\s"]*[=+\-@])/g, "\\x3b")
    .replace(/^(?=\s*[=+\-@＝＋－＠]|')/, "'");
  return /[",;]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
