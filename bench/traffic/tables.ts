/** Formats the results of the traffic benchmark, for the report and the manual. */
import { pivot, type Table } from "../manual/table.ts";
import { thousands } from "../report.ts";
import type { TrafficRow } from "./traffic.ts";

/** Kinds that stay below this number of messages at every size are left out. */
const MESSAGES_MIN = 0.5;

export function trafficTable(all: readonly TrafficRow[], load: "idle" | "pairs"): Table {
  const nameOf = ({ clients, kind }: TrafficRow): string =>
    load === "idle" ? kind : `${clients}: ${kind}`;
  const rows = all.filter(({ clients }) => (clients === "none") === (load === "idle"));
  const shown = new Set(rows.filter(({ messages }) => messages >= MESSAGES_MIN).map(nameOf));
  const table = pivot(
    "messages (bytes)",
    rows
      .filter((row) => shown.has(nameOf(row)))
      .map((row) => [
        nameOf(row),
        `${row.nodes} nodes`,
        `${row.messages.toFixed(1)} (${thousands(row.bytes)})`,
      ]),
  );
  return {
    ...table,
    rows: [...table.rows].sort(([one = ""], [other = ""]) => (one < other ? -1 : 1)),
  };
}
