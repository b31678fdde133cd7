/** Formats history as CSV (RFC 4180) that a spreadsheet can open safely. */
import type { HistoryAnswer, StoredLock } from "../base/history-query.ts";
import type { HistoryClient } from "../base/history-sink.ts";
import type { TimeZone } from "./times.ts";

type Cell = string | number | null;

const LOCK = ["tenant", "db", "key", "owner", "mode", "client_address", "client_name", "user"];
const ACTOR = ["actor_address", "actor_name", "actor_user"];

export function eventsCsv({ events }: HistoryAnswer, zone: TimeZone): string {
  return csv([
    ["time", "event", ...LOCK, "token", "lease_ms", "waited_ms", "detail", ...ACTOR],
    ...events.map((event) => [
      ...[zone.iso(event.timeMs), event.kind, ...lockCells(event), event.token],
      ...[event.leaseMs, event.waitedMs, event.detail, ...clientCells(event.actor)],
    ]),
  ]);
}

/** One row for each holder and waiter. */
export function stateCsv({ holds, waiters }: HistoryAnswer, zone: TimeZone): string {
  const iso = (timeMs: number | null): Cell => (timeMs === null ? null : zone.iso(timeMs));
  return csv([
    ["role", ...LOCK, "token", "since", "until", "status"],
    ...holds.map((hold) => [
      ...["holder", ...lockCells(hold), hold.token],
      ...[iso(hold.acquiredMs), iso(hold.endedMs), hold.status],
    ]),
    ...waiters.map((event) => ["waiter", ...lockCells(event), null, iso(event.timeMs), null, null]),
  ]);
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
